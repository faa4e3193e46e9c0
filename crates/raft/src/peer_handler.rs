//! Authorizes and handles requests from other members.

use crate::adapter::codec;
use crate::adapter::types::{AppendRequest, SeededRuntime};
use crate::apply::{Raft, SnapshotData};
use crate::audit::control_plane_files::ControlAuditArchiver;
use crate::local::LocalMember;
use crate::membership::PeerTracker;
use crate::membership::peer_authorization::PeerAuthLevel;
use crate::read::ReadBarrier;
use crate::read::read_index::PiggybackedVote;
use crate::replication::SharedReplicationState;
use crate::replication::log_store::stored_vote;
use crate::restore::log_summary::LogSummary;
use crate::restore::rebuild_state::StateRebuilder;
use crate::status::StatusReporter;
use crate::transport::messages::{
    InstallSnapshotResponse, PeerHeader, PeerRequest, PeerResponse, ProposalOutcome,
    SnapshotHeaderFrame,
};
use crate::transport::survey::StateOutline;
use crate::transport::survey::{MemberSurvey, QUORUM_WAIT};
use crate::transport::{PeerCertIdentity, PeerHandler, PeerRejection, rejection};
use crate::validate::PeerValidator;
use crate::validate::snapshot::UNKNOWN_STATE;
use crate::write::propose::Proposer;
use conclave_core::health::alarms::AlarmKind;
use conclave_core::ids::MemberId;
use conclave_core::machine::command::CommandKind;
use conclave_core::machine::entry::{Caller, Proposal};
use conclave_core::ports::replica::{BoxFuture, MemberIncarnation};
use conclave_core::restore::late_ledger;
use conclave_core::restore::ledger::LedgerSet;
use conclave_core::state::State;
use futures::StreamExt;
use futures::stream::BoxStream;
use openraft::storage::Snapshot;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use uuid::Uuid;

/// Timeout for a proposal forwarded to this member. The forwarding member enforces its own deadline.
const FORWARDED_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum time that a status report request waits for the requested index to be applied.
const MAX_REPORT_WAIT: Duration = Duration::from_secs(60);

/// Maximum responses per append stream that may be queued for sending.
const MAX_QUEUED_RESPONSES: usize = 64;

/// Error message for requests that arrive before Raft has started or after shutdown has begun.
const STARTING: &str = "the member is starting or stopping";

/// Handles the requests that a member receives from its peers.
#[derive(Clone)]
pub struct PeerRequestHandler {
    pub(crate) local: Arc<LocalMember>,
    pub(crate) status: Arc<StatusReporter>,
    pub(crate) replication: Arc<SharedReplicationState>,
    pub(crate) validator: Arc<PeerValidator>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) reads: Arc<ReadBarrier>,
    pub(crate) membership: Arc<PeerTracker>,
    pub(crate) rebuilder: Arc<StateRebuilder>,
    pub(crate) audit: Arc<ControlAuditArchiver>,
}

impl PeerHandler for PeerRequestHandler {
    fn refuses(&self, shown: &PeerCertIdentity) -> bool {
        self.local.deps.seal.refuses(shown.node_id, &shown.key_sha256)
    }

    fn removal_notice(&self, node_id: u32) -> Option<Uuid> {
        self.local.cluster_id().filter(|_| self.local.desired_members().removed.contains(&node_id))
    }

