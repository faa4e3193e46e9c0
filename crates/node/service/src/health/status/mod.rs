//! The `Status` RPC: reports the cluster's state as this node sees it, with or without a quorum.

mod seal;
mod sites;

use super::member_reports::{
    MemberReports, answers, failures_survivable, is_sealed, leader, majority, majority_clock, skew,
    waits_for,
};
use super::{ClusterHealth, custodian_names, member_changes};
use crate::erasure::render::erasure_pass;
use crate::error::ApiError;
use crate::limits::{REPORT_TIMEOUT, STATUS_BARRIER_TIMEOUT, STATUS_ELECTION_TIMEOUT};
use crate::request::call_context::CallContext;
use crate::request::node_context::BarrierView;
use crate::request::read_point::ViewAndTime;
use crate::seal::auto_unseal::render_warning;
use crate::time::timestamp;
use conclave_core::access::Authenticated;
use conclave_core::access::roles::Action;
use conclave_core::health::alarms::{Alarm, AlarmKind};
use conclave_core::ids::MemberId;
use conclave_core::membership::sites::SiteLayout;
use conclave_core::ports::replica::{JoinWait, Member, NodeReport, NodeRole, Unavailable};
use conclave_core::seal::review_proof::ReviewProof;
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_proto::v1;
use std::collections::BTreeSet;

impl ClusterHealth {
    /// Returns the full status to an authorized caller, and the short form to a caller without a credential or role. An
    /// invalid credential is an error; it does not fall back to the short form.
    pub async fn status(
        &self,
        call: &CallContext,
        request: &v1::StatusRequest,
    ) -> Result<v1::StatusAnswer, ApiError> {
        // A native client learns that its certificate is not trusted. Vault's clients expect the public status regardless.
        let has_tried =
            call.peer.standing.ignored_certificate.get().is_some() && call.attempt.is_none();
        let is_nobody = call.claim()?.is_nothing() && !has_tried;
        let timeout = call.deadline.at_most(STATUS_BARRIER_TIMEOUT);
        let barrier = self.ctx.barrier(timeout).await;
        let proven = is_quorum(&barrier);
        let (point, unconfirmed) = self.point_after(barrier);
        self.ctx.prepare(call, &point).await;

        // A node without the state cannot check a token. Its error sends the client on to the next address.
        let joining = self.ctx.replica().join_wait();
        let explain =
            |error| joining.clone().map_or_else(|| unconfirmed(error), ApiError::not_joined);
        let who = if is_nobody { None } else { authorized(&point, call).map_err(explain)? };
        let sees_all = who.is_some();

        let reports = match request.at_index.filter(|_| sees_all) {
            None => self.reports(call.deadline.at_most(REPORT_TIMEOUT)).await,
            at_index => self.ctx.replica().report_all(at_index, call.deadline.remaining()).await,
        };
        let quorum = proven || self.wait_for_election(call, &reports).await;
        if !sees_all {
            return Ok(short(&point, &reports, quorum, joining, self.public_alarms()));
        }
        // Reports for a given log index may be out of date, so do not evaluate alarms from them.
        let alarms = match request.at_index {
            None => self.look(&reports),
            Some(_) => self.alarm_monitor.last(),
        };

        let mut status = self.full(&point, &reports, quorum, alarms);
        if !who.is_some_and(|who| custodian_names::are_shown_to(&point, &who)) {
            status.seal.iter_mut().for_each(seal::hide_names);
        }
        Ok(status)
    }

    /// Returns the local state if the barrier has failed, and a function that corrects a refusal of the caller. A node that
    /// may be behind must not call a credential invalid, or its holder would discard it.
    pub(crate) fn point_after(
        &self,
        barrier: Result<BarrierView, Unavailable>,
    ) -> (ViewAndTime, impl Fn(ApiError) -> ApiError + use<>) {
        let cause = barrier.as_ref().err().cloned();
        let unconfirmed = move |error: ApiError| match (&cause, error.reason()) {
            (Some(cause), Some(Reason::Unauthenticated)) => cause.clone().into(),
            _ => error,
        };
        (barrier.map_or_else(|_| self.ctx.local(), |covered| covered.point), unconfirmed)
    }

    /// Returns the seal's status for a custodian whose proof has been verified.
    pub async fn seal_for_custodian(
        &self,
        call: &CallContext,
        point: &ViewAndTime,
        proof: &ReviewProof,
    ) -> Option<v1::SealStatus> {
        let reports = self.reports(call.deadline.at_most(REPORT_TIMEOUT)).await;
        let seal = point.view.seal()?;

        // The thief of a share must not learn whom to approach for the others.
        let render = if proof.is_excluded(seal) { seal::public } else { seal::full };
        Some(render(seal, point, &reports))
    }

