//! Reads Ed25519 key files in OpenSSH format, or in PEM as written by `openssl genpkey -algorithm ed25519`.

use crate::error::CliError;
use crate::io::prompt::{self, NoEchoGuard};
use crate::io::{output, text_file};
use conclave_client::{Error, Reason};
use std::collections::BTreeSet;
use std::path::Path;

use aws_lc_rs::signature::Ed25519KeyPair;
use conclave_formats::text::{InputError, InputText, find_marker, unwrap_fixed};
use ssh_key::private::KeypairData;
use ssh_key::public::Ed25519PublicKey;
use ssh_key::{PrivateKey, PublicKey};
use zeroize::Zeroizing;

/// The DER `SubjectPublicKeyInfo` prefix that precedes the 32 bytes of an Ed25519 public key (RFC 8410).
const SPKI: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// The key type in an OpenSSH public key line, and the length of the base64 that follows it.
pub(crate) const OPENSSH_TYPE: &str = "ssh-ed25519";
const OPENSSH_CHARS: usize = 68;
const PRIVATE_LABELS: [&str; 2] = ["PRIVATE KEY", "OPENSSH PRIVATE KEY"];
const KEY: &str = "Ed25519 key";
const NOT_ED25519: InputError = InputError::Missing { what: "valid Ed25519 key" };

/// Reads an Ed25519 public key from an OpenSSH or PEM file.
pub(crate) fn public_key(path: &Path) -> Result<[u8; 32], CliError> {
    let text = text_file::read(path)?;
    if text.pem(&PRIVATE_LABELS, KEY).is_ok() {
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
    of_openssh.map_err(|error| no_key(path, error))?.map(Ok).unwrap_or_else(|| {
        let der = text.pem(&["PUBLIC KEY"], KEY).map_err(|error| no_key(path, error))?;
        let key = der[0].strip_prefix(&SPKI).and_then(|key| key.try_into().ok());
        key.ok_or_else(|| no_key(path, NOT_ED25519))
    })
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

/// Reads an Ed25519 private key from a file, prompting for the passphrase if the key is encrypted.
pub(crate) async fn private_key(path: &Path) -> Result<Ed25519KeyPair, CliError> {
    let der =
        text_file::read(path)?.pem(&PRIVATE_LABELS, KEY).map_err(|error| no_key(path, error))?;
    if let Ok(pair) = Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der[0]) {
        return Ok(pair);
    }
    let unusable = || no_key(path, NOT_ED25519);
    let mut key = PrivateKey::from_bytes(&der[0]).map_err(|_| unusable())?;
    if key.is_encrypted() {
        let passphrase = ask_for_passphrase(path).await?;
        let decrypt = |text: &str| key.decrypt(text.trim_end_matches('\n')).map_err(|_| ());
        key = passphrase.parse_exact(decrypt).map_err(|()| {
            let text = format!("wrong passphrase for {}", path.display());
            Error::new(Reason::LocalFile, text, "try again")
        })?;
    }
    let KeypairData::Ed25519(pair) = key.key_data() else { return Err(unusable()) };
    let seed = Zeroizing::new(pair.private.to_bytes());
    Ed25519KeyPair::from_seed_and_public_key(&seed[..], &pair.public.0).map_err(|_| unusable())
}

async fn ask_for_passphrase(path: &Path) -> Result<InputText, CliError> {
    let needed = || {
        let text =
            format!("{} has a passphrase, and there is no terminal to ask on", path.display());
        CliError::usage(text, "run the command on a terminal, or use a key without a passphrase")
    };
    if !output::can_prompt() {
        return Err(needed());
    }
    let _hidden = NoEchoGuard::start()?;
    let question = format!("Passphrase for {}: ", path.display());
    prompt::line(&question).await?.ok_or_else(needed)
}

fn no_key(path: &Path, error: InputError) -> CliError {
    text_file::invalid(path, error, "pass an Ed25519 key, or create one: ssh-keygen -t ed25519")
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::signature::KeyPair;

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
            assert_eq!(private_key(&path).await.unwrap().public_key().as_ref(), public, "{name}");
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
            assert_eq!(private_key(&write("none", text)).await.err().unwrap().exit_code(), 2);
        }
    }
}