    fn call(
        &self,
        from: PeerHeader,
        request: PeerRequest,
    ) -> BoxFuture<'_, Result<PeerResponse, PeerRejection>> {
        Box::pin(async move {
            self.membership.admit(&from, self.membership.needed_for(&from, &request))?;
            self.answer(from, request).await
        })
    }

    fn append(
        &self,
        from: PeerHeader,
        requests: BoxStream<'static, Vec<u8>>,
    ) -> Result<BoxStream<'static, Result<Vec<u8>, PeerRejection>>, PeerRejection> {
        self.membership.admit(&from, PeerAuthLevel::Node)?;
        let raft = self.local.consensus().ok_or_else(|| rejection(STARTING))?;
        let (answered, answers) = mpsc::channel(MAX_QUEUED_RESPONSES);
        let (this, sender) = (self.membership.clone(), from.member);
        self.membership.failover.append_streams.fetch_add(1, Ordering::Relaxed);
        self.membership.failover.leader_incarnation.store(from.incarnation, Ordering::Relaxed);
        let (from, peers) = (Arc::new(from), self.membership.clone());
        let requests = requests.inspect(move |_| peers.heard_from(sender)).boxed();
        let answering =
            answer_appends(self.validator.clone(), raft.clone(), from, requests, answered);
        let work = async move {
            answering.await;
            // Heartbeats use short-lived streams besides the one for entries, so act only when the last closes.
            if this.failover.append_streams.fetch_sub(1, Ordering::Relaxed) == 1 {
                this.on_append_streams_closed(sender).await;
            }
        };
        // openraft takes its random numbers from the seed of the calling task.
        tokio::spawn(SeededRuntime::scope(self.local.next_seed(), work));
        Ok(ReceiverStream::new(answers).boxed())
    }

    fn snapshot(
        &self,
        from: PeerHeader,
        head: SnapshotHeaderFrame,
        mut chunks: BoxStream<'static, Result<Vec<u8>, PeerRejection>>,
    ) -> BoxFuture<'_, Result<InstallSnapshotResponse, PeerRejection>> {
        Box::pin(async move {
            self.membership.admit(&from, PeerAuthLevel::Node)?;
            let Some(raft) = self.local.consensus() else {
                let taken = self.rebuilder.take_state(from.node_id, &head, chunks).await;
                return Err(taken.map_or_else(rejection, |()| rejection(STARTING)));
            };
            self.validator.check_sender_vote(&from, &head.vote, true)?;
            let given = stored_vote(&self.local.log).map_err(rejection)?;
            if let Some(newer) = given.filter(|given| head.vote < *given) {
                // Reject a stale leader now; openraft would do so only after the whole snapshot was processed.
                return Ok(InstallSnapshotResponse { vote: newer });
            }
            let receiver = self.local.machine.snapshots.receive().map_err(rejection)?;
            while let Some(chunk) = chunks.next().await {
                if self.local.disk_full.load(Ordering::Relaxed) {
                    return Err(rejection("the disk is full"));
                }
                receiver.write(chunk?).await.map_err(rejection)?;
            }
            let arrived = receiver.finish().await.map_err(rejection)?;
            if arrived.meta != head.meta {
                return Err(rejection("the snapshot does not match its announced metadata"));
            }
            if !self.validator.is_known(&arrived, from.node_id).await {
                let what = "sent a snapshot that does not match the cluster's state";
                self.validator.report_suspect(from.node_id, what);
                return Err(rejection(UNKNOWN_STATE));
            }
            PeerValidator::check_snapshot(raft, head.vote, head.meta.last_log_id).await?;
            let index = head.meta.last_log_id.map(|id| id.index);
            let snapshot = Snapshot { meta: head.meta, snapshot: SnapshotData::New(arrived.state) };
            let marked = self.validator.mark_snapshot_unconfirmed(from.node_id, index).await;
            marked.map_err(rejection)?;
            raft.install_full_snapshot(head.vote, snapshot).await.map_err(rejection)
        })
    }
}

