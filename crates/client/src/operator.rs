//! Seal, unseal, and the state of the cluster.

use conclave_proto::{rpc, v1};

use crate::call::Kind;
use crate::client::Client;
use crate::error::Error;

/// Calls of `conclave.v1.Operator`.
impl Client {
    /// Makes the root key and deals its shares. Needs the operator certificate that the node's
    /// configuration names. Sent once; if the answer is lost it may be run again until the first
    /// unseal has confirmed it.
    ///
    /// # Errors
    /// `ALREADY_INITIALIZED`, `INVALID_ARGUMENT`; `OUTCOME_UNKNOWN` if the answer was lost.
    pub async fn init(&self, request: v1::InitRequest) -> Result<v1::InitAnswer, Error> {
        self.call::<rpc::Init>(request).await
    }

    /// Hands one share (its text, all lines) to the running ceremony. Needs no login. Sent once: a
    /// share whose answer was lost is either accepted or can be given again.
    ///
    /// # Errors
    /// `SHARE_DAMAGED`, `SHARE_WRONG`, `SHARE_REPEATED`, `SHARE_OLD_EPOCH`,
    /// `SHARE_OTHER_KEYSPACE`, `CEREMONY_EXPIRED`, `RATE_LIMITED`; `OUTCOME_UNKNOWN` if the answer
    /// was lost.
    pub async fn submit_share(&self, share: String) -> Result<v1::SubmitShareAnswer, Error> {
        let request = v1::SubmitShareRequest { share, renewal: String::new() };
        self.call::<rpc::SubmitShare>(request).await
    }

    /// What a share is to sign in a drill; `header` is its first line. Needs no login.
    ///
    /// # Errors
    /// `SHARE_OLD_EPOCH`, `SHARE_OTHER_KEYSPACE`, `SHARE_DAMAGED`.
    pub async fn get_challenge(&self, header: String) -> Result<v1::GetChallengeAnswer, Error> {
        self.call::<rpc::GetChallenge>(v1::GetChallengeRequest { header }).await
    }

    /// Shows that a share is there, by what it has signed. Needs no login.
    ///
    /// # Errors
    /// `SHARE_WRONG`, `SHARE_OLD_EPOCH`, `RATE_LIMITED`; `CEREMONY_EXPIRED` if the challenge is too old, or of another node.
    pub async fn drill(&self, request: v1::DrillRequest) -> Result<v1::DrillAnswer, Error> {
        self.call::<rpc::Drill>(request).await
    }

    /// Hands one share to a rekey, or to a rotation of the wrapping key. The answer to the last one of a rekey has the
    /// new shares.
    ///
    /// # Errors
    /// As [`Client::submit_share`]; `NOT_FOUND` if the renewal is over.
    pub async fn submit_share_for(
        &self,
        renewal: String,
        share: String,
    ) -> Result<v1::SubmitShareAnswer, Error> {
        self.call::<rpc::SubmitShare>(v1::SubmitShareRequest { share, renewal }).await
    }

    /// Gives a decision that a share has signed. Needs no login.
    ///
    /// # Errors
    /// As [`Client::drill`]; `SHARE_REPEATED`; `NOT_FOUND` if the ceremony is over.
    pub async fn submit_proof(
        &self,
        request: v1::SubmitProofRequest,
    ) -> Result<v1::DrillAnswer, Error> {
        self.call::<rpc::SubmitProof>(request).await
    }

    /// Starts a rekey.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT`; `ALREADY_EXISTS` while another renewal is under way.
    pub async fn rekey(&self, request: v1::RekeyRequest) -> Result<v1::CeremonyAnswer, Error> {
        self.change::<rpc::Rekey>(request).await
    }

    /// Starts a rotation of the wrapping key.
    ///
    /// # Errors
    /// `ALREADY_EXISTS` while another renewal is under way.
    pub async fn rotate_wrapping_key(
        &self,
        request: v1::RotateWrappingKeyRequest,
    ) -> Result<v1::CeremonyAnswer, Error> {
        self.change::<rpc::RotateWrappingKey>(request).await
    }

    /// Cancels a renewal without a share, or finishes a rekey without all proofs.
    ///
    /// # Errors
    /// `APPROVAL_REQUIRED`: others must agree.
    pub async fn end_renewal(
        &self,
        request: v1::EndRenewalRequest,
    ) -> Result<v1::CeremonyAnswer, Error> {
        self.change::<rpc::EndRenewal>(request).await
    }

    /// Stops a recovery of authority.
    ///
    /// # Errors
    /// `NOT_FOUND` if it is over; `PERMISSION_DENIED` unless the caller is a Manager of what it concerns.
    pub async fn stop_recovery(
        &self,
        request: v1::StopRecoveryRequest,
    ) -> Result<v1::CeremonyAnswer, Error> {
        self.change::<rpc::StopRecovery>(request).await
    }

