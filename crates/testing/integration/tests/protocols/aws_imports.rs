//! Imported material that expires and is imported again, through the AWS KMS front end.

use crate::protocols::aws_client::send;
use crate::protocols::fixture::Node;
use crate::protocols::wrapping::{import_params, material, wrap};
use conclave_api::testing::fact;
use conclave_core::ports::platform::Clock;
use conclave_proto::v1;
use data_encoding::BASE64;
use serde_json::{Value, json};

type Credentials = v1::CreateAccessKeyAnswer;

const HOUR_S: u64 = 3_600;
const INVALID_STATE: &str = "KMSInvalidStateException";

/// A key with the origin `EXTERNAL`.
struct External {
    node: Node,
    admin: Credentials,
    key: String,
    token: String,
    public_key: String,
}

impl External {
    async fn new() -> External {
        let node = Node::new().await;
        let public_key = import_params(&node).await;
        let params = node.admin.get_import_params(Default::default()).await.unwrap().id;
        let admin = access_key(&node, "admin").await;
        let made = send(&node, &admin, "CreateKey", json!({"Origin": "EXTERNAL"})).await.json();
        let key = made["KeyMetadata"]["KeyId"].as_str().unwrap().to_owned();
        let token = BASE64.encode(format!("{key} {params} IMPORT_SCHEME_AES_KWP").as_bytes());
        External { node, admin, key, token, public_key }
    }

    async fn call_as(&self, who: &Credentials, operation: &str, mut body: Value) -> Value {
        body["KeyId"] = self.key.as_str().into();
        send(&self.node, who, operation, body).await.json()
    }

    async fn call(&self, operation: &str, body: Value) -> Value {
        self.call_as(&self.admin, operation, body).await
    }

    /// Returns a request to import the material with this number.
    fn request(&self, number: usize, valid_to: Option<u64>) -> Value {
        let model = valid_to.map_or("KEY_MATERIAL_DOES_NOT_EXPIRE", |_| "KEY_MATERIAL_EXPIRES");
        json!({
            "ImportToken": self.token, "ExpirationModel": model, "ValidTo": valid_to,
            "EncryptedKeyMaterial": wrap(&self.public_key, &material(32 + number)[number..]),
        })
    }

    async fn import(&self, number: usize, valid_to: Option<u64>) -> String {
        outcome(&self.call("ImportKeyMaterial", self.request(number, valid_to)).await)
    }

    /// Returns the state and `ValidTo`.
    async fn describe(&self) -> (String, Option<u64>) {
        let key = self.call("DescribeKey", json!({})).await["KeyMetadata"].take();
        (key["KeyState"].as_str().unwrap().to_owned(), key["ValidTo"].as_u64())
    }

    fn in_hours(&self, hours: u64) -> Option<u64> {
        Some(self.node.cluster.clock.wall_ms() / 1_000 + hours * HOUR_S)
    }

    fn pass_hours(&self, hours: u64) {
        self.node.cluster.clock.advance_ms(hours * HOUR_S * 1_000);
        self.node.cluster.tick();
    }
}

async fn access_key(node: &Node, principal: &str) -> Credentials {
    let request = v1::CreateAccessKeyRequest { principal: principal.into(), ..Default::default() };
    node.admin.create_access_key(request).await.unwrap()
}

fn outcome(response: &Value) -> String {
    response["__type"].as_str().unwrap_or("ok").to_owned()
}

#[tokio::test]
async fn expired_material_is_unusable_until_it_is_imported_again() {
    let it = External::new().await;
    let valid_to = it.in_hours(2);
    assert_eq!(it.import(0, valid_to).await, "ok");
    assert_eq!(it.describe().await, ("Enabled".into(), valid_to));
    let encrypted = it.call("Encrypt", json!({"Plaintext": "aGk="})).await;
    it.pass_hours(1);
    assert_eq!(outcome(&it.call("Decrypt", encrypted.clone()).await), "ok");
    it.pass_hours(1);
    assert_eq!(it.describe().await, ("PendingImport".into(), None));
    assert_eq!(outcome(&it.call("Decrypt", encrypted.clone()).await), INVALID_STATE);
    assert_eq!(outcome(&it.call("EnableKey", json!({})).await), INVALID_STATE);
    let blob = BASE64.decode(encrypted["CiphertextBlob"].as_str().unwrap().as_bytes()).unwrap();
    let native = it.node.admin.decrypt_bytes(&blob).await.unwrap_err();
    assert_eq!(fact(&native, "problem"), "MaterialExpired");
    let calendar = it.node.admin.list_deadlines(Default::default()).await.unwrap().items;
    assert!(calendar.iter().any(|it| it.next.contains("import-key-material")), "{calendar:?}");

    assert_eq!(it.import(1, None).await, "IncorrectKeyMaterialException");
    assert_eq!(it.import(0, valid_to).await, "ValidationException");
    assert_eq!(it.describe().await.0, "PendingImport");
    for valid_to in [it.in_hours(5), it.in_hours(3), None] {
        assert_eq!(it.import(0, valid_to).await, "ok");
        assert_eq!(it.describe().await, ("Enabled".into(), valid_to));
        assert_eq!(it.call("Decrypt", encrypted.clone()).await["Plaintext"], "aGk=");
    }
    assert_eq!(it.node.admin.look(&it.key).await.unwrap().version_count, 1);

    it.call("DisableKey", json!({})).await;
    assert_eq!(it.import(0, it.in_hours(1)).await, "ok");
    assert_eq!(it.describe().await, ("Disabled".into(), it.in_hours(1)));
}