impl PeerRequestHandler {
    async fn answer(
        &self,
        from: PeerHeader,
        request: PeerRequest,
    ) -> Result<PeerResponse, PeerRejection> {
        match request {
            PeerRequest::Hello(introduction) => self.membership.hello(from, introduction).await,
            PeerRequest::Report(at_index, wait_ms) => {
                let wait = Duration::from_millis(wait_ms).min(MAX_REPORT_WAIT);
                let report = self.status.report(at_index, wait).await;
                Ok(PeerResponse::Report(Box::new(report)))
            }
            PeerRequest::Survey => Ok(PeerResponse::Survey(Box::pin(self.survey()).await)),
            PeerRequest::LacksStops(part) => {
                let ledger = LedgerSet::of_file(part.as_bytes()).map_err(rejection)?.0;
                let stops =
                    late_ledger::stops(&State(self.local.applier.newest().records()), &ledger);
                Ok(PeerResponse::LacksStops(stops.is_ok_and(|stops| !stops.is_empty())))
            }
            PeerRequest::Seal(message) => {
                let from =
                    MemberIncarnation { member: MemberId(from.member), start: from.incarnation };
                Ok(PeerResponse::Seal(self.local.deps.seal.answer(from, message).await))
            }
            PeerRequest::Changes(from) => {
                let read = self.audit.read_changes(from).await;
                read.map(PeerResponse::Changes).map_err(rejection)
            }
            PeerRequest::ReadIndex(newest) => {
                self.replication.commit_notifier.is_wanted();
                let confirmation = PiggybackedVote { voter: from.member, newest };
                Ok(match self.reads.read_index_here(Some(confirmation)).await {
                    Some(barrier) => PeerResponse::ReadIndex(barrier),
                    None => PeerResponse::NotNow("this member is not the leader".to_owned()),
                })
            }
            PeerRequest::Confirm(leadership) if leadership.leader != from.member => {
                Err(rejection("a member can request confirmation only of its own leadership"))
            }
            PeerRequest::Confirm(_) if self.local.consensus().is_none() => {
                Ok(PeerResponse::NotNow(STARTING.to_owned()))
            }
            PeerRequest::Confirm(leadership) => {
                Ok(PeerResponse::Confirmed(self.reads.confirms(leadership)))
            }
            PeerRequest::Propose(proposal) if !may_be_forwarded(&proposal) => {
                Err(rejection("only the leader can propose this command"))
            }
            PeerRequest::Propose(proposal) => {
                self.replication.commit_notifier.is_wanted();
                let deadline = Instant::now() + FORWARDED_TIMEOUT;
                let proposed = match self.local.leader() {
                    Some((leader, _)) if leader == self.local.id() => {
                        self.proposer.propose_here(*proposal, deadline).await
                    }
                    _ => ProposalOutcome::NotEntered,
                };
                Ok(PeerResponse::Proposed(proposed))
            }
            PeerRequest::SendState => {
                // Send one snapshot at a time: each needs a copy of the state on disk.
                let Ok(turn) = self.rebuilder.sends_state.clone().try_lock_owned() else {
                    return Ok(PeerResponse::NotNow(
                        "this member is already sending a snapshot".to_owned(),
                    ));
                };
                let this = self.rebuilder.clone();
                tokio::spawn(async move {
                    let _turn = turn;
                    if let Err(error) = this.send_state(&from).await {
                        tracing::info!(node = from.node_id, %error, "failed to send a snapshot to a member that \
                             lost its state");
                    }
                });
                Ok(PeerResponse::Confirmed(true))
            }
            PeerRequest::Append(_)
            | PeerRequest::Vote(_)
            | PeerRequest::PreVote(_)
            | PeerRequest::TransferLeader(_) => {
                let Some(raft) = self.local.consensus() else {
                    return Ok(PeerResponse::NotNow(STARTING.to_owned()));
                };
                self.validator.check_request_vote(&from, &request)?;
                let answer = async {
                    match request {
                        PeerRequest::Append(append) => self.append_once(raft, &from, append).await,
                        PeerRequest::PreVote(_) if !self.membership.admits_pre_vote().await => {
                            Ok(PeerResponse::NotNow("the leader is alive".to_owned()))
                        }
                        _ => consensus(raft, request).await,
                    }
                };
                tokio::select! {
                    biased;
                    () = self.local.stops() => Ok(PeerResponse::NotNow(STARTING.to_owned())),
                    answer = answer => answer,
                }
            }
        }
    }

    async fn survey(&self) -> Box<MemberSurvey> {
        let local = &self.local;
        let has_quorum = self.reads.wait(QUORUM_WAIT).await.is_ok();
        let log = LogSummary::of(&local.state, &local.log).await.ok();

        let report = self.status.report(None, Duration::ZERO).await;
        let cannot_claim =
            report.alarms.iter().any(|alarm| alarm.kind == AlarmKind::OffsiteClaimFails);
        let problems = report.alarms.into_iter().filter(|alarm| {
            use AlarmKind::{AutoUnsealFails, BackupFails, OffsiteBackupFails};
            matches!(alarm.kind, AutoUnsealFails | BackupFails | OffsiteBackupFails)
        });

        let newest = local.applier.newest();
        let state = State(newest.records());
        Box::new(MemberSurvey {
            outline: StateOutline::of(&state, report.wall_ms),
            can_auto_unseal: report.can_auto_unseal,
            offsite_index: report.offsite_index,
            cannot_claim,
            problems: problems.map(|alarm| (alarm.text, alarm.next)).collect(),
            cluster_id: local.cluster_id(),
            member: Some(local.id()),
            log,
            addresses: local.members(),
            has_quorum,
            is_leader: local.is_leader(),
            is_unsealed: !local.deps.seal.is_sealed(),
            claim: local.deps.seal.offsite_claim(),
            has_bucket: local.deps.seal.offsite_recipient().is_some(),
            ..MemberSurvey::of_state(&state)
        })
    }

    /// Handles a non-streaming append request.
    async fn append_once(
        &self,
        raft: &Raft,
        from: &PeerHeader,
        append: AppendRequest,
    ) -> Result<PeerResponse, PeerRejection> {
        self.membership.heard_from(from.member);
        let append = self.validator.check_append(raft, from, append).await?;
        raft.append_entries(append).await.map(PeerResponse::Append).map_err(rejection)
    }
}

