//! The console's lists: their order, totals and filters, and changes to selected keys.

use super::browser::Browser;
use crate::protocols::fixture::{Node, Reply};
use conclave_api::testing::TestCaller;
use conclave_proto::v1::{self, KeyState};

const SELECTED: &str = "/selected-keys";

async fn node() -> Node {
    let node = Node::with_shares().await.0;
    node.admin.instance("shop", v1::PolicyChange::default()).await;
    node
}

fn ids_on(page: &Reply) -> Vec<String> {
    let rows = page.text().split("ID <code>").skip(1);
    rows.map(|row| row.split_once('<').unwrap().0.to_owned()).collect()
}

fn next_path(page: &Reply) -> Option<String> {
    let (link, _) = page.text().split_once("\">More keys")?;
    Some(link.rsplit_once("/console")?.1.replace("&#38;", "&"))
}

/// Returns the IDs on all pages, each of which must state `total`.
async fn listed(browser: &Browser<'_>, path: &str, total: usize) -> Vec<String> {
    let mut next = Some(path.to_owned());
    let mut ids = Vec::new();
    while let Some(path) = next {
        let page = browser.get(&path).await.is(200).has(&format!(" of {total} key"));
        ids.extend(ids_on(&page));
        next = next_path(&page);
    }
    ids
}

#[tokio::test]
async fn keys_are_sorted_and_counted_across_instances() {
    let node = node().await;
    node.admin.instance("finance", v1::PolicyChange::default()).await;

    // All instances have the same aliases, and the fiftieth row by name is the second of three with one alias.
    let mut keys = Vec::new();
    for instance in ["default", "shop", "finance"] {
        for number in 0..20 {
            let alias = if number == 3 { String::new() } else { format!("key-{number}") };
            node.cluster.clock.advance_ms(1);
            let id = node.admin.in_instance(instance).key(&alias).await;
            keys.push((alias, instance, id));
        }
    }
    let oldest: Vec<_> = keys.iter().map(|(.., id)| id.clone()).collect();
    let newest: Vec<_> = oldest.iter().rev().cloned().collect();
    let (unnamed, mut named): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| key.0.is_empty());
    named.sort();
    let by_name: Vec<_> = named.into_iter().chain(unnamed).map(|(.., id)| id).collect();

    let browser = Browser::signed_in(&node, &node.admin).await;
    for (query, expected) in [
        ("", &oldest[..]),
        ("order=newest", &newest[..]),
        ("order=name", &by_name[..]),
        ("search=KEY", &by_name[..57]),
        ("instance=shop", &oldest[20..40]),
        ("search=shop/key-2", &oldest[22..23]),
        (&format!("search={}", oldest[45]), &oldest[45..46]),
    ] {
        let ids = listed(&browser, &format!("/keys?{query}"), expected.len()).await;
        assert_eq!(ids, expected, "{query}");
    }

    let second_page = next_path(&browser.get("/keys?order=newest").await).unwrap();
    node.cluster.clock.advance_ms(1);
    node.admin.key("meanwhile").await;
    assert_eq!(listed(&browser, &second_page, 61).await, newest[50..]);
}

#[tokio::test]
async fn selected_keys_are_disabled_only_as_confirmed_and_permitted() {
    let node = node().await;
    let shop = node.admin.in_instance("shop");
    shop.ring("team").await;
    let own = shop.key_in("team", "own").await;
    let visible = shop.key("visible").await;
    let hidden = node.admin.key("payroll").await;
    let ann = node.admin.colleague_in("ring:shop/team", "ann", "Manager").await;
    node.admin.bind_in("instance:shop", "Viewer", "ann").await.unwrap();
    let browser = Browser::signed_in(&node, &ann).await;

    browser.get("/keys").await.has("Select shop/own").lacks("Select shop/visible");
    browser.get("/selected-keys?do=disable").await.is(400).has("No key is selected");
    let path = format!("{SELECTED}?do=disable&key={own}&key={visible}&key={hidden}");
    let page = browser.get(&path).await.is(200).has("<h1>Disable 1 key</h1>").lacks("payroll");
    page.has("shop/visible: your roles").has(&format!("name=\"keys\" value=\"{own}\""));

    let keys = format!("{own},{visible},{hidden}");
    let form = |typed| [("do", "disable"), ("keys", keys.as_str()), ("typed", typed)];
    browser.submit(SELECTED, &form("yes")).await.is(400).has("does not match");
    assert_eq!(node.admin.look(&own).await.unwrap().state(), KeyState::Enabled);

    browser.submit(SELECTED, &form("3 keys")).await.is(200).has("Changed: 1 of 3.");
    for (key, state) in
        [(own, KeyState::Disabled), (visible, KeyState::Enabled), (hidden, KeyState::Enabled)]
    {
        assert_eq!(node.admin.look(&key).await.unwrap().state(), state);
    }
}

#[tokio::test]
async fn a_form_that_is_submitted_twice_rotates_each_key_once() {
    let node = node().await;
    let shop = node.admin.in_instance("shop");
    let keys = [node.admin.key("one").await, shop.key("two").await, shop.key("three").await];
    let browser = Browser::signed_in(&node, &node.admin).await;

    let form = browser.form(&[("do", "rotate"), ("keys", &keys.join(","))]).await;
    for _ in 0..2 {
        browser.post(SELECTED, &form).await.is(200).has("Changed: 3 of 3.").has("version 2");
    }

    for key in keys {
        assert_eq!(node.admin.look(&key).await.unwrap().primary_version, 2);
    }
}

#[tokio::test]
async fn selected_keys_share_one_approval_request_in_each_instance() {
    let node = node().await;
    let shop = node.admin.in_instance("shop");
    let keys = [node.admin.key("one").await, shop.key("two").await, shop.key("three").await];
    let ann = Browser::signed_in(&node, &node.admin.colleague("ann", "Manager").await).await;
    node.admin.guard("RotateKey").await;

    ann.get(&format!("{SELECTED}?do=rotate&key={}", keys[0]))
        .await
        .has("Waits for 1 more approval");
    let in_shop = keys[1..].join(",");
    let form = [("do", "rotate"), ("keys", &in_shop), ("reason", "yearly")];
    ann.complete(SELECTED, &form).await.has("Rotate 2 keys in").has("yearly");
    let page = ann.submit(SELECTED, &[("do", "rotate"), ("keys", &keys.join(","))]).await;
    page.is(200).has("Changed: 0 of 3. Approval requested: 3.");

    let requests = node.admin.list_approvals(Default::default()).await.unwrap().approvals;
    assert_eq!(requests.len(), 2);
    for key in keys {
        assert_eq!(node.admin.look(&key).await.unwrap().primary_version, 1);
    }
}

#[tokio::test]
async fn the_audit_list_and_its_export_are_filtered_by_outcome() {
    let node = node().await;
    node.admin.key("accepted").await;
    node.admin.key("rejected").await;
    node.admin.restore_key(TestCaller::of_key("rejected")).await.unwrap_err();
    node.cluster.clock.advance_ms(1_000);
    let browser = Browser::signed_in(&node, &node.admin).await;

    for path in ["/audit", "/audit/records.csv"] {
        let refused = browser.get(&format!("{path}?outcome=refused")).await;
        refused.has("KEY_STATE").lacks("default/accepted");
        browser.get(&format!("{path}?outcome=ok")).await.has("default/accepted").lacks("KEY_STATE");
        browser.get(&format!("{path}?outcome=denied")).await.has("use one of ok, refused, failed");
    }
}
