//! Targets for shares, credentials and private keys.

use crate::input::{Files, runtime};
use conclave_crypto::hierarchy::wrapping_keys_codec;
use conclave_crypto::key_pair::import::ParsedPrivateKey;
use conclave_crypto::seal::share::Share;
use conclave_crypto::transit::encoding;
use conclave_formats::Algorithm;
use conclave_formats::access_key::AccessKeyId;
use conclave_formats::share_text::ShareText;
use conclave_formats::text::InputText;
use conclave_formats::token::join::JoinToken;
use conclave_formats::token::{self, Token};
use conclave_key_file::Key;
use conclave_service::access::jwt::{self, Jwt};

/// Shares, exact and pasted, and the wrapping keys that an unseal hands over.
pub fn shares(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let _ = (ShareText::check_start(&text), ShareText::find_one(&text), Share::from_bytes(input));
    let _ = wrapping_keys_codec::decode(input);
    let mut found = ShareText::find_all(&InputText::decode(input))
        .map_err(|error| error.to_string())
        .unwrap_or_default();
    found.extend(ShareText::parse(&text));
    for share in &found {
        let again = ShareText::parse(&share.encode()).unwrap();
        assert_eq!((again.header(), again.bytes()), (share.header(), share.bytes()));
        let _ = Share::from_text(share);
    }
    !found.is_empty()
}

/// Tokens, JWTs and their key sets, access key IDs and webhook secrets.
pub fn tokens(input: &[u8]) -> bool {
    let (text, decoded) = (String::from_utf8_lossy(input), InputText::decode(input));
    for token in [Token::parse(&text), Token::find(&decoded)].into_iter().flatten() {
        let again = Token::parse(&token.encode()).unwrap();
        assert_eq!((again.token_id(), again.secret()), (token.token_id(), token.secret()));
    }
    if let Ok(token) = JoinToken::find(&decoded) {
        let again = JoinToken::find(&token.encode().as_str().into()).unwrap();
        assert_eq!(again.directions, token.directions);
    }
    [
        token::find_bearer(&decoded).is_ok(),
        token::find_webhook_secret(&decoded).is_ok(),
        Jwt::parse(&text).is_ok(),
        jwt::parse_key_set(&text).is_ok(),
        AccessKeyId::parse(&text).is_some(),
    ]
    .contains(&true)
}

/// Private keys as PKCS #8, PKCS #1, SEC 1 and OpenSSH, and as Vault exports them.
pub fn private_keys(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let numbers: Vec<&str> = text.split(' ').collect();
    for algorithm in [Algorithm::Ed25519, Algorithm::EcdsaP256, Algorithm::Rsa2048] {
        let _ = (
            encoding::material_of_text(algorithm, &text),
            encoding::material_of_numbers(algorithm, &numbers),
        );
    }
    ParsedPrivateKey::parse(input).and_then(|key| key.material(key.algorithm(None)?)).is_ok()
}

/// The files with an approver's key, with an age identity or with import parameters.
pub fn key_files(input: &[u8]) -> bool {
    runtime().block_on(conclave_cli::fuzzing::key_file(&Files::new().write("key", input)))
        | conclave_cli::fuzzing::age_identity(input)
}

/// The search for a key in any file: JWK, JSON, YAML, base64, keys with a passphrase, and the formats that are only named.
pub fn key_search(input: &[u8]) -> bool {
    let _ = conclave_key_file::raw_private_key(input, Some(Algorithm::Ed25519));
    let public = conclave_key_file::public_key(input, None);
    let private = conclave_key_file::private_key(input, None).or_else(|error| {
        let name = error.names().first().ok_or_else(|| error.clone())?;
        conclave_key_file::private_key(input, Some(name))
    });
    let has_secret = match private {
        Ok(Key::Private(key)) => {
            let again = ParsedPrivateKey::parse(&key.parsed.pkcs8_with_public_key());
            again.is_ok_and(|again| again.algorithm(key.algorithm).is_ok())
        }
        Ok(Key::Encrypted(key)) => key.decrypt(b"correct horse").is_ok(),
        Ok(Key::Symmetric { .. } | Key::Raw(_)) => true,
        Err(_) => false,
    };
    has_secret || public.is_ok()
}
