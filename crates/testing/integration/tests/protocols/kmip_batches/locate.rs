//! Locate and the ID placeholder.

use super::*;
use Operation::{Get, GetAttributes, Locate};

#[tokio::test]
async fn locate_applies_or_refuses_every_field() {
    let client = Client::with_role("Manager").await;
    let enc = client.run(create(&[named("enc")])).await;
    let auth = client.run(create(&[named("auth")])).await;
    let only = |name| json!({"Attribute": named(name)});
    let by = |name, value: Value| json!({"Attribute": attribute(name, value)});
    let date = |seconds: u64| attribute("Initial Date", format!("time:{seconds}"));
    let both = json!([auth, enc]);
    let none = Value::Null;

    for (payload, expected) in [
        (json!({}), &both),
        (json!({"MaximumItems": 1, "TemplateAttribute": only("enc")}), &enc),
        (json!({"MaximumItems": 1, "TemplateAttribute": only("missing")}), &none),
        (json!({"TemplateAttribute": [{}, only("enc")]}), &enc),
        (json!({"TemplateAttribute": only("enc"), "Attribute": named("auth")}), &none),
        (json!({"MaximumItems": 0, "OffsetItems": 0, "StorageStatusMask": 0}), &both),
        (json!({"MaximumItems": [1, 1], "OffsetItems": 1}), &enc),
        (json!({"StorageStatusMask": 3}), &both),
        (json!({"StorageStatusMask": 2}), &none),
        (json!({"Attribute": [date(0), date(1 << 40)]}), &both),
        (json!({"Attribute": [date(0), date(1)]}), &none),
        (by("Unique Identifier", enc.clone()), &enc),
        (by("Name", json!({"NameValue": "enc"})), &enc),
        (by("Name", json!({"NameValue": "enc", "NameType": "enum:2"})), &none),
        (by("Unknown", json!("enc")), &none),
        (by("x-unknown", json!("enc")), &none),
    ] {
        assert_eq!(&client.run(batch_item(Locate, payload.clone())).await, expected, "{payload}");
    }

    for (payload, cause) in [
        (json!({"UniqueIdentifier": enc}), "UniqueIdentifier is not supported"),
        (json!({"Name": {"NameValue": "enc"}}), "Name is not supported"),
        (json!({"tag 420106": only("enc")}), "420106 is not supported"),
        (json!({"ObjectGroupMember": "enum:1"}), "ObjectGroupMember is not supported"),
        (json!({"TemplateAttribute": {"Name": {"NameValue": "enc"}}}), "Name is not supported"),
        (json!({"TemplateAttribute": "enc"}), "wrong type"),
        (json!("enc"), "wrong type"),
        (json!([{}, only("enc")]), "two different values"),
        (json!({"MaximumItems": [2, 1]}), "two different values"),
        (json!({"StorageStatusMask": [1, 2]}), "two different values"),
        (json!({"MaximumItems": -1}), "wrong type"),
        (json!({"Attribute": [date(0), date(1), date(1 << 40)]}), "three dates"),
        (
            json!({"Attribute": {"AttributeName": "State", "AttributeValue": "enum:1", "Name": "enc"}}),
            "Name is not",
        ),
        (by("Cryptographic Length", json!([256, 128])), "two different values"),
        (by("Name", json!({})), "is empty"),
        (by("Name", json!({"NameType": "enum:1"})), "NameValue is missing"),
        (by("Unique Identifier", json!(44)), "wrong type"),
        (by("State", json!("Active")), "wrong type"),
        (by("Name", json!("enc")), "wrong type"),
    ] {
        let results = client.batch(CONTINUE, &[batch_item(Locate, payload.clone())]).await;
        assert!(results[0]["ResultMessage"].to_string().contains(cause), "{payload}: {results:?}");
    }
}

