//! Encrypts the objects of an off-site backup as age files, because a backup shows names and labels.

use super::share_encryption::{ShareEncryptionError, parse};
use age::{DecryptError, Decryptor, Encryptor, Identity, IdentityFile};
use std::io::{Read, Write};

/// Encrypts `bytes` to an `age1…` recipient.
pub fn encrypt(recipient: &str, bytes: &[u8]) -> Result<Vec<u8>, ShareEncryptionError> {
    let recipient = parse(recipient)?;
    let encrypt = || {
        let mut writer = Encryptor::with_recipients(std::iter::once(&*recipient))
            .ok()?
            .wrap_output(Vec::new())
            .ok()?;
        writer.write_all(bytes).ok()?;
        writer.finish().ok()
    };
    encrypt().ok_or(ShareEncryptionError::Encrypt)
}

/// The private keys of an age identity file.
pub struct AgeIdentities(Vec<Box<dyn Identity + Send + Sync>>);

impl AgeIdentities {
    /// Finds the identities in a text. Returns `None` if it has none that is intact.
    pub fn find(text: &str) -> Option<Self> {
        let words = text
            .split(|it: char| !it.is_ascii_alphanumeric() && it != '-')
            .filter(|it| it.starts_with("AGE-SECRET-KEY-"));
        let found: Vec<_> = words
            .filter_map(|it| IdentityFile::from_buffer(it.as_bytes()).ok()?.into_identities().ok())
            .flatten()
            .collect();
        (!found.is_empty()).then_some(Self(found))
    }

    /// Decrypts an age file. The error completes a sentence about the file.
    pub fn decrypt(&self, file: &[u8]) -> Result<Vec<u8>, &'static str> {
        const ALTERED: &str = "was altered or truncated";
        let decryptor = Decryptor::new_buffered(file).map_err(|_| ALTERED)?;
        let mut reader = decryptor
            .decrypt(self.0.iter().map(|it| &**it as &dyn Identity))
            .map_err(|error| match error {
                DecryptError::NoMatchingKeys => {
                    "was encrypted to another age identity, or was altered"
                }
                _ => ALTERED,
            })?;
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes).map_err(|_| ALTERED)?;
        Ok(bytes)
    }
}
