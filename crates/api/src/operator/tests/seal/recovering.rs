use super::*;
use crate::testing::{DAY, HOUR, SeededEntropy};
use conclave_core::ids::{ApprovalId, TokenId};
use conclave_core::machine::command::CustodianIntent;
use conclave_core::seal::recovery_model::RecoveryGoal;
use conclave_crypto::identity::token;
use tonic::Status;

/// A time span that exceeds the one-day recovery delay by less than an hour.
const DELAY_MS: u64 = DAY + 2 * HOUR / 3;

fn for_admin(cluster: &FakeCluster, seed: u64) -> (RecoveryGoal, TestCaller) {
    let token = token::issue(&SeededEntropy::new(900 + seed));
    let goal = RecoveryGoal::Admin { token: TokenId(token.token_id()), hash: token::hash(&token) };
    (goal, TestCaller::with_token(&cluster.nodes[0], &token.encode()))
}

fn for_request(waits: &Status) -> RecoveryGoal {
    RecoveryGoal::Approval(ApprovalId(fact(waits, "approval").parse().unwrap()))
}

async fn stop(by: &TestCaller, goal: RecoveryGoal) -> Result<v1::CeremonyAnswer, Status> {
    by.stop_recovery(v1::StopRecoveryRequest {
        request_id: request_id(),
        id: goal.id().to_string(),
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn two_recoveries_restore_access_after_all_administrators_are_lost() {
    let (cluster, admin, shares) = FakeCluster::unsealed(3).await;
    admin.colleague("mary", "Manager").await;
    admin.key("orders").await;
    admin.guard("DeleteKey").await;
    let (goal, rescuer) = for_admin(&cluster, 1);
    cluster.recover(&shares, goal).await;
    assert_eq!(admin.alarms().await, ["recovery", "backup_missing"]);
    cluster.work_for_ms(DAY - 2 * HOUR).await;
    assert_eq!(refused(rescuer.look("orders").await), "UNAUTHENTICATED");
    cluster.work_for_ms(2 * HOUR + HOUR / 4).await;
    assert_eq!(refused(rescuer.encrypt_bytes("orders", b"x").await), "PERMISSION_DENIED");
    let alice = rescuer.colleague("alice", "").await;
    let waits = rescuer.bind("Manager", "alice").await.unwrap_err();
    let renew = v1::RenewTokenRequest { request_id: request_id(), ..Default::default() };
    let renewed = rescuer.showing(&rescuer.renew_token(renew).await.unwrap().secret);
    cluster.clock.advance_ms(HOUR);
    assert_eq!(refused(renewed.look("orders").await), "TOKEN_EXPIRED");
    cluster.recover(&shares, for_request(&waits)).await;
    cluster.work_for_ms(DELAY_MS).await;
    assert_eq!(
        refused(alice.delete("orders", false).await),
        "APPROVAL_REQUIRED",
        "a Manager, under the policy"
    );
}

#[tokio::test(start_paused = true)]
async fn custodians_stand_in_for_one_request_once() {
    let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
    admin.colleague("mary", "Manager").await;
    admin.key("orders").await;
    admin.guard("Encrypt").await;
    let named = admin.encrypt_bytes("orders", b"x").await.unwrap_err();
    let other = admin.encrypt_bytes("orders", b"other").await.unwrap_err();
    cluster.recover(&shares, for_request(&named)).await;
    let start = CustodianIntent::StartRecovery(for_request(&other));
    assert_eq!(refused(cluster.sign(&shares[4..], start).await), "ALREADY_EXISTS");
    cluster.work_for_ms(DELAY_MS).await;
    admin.encrypt_bytes("orders", b"x").await.unwrap();
    for plaintext in [&b"x"[..], b"other"] {
        assert_eq!(refused(admin.encrypt_bytes("orders", plaintext).await), "APPROVAL_REQUIRED");
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_lives_for_an_hour_is_recovered_but_no_longer_approved() {
    let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
    let mary = admin.colleague("mary", "Manager").await;
    admin.key("orders").await;
    let policy = v1::SetApprovalPolicyRequest {
        request_id: request_id(),
        scope: "key:orders".into(),
        actions: vec!["Encrypt".into()],
        approvers: 2,
        life_s: 3_600,
        ..Default::default()
    };
    admin.set_approval_policy(policy).await.unwrap();
    let state = async |waits: &Status| {
        let request = v1::GetApprovalRequest { id: fact(waits, "approval") };
        admin.get_approval(request).await.unwrap().approval.unwrap().state
    };
    let stopped = admin.encrypt_bytes("orders", b"other").await.unwrap_err();
    cluster.recover(&shares, for_request(&stopped)).await;
    cluster.work_for_ms(2 * HOUR).await;
    assert_eq!(refused(mary.agree(&stopped).await), "APPROVAL_DENIED");
    stop(&mary, for_request(&stopped)).await.unwrap();
    assert_eq!(state(&stopped).await, "expired");

    let waits = admin.encrypt_bytes("orders", b"x").await.unwrap_err();
    let goal = for_request(&waits);
    cluster.sign(&shares[..1], CustodianIntent::StartRecovery(goal)).await.unwrap();
    cluster.work_for_ms(20 * HOUR).await;
    cluster.sign(&shares[1..3], CustodianIntent::Recover(goal.id())).await.unwrap();
    cluster.work_for_ms(DELAY_MS).await;
    assert_eq!(state(&waits).await, "granted");
    admin.encrypt_bytes("orders", b"x").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_manager_or_enough_custodians_cancel_a_recovery() {
    let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
    let wendy = admin.colleague("wendy", "Writer").await;
    let local = admin.colleague_in("instance:default", "max", "Manager").await;
    let (goal, rescuer) = for_admin(&cluster, 1);
    // A recovery that a single custodian has started does not block another one.
    cluster
        .sign(&shares[4..], CustodianIntent::StartRecovery(for_admin(&cluster, 2).0))
        .await
        .unwrap();
    assert_eq!(
        refused(cluster.sign(&shares[4..], CustodianIntent::StartRecovery(goal)).await),
        "ALREADY_EXISTS"
    );
    cluster.recover(&shares, goal).await;
    for who in [&wendy, &local] {
        assert_eq!(refused(stop(who, goal).await), "PERMISSION_DENIED");
    }
    stop(&admin, goal).await.unwrap();
    cluster.recover(&shares, goal).await;
    cluster.sign(&shares[3..], CustodianIntent::StopRecovery(goal.id())).await.unwrap();
    assert_eq!(admin.alarms().await, ["recovery"]);
    cluster.sign(&shares[..1], CustodianIntent::StopRecovery(goal.id())).await.unwrap();
    cluster.work_for_ms(DELAY_MS).await;
    assert_eq!(refused(rescuer.look("orders").await), "UNAUTHENTICATED");
}

#[tokio::test(start_paused = true)]
async fn a_delay_that_passed_while_all_were_sealed_can_still_be_stopped() {
    let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
    let (goal, _) = for_admin(&cluster, 1);
    cluster.recover(&shares, goal).await;
    cluster.nodes[0].restart();
    cluster.work_for_ms(2 * DAY).await;
    for share in &shares[..3] {
        cluster.submit(1, share).await.unwrap();
    }
    cluster.work_for_ms(HOUR).await;
    stop(&admin, goal).await.unwrap();
}
