//! Decrypts age files in memory, with the identity files of `--identity`.

use std::path::{Path, PathBuf};

use conclave_client::{Error, Reason};
use conclave_crypto::seal::backup_encryption::AgeIdentities;
use conclave_formats::text::{InputError, InputText, read_bytes};
use zeroize::Zeroizing;

use crate::error::CliError;

/// The encrypted token in a person's handover folder.
pub(crate) const TOKEN_FILE: &str = "token.age";

/// The first bytes of a binary age file.
const MAGIC: &[u8] = b"age-encryption.org/";
/// The PEM label of an armored age file.
const ARMOR_LABEL: &str = "AGE ENCRYPTED FILE";
const PLUGIN_PREFIX: &str = "AGE-PLUGIN-";

/// The private keys of one or more identity files.
pub(crate) struct AgeIdentity {
    keys: AgeIdentities,
    /// The files, as messages name them.
    source: String,
}

impl AgeIdentity {
    pub(crate) fn read(path: &Path) -> Result<Self, CliError> {
        Ok(Self { keys: read_age_identities(path)?, source: path.display().to_string() })
    }

    /// Reads the files of a repeated option. Returns `None` if there are none.
    pub(crate) fn read_all(paths: &[PathBuf]) -> Result<Option<Self>, CliError> {
        let Some((first, others)) = paths.split_first() else { return Ok(None) };

        let mut all = Self::read(first)?;
        for path in others {
            all.keys.append(read_age_identities(path)?);
            all.source += &format!(" or {}", path.display());
        }
        Ok(Some(all))
    }

    /// Returns the public keys, in lower case.
    pub(crate) fn recipients(&self) -> &[String] {
        self.keys.recipients()
    }

    pub(crate) fn decrypt_file(&self, path: &Path) -> Result<Zeroizing<Vec<u8>>, CliError> {
        let bytes = read_bytes(path).map_err(|error| CliError::file(path, "read", &error))?;
        self.decrypt(path, &bytes)
    }

    /// Decrypts a binary age file, or each armored one in a text. `name` identifies the bytes in errors.
    pub(crate) fn decrypt(
        &self,
        name: &Path,
        bytes: &[u8],
    ) -> Result<Zeroizing<Vec<u8>>, CliError> {
        let failed = |why: &str| {
            Error::new(
                Reason::LocalFile,
                format!("{} cannot be decrypted with {}: {why}", name.display(), self.source),
                "check both file names; if they are right, use another copy of the encrypted file",
            )
        };

        let files = binary_files(bytes).map_err(|error| match error {
            InputError::AgeEncrypted => failed("the file was altered or truncated"),
            error => failed(&error.to_string()),
        })?;

        let mut plaintext = Zeroizing::new(Vec::with_capacity(bytes.len()));
        for file in files {
            let part = self.keys.decrypt(&file).map(Zeroizing::new);
            plaintext.extend_from_slice(&part.map_err(|why| failed(&format!("the file {why}")))?);
        }
        Ok(plaintext)
    }
}

/// Whether `bytes` are an age file, even a damaged one.
pub(crate) fn is_encrypted(bytes: &[u8]) -> bool {
    matches!(
        binary_files(bytes),
        Ok(_) | Err(InputError::AgeEncrypted | InputError::Damaged { .. })
    )
}

/// Reads the file of `--identity`.
///
/// # Errors
/// `LOCAL_FILE` if the file cannot be read, or holds no private key that works without a passphrase or a plugin.
pub fn read_age_identities(path: &Path) -> Result<AgeIdentities, Error> {
    // The path is left out, because it may be the key itself.
    let bytes = read_bytes(path).map_err(|error| {
        let message = format!("the file of --identity cannot be read: {error}");
        Error::new(Reason::LocalFile, message, "check the path and its permissions")
    })?;

    let find = |text: &str| AgeIdentities::find(text).ok_or_else(|| text.contains(PLUGIN_PREFIX));
    InputText::decode(&bytes).parse(find).map_err(|needs_plugin| {
        let next = if needs_plugin {
            "conclave runs no age plugins; for a share, pipe the output of `age -d -i KEY FILE` into --share-file -"
        } else {
            "pass the file that age-keygen wrote; if it has a passphrase, use --identity <(age -d FILE)"
        };
        let message = format!("{} holds no intact age identity", path.display());
        Error::new(Reason::LocalFile, message, next)
    })
}

/// Removes any armor. Unlike age's own reader, the PEM reader accepts what mail programs and editors make of it.
fn binary_files(bytes: &[u8]) -> Result<Vec<Zeroizing<Vec<u8>>>, InputError> {
    if bytes.starts_with(MAGIC) {
        return Ok(vec![Zeroizing::new(bytes.to_vec())]);
    }
    InputText::decode(bytes).pem(&[ARMOR_LABEL], "age file")
}
