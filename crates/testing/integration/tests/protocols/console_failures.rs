//! What the console says in an outage, and what becomes of a form that is interrupted, repeated or refused.

use super::browser::{Browser, confirmation};
use crate::protocols::fixture::Node;
use conclave_api::testing::TestCaller;
use conclave_proto::v1::{self, KeyState};
use std::sync::atomic::Ordering;
use std::time::Duration;

#[tokio::test(start_paused = true)]
async fn without_a_quorum_a_page_says_what_to_do_and_a_form_can_be_sent_again() {
    let node = Node::new().await;
    node.admin.key("orders").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let (path, form) =
        confirmation(&browser.preview("/keys/orders/rotate", &[]).await, &[]).unwrap();

    node.cluster.quorum.store(false, Ordering::SeqCst);
    let page = browser.get("/cluster").await.is(503).has("<h1>The cluster has no quorum</h1>");
    assert_eq!(page.has("conclave status").has("data-outage").header("set-cookie"), "");
    browser
        .post(&path, &form)
        .await
        .is(503)
        .has("Submit again")
        .has("name=\"confirmed\"")
        .lacks("data-outage");

    node.cluster.quorum.store(true, Ordering::SeqCst);
    browser.post(&path, &form).await.is(303);
    assert_eq!(node.admin.look("orders").await.unwrap().primary_version, 2);
}

#[tokio::test(start_paused = true)]
async fn a_change_of_many_keys_finishes_after_its_browser_has_left() {
    let node = Node::new().await;
    let mut keys = Vec::new();
    for number in 0..5 {
        keys.push(node.admin.key(&format!("key-{number}")).await);
    }
    let browser = Browser::signed_in(&node, &node.admin).await;
    let form =
        browser.form(&[("do", "disable"), ("keys", &keys.join(",")), ("typed", "5 keys")]).await;

    node.start_election();
    let left =
        tokio::time::timeout(Duration::from_millis(100), browser.post("/selected-keys", &form));
    assert!(left.await.is_err());
    // The paused clock moves only while every task waits.
    tokio::time::sleep(Duration::from_secs(10)).await;

    for key in &keys {
        assert_eq!(node.admin.look(key).await.unwrap().state(), KeyState::Disabled);
    }
    browser.post("/selected-keys", &form).await.is(200).has("Changed: 5 of 5.");
}

#[tokio::test]
async fn each_tap_on_sign_in_gets_a_session() {
    let node = Node::new().await;
    let browser = Browser::new(&node);
    let form = browser
        .form(&[
            ("token", node.admin.secret()),
            ("request_id", &conclave_api::testing::request_id()),
        ])
        .await;

    browser.post("/sign-in", &form).await;
    let second = browser.post("/sign-in", &form).await;
    let cookie = second.header("set-cookie").split(';').next().unwrap().to_owned();
    Browser { node: &node, cookie }.get("").await.is(200);
}

#[tokio::test]
async fn a_form_keeps_what_was_typed_and_names_its_own_fields() {
    let node = Node::new().await;
    node.admin.key("orders").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    let path = "/keys/orders/edit";

    let fields = [("description", "typed"), ("rotate_days", "30"), ("labels", "no name=1")];
    let refused = browser.preview(path, &fields).await.is(400);
    refused.has("value=\"typed\"").has("value=\"30\"").has("Labels: ").lacks("set_labels");

    let page = browser.preview(path, &fields[..2]).await;
    let back = browser.confirm(&page, &[("go_back", "yes"), ("reason", "CHG-7")]).await;
    back.is(200).has("<h1>Edit default/orders").has("value=\"typed\"").has("value=\"CHG-7\"");
    assert_eq!(node.admin.look("orders").await.unwrap().description, "");

    let policy = [("do", "set"), ("preset", "dual-delete"), ("approvers", "2"), ("life", "0")];
    browser.preview("/policies/edit?scope=cluster", &policy).await.is(400).has("Time to approve:");
}

