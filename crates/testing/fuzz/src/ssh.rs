//! The target for the public keys and signatures of approvers.

use conclave_core::approvals::signing::{ApproverSignature, SigningKey};

/// The digest that the valid signatures of the corpus cover.
const SIGNED_DIGEST: [u8; 32] = [0; 32];

/// A signing key in any of its encodings, or an SSH signature with or without its armor.
pub fn ssh_signatures(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let keys = [
        SigningKey::from_bytes(input).ok(),
        SigningKey::from_openssh_base64(&text).ok(),
        SigningKey::from_id(&text),
    ];
    keys.iter().flatten().for_each(check_round_trips);

    let base64 = data_encoding::BASE64.encode(input);
    let armored = format!("-----BEGIN SSH SIGNATURE-----\n{base64}\n-----END SSH SIGNATURE-----\n");
    let Ok(signature) = ApproverSignature::from_armored(&text)
        .or_else(|_| ApproverSignature::from_armored(&armored))
    else {
        return keys.iter().any(Option::is_some);
    };

    check_round_trips(signature.key());
    let sent = ApproverSignature::from_parts(&signature.key().to_bytes(), signature.bytes());
    assert_eq!(sent.as_ref(), Ok(&signature));
    signature.is_of_digest(&SIGNED_DIGEST)
}

fn check_round_trips(key: &SigningKey) {
    assert_eq!(SigningKey::from_bytes(&key.to_bytes()).as_ref(), Ok(key));
    assert_eq!(SigningKey::from_id(&key.id()).as_ref(), Some(key));

    let line = key.to_openssh() + " comment";
    let (_, base64) = line.split_once(' ').unwrap();
    assert_eq!(SigningKey::from_openssh_base64(base64).as_ref(), Ok(key));
}
