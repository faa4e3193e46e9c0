//! How approvers, auditors and operators find what they look for in the console.

use super::browser::Browser;
use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::{TestCaller, fact};
use conclave_core::ids::TokenId;
use conclave_core::machine::command::CustodianIntent;
use conclave_core::seal::recovery_model::RecoveryGoal;
use conclave_formats::values::time::UtcTime;
use conclave_proto::v1;

fn request_ids(page: &Reply) -> Vec<String> {
    let links = page.text().split("class=\"long\" href=\"/console/approvals/").skip(1);
    links.map(|link| link[..36].to_owned()).collect()
}

#[tokio::test]
async fn approvals_are_paged_newest_first_filtered_and_lead_to_the_next() {
    let node = Node::new().await;
    node.admin.instance("shop", v1::PolicyChange::default()).await;
    let requesters = [
        node.admin.colleague("ann", "Manager").await,
        node.admin.colleague("bob", "Manager").await,
    ];
    node.admin.guard("DisableKey").await;

    let mut newest = Vec::new();
    for number in 0..103 {
        let key =
            node.admin.in_instance(if number == 0 { "shop" } else { "default" }).key("").await;
        node.cluster.clock.advance_ms(1);
        let waits = requesters[number % 2].disable_key(TestCaller::of_key(&key)).await.unwrap_err();
        newest.insert(0, fact(&waits, "approval"));
    }

    let browser = Browser::signed_in(&node, &node.admin).await;
    let first = browser
        .get("/approvals")
        .await
        .has("More than 100 requests")
        .has(&format!("after={}", newest[99]));
    assert_eq!(request_ids(&first), newest[..100]);
    let second = browser
        .get(&format!("/approvals?after={}", newest[99]))
        .await
        .has("3 requests")
        .lacks("Older");
    assert_eq!(request_ids(&second), newest[100..]);
    assert_eq!(request_ids(&browser.get("").await.has("More requests")), newest[..5]);
    assert_eq!(request_ids(&browser.get("/approvals?instance=shop").await), newest[102..]);
    browser.get("/approvals?state=open&requester=bob").await.has("51 requests");

    let path = format!("/approvals/{}", newest[0]);
    let rejected = browser.complete(&path, &[("do", "reject"), ("reason", "in use")]).await;
    rejected.has(&format!("{}\">Next request", newest[1]));
    assert_eq!(
        request_ids(&browser.get("/approvals?state=rejected").await.has("</strong> by admin")),
        newest[..1]
    );
}

#[tokio::test]
async fn the_audit_filters_mean_what_people_type() {
    let node = Node::new().await;
    node.admin.instance("archive", v1::PolicyChange::default()).await;
    node.admin.in_instance("archive").key("deeds").await;
    let key = node.admin.key("orders").await;
    let ann = node.admin.colleague("ann", "Manager").await;
    node.admin.guard("DisableKey").await;

    node.cluster.clock.advance_ms(90_000 - node.cluster.time().at_ms % 60_000);
    let waits = ann.disable_key(TestCaller::of_key(&key)).await.unwrap_err();
    node.admin.agree(&waits).await.unwrap();
    let minute = UtcTime::from_unix_ms(node.cluster.time().at_ms).unwrap().format("%Y-%m-%d+%H:%M");
    node.cluster.clock.advance_ms(60_000);
    let browser = Browser::signed_in(&node, &node.admin).await;

    browser.get("/audit?key=archive/").await.has("archive/deeds").lacks("default/orders");
    browser.get("/audit?key=nowhere/").await.has("role=\"alert\"").lacks("archive/deeds");
    browser.get(&format!("/audit?until={minute}")).await.has("approved by admin");
    browser.get(&format!("/audit?until={minute}:00")).await.lacks("approved by admin");
    let of_request = browser.get(&format!("/audit?request={}", fact(&waits, "approval"))).await;
    of_request.has("approved by admin").has("approval requested").lacks("archive/deeds");

    let csv = browser.get("/audit/records.csv").await;
    let times: Vec<_> = csv
        .text()
        .lines()
        .skip(1)
        .map(|line| UtcTime::from_rfc3339(line.split('"').nth(1).unwrap()))
        .collect();
    assert!(times.len() > 8 && times.is_sorted_by(|newer, older| newer >= older), "{times:?}");
}

#[tokio::test]
async fn the_audit_log_of_a_key_says_that_its_history_was_dropped() {
    let node = Node::new().await;
    let zero = Some(0);
    let policy = v1::PolicyChange {
        grace_s: zero,
        restore_window_s: zero,
        purge_floor_s: zero,
        auto_purge_s: zero,
        history: "drop".into(),
        ..Default::default()
    };
    node.admin.instance("shop", policy).await;
    let key = node.admin.in_instance("shop").key("orders").await;
    node.admin.delete(&key, false).await.unwrap();
    node.cluster.clock.advance_ms(1_000);
    node.cluster.tick();

    let browser = Browser::signed_in(&node, &node.admin).await;
    browser.get(&format!("/audit?key={key}")).await.has("dropped its earlier records");
}

#[tokio::test]
async fn a_recovery_has_its_id_and_command_and_the_cluster_is_not_green() {
    let (node, shares) = Node::with_shares().await;
    let browser = Browser::signed_in(&node, &node.admin).await;

    let goal = RecoveryGoal::Admin { token: TokenId(Default::default()), hash: [7; 32] };
    node.cluster.sign(&shares[..1], CustodianIntent::StartRecovery(goal)).await.unwrap();
    let id =
        node.admin.status(Default::default()).await.unwrap().seal.unwrap().recoveries[0].id.clone();
    browser.get("/cluster").await.has(&id).has("conclave operator recover prove --id ID");
    browser.get("").await.has("health bad").has("Custodians have started a recovery");
}