    /// Custodians may have no credential, but must be able to tell a rehearsal or a replaced cluster from production, and must learn that a
    /// renewal needs their shares again.
    fn public_alarms(&self) -> Vec<v1::Alarm> {
        let alarms = self.alarm_monitor.last().into_iter();
        let rehearsal = alarms.filter(|(_, raised)| raised.kind == AlarmKind::Rehearsal);

        // The monitor's last result may be too old for the custodian who has just verified the last share.
        let lost_key = self.lost_next_key().and_then(|(kind, text, next)| {
            let since_ms = self.ctx.local().view.seal()?.renewal.as_ref()?.moved_ms;
            Some((0, Alarm { kind, since_ms, text, next }))
        });
        let since_ms = self.ctx.replaced_at_ms().unwrap_or_default();
        let replaced = super::recovery_alarms::replaced(&self.ctx)
            .map(|(kind, text, next)| (0, Alarm { kind, since_ms, text, next }));
        rehearsal.chain(lost_key).chain(replaced).map(alarm).collect()
    }

    /// Waits longer for a quorum if a majority of voters responds, because an election may be in progress.
    async fn wait_for_election(&self, call: &CallContext, reports: &MemberReports) -> bool {
        let answering = answers(reports).filter(|(member, _)| member.voter).count();
        let is_joining = self.ctx.replica().join_wait().is_some();
        if is_joining || answering < majority(reports) || !waits_for(reports).is_empty() {
            return false;
        }
        is_quorum(
            &self.ctx.replica().read_barrier(call.deadline.at_most(STATUS_ELECTION_TIMEOUT)).await,
        )
    }

    fn full(
        &self,
        point: &ViewAndTime,
        reports: &MemberReports,
        quorum: bool,
        alarms: Vec<(u32, Alarm)>,
    ) -> v1::StatusAnswer {
        // Without a majority of clocks to compare, use this node's clock as the reference.
        let now_ms = majority_clock(reports).unwrap_or_else(|| self.ctx.clock.wall_ms());
        let nodes = reports.iter().map(|(member, report)| {
            node(member, report.as_ref().ok(), point.view.members().layout(), now_ms)
        });
        let seal = point.view.seal().map(|seal| seal::full(seal, point, reports));
        v1::StatusAnswer {
            cluster: Some(v1::ClusterStatus {
                alarms: alarms.into_iter().map(alarm).collect(),
                ..self.cluster(point, reports, quorum)
            }),
            seal: Some(seal.unwrap_or_default()),
            nodes: nodes.collect(),
            short_form: false,
        }
    }

    fn cluster(
        &self,
        point: &ViewAndTime,
        reports: &MemberReports,
        quorum: bool,
    ) -> v1::ClusterStatus {
        let view = &point.view;
        let layout = view.members().layout();
        let ids = |voter: bool| {
            reports.iter().filter(move |(member, _)| member.voter == voter).map(|(m, _)| m.node_id)
        };
        let cluster_id = answers(reports).find_map(|(_, report)| report.cluster_id);
        let keyspace = view.seal().map(|seal| seal.keyspace.to_string());
        v1::ClusterStatus {
            initialized: view.seal().is_some(),
            sealed: is_sealed(reports),
            id: cluster_id.map_or_else(String::new, |id| id.to_string()),
            keyspace_id: keyspace.unwrap_or_default(),
            name: self.ctx.config.cluster_name.clone(),
            failures_survivable: if quorum { failures_survivable(reports) } else { 0 },
            leader: if quorum { leader(reports) } else { None },
            term: answers(reports).map(|(_, report)| report.term).max().unwrap_or(0),
            voters: ids(true).collect(),
            learners: ids(false).collect(),
            sites: sites::render(layout, reports),
            preferred_site: layout.preferred.clone().unwrap_or_default(),
            site_drill_at: layout.drilled_at_ms.map(timestamp),
            cluster_time: Some(timestamp(self.ctx.local().now.at_ms)),
            feature_level: State(&*self.ctx.replica().state()).machine().feature_level(),
            alarms: Vec::new(),
            quorum,
            waits_for: waits_for(reports),
            joining: self.ctx.replica().join_wait().map(join_wait),
            expected: expected(point),
            pending_changes: member_changes::pending(reports, view.members()),
            time_jump: self.time_jump().map(|(since_ms, ahead_ms)| v1::TimeJump {
                held_s: ahead_ms / 1_000,
                since: Some(timestamp(since_ms)),
            }),
        }
    }
}

