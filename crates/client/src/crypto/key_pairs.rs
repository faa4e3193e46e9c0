//! Signatures, MACs and the other operations of key pairs.

use crate::client::Client;
use crate::error::Error;
use conclave_proto::{rpc, v1};

/// More calls of `conclave.v1.Crypto`. The caller must zeroize each `plaintext`.
impl Client {
    /// Signs a message of at most 512 KiB or, with ECDSA and RSA, the [digest](crate::message_digest) of any message.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, `APPROVAL_REQUIRED`, or a [common error](crate#common-errors).
    pub async fn sign(&self, request: v1::SignRequest) -> Result<v1::SignAnswer, Error> {
        self.call::<rpc::Sign>(request).await
    }

    /// Verifies a signature or a MAC. **Check `valid`**: one that does not match is no error.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, or a [common error](crate#common-errors).
    pub async fn verify(&self, request: v1::VerifyRequest) -> Result<v1::VerifyAnswer, Error> {
        self.call::<rpc::Verify>(request).await
    }

    /// Makes a MAC of at most 512 KiB.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, or a [common error](crate#common-errors).
    pub async fn mac(&self, request: v1::MacRequest) -> Result<v1::MacAnswer, Error> {
        self.call::<rpc::Mac>(request).await
    }

    /// Returns a public key as DER, PEM, JWK and OpenSSH line.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, or a [common error](crate#common-errors).
    pub async fn get_public_key(
        &self,
        request: v1::GetPublicKeyRequest,
    ) -> Result<v1::PublicKeyAnswer, Error> {
        self.call::<rpc::GetPublicKey>(request).await
    }

    /// Decrypts what was encrypted with RSA-OAEP and a public key.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, `CIPHERTEXT_INVALID`, or a [common error](crate#common-errors).
    pub async fn decrypt_asymmetric(
        &self,
        request: v1::DecryptAsymmetricRequest,
    ) -> Result<v1::SecretAnswer, Error> {
        self.call::<rpc::DecryptAsymmetric>(request).await
    }

    /// Returns the raw secret that a key shares with a peer.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, `INVALID_ARGUMENT` for an invalid point, or a [common error](crate#common-errors).
    pub async fn derive_shared_secret(
        &self,
        request: v1::DeriveSharedSecretRequest,
    ) -> Result<v1::SecretAnswer, Error> {
        self.call::<rpc::DeriveSharedSecret>(request).await
    }

    /// Generates a secret and encapsulates it with ML-KEM.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, or a [common error](crate#common-errors).
    pub async fn encapsulate(
        &self,
        request: v1::EncapsulateRequest,
    ) -> Result<v1::EncapsulateAnswer, Error> {
        self.call::<rpc::Encapsulate>(request).await
    }

    /// Recovers an encapsulated secret.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, `CIPHERTEXT_INVALID`, or a [common error](crate#common-errors).
    pub async fn decapsulate(
        &self,
        request: v1::DecapsulateRequest,
    ) -> Result<v1::SecretAnswer, Error> {
        self.call::<rpc::Decapsulate>(request).await
    }

    /// Generates a key pair, and returns its private key both in plaintext and wrapped.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `KEY_KIND`, or a [common error](crate#common-errors).
    pub async fn generate_data_key_pair(
        &self,
        request: v1::GenerateDataKeyPairRequest,
    ) -> Result<v1::GenerateDataKeyPairAnswer, Error> {
        self.call::<rpc::GenerateDataKeyPair>(request).await
    }
}
