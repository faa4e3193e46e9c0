//! Encrypts the objects of an off-site backup as age files, because a backup shows names and labels.

use super::share_encryption::{ShareEncryptionError, parse};
use age::{DecryptError, Decryptor, Encryptor, Identity};
use std::io::{Read, Write};

/// Encrypts `bytes` to an `age1…` recipient.
pub fn encrypt(recipient: &str, bytes: &[u8]) -> Result<Vec<u8>, ShareEncryptionError> {
    encrypt_to_all(&[recipient], bytes)
}

/// Encrypts `bytes` so that each recipient can decrypt them. age refuses to mix post-quantum and other recipients.
pub fn encrypt_to_all(recipients: &[&str], bytes: &[u8]) -> Result<Vec<u8>, ShareEncryptionError> {
    let recipients = recipients.iter().copied().map(parse).collect::<Result<Vec<_>, _>>()?;
    let encrypt = || {
        let mut writer =
            Encryptor::with_recipients(recipients.iter().map(|recipient| &**recipient))
                .ok()?
                .wrap_output(Vec::new())
                .ok()?;
        writer.write_all(bytes).ok()?;
        writer.finish().ok()
    };
    encrypt().ok_or(ShareEncryptionError::Encrypt)
}

/// The private keys of an age identity file.
pub struct AgeIdentities {
    keys: Vec<Box<dyn Identity + Send + Sync>>,
    recipients: Vec<String>,
}

impl AgeIdentities {
    /// Finds the identities in a text. Returns `None` if it has none that is intact.
    #[allow(deprecated, reason = "age prefers post-quantum keys, but people have X25519 keys")]
    pub fn find(text: &str) -> Option<Self> {
        let words = text
            .split(|it: char| !it.is_ascii_alphanumeric() && it != '-')
            .filter(|it| it.starts_with("AGE-SECRET-KEY-"));

        let mut found = Self { keys: Vec::new(), recipients: Vec::new() };
        for word in words {
            if let Ok(key) = word.parse::<age::x25519::Identity>() {
                found.recipients.push(key.to_public().to_string());
                found.keys.push(Box::new(key));
            } else if let Ok(key) = word.parse::<age::pq::Identity>() {
                found.recipients.push(key.to_public().to_string());
                found.keys.push(Box::new(key));
            }
        }
        (!found.keys.is_empty()).then_some(found)
    }

    /// Adds the keys of another file.
    pub fn append(&mut self, other: Self) {
        self.keys.extend(other.keys);
        self.recipients.extend(other.recipients);
    }

    /// Returns the public key of each identity.
    pub fn recipients(&self) -> &[String] {
        &self.recipients
    }

    /// Decrypts an age file. The error completes a sentence about the file.
    pub fn decrypt(&self, file: &[u8]) -> Result<Vec<u8>, &'static str> {
        const ALTERED: &str = "was altered or truncated";
        let decryptor = Decryptor::new_buffered(file).map_err(|_| ALTERED)?;
        let mut reader = decryptor
            .decrypt(self.keys.iter().map(|it| &**it as &dyn Identity))
            .map_err(|error| match error {
                DecryptError::NoMatchingKeys => {
                    "was encrypted to another age identity, or was altered"
                }
                _ => ALTERED,
            })?;

        // A buffer that grows would leave copies of the plaintext behind.
        let mut bytes = Vec::with_capacity(file.len());
        reader.read_to_end(&mut bytes).map_err(|_| ALTERED)?;
        Ok(bytes)
    }
}
