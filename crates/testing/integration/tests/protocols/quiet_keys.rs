//! Summaries and warnings about keys whose holders are silent: a database, Kubernetes and another product's seal.

use super::browser::Browser;
use super::fixture::Node;
use super::kmip_client::{self, AES, SYMMETRIC_KEY, attribute, template};
use conclave_api::testing::{TestCaller, fact, request_id};
use conclave_core::limits::DAY_MS;
use conclave_proto::v1;
use conclave_service::time::timestamp;
use http::Request;
use serde_json::{Value, json};

const SILENCE: &str = "Silence does not mean disuse";

/// Returns a node whose Administrator has a token for a year.
async fn node() -> Node {
    let mut node = Node::new().await;
    let carol = node.admin.colleague("carol", "Administrator").await;
    node.admin.bind("Manager", "carol").await.unwrap();
    node.admin = carol;
    node
}

async fn call(node: &Node, who: &TestCaller, method: &str, body: Value) -> Value {
    let request =
        Request::post(format!("/conclave.v1.{method}")).header("content-type", "application/json");
    node.send(who, request, &body.to_string()).await.is(200).json()
}

async fn manage(node: &Node, method: &str, body: Value) -> Value {
    call(node, &node.admin, method, body).await
}

/// Reports the uses so far, and lets days pass.
async fn wait_days(node: &Node, days: u64) {
    assert!(node.cluster.nodes[0].shared().reporter.report_all().await);
    node.cluster.clock.advance_ms(days * DAY_MS);
    node.cluster.tick();
}

async fn has_alarm(node: &Node, kind: &str) -> bool {
    node.admin.alarms().await.iter().any(|raised| raised == kind)
}

/// Returns the ID of the active object `master`. The client db has fetched it, and its standby has never connected.
async fn database(node: &Node) -> String {
    node.admin.ring("kmip").await;
    let db = node.admin.colleague("db", "Manager").await;
    node.admin.colleague("standby", "Reader").await;
    for principal in ["db", "standby"] {
        manage(node, "Access/SetHomeRing", json!({"principal": principal, "ring": "kmip"})).await;
    }

    let mut attributes = template(AES, 256);
    let name = attribute("Name", json!({"NameValue": "master", "NameType": "enum:1"}));
    attributes["Attribute"].as_array_mut().unwrap().push(name);
    let creation = json!({"ObjectType": SYMMETRIC_KEY, "TemplateAttribute": attributes});
    let created = kmip_client::send(node, db.secret(), "Create", creation).await.is(200).json();

    let id = created["ResponsePayload"]["UniqueIdentifier"].as_str().unwrap();
    for operation in ["Activate", "Get"] {
        kmip_client::send(node, db.secret(), operation, json!({"UniqueIdentifier": id}))
            .await
            .is(200);
    }
    id.to_owned()
}