#[tokio::test]
async fn a_new_key_needs_a_name_and_goes_to_the_home_ring() {
    let node = Node::new().await;
    node.admin.ring("team").await;
    let home = v1::SetHomeRingRequest {
        principal: "admin".into(),
        ring: "team".into(),
        ..Default::default()
    };
    node.admin.set_home_ring(home).await.unwrap();
    let browser = Browser::signed_in(&node, &node.admin).await;

    browser.get("/keys/new").await.has("<option selected>team</option>");
    browser
        .submit("/keys/new", &[("instance", "default"), ("alias", " ")])
        .await
        .is(400)
        .has("Give the key a name");
}

#[tokio::test]
async fn the_shares_of_a_lost_collector_do_not_count() {
    let (cluster, admin, shares) = conclave_api::testing::FakeCluster::unsealed(3).await;
    let node = Node::of(cluster, admin, &[]);
    node.admin.seal(Default::default()).await.unwrap();
    for share in &shares[..2] {
        node.cluster.submit(2, share).await.unwrap();
    }
    Browser::new(&node).get("/sign-in").await.has("<strong>2 of 3</strong>");

    let collector =
        TestCaller::operator(&node.cluster.nodes[0]).status(Default::default()).await.unwrap();
    node.cluster.nodes[collector.seal.unwrap().ceremony.unwrap().collector as usize - 1]
        .set_up(false);
    node.cluster.clock.advance_ms(1_000);
    Browser::new(&node).get("/sign-in").await.has("shares were lost").lacks("2 of 3");
}

#[tokio::test]
async fn a_confirmation_is_asked_again_if_its_periods_or_its_key_have_changed() {
    let node = Node::new().await;
    let (orders, bills) = (node.admin.key("orders").await, node.admin.key("bills").await);
    node.admin.colleague("ann", "Viewer").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    browser
        .preview("/keys/new", &[("instance", "default"), ("alias", "new")])
        .await
        .has("Create a key in");

    let deletion = browser.preview("/keys/orders/delete", &[]).await;
    let windows = Some(v1::PolicyChange { grace_s: Some(30 * 86_400), ..Default::default() });
    let policy = v1::SetKeyPolicyRequest { key: orders.clone(), windows, ..Default::default() };
    node.admin.set_key_policy(policy).await.unwrap();
    browser.confirm(&deletion, &[]).await.has("another effect");
    assert_eq!(node.admin.look(&orders).await.unwrap().state(), KeyState::Enabled);

    let scope = ("scope", "key:default/orders");
    let fields =
        [("do", "bind"), ("kind", "principal"), ("subject", "ann"), ("role", "Reader"), scope];
    let grant = browser.preview("/access/grant", &fields).await;
    browser
        .submit(&format!("/keys/{orders}/aliases"), &[("action", "remove"), ("alias", "orders")])
        .await
        .is(303);
    browser
        .submit(&format!("/keys/{bills}/aliases"), &[("action", "add"), ("alias", "orders")])
        .await
        .is(303);
    browser.confirm(&grant, &[]).await.has("another effect");

    // The page has shown the key as waiting, and its policy is gone.
    let form = [("do", "rotate"), ("keys", &bills), ("waiting", &bills)];
    browser.submit("/selected-keys", &form).await.has("Changed: 0 of 1.").has("another effect");
}

#[tokio::test]
async fn ordinary_mistakes_are_named_and_can_be_undone() {
    let node = Node::new().await;
    let ann = node.admin.colleague("ann", "Viewer").await;
    let browser = Browser::signed_in(&node, &node.admin).await;
    browser.submit("/new-instance", &[("name", "shop"), ("preset", "scheduled")]).await.is(303);
    let page = "/access/principal?principal=ann";

    let private = "-----BEGIN OPENSSH PRIVATE KEY-----\nc2VjcmV0";
    let refused = browser.submit(page, &[("do", "add-key"), ("signing_key", private)]).await;
    refused.is(400).has("This is a private key").lacks("c2VjcmV0");

    browser.complete(page, &[("do", "disable")]).await.has("Resume…");
    assert!(ann.status(Default::default()).await.is_err());
    browser.complete(page, &[("do", "resume")]).await.lacks("Resume…");
    ann.status(Default::default()).await.unwrap();

    browser.get("/audit?instance=default&key=shop/").await.has("Key names the instance shop");
    browser.get("/audit?from=2031-02-01&until=2031-01-01").await.has("From is later than Until");
    browser.get("/approvals?requester=nobody").await.has("role=\"alert\"").has("value=\"nobody\"");
}
