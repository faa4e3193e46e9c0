//! Tests ReKey, the dates of an object, and the attributes that the server sets, as a KMIP client sees them.

use super::fixture::{Node, Reply};
use super::kmip_client::{
    AES, CBC, SYMMETRIC_KEY, attribute, one_block, registration, send, template,
};
use conclave_api::testing::FakeCluster;
use conclave_core::keys::use_purpose::sha256;
use conclave_proto::rpc::{self, Rpc};
use data_encoding::BASE64;
use serde_json::{Value, json};

const HOUR_S: u64 = 3_600;
const ACTIVE: &str = "enum:2";
const DEACTIVATED: &str = "enum:3";
const INVALID_FIELD: &str = r#""ResultReason":"enum:7""#;
const ILLEGAL_OPERATION: &str = r#""ResultReason":"enum:11""#;
const DATES: [&str; 4] =
    ["Activation Date", "Process Start Date", "Protect Stop Date", "Deactivation Date"];

struct Client(Node);

impl Client {
    async fn new() -> Self {
        Self::of(Node::new().await).await
    }

    async fn of(node: Node) -> Self {
        let client = Self(node);
        client.native::<rpc::SetHomeRing>(json!({"principal": "admin", "ring": "default"})).await;
        client
    }

    async fn native<R: Rpc>(&self, body: Value) -> Value {
        let head = http::Request::post(R::PATH).header("content-type", "application/json");
        self.0.send(&self.0.admin, head, &body.to_string()).await.is(200).json()
    }

    async fn call(&self, operation: &str, fields: Value) -> Reply {
        send(&self.0, self.0.admin.secret(), operation, fields).await
    }

    async fn on(&self, id: &Value, operation: &str, mut fields: Value) -> Reply {
        fields["UniqueIdentifier"] = id.clone();
        self.call(operation, fields).await
    }

    async fn create(&self, attributes: &[Value]) -> Reply {
        let mut template = template(AES, 192);
        template["Attribute"].as_array_mut().unwrap().extend_from_slice(attributes);
        self.call("Create", json!({"ObjectType": SYMMETRIC_KEY, "TemplateAttribute": template}))
            .await
    }

    /// Creates a key that is active now, and reaches the other dates after one, two and three hours.
    async fn create_with_dates(&self) -> Value {
        let dates = (0..).zip(DATES).map(|(hours, name)| attribute(name, self.in_hours(hours)));
        id_of(self.create(&Vec::from_iter(dates)).await)
    }

    async fn value(&self, id: &Value, name: &str) -> Value {
        let reply = self.on(id, "GetAttributes", json!({"AttributeName": name})).await;
        payload(reply)["Attribute"]["AttributeValue"].take()
    }

    async fn locate(&self, wanted: Value) -> Value {
        id_of(self.call("Locate", json!({"Attribute": wanted})).await)
    }

    async fn bytes(&self, id: &Value) -> Vec<u8> {
        let got = payload(self.on(id, "Get", json!({})).await);
        let material = got["SymmetricKey"]["KeyBlock"]["KeyValue"]["KeyMaterial"].as_str().unwrap();
        BASE64.decode(material.strip_prefix("bytes:").unwrap().as_bytes()).unwrap()
    }

    fn in_hours(&self, hours: u64) -> String {
        format!("time:{}", self.0.cluster.time().at_ms / 1_000 + hours * HOUR_S)
    }

    fn pass_hours(&self, hours: u64) {
        self.0.cluster.clock.advance_ms(hours * HOUR_S * 1_000);
        self.0.cluster.tick();
    }
}

#[track_caller]
fn payload(reply: Reply) -> Value {
    reply.is(200).json()["ResponsePayload"].take()
}

#[track_caller]
fn id_of(reply: Reply) -> Value {
    payload(reply)["UniqueIdentifier"].take()
}

fn named(name: &str) -> Value {
    attribute("Name", json!({"NameValue": name}))
}

fn with_template(attributes: &[Value]) -> Value {
    json!({"TemplateAttribute": {"Attribute": attributes}})
}