/// Returns whether a follower may forward this proposal. Internal commands are reserved for the leader, except those
/// that need unsealed keys or information that only one member has.
fn may_be_forwarded(proposal: &Proposal) -> bool {
    use CommandKind::*;

    let is_of_one_member = match proposal.command.kind() {
        ScheduledRotation | ReadmitMember | RecordAutoUnseal | CountUses | ReserveUses
        | RotateAtLimit | ContinueKeyChanges | NoteBackup | RecordBucket | AttestErasure
        | DropHistory | NoteDeliveries | AnnounceDeadlines | TellAlarms => true,
        AcceptApprovers | AcceptTime | AcknowledgeDeletions | RecordDestroyedDisk
        | AddCredential | AddIssuer | AddMember | AddSubscription | AdmitMember
        | AdvanceRenewal | AnchorAudit | Approve | BindRole | CancelDeletion | ChangeKeys
        | ChangeMember | ChangeSites | ClearClaim | CloseInstance | CompleteRecovery
        | CompleteUnseal | ConfigureKey | ConfirmRestore | CreateImportParams | CreateInstance
        | CreateKey | CreatePrincipal | CreateRing | CreateToken | DeleteInstance | DeleteKey
        | DeleteNow | DeleteRing | DisableAutoUnseal | DisableKey | DisablePrincipal
        | EnableKey | EndRenewal | InitializeSeal | InviteMember | LockKeyExport
        | OnboardPrincipal | ProveShare | PurgeKey | PutAccessDocument | RaiseFeatureLevel
        | RecordShare | RegisterResource | RejectApproval | RemoveAccessDocument | RemoveIssuer
        | RemoveSubscription | RenewToken | ReopenInstance | ReplaceKey | RestoreKey
        | RetireGrant | RevokeCertificate | RevokeCredential | RevokeToken | RotateKey
        | ScheduleBackups | Seal | SetAlias | SetApprovalPolicy | SetCacheAge | SetCertificate
        | SetDeletionFloor | SetGroupMember | SetHomeRing | SetInstancePolicy | SetKeyExpiry
        | SetKeyPolicy | SetMail | SetMessageFormat | SetPublication | SetQuota | SetSuspension
        | SetVersionEnabled | SetVersionLimit | SettleMember | SettleTime | SignIn | SignOut
        | StageRenewal | StartRenewal | StopRecovery | SyncKey | TakeImportParams | Tick
        | TrimKey | UnbindRole | UnregisterResource | UpdateKey | UpdateObject | UseKey
        | WithdrawApproval | OnboardTeam | SetRingDefaults | ApplyManifest => false,
    };
    proposal.caller != Caller::Cluster || is_of_one_member
}

/// Passes append requests to Raft until one is invalid, the leader closes the stream, this member stops, or the
/// response receiver is dropped. The leader then opens a new stream.
async fn answer_appends(
    validator: Arc<PeerValidator>,
    raft: Raft,
    from: Arc<PeerHeader>,
    requests: BoxStream<'static, Vec<u8>>,
    answered: mpsc::Sender<Result<Vec<u8>, PeerRejection>>,
) {
    let (local, consensus) = (validator.local.clone(), raft.clone());
    let requests = requests.scan((), move |(), bytes| {
        let is_believed = |request: &AppendRequest| {
            !validator.local.is_stopping()
                && validator.check_sender_vote(&from, &request.vote, true).is_ok()
        };
        let known = codec::decode(&bytes).inspect_err(|error| {
            validator.report_suspect(
                from.node_id,
                format_args!("sent a message that this node cannot decode: {error}"),
            );
        });
        let own = known.ok().filter(is_believed);
        let (validator, from, raft) = (validator.clone(), from.clone(), consensus.clone());
        async move { validator.check_append(&raft, &from, own?).await.ok() }
    });
    let stops = async move { local.stops().await };
    let mut answers = std::pin::pin!(raft.stream_append(requests).take_until(stops));
    while let Some(answer) = answers.next().await {
        let answer = answer.map(|answer| codec::encode(&answer)).map_err(rejection);
        if answered.send(answer).await.is_err() {
            return;
        }
    }
}

/// Passes a vote, pre-vote or leadership transfer request to openraft.
async fn consensus(raft: &Raft, request: PeerRequest) -> Result<PeerResponse, PeerRejection> {
    let answer = match request {
        PeerRequest::Vote(request) => {
            let own = raft.with_raft_state(|state| *state.vote_ref()).await.map_err(rejection)?;
            raft.vote(request.for_voter(Some(own))).await.map(PeerResponse::Vote)
        }
        PeerRequest::PreVote(request) => {
            raft.pre_vote(request.for_voter(None)).await.map(PeerResponse::Vote)
        }
        PeerRequest::TransferLeader(request) => {
            let answer = raft.handle_transfer_leader(request).await;
            return answer.map(PeerResponse::TransferLeader).map_err(rejection);
        }
        other => return Err(PeerRejection(format!("not a Raft message: {other:?}"))),
    };
    answer.map_err(rejection)
}