    /// Makes every node forget its keys; returns when each reachable node has.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn seal(&self, request: v1::SealRequest) -> Result<v1::SealAnswer, Error> {
        self.change::<rpc::Seal>(request).await
    }

    /// Lets a node take part that waits with an empty data directory.
    ///
    /// # Errors
    /// `NOT_FOUND` if none waits, `ALREADY_EXISTS` if the node takes part.
    pub async fn add_member(
        &self,
        request: v1::AddMemberRequest,
    ) -> Result<v1::AddMemberAnswer, Error> {
        self.change::<rpc::AddMember>(request).await
    }

    /// Makes a join token for a new node.
    ///
    /// # Errors
    /// `ALREADY_EXISTS` if the node takes part, `INVALID_ARGUMENT` if it was removed.
    pub async fn invite_member(
        &self,
        request: v1::InviteMemberRequest,
    ) -> Result<v1::InviteMemberAnswer, Error> {
        self.change::<rpc::InviteMember>(request).await
    }

    /// Gives a node a vote, lets it lead, or removes it for good.
    ///
    /// # Errors
    /// `NOT_FOUND`; `INVALID_ARGUMENT` if the cluster could not go on so.
    pub async fn change_member(
        &self,
        request: v1::ChangeMemberRequest,
    ) -> Result<v1::ChangeMemberAnswer, Error> {
        self.change::<rpc::ChangeMember>(request).await
    }

    /// Where the nodes are. Needs the certificate of a node.
    ///
    /// # Errors
    /// `PERMISSION_DENIED` without one.
    pub async fn find_members(&self) -> Result<v1::FindMembersAnswer, Error> {
        self.call::<rpc::FindMembers>(v1::FindMembersRequest {}).await
    }

    /// From now on nobody is known by this certificate.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn revoke_certificate(
        &self,
        request: v1::RevokeCertificateRequest,
    ) -> Result<v1::RevokeCertificateAnswer, Error> {
        self.change::<rpc::RevokeCertificate>(request).await
    }

    /// Says that the clocks of most nodes are right, though cluster time does not follow them.
    ///
    /// # Errors
    /// `APPROVAL_REQUIRED`: others must agree.
    pub async fn accept_time(
        &self,
        request: v1::AcceptTimeRequest,
    ) -> Result<v1::AcceptTimeAnswer, Error> {
        self.change::<rpc::AcceptTime>(request).await
    }

    /// Restarts the deletion timers that a restore holds, each with its full window.
    ///
    /// # Errors
    /// `PERMISSION_DENIED`; `APPROVAL_REQUIRED` under a cluster policy that covers `SetDeletionFloor`.
    pub async fn confirm_restore(
        &self,
        request: v1::ConfirmRestoreRequest,
    ) -> Result<v1::ConfirmRestoreAnswer, Error> {
        self.change::<rpc::ConfirmRestore>(request).await
    }

    /// A part of a backup. All parts have to come from one node: use a client that knows only that.
    ///
    /// # Errors
    /// `SEALED`; `NOT_FOUND` if the node does not have it any more.
    pub async fn read_backup(
        &self,
        request: v1::ReadBackupRequest,
    ) -> Result<v1::ReadBackupAnswer, Error> {
        self.call_as::<rpc::ReadBackup>(Kind::LongRead, request).await
    }

    /// Says how often each unsealed node makes a backup by itself, and where to.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT`; what every call may meet.
    pub async fn schedule_backups(
        &self,
        request: v1::ScheduleBackupsRequest,
    ) -> Result<v1::BackupScheduleAnswer, Error> {
        self.change::<rpc::ScheduleBackups>(request).await
    }

    /// The same as it is now, and the newest of these backups on the node that answers.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn get_backup_schedule(&self) -> Result<v1::BackupScheduleAnswer, Error> {
        self.call::<rpc::GetBackupSchedule>(v1::GetBackupScheduleRequest {}).await
    }

    /// Which of its backup files the node that answers would delete if this schedule were set now.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` for a wrong schedule or a folder that the node cannot list; what every call may meet.
    pub async fn preview_backup_schedule(
        &self,
        schedule: v1::BackupSchedule,
    ) -> Result<v1::PreviewBackupScheduleAnswer, Error> {
        let request = v1::PreviewBackupScheduleRequest { schedule: Some(schedule) };
        self.call::<rpc::PreviewBackupSchedule>(request).await
    }

    /// What the node that answers finds on its machine and about the other nodes.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn diagnose(&self) -> Result<v1::DiagnoseAnswer, Error> {
        self.call_as::<rpc::Diagnose>(Kind::LongRead, v1::DiagnoseRequest {}).await
    }

    /// The node that answers reads its certificate and the trusted authorities again.
    ///
    /// # Errors
    /// `INVALID_ARGUMENT` if they cannot be used; the node goes on with what it had.
    pub async fn reload(&self) -> Result<v1::ReloadAnswer, Error> {
        self.call::<rpc::Reload>(v1::ReloadRequest {}).await
    }

    /// The state of the cluster and its nodes. With `at_index`, each node's digest of the state
    /// after exactly that index; nodes are waited for until the deadline. Without credentials only
    /// the short form.
    ///
    /// # Errors
    /// What every call may meet.
    pub async fn status(&self, at_index: Option<u64>) -> Result<v1::StatusAnswer, Error> {
        let kind = if at_index.is_some() { Kind::LongRead } else { Kind::Read };
        let request = v1::StatusRequest { at_index };
        // A node that is cut off or was removed does not know how the others are.
        let has_quorum = |answer: &v1::StatusAnswer| {
            answer.cluster.as_ref().is_some_and(|cluster| cluster.quorum)
        };
        self.call_until::<rpc::Status>(kind, request, has_quorum).await
    }
}
