use crate::testing::{FakeCluster, TestCaller};
use conclave_core::audit::journal::{AuditOutcome, DataPlaneRecord, Operation};
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::limits::COUNTS_PER_ENTRY;
use conclave_proto::v1;
use conclave_service::keys::usage_counters::MAX_UNREPORTED_COUNTERS;
use std::sync::Arc;
use std::sync::atomic::Ordering;

async fn unsealed() -> (Arc<FakeCluster>, TestCaller, Vec<String>) {
    let cluster = FakeCluster::new(2);
    cluster.upgrade();
    cluster.opened().await
}

/// Returns a key's replicated usage counts, each formatted as `operation version count`.
async fn counted(actor: &TestCaller, key: &str) -> Vec<String> {
    let request = v1::GetKeyRequest { key: key.to_owned() };
    let days = actor.get_usage(request).await.unwrap().days.into_iter();
    days.map(|day| format!("{} {} {}", day.operation, day.version, day.count)).collect()
}

#[tokio::test]
async fn each_use_that_was_granted_counts_once_even_if_an_answer_is_lost() {
    let (cluster, admin, _) = unsealed().await;
    admin.key("orders").await;
    let there = admin.at(&cluster.nodes[1]);
    let mut ciphertext = Vec::new();
    for who in [&admin, &admin, &there] {
        ciphertext = who.encrypt_bytes("orders", b"plain").await.unwrap();
    }
    there.decrypt_bytes(&ciphertext).await.unwrap();
    admin.encrypt_bytes("unknown", b"plain").await.unwrap_err();
    assert_eq!(counted(&admin, "orders").await, [""; 0], "nobody has reported");

    cluster.lose_answer.store(true, Ordering::SeqCst);
    for node in &cluster.nodes {
        let reporter = node.shared().reporter;
        // The response to the first node's first report is lost, so report twice.
        reporter.report_all().await;
        reporter.report_all().await;
    }
    assert_eq!(counted(&admin, "orders").await, ["Encrypt 1 3", "Decrypt 1 1"]);
    let index = cluster.index();
    cluster.nodes[0].shared().reporter.report_all().await;
    assert_eq!(cluster.index(), index, "there is nothing new");
}

#[tokio::test]
async fn what_was_counted_before_a_seal_follows_after_the_unseal() {
    let (cluster, admin, shares) = unsealed().await;
    admin.key("orders").await;
    admin.encrypt_bytes("orders", b"plain").await.unwrap();
    let reporter = cluster.nodes[0].shared().reporter;
    admin.seal(v1::SealRequest { request_id: crate::testing::request_id() }).await.unwrap();
    reporter.report_all().await;
    for share in &shares[..3] {
        cluster.submit(1, share).await.unwrap();
    }
    reporter.report_all().await;
    assert_eq!(counted(&admin, "orders").await, ["Encrypt 1 1"]);
}

#[tokio::test]
async fn what_does_not_fit_into_one_report_comes_with_the_next() {
    let (cluster, _, _) = unsealed().await;
    let keys = COUNTS_PER_ENTRY + 5;
    let key = |n: usize| KeyId(uuid::Uuid::from_u128(n as u128 + 1));
    let used = |n| DataPlaneRecord {
        at_ms: 0,
        index: 0,
        principal: PrincipalId::NOBODY,
        operation: Operation::Encrypt,
        key: Some(key(n)),
        version: Some(1),
        verdict: AuditOutcome::Ok,
        reason: None,
        request: None,
        bytes: 0,
        details: Default::default(),
    };
    let shared = cluster.nodes[0].shared();
    let uses: Vec<_> = (0..keys).map(used).collect();
    assert_eq!(shared.ctx.tally.add(&uses), 0);
    let before = cluster.index();
    shared.reporter.report_all().await;
    assert_eq!(cluster.index(), before + 2);
    let many: Vec<_> = (0..MAX_UNREPORTED_COUNTERS + 9).map(used).collect();
    assert_eq!(shared.ctx.tally.add(&many), 8, "the newest one waits for the next one");
    let known: Vec<_> = (0..9).map(|_| used(1)).collect();
    assert_eq!(shared.ctx.tally.add(&known), 1, "what has a place is counted on");
}
