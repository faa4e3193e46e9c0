//! The console shows the facts of `key show` and `key impact`.

use super::browser::Browser;
use crate::protocols::fixture::Node;
use conclave_api::testing::fact;
use conclave_proto::v1;
use conclave_report::key::facts;

#[tokio::test]
async fn a_keys_pages_show_its_facts_and_the_clients_that_cache_it() {
    let node = Node::with_shares().await.0;
    let key = node.admin.key("orders").await;
    let age =
        v1::SetCacheAgeRequest { key: key.clone(), max_cache_age_s: 86_400, ..Default::default() };
    let changed = node.admin.set_cache_age(age).await.unwrap().key.unwrap();

    let item = v1::BranchKeyRequest {
        key: key.clone(),
        purpose: v1::BranchKeyPurpose::Encrypt.into(),
        ..Default::default()
    };
    let app = node.admin.colleague("app", "Reader").await;
    app.get_branch_keys(v1::GetBranchKeysRequest { items: vec![item] }).await.unwrap();

    let browser = Browser::signed_in(&node, &node.admin.colleague("bob", "Manager").await).await;
    let mut page = browser.get("/keys/orders").await.has("<dt>Max cache age</dt><dd>1d</dd>");
    // The page writes times in its own way.
    for (_, value) in facts::of(&changed).iter().filter(|(label, _)| *label != "created") {
        page = page.has(value);
    }
    page.has("<dt>Created</dt>").has("<dt>Blocked by</dt><dd>nothing</dd>");

    let holder = r#"data-label="Cached by">app<"#;
    for page in [
        browser.get("/keys/orders").await,
        browser.preview("/keys/orders/disable", &[]).await,
        browser.preview("/keys/orders/delete", &[]).await,
    ] {
        page.has(holder).has("stop within two seconds, or after at most 1d");
    }

    node.admin.guard("DeleteKey").await;
    let request = fact(&node.admin.delete(&key, false).await.unwrap_err(), "approval");
    browser.get(&format!("/approvals/{request}")).await.has(holder);
}
