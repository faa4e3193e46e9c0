//! The size, the cost and the audit records of the calls.

use super::world::{Tenant, World, outcome, summary};
use conclave_core::limits::MAX_VERSIONS_PER_KEY;
use conclave_formats::limits::{MAX_ASSOCIATED_DATA, MAX_MESSAGE};
use conclave_proto::v1;
use conclave_proto::v1::BranchKeyPurpose::{Derive, Encrypt, Unspecified, Unwrap};
use conclave_proto::v1::branch_key_result::Result as ItemResult;
use prost::Message;
use serde_json::json;
use std::sync::atomic::Ordering;

fn tenants(tenant: &Tenant, count: usize) -> Vec<v1::BranchKeyRequest> {
    (0..count).map(|number| tenant.named(&number.to_string()).item(Derive)).collect()
}

/// Drains the audit log of uses, and returns the call, the operation and the version of each record, sorted.
fn records(world: &World) -> Vec<String> {
    let mut lines = Vec::new();
    for record in world.node.cluster.nodes[0].journal.take() {
        let call = record.details.client_operation.unwrap();
        lines.push(format!("{call} {} {}", record.operation.as_str(), record.version.unwrap()));
    }

    lines.sort();
    lines
}

#[tokio::test]
async fn each_item_succeeds_or_fails_by_itself() {
    let world = World::with_format(2).await;
    let tenant = &world.tenant;
    let with_key = |purpose, length| v1::BranchKeyRequest {
        wrapped_key: vec![0; length],
        ..tenant.item(purpose)
    };

    let (items, expected): (Vec<_>, Vec<_>) = [
        (tenant.item(Unspecified), "INVALID_ARGUMENT"),
        (v1::BranchKeyRequest { purpose: 9, ..tenant.item(Derive) }, "INVALID_ARGUMENT"),
        (tenant.item(Encrypt), "derived"),
        (with_key(Unwrap, 85), "INVALID_ARGUMENT"),
        (with_key(Derive, 86), "INVALID_ARGUMENT"),
        (with_key(Unwrap, 86), "CIPHERTEXT_INVALID"),
        (Tenant { key: "absent".into(), ..tenant.clone() }.item(Derive), "NOT_FOUND"),
        (Tenant { context: vec![0; 1025], ..tenant.clone() }.item(Derive), "TOO_LARGE"),
        (tenant.item(Derive), "derived"),
    ]
    .into_iter()
    .unzip();
    assert_eq!(tenant.fetch_all(items).await.iter().map(summary).collect::<Vec<_>>(), expected);

    for count in [0, 1001] {
        let request = v1::GetBranchKeysRequest { items: tenants(tenant, count) };
        assert_eq!(outcome(tenant.caller.get_branch_keys(request).await), "INVALID_ARGUMENT");
    }
    assert_eq!(outcome(tenant.index("").await), "INVALID_ARGUMENT");
}

#[tokio::test]
async fn a_response_ends_early_and_the_remaining_items_leave_no_record() {
    let world = World::with_format(2).await;
    let tenant = &world.tenant;
    assert_eq!(tenant.fetch_all(tenants(tenant, 1000)).await.len(), 1000);
    for _ in 1..10 {
        world.rotate().await;
    }
    records(&world);

    let results = tenant.fetch_all(tenants(tenant, 1000)).await;
    assert!((1..1000).contains(&results.len()), "{}", results.len());
    assert_eq!(records(&world).len(), results.len() + 10);

    // The last item could have been the largest possible one.
    let mut largest = tenant.derived().await;
    let version = v1::DerivedBranchKey {
        version: u32::MAX,
        plaintext: vec![0; 32],
        index_after_ms: u32::MAX.into(),
    };
    largest.versions = vec![version; MAX_VERSIONS_PER_KEY as usize];
    largest.cached_use.as_mut().unwrap().associated_data = vec![0; MAX_ASSOCIATED_DATA];

    let results = results.into_iter().chain([ItemResult::Derived(largest)]);
    let results = results.map(|result| v1::BranchKeyResult { result: Some(result) }).collect();
    assert!(v1::GetBranchKeysAnswer { results }.encoded_len() <= MAX_MESSAGE);
}

