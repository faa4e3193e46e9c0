//! Calls that create keys and manage their lifecycle.

mod deletion;
mod resources;

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;

/// Calls of `conclave.v1.Keys`. A mutation without a request id gets a newly generated one, and every error of a
/// mutation includes the id that was used.
impl Client {
    /// Creates a key.
    ///
    /// # Errors
    /// `ALREADY_EXISTS` if the alias is in use, `NOT_FOUND` for the instance or the key ring, `INVALID_ARGUMENT`, or an
    /// error common to all calls.
    pub async fn create_key(&self, request: v1::CreateKeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::CreateKey>(request).await
    }

    /// Imports external key material as a new key, or as a new version of an imported key.
    ///
    /// # Errors
    /// As for [`Client::create_key`]; with `into` also `KEY_STATE`, and `KEY_KIND` if that key was not imported.
    pub async fn import_key(&self, request: v1::ImportKeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::ImportKey>(request).await
    }

    /// Creates import parameters: a public key with which to wrap key material for import.
    ///
    /// # Errors
    /// `NOT_FOUND` for the instance, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn create_import_params(
        &self,
        request: v1::CreateImportParamsRequest,
    ) -> Result<v1::ImportParamsAnswer, Error> {
        self.change::<rpc::CreateImportParams>(request).await
    }

    /// Returns the instance's newest import parameters. Counts against their retrieval limit, if they have one.
    ///
    /// # Errors
    /// `NOT_FOUND` if no import parameters are still valid, or an error common to all calls.
    pub async fn get_import_params(
        &self,
        request: v1::GetImportParamsRequest,
    ) -> Result<v1::ImportParamsAnswer, Error> {
        self.change::<rpc::GetImportParams>(request).await
    }

    /// Returns the metadata of a key; `key` is its id or an alias.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn get_key(&self, key: &str) -> Result<v1::KeyAnswer, Error> {
        let request = v1::GetKeyRequest { key: key.to_owned() };
        self.call::<rpc::GetKey>(request).await
    }

    /// Returns a key's daily usage counts for the last 90 days, by principal and operation.
    ///
    /// # Errors
    /// `NOT_FOUND`, or an error common to all calls.
    pub async fn get_usage(&self, key: &str) -> Result<v1::UsageAnswer, Error> {
        self.call::<rpc::GetUsage>(v1::GetKeyRequest { key: key.to_owned() }).await
    }

    /// Lists one page of the instance's keys. Destroyed keys are included only if requested.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` for an invalid limit or cursor, or an error common to all calls.
    pub async fn list_keys(
        &self,
        request: v1::ListKeysRequest,
    ) -> Result<v1::ListKeysAnswer, Error> {
        self.call::<rpc::ListKeys>(request).await
    }

    /// Lists the keys of all instances that are next due for destruction, purge, rotation or expiry.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` for an invalid limit, or an error common to all calls.
    pub async fn list_upcoming(&self, limit: u32) -> Result<v1::ListUpcomingAnswer, Error> {
        self.call::<rpc::ListUpcoming>(v1::ListUpcomingRequest { limit }).await
    }

    /// Rotates a key by creating a new primary version; older versions still decrypt.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `TOO_EARLY` during the policy's cooldown, `VERSION_LIMIT`, or an error common to all
    /// calls.
    pub async fn rotate_key(&self, request: v1::KeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::RotateKey>(request).await
    }

    /// Enables a disabled key. If the key has expired, it becomes Deactivated instead.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `TOO_EARLY` during the policy's cooldown, or an error common to all calls.
    pub async fn enable_key(&self, request: v1::KeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::EnableKey>(request).await
    }

    /// Disables a key. Once this call has returned, no node uses the key any more.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, or an error common to all calls.
    pub async fn disable_key(&self, request: v1::KeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::DisableKey>(request).await
    }

    /// Changes a key's description, labels and key ring.
    ///
    /// # Errors
    /// `NOT_FOUND` for the key or the ring, `KEY_STATE`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn update_key(&self, request: v1::UpdateKeyRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::UpdateKey>(request).await
    }

    /// Enables or disables one key version. An enabled version is usable only while the key itself is.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `VERSION_STATE` for the newest version or one that is already in the requested state,
    /// or an error common to all calls.
    pub async fn set_version_enabled(
        &self,
        request: v1::SetVersionEnabledRequest,
    ) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::SetVersionEnabled>(request).await
    }

    /// Adds an alias to a key.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `ALREADY_EXISTS`, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn add_alias(&self, request: v1::AliasRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::AddAlias>(request).await
    }

    /// Removes an alias from a key, which frees the alias for reuse.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, or an error common to all calls.
    pub async fn remove_alias(&self, request: v1::AliasRequest) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::RemoveAlias>(request).await
    }

    /// Changes a key's rotation schedule, or lengthens the periods of its deletion policy.
    ///
    /// # Errors
    /// `NOT_FOUND`, `KEY_STATE`, `POLICY_INVALID` if a period would be shortened, `VERSION_LIMIT` if the schedule has
    /// no room for more versions, `INVALID_ARGUMENT`, or an error common to all calls.
    pub async fn set_key_policy(
        &self,
        request: v1::SetKeyPolicyRequest,
    ) -> Result<v1::KeyAnswer, Error> {
        self.change::<rpc::SetKeyPolicy>(request).await
    }
}
