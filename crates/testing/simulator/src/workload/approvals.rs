//! Clients of keys whose deletion requires a second person's approval. Two people delete some of the keys together. For
//! the others, one person tries alone, using every credential they have.

use std::time::Duration;

use conclave_core::ids::KeyId;
use conclave_proto::v1;
use futures::future::join_all;
use tokio::time::Instant;
use uuid::Uuid;

use super::api_client::SimApiClient;
use super::setup::{WorkloadSetup, expect};
use super::{ATTEMPTS, REQUEST_TIMEOUT, WorkloadClient, uuid};
use crate::cluster::{Reply, SimCluster};
use crate::net::RunningFlag;
use crate::recorder::DualControlDeletionCase;

/// The instance whose policy requires approval for key deletion.
const INSTANCE: &str = "guarded";
/// Maximum think time between two keys that require approval.
const MAX_THINK_MS: u64 = 400;
/// Percent chance that one person tries to delete a key alone.
const SOLO_ATTEMPT_PERCENT: u64 = 50;
/// How long a delayed approval waits, so that faults strike between the request and the approval.
const APPROVAL_DELAY: Duration = Duration::from_secs(6);

/// The Managers who request and approve deletions, each as an authenticated caller.
#[derive(Clone)]
pub(super) struct ApprovalParticipants {
    /// The requester: one person with two different tokens.
    one: [SimApiClient; 2],
    /// Two other Managers, who act as approvers.
    others: [SimApiClient; 2],
}

impl ApprovalParticipants {
    /// Creates the Managers, the guarded instance and its approval policy. This must be the last setup step, because
    /// binding the Manager role requires approval afterwards.
    pub(super) async fn join(
        setup: &mut WorkloadSetup<'_>,
        cluster: &SimCluster,
    ) -> ApprovalParticipants {
        let caller = |number, token: &v1::CreateTokenAnswer| {
            SimApiClient::nobody(cluster, number, REQUEST_TIMEOUT)
                .showing(&token.secret)
                .within(INSTANCE)
        };
        let first = setup.principal("one", "Manager").await;
        let second = setup.token("one").await;
        let others = [
            caller(12, &setup.principal("another", "Manager").await),
            caller(13, &setup.principal("third", "Manager").await),
        ];
        let instance = v1::CreateInstanceRequest {
            request_id: setup.request_id(),
            name: INSTANCE.to_owned(),
            policy: None,
            ..Default::default()
        };
        expect(setup.admin.create_instance(1, instance).await);
        let policy = v1::SetApprovalPolicyRequest {
            request_id: setup.request_id(),
            scope: format!("instance:{INSTANCE}"),
            preset: "dual-delete".to_owned(),
            ..Default::default()
        };
        expect(setup.admin.set_approval_policy(1, policy).await);
        ApprovalParticipants { one: [caller(10, &first), caller(11, &second)], others }
    }
}

impl WorkloadClient {
    /// Creates keys and tries to delete them, alone or with approval, until `going` ends.
    pub async fn delete_together(mut self, going: RunningFlag) {
        let ApprovalParticipants { one: [one, itself], others } = self.workload.people.clone();
        let mut delayed: Option<(Instant, KeyId, String)> = None;
        let mut has_agreed = false;
        while going.is() {
            if let Some((_, key, id)) =
                delayed.take_if(|(since, ..)| since.elapsed() > APPROVAL_DELAY)
                && self.decide(&others[0], &id).await
            {
                self.workload.recorder.guard(key, DualControlDeletionCase::Agreed);
            }

            self.think(MAX_THINK_MS).await;
            let Some(key) = self.create_guarded(&one).await else { continue };
            let is_alone = self.dice.chance(SOLO_ATTEMPT_PERCENT);
            let guarded = if is_alone {
                DualControlDeletionCase::Alone
            } else {
                DualControlDeletionCase::Together
            };
            self.workload.recorder.guard(key, guarded);
            let asked = self.ask(&one, key).await;
            if !matches!(&asked, Reply::Refused(reason) if reason == "APPROVAL_REQUIRED") {
                continue;
            }
            let found = self.find(&one, &format!("key:{key}")).await.into_iter().next();
            let Some(id) = found else { continue };
            if is_alone {
                self.decide(&itself, &id).await;
                self.ask(&itself, key).await;
                self.withdraw(&one, &id).await;
                continue;
            }
            if delayed.is_none() && std::mem::take(&mut has_agreed) {
                delayed = Some((Instant::now(), key, id));
                continue;
            }

            // Both approvers act concurrently, although one approval is enough.
            let decided = others.iter().map(|other| {
                let mut client = self.clone();
                client.dice = conclave_testkit::SeededRng::new(self.dice.roll());
                let id = id.clone();
                async move { client.decide(other, &id).await }
            });
            let decided: Vec<_> = decided.collect();
            if join_all(decided).await.contains(&true) {
                has_agreed = true;
                self.workload.recorder.guard(key, DualControlDeletionCase::Agreed);
            }
        }
    }

