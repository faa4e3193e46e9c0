//! Cryptography with keys that never leave the cluster.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;

/// Calls of `conclave.v1.Crypto`. In all of them, `key` is a key id or an alias.
impl Client {
    /// Encrypts at most 64 KiB under the key's primary version. `associated_data` (at most 64 KiB) is authenticated but
    /// not stored, so decryption needs the same bytes. For larger data see [`crate::stream`].
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `TOO_LARGE`, or a [common error](crate#common-errors).
    pub async fn encrypt(
        &self,
        key: &str,
        plaintext: Vec<u8>,
        associated_data: Vec<u8>,
    ) -> Result<v1::EncryptAnswer, Error> {
        let request = v1::EncryptRequest { key: key.to_owned(), plaintext, associated_data };
        self.call::<rpc::Encrypt>(request).await
    }

    /// Decrypts a binary envelope. If `key` is given, a ciphertext of any other key is rejected.
    ///
    /// # Errors
    /// `CIPHERTEXT_INVALID` for a modified ciphertext or mismatched associated data, `CIPHERTEXT_WRONG_KEY`,
    /// `NOT_FOUND`, `KEY_STATE`, or a [common error](crate#common-errors).
    pub async fn decrypt(
        &self,
        ciphertext: Vec<u8>,
        associated_data: Vec<u8>,
        key: Option<&str>,
    ) -> Result<v1::DecryptAnswer, Error> {
        let key = key.unwrap_or_default().to_owned();
        let request = v1::DecryptRequest { ciphertext, associated_data, key };
        self.call::<rpc::Decrypt>(request).await
    }

    /// Re-encrypts a ciphertext under the newest version of its key.
    ///
    /// # Errors
    /// As for [`Client::decrypt`].
    pub async fn rewrap(
        &self,
        ciphertext: Vec<u8>,
        associated_data: Vec<u8>,
        key: Option<&str>,
    ) -> Result<v1::RewrapAnswer, Error> {
        let key = key.unwrap_or_default().to_owned();
        let request = v1::RewrapRequest { ciphertext, associated_data, key };
        self.call::<rpc::Rewrap>(request).await
    }

    /// Returns the material of an exportable key. The caller must zeroize it.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND` for a key that is not exportable, or a [common error](crate#common-errors).
    pub async fn export_key(&self, key: &str) -> Result<v1::ExportKeyAnswer, Error> {
        let request = v1::ExportKeyRequest { key: key.to_owned(), version: 0 };
        self.call::<rpc::ExportKey>(request).await
    }

    /// Encrypts up to 1000 plaintexts in one request of at most 1 MiB. Results are in input order, and a failed item
    /// does not affect the others.
    ///
    /// # Errors
    /// Per item, as for [`Client::encrypt`]; for the batch, `INVALID_ARGUMENT` or a
    /// [common error](crate#common-errors).
    pub async fn batch_encrypt(
        &self,
        items: Vec<v1::EncryptRequest>,
    ) -> Result<Vec<Result<v1::EncryptAnswer, Error>>, Error> {
        use v1::encrypt_result::Result::{Done, Refused};
        let request = v1::BatchEncryptRequest { items };
        let answer = self.call::<rpc::BatchEncrypt>(request).await?;
        let result = |it: v1::EncryptResult| match it.result {
            Some(Done(answer)) => Ok(answer),
            Some(Refused(refusal)) => Err(Error::of_item(refusal)),
            None => Err(Error::of_item(v1::ItemRefusal::default())),
        };
        Ok(answer.results.into_iter().map(result).collect())
    }

    /// Decrypts up to 1000 ciphertexts in one request of at most 1 MiB, with results as in [`Client::batch_encrypt`].
    ///
    /// # Errors
    /// Per item, as for [`Client::decrypt`]; for the batch, `INVALID_ARGUMENT` or a
    /// [common error](crate#common-errors).
    pub async fn batch_decrypt(
        &self,
        items: Vec<v1::DecryptRequest>,
    ) -> Result<Vec<Result<v1::DecryptAnswer, Error>>, Error> {
        use v1::decrypt_result::Result::{Done, Refused};
        let request = v1::BatchDecryptRequest { items };
        let answer = self.call::<rpc::BatchDecrypt>(request).await?;
        let result = |it: v1::DecryptResult| match it.result {
            Some(Done(answer)) => Ok(answer),
            Some(Refused(refusal)) => Err(Error::of_item(refusal)),
            None => Err(Error::of_item(v1::ItemRefusal::default())),
        };
        Ok(answer.results.into_iter().map(result).collect())
    }

    /// Generates a data key of `bytes` bytes (16 to 64) and returns it both in plaintext and wrapped under `key`. The
    /// caller must zeroize the plaintext.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
    pub async fn generate_data_key(
        &self,
        key: &str,
        bytes: u32,
        associated_data: Vec<u8>,
    ) -> Result<v1::GenerateDataKeyAnswer, Error> {
        let request = v1::GenerateDataKeyRequest { key: key.to_owned(), bytes, associated_data };
        self.call::<rpc::GenerateDataKey>(request).await
    }

    /// Returns `bytes` random bytes (1 to 1024) from the cluster.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
    pub async fn random(&self, bytes: u32) -> Result<Vec<u8>, Error> {
        let request = v1::RandomRequest { bytes };
        let answer = self.call::<rpc::Random>(request).await?;
        Ok(answer.bytes)
    }
}