/// Returns the caller if it has a role that permits the full status.
fn authorized(point: &ViewAndTime, call: &CallContext) -> Result<Option<Authenticated>, ApiError> {
    match point.judge(call, Action::Status) {
        Ok(who) => Ok(Some(who)),
        Err(error) if error.reason() == Some(Reason::PermissionDenied) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Returns whether a read barrier's result shows a leader with a quorum, even if this node is still catching up.
pub(crate) fn is_quorum<T>(barrier: &Result<T, Unavailable>) -> bool {
    matches!(barrier, Ok(_) | Err(Unavailable::CatchingUp))
}

/// Returns the nodes that have an unexpired join token, or a pending admission or promotion.
fn expected(point: &ViewAndTime) -> Vec<u32> {
    let members = point.view.members();
    let valid = members.invited.iter().filter(|token| token.until_ms > point.now.rights_ms());

    let mut nodes: BTreeSet<u32> = valid.map(|token| token.node_id).collect();
    nodes.extend(members.coming.iter().map(|member| member.node_id));
    nodes.into_iter().collect()
}

fn join_wait(JoinWait { text, next }: JoinWait) -> v1::JoinWait {
    v1::JoinWait { text, next }
}

fn short(
    point: &ViewAndTime,
    reports: &MemberReports,
    quorum: bool,
    joining: Option<JoinWait>,
    alarms: Vec<v1::Alarm>,
) -> v1::StatusAnswer {
    let seal = point.view.seal();
    v1::StatusAnswer {
        cluster: Some(v1::ClusterStatus {
            initialized: seal.is_some(),
            sealed: is_sealed(reports),
            quorum,
            waits_for: waits_for(reports),
            joining: joining.map(join_wait),
            alarms,
            ..Default::default()
        }),
        seal: Some(seal.map(|seal| seal::public(seal, point, reports)).unwrap_or_default()),
        nodes: Vec::new(),
        short_form: true,
    }
}

fn node(
    member: &Member,
    report: Option<&NodeReport>,
    layout: &SiteLayout,
    now_ms: u64,
) -> v1::NodeStatus {
    let state = match report.map(|report| report.role) {
        None => v1::NodeState::Unreachable,
        Some(NodeRole::Leader) => v1::NodeState::Leader,
        Some(NodeRole::Follower) => v1::NodeState::Follower,
        Some(NodeRole::Candidate) => v1::NodeState::Candidate,
        Some(NodeRole::Learner) => v1::NodeState::Learner,
    };
    let device_check = report.and_then(|report| report.device_check.as_ref());
    let device_warnings = device_check.iter().flat_map(|check| &check.warnings);
    let claim = report.and_then(|report| report.offsite_claim);
    v1::NodeStatus {
        id: member.node_id,
        api: member.api.clone(),
        peer: member.peer.clone(),
        voter: member.voter,
        site: layout.site_of(member.node_id).unwrap_or_default().to_owned(),
        witness: layout.is_witness(member.node_id),
        offsite_log_index: report.and_then(|it| it.offsite_index),
        offsite_claim: claim.map(|claim| claim.to_string()).unwrap_or_default(),
        state: state.into(),
        sealed: report.map(|report| report.sealed),
        can_auto_unseal: report.and_then(|report| report.can_auto_unseal),
        auto_unseal_checked_at: device_check.map(|check| timestamp(check.at_ms)),
        auto_unseal_key_version: device_check.and_then(|check| check.key_version),
        auto_unseal_warnings: device_warnings.map(render_warning).collect(),
        version: report.map(|report| report.version.clone()),
        last_log_index: report.map(|report| report.last_log_index),
        commit_index: report.map(|report| report.commit_index),
        applied_index: report.map(|report| report.applied_index),
        state_digest: report.and_then(|report| report.state_digest.clone()),
        clock_skew_ms: report.map(|report| skew(report.wall_ms, now_ms)),
        member_id: MemberId(member.member).to_string(),
        erasure_pass: report
            .and_then(|report| report.erasure_pass.as_ref())
            .filter(|pass| pass.started_at_ms.is_some())
            .map(|pass| erasure_pass(member.node_id, pass)),
        certificate_expires_at: report.and_then(|report| report.certificate_over_ms).map(timestamp),
    }
}

fn alarm((node, alarm): (u32, Alarm)) -> v1::Alarm {
    let Alarm { kind, since_ms, text, next } = alarm;
    let kind = kind.as_str().to_owned();
    v1::Alarm { kind, node, since: Some(timestamp(since_ms)), text, next }
}