#[tokio::test]
async fn rekey_copies_the_attributes_moves_the_name_and_keeps_the_old_key() {
    let client = Client::new().await;
    let attributes = [
        named("disk"),
        attribute("x-kept", 7),
        attribute("Object Group", "first"),
        attribute("Activation Date", "time:0"),
        attribute("Original Creation Date", "time:5"),
    ];
    let old = id_of(client.create(&attributes).await);
    let bytes = client.bytes(&old).await;
    client
        .on(&old, "Revoke", json!({"RevocationReason": {"RevocationReasonCode": "enum:2"}}))
        .await
        .is(200);

    let new = id_of(
        client.on(&old, "ReKey", with_template(&[attribute("Object Group", "second")])).await,
    );
    for (name, expected) in [
        ("x-kept", json!(7)),
        ("Object Group", json!("second")),
        ("Cryptographic Length", json!(192)),
        ("State", json!(ACTIVE)),
        ("Fresh", json!(true)),
        ("Revocation Reason", Value::Null),
        ("Original Creation Date", client.value(&new, "Initial Date").await),
        ("Link", json!({"LinkType": "enum:263", "LinkedObjectIdentifier": old})),
    ] {
        assert_eq!(client.value(&new, name).await, expected, "{name}");
    }
    assert_eq!(
        client.value(&old, "Link").await,
        json!({"LinkType": "enum:262", "LinkedObjectIdentifier": new})
    );
    assert_eq!(client.locate(named("disk")).await, new);
    assert_eq!(client.bytes(&old).await, bytes);
    assert_ne!(client.bytes(&new).await, bytes);

    // Links do not accumulate over generations, and only one of two concurrent requests succeeds.
    let replies =
        tokio::join!(client.on(&new, "ReKey", json!({})), client.on(&new, "ReKey", json!({})));
    let mut replies = [replies.0, replies.1];
    replies.sort_by_key(|reply| reply.0.status());
    let [won, lost] = replies;
    lost.is(400).has("already been replaced; find the new key");

    let third = id_of(won);
    assert_eq!(client.locate(named("disk")).await, third);
    assert_eq!(client.value(&third, "Link").await["LinkedObjectIdentifier"], new);
}

#[tokio::test]
async fn rekey_copies_the_dates_or_moves_them_by_its_offset() {
    let client = Client::new().await;
    let first = client.create_with_dates().await;
    client.pass_hours(1);
    let second = id_of(client.on(&first, "ReKey", json!({})).await);
    for name in DATES {
        assert_eq!(client.value(&second, name).await, client.value(&first, name).await, "{name}");
    }

    client.pass_hours(4);
    client.on(&second, "ReKey", json!({})).await.is(400).has("has passed; give an Offset");
    let mut both = with_template(&[attribute("Deactivation Date", client.in_hours(9))]);
    both["Offset"] = "interval:0".into();
    client.on(&second, "ReKey", both).await.is(400).has("either an Offset or dates");

    let third = id_of(client.on(&second, "ReKey", json!({"Offset": "interval:7200"})).await);
    for (hours, name) in (2..).zip(DATES) {
        assert_eq!(client.value(&third, name).await, client.in_hours(hours), "{name}");
    }
    assert_eq!(client.value(&third, "State").await, "enum:1");
}

#[tokio::test]
async fn rekey_checks_the_requested_dates_against_the_copied_ones() {
    let client = Client::new().await;
    let id = client.create_with_dates().await;

    for (name, date, cause) in [
        ("Activation Date", client.in_hours(2), "before it becomes active; give new end dates"),
        ("Process Start Date", "time:5".to_owned(), "give all dates"),
        ("Protect Stop Date", client.in_hours(4), "give all dates"),
        ("Deactivation Date", client.in_hours(1), "give all dates"),
    ] {
        client.on(&id, "ReKey", with_template(&[attribute(name, date)])).await.is(400).has(cause);
    }

    // A deactivation before the Protect Stop Date does not prevent a rotation.
    let sooner = json!({"Attribute": attribute("Deactivation Date", client.in_hours(1))});
    client.on(&id, "ModifyAttribute", sooner).await.is(200);
    client.on(&id, "ReKey", json!({})).await.is(200);
}