    /// Confirms a clock jump of `ahead_ms` twice. The first request is approved before the second is made, because a
    /// repeated `AcceptTime` would only join the open request.
    pub async fn accept_clock_jump(mut self, ahead_ms: u64) {
        let (admin, other) = (self.workload.admin.clone(), self.workload.people.others[0].clone());
        let ahead_s = ahead_ms / 1_000;
        for _ in 0..2 {
            let accept = |node, request_id| {
                admin.accept_time(node, v1::AcceptTimeRequest { request_id, ahead_s })
            };
            // Ignore the result: requests that await approval are listed below.
            let _ = self.send_with_retries(accept).await;

            for id in self.find(&admin, "cluster").await {
                self.decide(&other, &id).await;
            }
        }
    }

    async fn create_guarded(&mut self, one: &SimApiClient) -> Option<KeyId> {
        let create = |node, request_id| {
            let alias = format!("guarded-{request_id}");
            one.create_key(node, v1::CreateKeyRequest { request_id, alias, ..Default::default() })
        };
        let Reply::Answer(answer) = self.send_with_retries(create).await else { return None };
        Uuid::parse_str(&answer.key_id).ok().map(KeyId)
    }

    async fn ask(&mut self, who: &SimApiClient, key: KeyId) -> Reply<v1::KeyAnswer> {
        self.send_with_retries(|node, request_id| {
            let delete = v1::DeleteKeyRequest {
                request_id,
                key: key.to_string(),
                force: false,
                ..Default::default()
            };
            who.delete_key(node, delete)
        })
        .await
    }

    /// Returns the IDs of the open approval requests for `target`.
    async fn find(&mut self, who: &SimApiClient, target: &str) -> Vec<String> {
        let open = v1::ListApprovalsRequest { state: "open".to_owned(), ..Default::default() };
        let listed = self.send_with_retries(|node, _| who.list_approvals(node, open.clone())).await;
        let Reply::Answer(listed) = listed else { return Vec::new() };
        let found = listed.approvals.into_iter().filter(|found| found.target == target);
        found.map(|found| found.id).collect()
    }

    /// Approves request `id`. Returns whether the response shows that the action was executed.
    async fn decide(&mut self, who: &SimApiClient, id: &str) -> bool {
        let decide = |node, request_id| {
            who.approve(node, v1::ApproveRequest { request_id, id: id.to_owned(), signature: None })
        };
        let Reply::Answer(answer) = self.send_with_retries(decide).await else { return false };
        answer.approval.is_some_and(|approval| approval.state == "executed")
    }

    async fn withdraw(&mut self, who: &SimApiClient, id: &str) {
        let withdraw = |node, request_id| {
            who.withdraw_approval(node, v1::DecideRequest { request_id, id: id.to_owned() })
        };
        // If the withdrawal fails, the request simply stays open.
        let _ = self.send_with_retries(withdraw).await;
    }

    /// Sends a request, retrying on any node with the same request ID until it gets a response or attempts run out.
    async fn send_with_retries<T, A: Future<Output = Reply<T>>>(
        &mut self,
        send: impl Fn(u32, String) -> A,
    ) -> Reply<T> {
        let request_id = uuid(&mut self.dice).to_string();
        for _ in 0..ATTEMPTS {
            let node = self.node();
            let reply = send(node, request_id.clone()).await;
            let has_served = matches!(reply, Reply::Answer(_) | Reply::Refused(_));
            self.tried(node, has_served);
            if has_served {
                return reply;
            }
        }
        Reply::Unknown
    }
}
