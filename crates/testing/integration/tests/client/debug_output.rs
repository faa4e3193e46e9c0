//! `Debug` shows no secret of a message.

use conclave_proto::v1;
use std::fmt::Debug;

const SECRET: &str = "canary";

#[test]
fn debug_leaves_out_secrets() {
    macro_rules! with_secret {
        ($message:ident.$field:ident) => {
            v1::$message { $field: SECRET.into(), ..Default::default() }
        };
    }
    let messages: [&dyn Debug; 9] = [
        &with_secret!(EncryptRequest.plaintext),
        &with_secret!(DecryptAnswer.plaintext),
        &with_secret!(GenerateDataKeyAnswer.plaintext),
        &with_secret!(BranchKeyAnswer.plaintext),
        &with_secret!(CreateTokenAnswer.secret),
        &with_secret!(SignJwtAnswer.jwt),
        &with_secret!(DealtShare.text),
        &v1::decrypt_result::Result::Done(with_secret!(DecryptAnswer.plaintext)),
        &v1::import_key_request::Material::Plain(SECRET.into()),
    ];
    let as_numbers = format!("{:?}", SECRET.as_bytes());

    for message in messages {
        let shown = format!("{message:?}");
        assert!(!shown.contains(SECRET) && !shown.contains(&as_numbers), "{shown}");
    }
}

#[test]
fn debug_shows_the_other_fields() {
    let answer = v1::DecryptAnswer { version: 7, ..Default::default() };

    assert!(format!("{answer:?}").contains("version: 7"));
}