#[tokio::test]
async fn an_addition_can_repeat_a_date_but_not_overwrite_it() {
    let client = Client::new().await;
    let id = client.create_with_dates().await;

    for name in &DATES[1..] {
        let other = json!({"Attribute": attribute(name, client.in_hours(0))});
        let same = json!({"Attribute": attribute(name, client.value(&id, name).await)});
        client.on(&id, "AddAttribute", other).await.is(400).has(ILLEGAL_OPERATION);
        client.on(&id, "AddAttribute", same).await.is(200);
    }
}

#[tokio::test]
async fn the_largest_date_stands_for_no_date() {
    let client = Client::new().await;
    let undefined = |name: &str| attribute(name, format!("time:{}", i64::MAX));
    let dated = client.create_with_dates().await;
    let undated = id_of(client.create(&DATES.map(undefined)).await);

    for name in DATES {
        let change = json!({"Attribute": undefined(name)});
        client.on(&undated, "AddAttribute", change.clone()).await.is(200);
        client.on(&dated, "ModifyAttribute", change).await.is(400).has("cannot be deleted");

        assert_eq!(client.value(&undated, name).await, Value::Null, "{name}");
        assert_eq!(client.locate(undefined(name)).await, undated, "{name}");
        assert_eq!(client.locate(json!([attribute(name, "time:1"), undefined(name)])).await, dated);

        let too_late = attribute(name, "time:253402300800");
        client.create(&[too_late]).await.is(400).has(&format!("{name} must not be after"));
    }
    assert_eq!(client.locate(undefined("x-date")).await, Value::Null);
}

#[tokio::test]
async fn the_dates_govern_the_state_and_the_ciphers_but_never_get() {
    let client = Client::new().await;
    let id = client.create_with_dates().await;

    for (state, encrypt, decrypt) in
        [(ACTIVE, 200, 400), (ACTIVE, 200, 200), (ACTIVE, 400, 200), (DEACTIVATED, 400, 200)]
    {
        assert_eq!(client.locate(attribute("State", state)).await, id);
        client.on(&id, "Encrypt", one_block(CBC)).await.is(encrypt);
        client.on(&id, "Decrypt", one_block(CBC)).await.is(decrypt);
        assert_eq!(client.bytes(&id).await.len(), 24);
        client.pass_hours(1);
    }

    let later = json!({"Attribute": attribute("Deactivation Date", client.in_hours(1))});
    client.on(&id, "ModifyAttribute", later).await.is(400).has("has reached this date");
    client
        .on(&id, "DeleteAttribute", json!({"AttributeName": "Deactivation Date"}))
        .await
        .is(400)
        .has("cannot be deleted");
    client.on(&id, "Destroy", json!({})).await.is(200);
}

#[tokio::test]
async fn dates_must_be_in_order_and_the_earliest_end_is_the_deactivation_date() {
    let client = Client::new().await;
    for [earlier, later] in [[0, 1], [0, 3], [2, 3]] {
        let dates = [attribute(DATES[earlier], "time:9"), attribute(DATES[later], "time:8")];
        client.create(&dates).await.is(400).has("must not be later").has(INVALID_FIELD);
    }

    let id = id_of(client.create(&[]).await);
    client
        .native::<rpc::SetKeyExpiry>(json!({"key": id, "expiresAt": "2100-01-01T00:00:00Z"}))
        .await;
    let expiry = "time:4102444800";
    let sooner = client.in_hours(1);
    for (operation, set, reported) in [
        ("AddAttribute", "time:5000000000", expiry),
        ("ModifyAttribute", sooner.as_str(), sooner.as_str()),
    ] {
        client
            .on(&id, operation, json!({"Attribute": attribute("Deactivation Date", set)}))
            .await
            .is(200);
        assert_eq!(client.value(&id, "Deactivation Date").await, reported);
    }

    let stop = json!({"Attribute": attribute("Protect Stop Date", expiry)});
    client.on(&id, "AddAttribute", stop).await.is(400).has("must not be later");
}

