//! Reads and generates the Ed25519 keys with which approvers sign.

use crate::error::CliError;
use crate::io::key_file::KeyFile;
use crate::io::text_file;
use std::collections::BTreeSet;
use std::path::Path;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use conclave_formats::text::{InputError, InputText, find_marker, unwrap_fixed};
use conclave_key_file::KeyFileError;
use ssh_key::private::{Ed25519Keypair, Ed25519PrivateKey};
use ssh_key::public::Ed25519PublicKey;
use ssh_key::{LineEnding, PrivateKey, PublicKey};
use zeroize::Zeroizing;

/// The DER `SubjectPublicKeyInfo` prefix that precedes the 32 bytes of an Ed25519 public key (RFC 8410).
const SPKI: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// The key type in an OpenSSH public key line, and the length of the base64 that follows it.
pub(crate) const OPENSSH_TYPE: &str = "ssh-ed25519";
const OPENSSH_CHARS: usize = 68;
const KEY: &str = "Ed25519 key";
const NEXT: &str = "pass an Ed25519 key, or create one: ssh-keygen -t ed25519";

/// Reads an Ed25519 public key from a file that holds no private key.
pub(crate) fn public_key(path: &Path) -> Result<[u8; 32], CliError> {
    let file = KeyFile::new(path, None);
    let bytes = file.read()?;
    let text = InputText::decode(&bytes);
    if conclave_key_file::key_pair(&bytes, None).is_ok() {
        return Err(CliError::usage(
            format!("{} holds a private key", path.display()),
            "pass the public key; ssh-keygen writes it to a file that ends in .pub",
        ));
    }
    let of_openssh = text.parse(|mut text| {
        let mut keys = BTreeSet::new();
        if text.contains("@revoked") {
            return Err(InputError::Missing { what: "key that is not marked @revoked" });
        }
        while let Some(rest) =
            find_marker(text, OPENSSH_TYPE).and_then(|marker| text.get(marker.end..))
        {
            keys.extend(of_openssh(rest));
            text = rest;
        }
        if keys.len() > 1 { Err(InputError::Several { what: KEY }) } else { Ok(keys.pop_first()) }
    });
    if let Some(key) = of_openssh.map_err(|error| text_file::invalid(path, error, NEXT))? {
        return Ok(key);
    }
    let spki = match (text.pem(&["PUBLIC KEY"], KEY), conclave_key_file::public_key(&bytes, None)) {
        (Ok(sections), _) => sections[0].to_vec(),
        (_, Ok(key)) => key.spki,
        (Err(error), Err(KeyFileError::Unknown)) => {
            return Err(text_file::invalid(path, error, NEXT));
        }
        (_, Err(error)) => return Err(file.invalid(&error)),
    };
    spki.strip_prefix(&SPKI).and_then(|key| key.try_into().ok()).ok_or_else(|| not_ed25519(path))
}

/// Parses a text that is one public key: an OpenSSH line or PEM.
pub(crate) fn public_key_in_text(text: &str) -> Option<[u8; 32]> {
    if let Some(rest) = text.strip_prefix(OPENSSH_TYPE) {
        return of_openssh(rest).filter(|_| !rest.contains(OPENSSH_TYPE));
    }
    match InputText::from(text).pem(&["PUBLIC KEY"], KEY).ok()?.as_slice() {
        [spki] => spki.strip_prefix(&SPKI)?.try_into().ok(),
        _ => None,
    }
}

/// Parses the base64 that follows `ssh-ed25519` in an OpenSSH public key line.
pub(crate) fn of_openssh(text: &str) -> Option<[u8; 32]> {
    let base64 =
        unwrap_fixed(text, OPENSSH_CHARS, |c| c.is_ascii_alphanumeric() || "+/".contains(c));
    let key = PublicKey::from_openssh(&format!("{OPENSSH_TYPE} {}", *base64)).ok()?;
    key.key_data().ed25519().map(|key| key.0)
}

/// Formats an Ed25519 public key as an OpenSSH public key line.
pub(crate) fn to_openssh(key: &[u8; 32]) -> String {
    let key = PublicKey::from(Ed25519PublicKey(*key));
    key.to_openssh().unwrap_or_default()
}

/// Reads an Ed25519 private key, which may have a passphrase.
pub(crate) async fn private_key(file: KeyFile<'_>) -> Result<Ed25519KeyPair, CliError> {
    let der = file.key_pair().await?;
    Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der).map_err(|_| not_ed25519(file.path))
}

/// Generates a key, and returns its OpenSSH private key file with its public key; `None` if the random generator fails.
pub fn generate_signing_key() -> Option<(Zeroizing<String>, [u8; 32])> {
    let mut seed = Zeroizing::new([0; 32]);
    aws_lc_rs::rand::fill(&mut *seed).ok()?;
    let signer = Ed25519KeyPair::from_seed_unchecked(&*seed).ok()?;
    let public: [u8; 32] = signer.public_key().as_ref().try_into().ok()?;

    let private = Ed25519PrivateKey::from_bytes(&seed);
    let pair = Ed25519Keypair { public: Ed25519PublicKey(public), private };
    Some((PrivateKey::from(pair).to_openssh(LineEnding::LF).ok()?, public))
}

fn not_ed25519(path: &Path) -> CliError {
    CliError::usage(format!("{}: the key is not an Ed25519 key", path.display()), NEXT)
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::KeyPair;
    use ssh_key::PrivateKey;
    use ssh_key::private::KeypairData;

    use super::*;

    #[tokio::test]
    async fn keys_are_read_in_both_forms() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let pair = Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
        let public: [u8; 32] = pair.public_key().as_ref().try_into().unwrap();
        let private = ssh_key::private::Ed25519Keypair {
            public: ssh_key::public::Ed25519PublicKey(public),
            private: ssh_key::private::Ed25519PrivateKey::from_bytes(&[7; 32]),
        };
        let openssh = PrivateKey::new(KeypairData::Ed25519(private), "me").unwrap();
        let pem = |label: &str, der: &[u8]| {
            let text = data_encoding::BASE64.encode(der);
            format!("-----BEGIN {label}-----\n{text}\n-----END {label}-----\n")
        };
        let secret = openssh.to_openssh(ssh_key::LineEnding::LF).unwrap();
        let pkcs8 = pem("PRIVATE KEY", pair.to_pkcs8v1().unwrap().as_ref());
        for (name, text) in [("openssh", secret.as_str()), ("pkcs8", &pkcs8)] {
            let path = write(name, text);
            assert_eq!(
                private_key(KeyFile::new(&path, None)).await.unwrap().public_key().as_ref(),
                public,
                "{name}"
            );
            assert!(public_key(&path).unwrap_err().error().message.contains("private"), "{name}");
        }
        let line = openssh.public_key().to_openssh().unwrap();
        let spki = pem("PUBLIC KEY", &[&SPKI[..], &public].concat());
        for (name, text) in [("openssh.pub", line), ("spki", spki)] {
            assert_eq!(public_key(&write(name, &text)).unwrap(), public, "{name}");
        }
        let (one, other) = (to_openssh(&public), to_openssh(&[9; 32]));
        for text in
            ["", "text", "ssh-rsa AAAA", &format!("@revoked {one}"), &format!("{one}\n{other}")]
        {
            assert_eq!(public_key(&write("none", text)).unwrap_err().exit_code(), 2);
            let path = write("none", text);
            assert_eq!(private_key(KeyFile::new(&path, None)).await.err().unwrap().exit_code(), 2);
        }
    }
}
