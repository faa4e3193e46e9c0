//! Reads Ed25519 key files in OpenSSH format, or in PEM as written by `openssl genpkey -algorithm ed25519`.

use crate::error::CliError;
use crate::io::prompt::{self, NoEchoGuard};
use crate::io::{output, output_file};
use conclave_client::{Error, Reason};
use std::path::Path;

use aws_lc_rs::signature::Ed25519KeyPair;
use ssh_key::private::KeypairData;
use ssh_key::public::Ed25519PublicKey;
use ssh_key::{PrivateKey, PublicKey};
use x509_parser::pem::Pem;
use zeroize::Zeroizing;

/// The DER `SubjectPublicKeyInfo` prefix that precedes the 32 bytes of an Ed25519 public key (RFC 8410).
const SPKI: [u8; 12] = [0x30, 0x2a, 0x30, 0x05, 0x06, 0x03, 0x2b, 0x65, 0x70, 0x03, 0x21, 0x00];

/// Reads an Ed25519 public key from an OpenSSH or PEM file.
pub(crate) fn public_key(path: &Path) -> Result<[u8; 32], CliError> {
    let content = output_file::read(path)?;
    let text = String::from_utf8_lossy(&content);
    if text.contains("PRIVATE KEY") {
        return Err(CliError::usage(
            format!("{} holds a private key", path.display()),
            "give the public one; ssh-keygen keeps it in a file with the ending .pub",
        ));
    }
    let of_pem = || {
        let pem = Pem::iter_from_buffer(&content).next()?.ok()?;
        pem.contents.strip_prefix(&SPKI)?.try_into().ok()
    };
    of_openssh(text.trim()).or_else(of_pem).ok_or_else(|| no_key(path))
}

/// Parses an OpenSSH public key line, `ssh-ed25519 AAAA… comment`.
pub(crate) fn of_openssh(line: &str) -> Option<[u8; 32]> {
    let key = PublicKey::from_openssh(line).ok()?;
    key.key_data().ed25519().map(|key| key.0)
}

/// Formats an Ed25519 public key as an OpenSSH public key line.
pub(crate) fn to_openssh(key: &[u8; 32]) -> String {
    let key = PublicKey::from(Ed25519PublicKey(*key));
    key.to_openssh().unwrap_or_default()
}

/// Reads an Ed25519 private key from a file, prompting for the passphrase if the key is encrypted.
pub(crate) async fn private_key(path: &Path) -> Result<Ed25519KeyPair, CliError> {
    let content = Zeroizing::new(output_file::read(path)?);
    let pem = Pem::iter_from_buffer(&content).next();
    if let Some(Ok(pem)) = pem
        && pem.label == "PRIVATE KEY"
    {
        let der = Zeroizing::new(pem.contents);
        return Ed25519KeyPair::from_pkcs8_maybe_unchecked(&der).map_err(|_| no_key(path));
    }
    let mut key = PrivateKey::from_openssh(&content).map_err(|_| no_key(path))?;
    if key.is_encrypted() {
        let passphrase = ask_for_passphrase(path).await?;
        key = key.decrypt(passphrase.trim_end_matches(['\r', '\n'])).map_err(|_| {
            let text = format!("the passphrase does not open {}", path.display());
            Error::new(Reason::LocalFile, text, "try again")
        })?;
    }
    let KeypairData::Ed25519(pair) = key.key_data() else { return Err(no_key(path)) };
    let seed = Zeroizing::new(pair.private.to_bytes());
    let made = Ed25519KeyPair::from_seed_and_public_key(&seed[..], &pair.public.0);
    made.map_err(|_| no_key(path))
}

async fn ask_for_passphrase(path: &Path) -> Result<Zeroizing<String>, CliError> {
    let needed = || {
        let text =
            format!("{} has a passphrase, and there is no terminal to ask on", path.display());
        CliError::usage(text, "run the command on a terminal, or give a key without a passphrase")
    };
    if !output::can_prompt() {
        return Err(needed());
    }
    let _hidden = NoEchoGuard::start()?;
    let question = format!("Passphrase of {}: ", path.display());
    prompt::line(&question).await?.ok_or_else(needed)
}

fn no_key(path: &Path) -> CliError {
    CliError::usage(
        format!("{} holds no Ed25519 key", path.display()),
        "make one: ssh-keygen -t ed25519",
    )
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
        for text in ["", "text", "ssh-rsa AAAA"] {
            assert_eq!(public_key(&write("none", text)).unwrap_err().exit_code(), 2);
            assert_eq!(private_key(&write("none", text)).await.err().unwrap().exit_code(), 2);
        }
    }
}