#[tokio::test]
async fn further_material_has_its_own_id_and_can_only_shorten_the_expiry() {
    let it = External::new().await;
    let (late, early) = (it.in_hours(50), it.in_hours(40));
    let mut ids = Vec::new();
    for (number, valid_to, expected) in [(0, late, late), (1, None, late), (2, early, early)] {
        let mut request = it.request(number, valid_to);
        request["ImportType"] = "NEW_KEY_MATERIAL".into();
        let id = it.call("ImportKeyMaterial", request).await["KeyMaterialId"].take();
        assert_eq!(it.describe().await.1, expected);
        let made = it.call("GenerateDataKey", json!({"NumberOfBytes": 32})).await;
        assert_eq!(made["KeyMaterialId"], id);
        assert_eq!(it.call("Decrypt", made).await["KeyMaterialId"], id);
        ids.push(id);
        it.pass_hours(2);
    }
    let listed =
        it.call("ListKeyRotations", json!({"IncludeKeyMaterial": "ALL_KEY_MATERIAL"})).await;
    let listed = listed["Rotations"].as_array().unwrap().iter().map(|it| &it["KeyMaterialId"]);
    assert!(listed.eq(&ids) && ids[0] != ids[1], "{ids:?}");
    for (id, expected) in [(1, "IncorrectKeyMaterialException"), (0, "ok")] {
        let mut request = it.request(0, late);
        request["KeyMaterialId"] = ids[id].clone();
        assert_eq!(outcome(&it.call("ImportKeyMaterial", request).await), expected);
    }
    assert_eq!(it.describe().await.1, late);
    assert_eq!(it.import(1, None).await, "ok");
    let key = it.call("DescribeKey", json!({})).await["KeyMetadata"].take();
    assert_eq!((&key["CurrentKeyMaterialId"], &key["ValidTo"]), (&ids[2], &Value::Null));
}

#[tokio::test]
async fn changing_the_expiry_needs_the_right_and_the_approvals_for_that() {
    let it = External::new().await;
    it.node.admin.colleague("wendy", "Writer").await;
    it.node.admin.colleague("mary", "Manager").await;
    let (writer, valid_to) = (access_key(&it.node, "wendy").await, it.in_hours(5));
    for (valid_to, expected) in [
        (valid_to, "ok"),
        (valid_to, "ok"),
        (it.in_hours(1), "AccessDeniedException"),
        (None, "AccessDeniedException"),
    ] {
        let response = it.call_as(&writer, "ImportKeyMaterial", it.request(0, valid_to)).await;
        assert_eq!(outcome(&response), expected, "{response}");
    }
    it.node.admin.guard("DisableKey").await;
    let waits = it.call("ImportKeyMaterial", it.request(0, it.in_hours(1))).await;
    assert!(waits["message"].as_str().unwrap().starts_with("APPROVAL_REQUIRED"), "{waits}");
    assert_eq!(it.describe().await.1, valid_to);
}

#[tokio::test]
async fn material_with_an_early_date_cannot_lock_the_older_versions_permanently() {
    let it = External::new().await;
    assert_eq!(it.import(0, None).await, "ok");
    let encrypted = it.call("Encrypt", json!({"Plaintext": "aGk="})).await;
    let mut request = it.request(1, it.in_hours(1));
    request["ImportType"] = "NEW_KEY_MATERIAL".into();
    assert_eq!(outcome(&it.call("ImportKeyMaterial", request).await), "ok");
    it.pass_hours(2);
    assert_eq!(outcome(&it.call("Decrypt", encrypted.clone()).await), INVALID_STATE);
    let key = v1::KeyRequest { key: it.key.clone(), ..Default::default() };
    assert_eq!(
        fact(&it.node.admin.enable_key(key).await.unwrap_err(), "problem"),
        "MaterialExpired"
    );

    let never = v1::SetKeyExpiryRequest { key: it.key.clone(), ..Default::default() };
    it.node.admin.set_key_expiry(never).await.unwrap();
    assert_eq!(it.describe().await, ("Enabled".into(), None));
    assert_eq!(it.call("Decrypt", encrypted).await["Plaintext"], "aGk=");
}

#[tokio::test]
async fn an_import_does_not_undo_an_ordinary_expiry() {
    let it = External::new().await;
    assert_eq!(it.import(0, None).await, "ok");
    let expires_at = Some(conclave_service::time::timestamp(it.in_hours(1).unwrap() * 1_000));
    let request = v1::SetKeyExpiryRequest { key: it.key.clone(), expires_at, ..Default::default() };
    let mary = it.node.admin.colleague("mary", "Manager").await;
    mary.agree(&it.node.admin.set_key_expiry(request).await.unwrap_err()).await.unwrap();
    it.pass_hours(2);
    assert_eq!(it.import(0, None).await, "ok");
    assert_ne!(it.import(0, it.in_hours(1)).await, "ok");
    assert_eq!(it.node.admin.look(&it.key).await.unwrap().state(), v1::KeyState::Deactivated);
}

#[tokio::test]
async fn a_deleted_key_can_be_restored_after_its_material_has_expired() {
    let it = External::new().await;
    assert_eq!(it.import(0, it.in_hours(1)).await, "ok");
    it.call("ScheduleKeyDeletion", json!({"PendingWindowInDays": 7})).await;
    while it.node.admin.look(&it.key).await.unwrap().state() != v1::KeyState::Destroyed {
        it.pass_hours(24);
    }
    let request = v1::KeyRequest { key: it.key.clone(), ..Default::default() };
    it.node.admin.restore_key(request).await.unwrap();
    assert_eq!(it.describe().await.0, "Disabled");
}
