//! Instances, the administrative boundary around keys, and the key rings in them.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;

/// Calls of `conclave.v1.Instances`. An instance is given by name or id everywhere; key rings are those
/// of the instance that [`crate::ClientBuilder::instance`] names.
impl Client {
    /// Creates an instance, with a change of the preset `layered` as its policy.
    ///
    /// # Errors
    /// `ALREADY_EXISTS`, `POLICY_INVALID`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn create_instance(
        &self,
        request: v1::CreateInstanceRequest,
    ) -> Result<v1::InstanceAnswer, Error> {
        self.change::<rpc::CreateInstance>(request).await
    }

    /// Shows an instance.
    ///
    /// # Errors
    /// `NOT_FOUND`; what every call may meet.
    pub async fn get_instance(&self, instance: &str) -> Result<v1::InstanceAnswer, Error> {
        let request = v1::GetInstanceRequest { instance: instance.to_owned() };
        self.call::<rpc::GetInstance>(request).await
    }

    /// Lists the instances in which the caller has a role that reads. Of one that the caller sees only in part
    /// there are id and name alone.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn list_instances(&self) -> Result<v1::ListInstancesAnswer, Error> {
        let request = v1::ListInstancesRequest::default();
        self.call::<rpc::ListInstances>(request).await
    }

    /// Changes what new keys copy; keys that are there keep theirs.
    ///
    /// # Errors
    /// `NOT_FOUND`, `POLICY_INVALID`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn set_instance_policy(
        &self,
        request: v1::SetInstancePolicyRequest,
    ) -> Result<v1::InstanceAnswer, Error> {
        self.change::<rpc::SetInstancePolicy>(request).await
    }

    /// Says what an instance may take of the cluster.
    ///
    /// # Errors
    /// `NOT_FOUND`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn set_quota(
        &self,
        request: v1::SetQuotaRequest,
    ) -> Result<v1::InstanceAnswer, Error> {
        self.change::<rpc::SetQuota>(request).await
    }

    /// Deletes an instance in which no key is left. With the role KeyPurge it is enough that all are
    /// destroyed and past their purge floor.
    ///
    /// # Errors
    /// `NOT_FOUND`, `NOT_EMPTY`, `INVALID_ARGUMENT` for `default`; what every call may meet.
    pub async fn delete_instance(
        &self,
        request: v1::InstanceRequest,
    ) -> Result<v1::DeletedAnswer, Error> {
        self.change::<rpc::DeleteInstance>(request).await
    }

    /// Closes an instance, if a second principal agrees: no key in it can be used from then on, and once it can no longer
    /// be reopened, all are purged.
    ///
    /// # Errors
    /// `APPROVAL_REQUIRED`, `RETENTION`, `NOT_FOUND`, `FEATURE_LEVEL`; what every call may meet.
    pub async fn close_instance(
        &self,
        request: v1::InstanceRequest,
    ) -> Result<v1::InstanceAnswer, Error> {
        self.change::<rpc::CloseInstance>(request).await
    }

    /// Takes the closing of an instance back.
    ///
    /// # Errors
    /// `WINDOW_OVER`, `NOT_FOUND`, `FEATURE_LEVEL`; what every call may meet.
    pub async fn reopen_instance(
        &self,
        request: v1::InstanceRequest,
    ) -> Result<v1::InstanceAnswer, Error> {
        self.change::<rpc::ReopenInstance>(request).await
    }

    /// Creates a key ring.
    ///
    /// # Errors
    /// `ALREADY_EXISTS`, `NOT_FOUND` for the instance, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn create_key_ring(
        &self,
        request: v1::KeyRingRequest,
    ) -> Result<v1::KeyRingAnswer, Error> {
        self.change::<rpc::CreateKeyRing>(request).await
    }

    /// Lists the key rings of the instance.
    ///
    /// # Errors
    /// `NOT_FOUND` for the instance; what every call may meet.
    pub async fn list_key_rings(&self) -> Result<v1::ListKeyRingsAnswer, Error> {
        let request = v1::ListKeyRingsRequest::default();
        self.call::<rpc::ListKeyRings>(request).await
    }

    /// Deletes a key ring in which no live key is. With `force`, destroyed ones move to `default`.
    ///
    /// # Errors
    /// `NOT_FOUND`, `NOT_EMPTY`, `INVALID_ARGUMENT` for `default`; what every call may meet.
    pub async fn delete_key_ring(
        &self,
        request: v1::DeleteKeyRingRequest,
    ) -> Result<v1::DeletedAnswer, Error> {
        self.change::<rpc::DeleteKeyRing>(request).await
    }

    /// Sets the least time from a request to delete a key until its material is out of reach, for every
    /// policy that is set from now on.
    ///
    /// # Errors
    /// `POLICY_INVALID`, `INVALID_ARGUMENT`; what every call may meet.
    pub async fn set_deletion_floor(
        &self,
        request: v1::SetDeletionFloorRequest,
    ) -> Result<v1::DeletionFloorAnswer, Error> {
        self.change::<rpc::SetDeletionFloor>(request).await
    }

    /// The deletion floor of the cluster.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn get_deletion_floor(&self) -> Result<v1::DeletionFloorAnswer, Error> {
        let request = v1::GetDeletionFloorRequest {};
        self.call::<rpc::GetDeletionFloor>(request).await
    }
}