#[track_caller]
fn assert_describes_database(shown: &str) {
    // The console marks up times.
    let shown = shown.replace("<time datetime=\"", "");

    for part in [
        "master",
        "status Active",
        "Clients: db, standby.",
        "Last fetch: db at 2027-01-01",
        SILENCE,
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
}

#[tokio::test(start_paused = true)]
async fn every_impact_names_a_quiet_object_with_its_clients_and_its_last_fetch() {
    let node = node().await;
    let key = database(&node).await;
    wait_days(&node, 300).await;

    let impact = node.admin.get_impact(v1::GetKeyRequest { key: key.clone() }).await.unwrap();
    assert_eq!(impact.recent, []);
    assert_describes_database(&impact.holders.unwrap().notes.join(" "));

    let auditor = node.admin.colleague("audrey", "Auditor").await;
    let usage = call(&node, &auditor, "Keys/GetUsage", json!({"key": key})).await;
    assert_eq!(usage["holders"]["fetches"][0]["principal"], "db");
    assert!(!usage.to_string().contains("master"), "{usage}");

    let browser = Browser::signed_in(&node, &node.admin).await;
    assert_describes_database(browser.get(&format!("/keys/{key}")).await.is(200).text());
    for change in ["disable", "delete"] {
        let page = browser.preview(&format!("/keys/{key}/{change}"), &[]).await;
        assert_describes_database(page.is(200).text());
    }

    node.admin.guard("DisableKey").await;
    let single = fact(
        &node.admin.accepting("active-object").delete(&key, false).await.unwrap_err(),
        "approval",
    );
    assert_describes_database(browser.get(&format!("/approvals/{single}")).await.is(200).text());

    let keys = format!("{key},{}", node.admin.key_in("kmip", "other").await);
    let bulk =
        manage(&node, "Approvals/RequestKeyChanges", json!({"change": "disable", "keys": keys}))
            .await;
    let shown =
        manage(&node, "Approvals/GetApproval", json!({"id": bulk["requests"][0]["approvalId"]}))
            .await;
    assert_describes_database(&shown["approval"]["context"].to_string());
}

#[tokio::test(start_paused = true)]
async fn an_accepted_deletion_of_an_active_object_can_be_undone_until_it_is_acknowledged() {
    let node = node().await;
    let key = database(&node).await;
    wait_days(&node, 60).await;

    let request = json!({"requestId": request_id(), "key": key});
    let admin = node.admin.accepting("active-object");
    for _attempt in 0..2 {
        assert_describes_database(
            &call(&node, &admin, "Keys/DeleteKey", request.clone()).await["warnings"].to_string(),
        );
    }

    let listed = async |who: &TestCaller| {
        who.list_deleted_objects(Default::default()).await.unwrap().deletions
    };
    let operator = node.admin.colleague("olga", "Operator").await;
    let tenant = node.admin.colleague_in("ring:default", "tom", "Manager").await;
    assert_eq!(listed(&node.admin).await[0].name, "master");
    assert_eq!(listed(&operator).await[0].name, "");
    assert_eq!(listed(&tenant).await, []);

    for (days, verb) in [(0, Some("cancel-deletion")), (4, Some("restore")), (120, Some("restore"))]
    {
        wait_days(&node, days).await;
        assert!(has_alarm(&node, "object_deleted").await);
        assert_eq!(listed(&operator).await[0].undo.split(' ').nth(2), verb);
    }

    manage(&node, "Operator/AcknowledgeDeletions", json!({"keyIds": [key]})).await;
    assert!(!has_alarm(&node, "object_deleted").await);
}

#[tokio::test(start_paused = true)]
async fn disabling_a_key_warns_if_it_is_an_object_in_service() {
    let node = node().await;
    let request = json!({"requestId": request_id(), "key": database(&node).await});
    for _attempt in 0..2 {
        assert_describes_database(
            &manage(&node, "Keys/DisableKey", request.clone()).await["warnings"].to_string(),
        );
    }

    node.admin.key("plain").await;
    assert!(node.admin.disable_key(TestCaller::of_key("plain")).await.unwrap().warnings.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_page_of_deletions_reaches_past_those_that_the_caller_cannot_see() {
    let node = node().await;
    let mut ids = Vec::new();
    for _ in 0..7 {
        let source = Some(v1::create_object_request::Source::RandomBytes(32));
        let request = v1::CreateObjectRequest { source, ..Default::default() };
        ids.push(node.admin.create_object(request).await.unwrap().key_id);
    }
    ids.sort();

    let tenant = node.admin.colleague_in(&format!("key:{}", ids[6]), "tom", "Manager").await;
    for id in &ids {
        node.admin.delete(id, false).await.unwrap();
    }

    for (who, expected) in [(&node.admin, &ids[..]), (&tenant, &ids[6..])] {
        let mut cursor = String::new();
        for id in expected {
            let page = who
                .list_deleted_objects(v1::ListDeletedObjectsRequest { limit: 1, cursor })
                .await
                .unwrap();
            assert_eq!(
                Vec::from_iter(page.deletions.iter().map(|deletion| &deletion.key_id)),
                [id]
            );
            cursor = page.next_cursor;
        }
        assert_eq!(cursor, "");
    }
}

#[tokio::test(start_paused = true)]
async fn closing_an_instance_with_objects_warns_and_raises_the_alarm_until_it_is_reopened() {
    let node = node().await;
    node.admin.instance("shop", Default::default()).await;
    let shop = json!({"instance": "shop"});
    let warns = async || {
        manage(&node, "Instances/GetInstance", shop.clone()).await.to_string().contains(SILENCE)
    };
    assert!(!warns().await);

    let source = Some(v1::create_object_request::Source::RandomBytes(32));
    node.admin
        .in_instance("shop")
        .create_object(v1::CreateObjectRequest { source, ..Default::default() })
        .await
        .unwrap();
    assert!(warns().await);

    let mary = node.admin.colleague("mary", "Manager").await;
    let request = v1::InstanceRequest { request_id: request_id(), instance: "shop".into() };
    let waits = node.admin.close_instance(request).await.unwrap_err();
    let shown =
        call(&node, &mary, "Approvals/GetApproval", json!({"id": fact(&waits, "approval")})).await;
    assert!(shown["approval"]["context"].to_string().contains(SILENCE), "{shown}");

    mary.agree(&waits).await.unwrap();
    assert!(has_alarm(&node, "object_deleted").await);
    manage(&node, "Instances/ReopenInstance", shop.clone()).await;
    assert!(!has_alarm(&node, "object_deleted").await);
}

#[tokio::test(start_paused = true)]
async fn a_busy_key_names_the_quiet_holders_of_its_old_versions() {
    let node = node().await;
    node.admin.key("root").await;
    let seal = node.admin.colleague("seal", "Reader").await;
    let kubernetes = node.admin.colleague("kubernetes", "Reader").await;
    for holder in [&seal, &kubernetes] {
        holder.encrypt_bytes("root", b"data key").await.unwrap();
    }
    node.admin.rotate_key(TestCaller::of_key("root")).await.unwrap();
    wait_days(&node, 200).await;

    // This use of the new version makes the counts of the old one expire.
    kubernetes.encrypt_bytes("root", b"probe").await.unwrap();
    wait_days(&node, 0).await;
    let impact = manage(&node, "Keys/GetImpact", json!({"key": "root"})).await;
    let notes = impact["holders"]["notes"].to_string();
    assert!(
        notes.contains("Earlier use: seal at 2027-01-01") && notes.contains(SILENCE),
        "{notes}"
    );

    let minimums = json!({"minDecryptionVersion": 2, "minEncryptionVersion": 2});
    for (method, body) in [
        ("Keys/SetVersionEnabled", json!({"key": "root", "version": 1})),
        ("Keys/SetKeyPolicy", json!({"key": "root", "transit": minimums})),
        ("Keys/TrimKey", json!({"key": "root", "minAvailableVersion": 2})),
    ] {
        let warnings = manage(&node, method, body).await["warnings"].to_string();
        assert!(
            warnings.contains("kubernetes, seal may hold data keys under version 1"),
            "{method}: {warnings}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_key_without_a_recorded_fetch_is_not_called_unused() {
    let node = node().await;
    node.admin.key("root").await;

    for (days, is_cautious) in [(0, false), (40, true)] {
        wait_days(&node, days).await;
        let impact = manage(&node, "Keys/GetImpact", json!({"key": "root"})).await;
        assert_eq!(impact.to_string().contains(SILENCE), is_cautious);
    }
}

#[tokio::test(start_paused = true)]
async fn the_calendar_warns_about_the_keys_of_quiet_holders_until_they_are_retired() {
    let node = node().await;
    let object = database(&node).await;
    let expiring = node.admin.key("expiring").await;
    let used_up = node.admin.key("used-up").await;
    for key in [object.clone(), expiring.clone()] {
        let expires_at = Some(timestamp(node.cluster.time().at_ms + 200 * DAY_MS));
        node.admin
            .set_key_expiry(v1::SetKeyExpiryRequest { request_id: request_id(), key, expires_at })
            .await
            .unwrap();
    }
    manage(
        &node,
        "Keys/SetKeyPolicy",
        json!({"key": used_up, "usageLimit": {"uses": 1, "refuses": true}}),
    )
    .await;

    let seal = node.admin.colleague("seal", "Reader").await;
    for key in [&expiring, &used_up] {
        seal.encrypt_bytes(key, b"data key").await.unwrap();
    }
    let warned = async || {
        let items = node.admin.list_deadlines(Default::default()).await.unwrap().items;
        [&object, &expiring, &used_up]
            .map(|key| items.iter().any(|item| item.warning && item.subject_id == *key))
    };

    wait_days(&node, 180).await;
    assert_eq!(warned().await, [true, true, true]);

    manage(&node, "Access/DisablePrincipal", json!({"principal": "seal"})).await;
    for days in [1, 100] {
        wait_days(&node, days).await;
        assert_eq!(warned().await, [true, false, false]);
    }

    manage(&node, "Keys/UpdateObject", json!({"key": object, "revoke": {"code": 5}})).await;
    wait_days(&node, 1).await;
    assert_eq!(warned().await, [false; 3]);
}