#[tokio::test]
async fn a_call_takes_one_barrier_and_an_item_one_unit_of_a_quota() {
    let world = World::with_format(2).await;
    let tenant = &world.tenant;
    world.rotate().await;
    world.call("Instances/SetQuota", json!({"instance": "default", "callsPerSecond": 6})).await;
    world.node.cluster.clock.advance_ms(1_000);
    let barriers = &world.node.cluster.nodes[0].barriers;
    barriers.store(0, Ordering::SeqCst);

    assert!(tenant.reads(&tenant.generate().await.unwrap()).await);
    tenant.index("email").await.unwrap();
    tenant.derived().await;
    let results: Vec<_> = tenant.fetch_all(tenants(tenant, 4)).await.iter().map(summary).collect();

    assert_eq!(results, ["derived", "derived", "RATE_LIMITED", "RATE_LIMITED"]);
    let audited = world.node.cluster.nodes[0].journal.take();
    assert_eq!(
        audited.iter().filter(|it| it.version.is_none()).count(),
        1,
        "only the first refusal"
    );
    assert_eq!(barriers.load(Ordering::SeqCst), 5);
}

#[tokio::test]
async fn the_audit_log_shows_each_item_and_all_that_derived_keys_permit() {
    let world = World::with_format(2).await;
    let tenant = &world.tenant;
    let writer = world.user("writer", "Encrypter").await;
    world.rotate().await;

    tenant.fetch_all(tenants(tenant, 2)).await;
    let uses = ["Decrypt 1", "Decrypt 2", "Decrypt 2", "GenerateDataKey 2"];
    assert_eq!(records(&world), uses.map(|used| format!("native:GetBranchKeys {used}")));

    assert_eq!(summary(&writer.fetch(Encrypt).await), "message keys");
    tenant.reads(&writer.generate().await.unwrap()).await;
    tenant.index("email").await.unwrap();
    assert_eq!(
        records(&world),
        [
            "native:ComputeIndex Decrypt 2",
            "native:DecryptMessageKey Decrypt 2",
            "native:GenerateMessageKey GenerateDataKey 2"
        ]
    );
}

#[tokio::test]
async fn a_node_that_cannot_audit_or_serve_fails_the_whole_call() {
    for format in [1, 2] {
        let world = World::with_format(format).await;
        let tenant = &world.tenant;
        let cluster = &world.node.cluster;
        let message = tenant.generate().await.unwrap();
        let outcomes = async || {
            let request = v1::GetBranchKeysRequest { items: vec![tenant.item(Encrypt); 2] };
            [
                outcome(tenant.caller.get_branch_keys(request).await),
                outcome(tenant.generate().await),
                outcome(tenant.decrypt(&message.header).await),
                outcome(tenant.index("email").await),
            ]
        };

        cluster.nodes[0].journal.set_blocked(true);
        assert_eq!(outcomes().await, ["AUDIT_BLOCKED"; 4]);
        cluster.nodes[0].journal.set_blocked(false);

        cluster.nodes[0].restart();
        assert_eq!(outcomes().await, ["SEALED"; 4]);

        cluster.quorum.store(false, Ordering::SeqCst);
        assert_eq!(outcomes().await, ["NO_QUORUM"; 4]);
    }
}

#[tokio::test]
async fn the_holder_of_derived_keys_is_listed_and_a_role_suggestion_keeps_both_actions() {
    let world = World::with_format(2).await;
    let admin = &world.node.admin;
    let app = world.user("app", "Reader").await;
    app.derived().await;
    world.tenant.generate().await.unwrap();
    assert!(world.node.cluster.nodes[0].shared().reporter.report_all().await);

    let impact = world.call("Keys/GetImpact", json!({"key": "orders"})).await;
    assert_eq!(impact["cacheHolders"].as_array().unwrap().len(), 1);
    assert_eq!(impact["cacheHolders"][0]["principal"], "app");

    let request = v1::SuggestRolesRequest { principal: "app".into(), recent_only: true };
    let changes = admin.suggest_roles(request).await.unwrap().changes;
    let narrowed = world.user("narrowed", "").await;
    for change in changes.into_iter().filter(|change| !change.unbind) {
        let mut binding =
            json!({"principal": "narrowed", "role": change.role, "scope": change.scope});
        let mut rpc = "Access/BindRole";
        if let Some(restriction) = change.restriction {
            binding["restriction"] = json!({"actions": restriction.actions});
            rpc = "Access/BindNarrowedRole";
        }
        world.call(rpc, binding).await;
    }
    assert_eq!(narrowed.offers().await, ["derived"; 2]);
}