#[tokio::test]
async fn each_version_gets_the_attributes_that_it_defines() {
    let client = Client::new().await;
    let id = id_of(client.create(&[]).await);
    let since = [
        ("Digest", 0),
        ("Fresh", 1),
        ("Original Creation Date", 2),
        ("Sensitive", 4),
        ("Always Sensitive", 4),
        ("Extractable", 4),
        ("Never Extractable", 4),
    ];

    for minor in 0..=4 {
        let unnamed = json!({"ProtocolVersionMinor": minor});
        let named =
            json!({"ProtocolVersionMinor": minor, "AttributeName": since.map(|(name, _)| name)});
        let listed = client.on(&id, "GetAttributeList", unnamed.clone()).await.is(200);
        let unasked = client.on(&id, "GetAttributes", unnamed).await.is(200);
        let asked = client.on(&id, "GetAttributes", named).await.is(200);

        assert_eq!(asked.text().contains("KeyFormatType"), minor >= 1);
        for (name, first) in since {
            let has = [&listed, &asked, &unasked]
                .map(|reply| reply.text().contains(&format!("{name:?}")));
            assert_eq!(has, [minor >= first.max(1), minor >= first, false], "{name} in 1.{minor}");
        }
    }
}

#[tokio::test]
async fn a_search_finds_what_the_server_has_set_and_only_generated_keys_have_a_digest() {
    let client = Client::new().await;
    let open = id_of(client.create(&[]).await);
    let closed = id_of(
        client.create(&[attribute("Extractable", false), attribute("Sensitive", true)]).await,
    );
    let hash = format!("bytes:{}", BASE64.encode(&sha256(&client.bytes(&open).await)));
    let digest =
        json!({"HashingAlgorithm": "enum:6", "DigestValue": hash, "KeyFormatType": "enum:1"});

    assert_eq!(client.value(&open, "Digest").await, digest);
    assert_eq!(client.locate(attribute("Digest", digest)).await, open);
    for name in ["Extractable", "Never Extractable", "Sensitive", "Always Sensitive", "Fresh"] {
        assert_eq!(client.locate(attribute(name, name == "Extractable")).await, open, "{name}");
        assert_eq!(client.locate(attribute(name, name != "Extractable")).await, closed, "{name}");
    }

    let opened = with_template(&[attribute("Extractable", true), attribute("Sensitive", false)]);
    client.on(&closed, "ReKey", opened).await.is(400).has("either; leave out Extractable");
    let successor = id_of(client.on(&closed, "ReKey", json!({})).await);
    client.on(&successor, "Get", json!({})).await.is(400).has("export");

    let registered = id_of(client.call("Register", registration(&BASE64.encode(&[1; 32]))).await);
    assert_eq!(client.value(&registered, "Digest").await, Value::Null);
    let guess = json!({"DigestValue": format!("bytes:{}", BASE64.encode(&sha256(&[1; 32])))});
    assert_eq!(client.locate(attribute("Digest", guess)).await, Value::Null);
}

#[tokio::test(start_paused = true)]
async fn the_first_get_ends_freshness_on_every_node_and_later_ones_write_nothing() {
    let (cluster, admin, _) = FakeCluster::unsealed(3).await;
    let client = Client::of(Node::of(cluster.clone(), admin, &[])).await;
    let elsewhere =
        Client(Node { router: cluster.nodes[1].router(Vec::new()), ..client.0.clone() });
    let id = id_of(client.create(&[attribute("Activation Date", "time:0")]).await);

    client.on(&id, "Encrypt", one_block(CBC)).await.is(200);
    assert_eq!(elsewhere.value(&id, "Fresh").await, true);
    client.bytes(&id).await;
    assert_eq!(elsewhere.value(&id, "Fresh").await, false);

    let index = cluster.index();
    elsewhere.bytes(&id).await;
    assert_eq!(cluster.index(), index);

    // A report that fails does not fail the Get, and does not hold up the next one.
    let ids = [id_of(client.create(&[]).await), id_of(client.create(&[]).await)];
    client.0.lose_next_response();
    for id in &ids {
        client.bytes(id).await;
        assert_eq!(elsewhere.value(id, "Fresh").await, false);
    }
}
