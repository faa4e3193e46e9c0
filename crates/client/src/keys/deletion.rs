//! Calls that delete, restore and purge keys.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;

/// Calls of `conclave.v1.Keys` that destroy and restore keys. If a response contains no key, the key was purged and
/// `key_id` identifies it.
impl Client {
    /// Requests deletion of a key. The response's `deletion` field holds the schedule; a policy without any delay
    /// purges the key immediately. With `force`, ordinary resource registrations do not block the deletion.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `RETENTION` for a registration that prevents deletion, `REGISTERED` for any other
    /// registration without `force`, or an error common to all calls.
    pub async fn delete_key(&self, request: v1::DeleteKeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::DeleteKey>(request).await
    }

    /// Cancels a key's pending deletion during its grace period.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, or an error common to all calls.
    pub async fn cancel_deletion(&self, request: v1::KeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::CancelDeletion>(request).await
    }

    /// Destroys a key immediately, skipping the rest of its grace period.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `RETENTION`, `REGISTERED`, or an error common to all calls.
    pub async fn delete_now(&self, request: v1::KeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::DeleteNow>(request).await
    }

    /// Restores a destroyed key during its restore window.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `TOO_EARLY` during the policy's cooldown, `WINDOW_OVER`, `EXPIRED`, or an error common
    /// to all calls.
    pub async fn restore_key(&self, request: v1::KeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::RestoreKey>(request).await
    }

    /// Permanently removes a destroyed key, leaving only a tombstone. Requires the KeyPurge role.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `TOO_EARLY` before the purge floor, or an error common to all calls.
    pub async fn purge_key(&self, request: v1::KeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::PurgeKey>(request).await
    }
}
