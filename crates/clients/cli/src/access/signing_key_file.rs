//! Reads the public keys with which approvers sign, and generates such keys for development.

use std::collections::BTreeSet;
use std::path::Path;

use aws_lc_rs::signature::{Ed25519KeyPair, KeyPair};
use conclave_core::approvals::signing::{SigningKey, SigningKeyError};
use conclave_formats::text::{InputError, InputText, find_marker};
use conclave_key_file::{ImportError, KeyFileError};
use ssh_key::private::{Ed25519Keypair, Ed25519PrivateKey};
use ssh_key::public::Ed25519PublicKey;
use ssh_key::{LineEnding, PrivateKey};
use zeroize::Zeroizing;

use crate::error::CliError;
use crate::io::key_file::KeyFile;
use crate::io::text_file;

const KEY: &str = "Ed25519 or P-256 key";
const NEXT: &str = "pass the .pub file from `ssh-keygen -t ed25519`, or for a security key from `ssh-keygen -t ecdsa-sk`";

/// Reads a public key from a file that holds no private key.
pub(crate) fn public_key(path: &Path) -> Result<SigningKey, CliError> {
    let file = KeyFile::new(path, None);
    let bytes = file.read()?;
    let text = InputText::decode(&bytes);
    if has_private_key(&bytes) {
        return Err(CliError::usage(
            format!("{} holds a private key", path.display()),
            "pass the public key; ssh-keygen writes it to a file that ends in .pub",
        ));
    }

    if let Some(key) =
        text.parse(openssh_key).map_err(|error| text_file::invalid(path, error, NEXT))?
    {
        return key.map_err(|error| CliError::usage(format!("{}: {error}", path.display()), NEXT));
    }

    let spki = match (text.pem(&["PUBLIC KEY"], KEY), conclave_key_file::public_key(&bytes, None)) {
        (Ok(sections), _) => sections[0].to_vec(),
        (_, Ok(key)) => key.spki,
        (Err(error), Err(KeyFileError::Unknown)) => {
            return Err(text_file::invalid(path, error, NEXT));
        }
        (_, Err(KeyFileError::Key(ImportError::Unsupported | ImportError::UnnamedCurve))) => {
            return Err(unsupported(path));
        }
        (_, Err(error)) => return Err(file.invalid(&error)),
    };
    SigningKey::from_spki(&spki).map_err(|_| unsupported(path))
}

/// Parses a text that is one public key: an OpenSSH line or PEM.
pub(crate) fn public_key_in_text(text: &str) -> Result<SigningKey, String> {
    let key = match (openssh_key(text), InputText::from(text).pem(&["PUBLIC KEY"], KEY).as_deref())
    {
        (Ok(Some(key)), Err(_)) => key.ok(),
        (Ok(None), Ok([spki])) => SigningKey::from_spki(spki).ok(),
        _ => None,
    };

    key.ok_or_else(|| {
        "expected one Ed25519 or P-256 public key; paste the line in the .pub file from: ssh-keygen -t ed25519".to_owned()
    })
}

/// Whether a file holds a private key, or the handle of a security key.
fn has_private_key(file: &[u8]) -> bool {
    conclave_key_file::key_pair(file, None).is_ok() || key_of_handle(file).is_some()
}

/// Returns the public key in the file that `ssh-keygen` writes in place of a security key's private key. That part of the
/// file is never encrypted; see OpenSSH's `PROTOCOL.key`.
pub(crate) fn key_of_handle(file: &[u8]) -> Option<SigningKey> {
    fn split_string(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
        let (length, rest) = bytes.split_first_chunk()?;
        rest.split_at_checked(usize::try_from(u32::from_be_bytes(*length)).ok()?)
    }

    let sections = InputText::decode(file).pem(&["OPENSSH PRIVATE KEY"], KEY).ok()?;
    let [section] = sections.as_slice() else { return None };

    let (_cipher, rest) = split_string(section.strip_prefix(b"openssh-key-v1\0")?)?;
    let (_kdf, rest) = split_string(rest)?;
    let (_kdf_options, rest) = split_string(rest)?;
    let (_key_count, rest) = rest.split_first_chunk::<4>()?;
    let (key, _) = split_string(rest)?;
    SigningKey::from_ssh(key, None).ok().filter(SigningKey::is_security_key)
}

pub(crate) fn unsupported(path: &Path) -> CliError {
    CliError::usage(format!("{}: the key is not an {KEY}", path.display()), NEXT)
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

/// Returns the only usable OpenSSH public key in a text, or else why a certificate or a security key in it is unusable.
fn openssh_key(text: &str) -> Result<Option<Result<SigningKey, SigningKeyError>>, InputError> {
    if text.contains("@revoked") {
        return Err(InputError::Missing { what: "key that is not marked @revoked" });
    }

    let mut keys = BTreeSet::new();
    for key_type in SigningKey::SSH_TYPES {
        keys.extend(keys_after(text, key_type).flatten());
    }
    if keys.len() > 1 {
        return Err(InputError::Several { what: KEY });
    }
    Ok(keys.pop_first().map(Ok).or_else(|| keys_after(text, "@openssh.com").next()))
}

/// Parses what follows each `marker` in a text.
fn keys_after<'a>(
    mut text: &'a str,
    marker: &'a str,
) -> impl Iterator<Item = Result<SigningKey, SigningKeyError>> {
    std::iter::from_fn(move || {
        text = text.get(find_marker(text, marker)?.end..)?;
        Some(SigningKey::from_openssh_base64(text))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<SigningKey, CliError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        public_key(file.path())
    }

    #[test]
    fn a_public_key_is_read_as_openssh_and_as_pem() {
        let (_, public) = generate_signing_key().unwrap();
        let key = SigningKey::ed25519(public);
        let spki = data_encoding::BASE64
            .encode(&[b"\x30\x2a\x30\x05\x06\x03\x2b\x65\x70\x03\x21\x00", &public[..]].concat());
        let pem = format!("-----BEGIN PUBLIC KEY-----\n{spki}\n-----END PUBLIC KEY-----\n");

        for text in [key.to_openssh(), pem] {
            assert_eq!(read(&text).unwrap(), key);
            assert_eq!(public_key_in_text(&text).unwrap(), key);
        }
    }

    #[test]
    fn anything_but_one_public_key_is_refused() {
        let (private, public) = generate_signing_key().unwrap();
        let one = SigningKey::ed25519(public).to_openssh();
        let other = SigningKey::ed25519(generate_signing_key().unwrap().1).to_openssh();

        assert!(read(&private).unwrap_err().error().message.contains("private"));
        for text in
            ["", "text", "ssh-rsa AAAA", &format!("@revoked {one}"), &format!("{one}\n{other}")]
        {
            assert_eq!(read(text).unwrap_err().exit_code(), 2);
            assert!(public_key_in_text(text).is_err());
        }
    }
}
