//! Instances, the administrative boundary around keys, and the key rings in them.

use conclave_proto::{rpc, v1};

use crate::client::Client;
use crate::error::Error;
use crate::forward::forward_calls;

/// Calls of `conclave.v1.Instances`. All of them accept an instance by name or id. Key ring calls apply to the instance
/// set with [`crate::ClientBuilder::instance`].
impl Client {
    forward_calls! {
        /// Creates an instance. Its deletion policy is the `layered` preset with the request's changes applied.
        ///
        /// # Errors
        /// `ALREADY_EXISTS`, `POLICY_INVALID`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn create_instance(CreateInstanceRequest) -> InstanceAnswer = change(CreateInstance);

        /// Lists the instances in which the caller has any role, with their settings as mounts for Vault clients.
        ///
        /// # Errors
        /// `NOT_FOUND` for the selected instance, or a [common error](crate#common-errors).
        fn list_instance_summaries(ListInstanceSummariesRequest) -> ListInstanceSummariesAnswer = call(ListInstanceSummaries);

        /// Changes the deletion policy that new keys in the instance inherit. Existing keys keep theirs.
        ///
        /// # Errors
        /// `NOT_FOUND`, `POLICY_INVALID`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn set_instance_policy(SetInstancePolicyRequest) -> InstanceAnswer = change(SetInstancePolicy);

        /// Sets an instance's quota: its maximum number of keys and of calls per second.
        ///
        /// # Errors
        /// `NOT_FOUND`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn set_quota(SetQuotaRequest) -> InstanceAnswer = change(SetQuota);

        /// Deletes an instance that has no keys left. With the KeyPurge role, it may also contain keys that are
        /// destroyed and past their purge floor.
        ///
        /// # Errors
        /// `NOT_FOUND`, `NOT_EMPTY`, `INVALID_ARGUMENT` for `default`, or a [common error](crate#common-errors).
        fn delete_instance(InstanceRequest) -> DeletedAnswer = change(DeleteInstance);

        /// Closes an instance once a second principal approves. Its keys become unusable, and all of them are purged
        /// when the window for reopening it has passed.
        ///
        /// # Errors
        /// `APPROVAL_REQUIRED`, `RETENTION`, `NOT_FOUND`, or a [common error](crate#common-errors).
        fn close_instance(InstanceRequest) -> InstanceAnswer = change(CloseInstance);

        /// Closes an instance whose keys are all destroyed. It is removed after the last of them has been purged.
        ///
        /// # Errors
        /// `NOT_FOUND`, `NOT_EMPTY`, or a [common error](crate#common-errors).
        fn retire_instance(InstanceRequest) -> InstanceAnswer = change(RetireInstance);

        /// Reopens a closed instance.
        ///
        /// # Errors
        /// `WINDOW_OVER`, `NOT_FOUND`, or a [common error](crate#common-errors).
        fn reopen_instance(InstanceRequest) -> InstanceAnswer = change(ReopenInstance);

        /// Creates a key ring.
        ///
        /// # Errors
        /// `ALREADY_EXISTS`, `NOT_FOUND` for the instance, `INVALID_ARGUMENT`, or a
        /// [common error](crate#common-errors).
        fn create_key_ring(KeyRingRequest) -> KeyRingAnswer = change(CreateKeyRing);

        /// Changes the settings that new keys get from a key ring.
        ///
        /// # Errors
        /// `NOT_FOUND`, `APPROVAL_REQUIRED`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn set_key_ring_defaults(SetKeyRingDefaultsRequest) -> KeyRingAnswer = change(SetKeyRingDefaults);

        /// Onboards the people of a team and changes its login prefixes, in one step.
        ///
        /// # Errors
        /// As for [`Client::onboard_principal`].
        fn onboard_team(OnboardTeamRequest) -> OnboardTeamAnswer = change(OnboardTeam);

        /// Deletes a key ring that contains no live keys. With `force`, its destroyed keys move to the ring `default`.
        ///
        /// # Errors
        /// `NOT_FOUND`, `NOT_EMPTY`, `INVALID_ARGUMENT` for `default`, or a [common error](crate#common-errors).
        fn delete_key_ring(DeleteKeyRingRequest) -> DeletedAnswer = change(DeleteKeyRing);

        /// Sets the deletion floor: the minimum time from a deletion request until the key can no longer be restored.
        /// It applies to all deletion policies set afterwards.
        ///
        /// # Errors
        /// `POLICY_INVALID`, `INVALID_ARGUMENT`, or a [common error](crate#common-errors).
        fn set_deletion_floor(SetDeletionFloorRequest) -> DeletionFloorAnswer = change(SetDeletionFloor);
    }

    /// Returns an instance, looked up by name or id.
    ///
    /// # Errors
    /// `NOT_FOUND`, or a [common error](crate#common-errors).
    pub async fn get_instance(&self, instance: &str) -> Result<v1::InstanceAnswer, Error> {
        let request = v1::GetInstanceRequest { instance: instance.to_owned() };
        self.call::<rpc::GetInstance>(request).await
    }

    /// Lists the instances in which the caller has a role with read access. For an instance that is only partly visible
    /// to the caller, only the id and name are returned.
    ///
    /// # Errors
    /// Only the [common errors](crate#common-errors).
    pub async fn list_instances(&self) -> Result<v1::ListInstancesAnswer, Error> {
        let request = v1::ListInstancesRequest::default();
        self.call::<rpc::ListInstances>(request).await
    }

    /// Lists the key rings of the client's instance.
    ///
    /// # Errors
    /// `NOT_FOUND` for the instance, or a [common error](crate#common-errors).
    pub async fn list_key_rings(&self) -> Result<v1::ListKeyRingsAnswer, Error> {
        let request = v1::ListKeyRingsRequest::default();
        self.call::<rpc::ListKeyRings>(request).await
    }

    /// Returns the cluster's deletion floor, the minimum time for which a deleted key stays recoverable.
    ///
    /// # Errors
    /// Only the [common errors](crate#common-errors).
    pub async fn get_deletion_floor(&self) -> Result<v1::DeletionFloorAnswer, Error> {
        let request = v1::GetDeletionFloorRequest {};
        self.call::<rpc::GetDeletionFloor>(request).await
    }
}