#[tokio::test]
async fn locate_finds_an_object_by_each_attribute_that_it_reports() {
    let client = Client::with_role("Manager").await;
    let dated = create(&[
        named("dated"),
        attribute("Process Start Date", "time:4000000000"),
        attribute("Protect Stop Date", "time:4000000001"),
        attribute("Deactivation Date", "time:4000000002"),
    ]);
    let mut import = kmip_client::registration("MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=");
    import["UniqueIdentifier"] = "44".into();
    let rekey = batch_item(Operation::ReKey, json!({"UniqueIdentifier": "44"}));
    let sensitive = create(&[attribute("Sensitive", true), attribute("Extractable", false)]);

    let mut ids = Vec::new();
    for item in [dated, sensitive, batch_item(Operation::Import, import), rekey] {
        ids.insert(0, client.run(item).await);
    }

    let mut reported = Vec::new();
    for id in &ids {
        let list = batch_item(Operation::GetAttributeList, json!({"UniqueIdentifier": id}));
        let names = client.batch(CONTINUE, &[list]).await[0]["ResponsePayload"].take();
        let results = client.batch(CONTINUE, &[batch_item(GetAttributes, names)]).await;
        let attributes = results[0]["ResponsePayload"]["Attribute"].as_array().unwrap();
        reported.extend(attributes.iter().map(|attribute| (id, attribute.clone())));
    }
    for name in ["Digest", "Fresh", "Never Extractable", "Protect Stop Date", "Link"] {
        assert!(reported.iter().any(|(_, attribute)| attribute["AttributeName"] == name), "{name}");
    }

    for (_, wanted) in &reported {
        let holders: Vec<_> =
            reported.iter().filter(|(_, other)| other == wanted).map(|(id, _)| id).collect();
        let found = client.run(locate(std::slice::from_ref(wanted))).await;
        let found = if found.is_array() { found } else { json!([found]) };
        assert_eq!(found, json!(holders), "{wanted}");
    }

    let items = [locate(&[attribute("Unique Identifier", "44")]), bare(Get)];
    assert_eq!(
        client.batch(CONTINUE, &items).await[1]["ResponsePayload"]["UniqueIdentifier"],
        "44"
    );
}

#[tokio::test]
async fn the_placeholder_never_stands_in_for_another_object() {
    let client = Client::with_role("Manager").await;
    let enc = client.run(create(&[named("enc")])).await;
    let auth = client.run(create(&[named("auth")])).await;
    let get = |payload: Value| batch_item(Get, payload);
    let derive_key = json!({"Operation": "enum:5"});
    let filter_outside_payload = json!({"Operation": "enum:8", "Attribute": named("enc")});

    // Each item runs between a Locate of `auth` and a Get of the placeholder.
    for (item, expected) in [
        (bare(GetAttributes), "ok ok"),
        (locate(&[named("missing")]), "ok not-found"),
        (locate(&[]), "ok not-found"),
        (batch_item(Locate, "enc"), "invalid not-found"),
        (filter_outside_payload, "invalid not-found"),
        (create(&[named("enc")]), "invalid not-found"),
        (derive_key, "unsupported not-found"),
        (batch_item(Operation::ReKey, json!({"UniqueIdentifier": "45"})), "not-found not-found"),
        (get(json!({"UniqueIdentifier": 44})), "invalid ok"),
        (get(json!({"UniqueIdentifier": ""})), "not-found ok"),
        (get(json!({"UniqueIdentifier": "enc"})), "not-found ok"),
        (get(json!({"UniqueIdentifier": [auth, enc]})), "invalid ok"),
        (get(json!({"PrivateKeyUniqueIdentifier": enc})), "invalid ok"),
        (get(enc.clone()), "invalid ok"),
        (batch_item(Operation::Destroy, json!({"Attribute": named("enc")})), "invalid ok"),
    ] {
        let items = [locate(&[named("auth")]), item, bare(Get)];
        let results = client.batch(CONTINUE, &items).await;
        assert_eq!(outcomes(&results[1..]), expected, "{}: {results:?}", items[1]);
    }
}
