//! Requests of KMIP. Each has one operation, because a batch is documented to keep the items before a failure.

use super::oracle::Snapshot;
use super::protocol::Request;
use super::world::World;
use crate::protocols::kmip_client::{
    self, AES, CBC, GCM, RSA, SYMMETRIC_KEY, attribute, one_block, registration, template,
};
use conclave_core::limits::ATTRIBUTES_PER_OBJECT;
use conclave_kmip::Operation;
use conclave_proto::rpc;
use serde_json::{Value, json};
use std::rc::Rc;

pub fn operations() -> Vec<super::Operation> {
    super::Operation::table(Operation::ALL, Operation::audit_name, generate)
}

/// Gives most callers the home ring that a client needs to create and locate objects.
pub async fn enroll(w: &World) {
    for (instance, principals) in
        [("zero", &["bob"][..]), ("default", &["admin", "ann", "walt", "rita"])]
    {
        w.select(instance);
        for principal in principals {
            w.prepare::<rpc::SetHomeRing>(json!({"principal": principal, "ring": "default"})).await;
        }
    }
}

async fn generate(operation: Operation, w: Rc<World>) -> Option<Request> {
    use Operation::*;
    let w = &*w;
    let on_object = async |active_percent, mut fields: Value| {
        fields["UniqueIdentifier"] = object(w, w.chance(active_percent)).await;
        fields
    };

    let mut fields = match operation {
        Create => {
            let template = template(AES, w.pick(&[128, 256, 256, 100]));
            json!({"ObjectType": SYMMETRIC_KEY, "TemplateAttribute": template})
        }
        CreateKeyPair => {
            let mut fields = key_pair(w.pick(&[2_048, 2_048, 1_024]));
            if w.chance(60) {
                fields[w.pick(&HALVES)] = template_without_room_for_a_link();
            }
            fields
        }
        Register => {
            let mut fields = registration(w.material(32).as_str().unwrap());
            fields["TemplateAttribute"] = w.maybe(json!({"Attribute": any_attribute(w)}));
            fields
        }
        ReKey => {
            let template = w.maybe(json!({"Attribute": any_attribute(w)}));
            on_object(70, json!({"Offset": w.maybe("interval:60"), "TemplateAttribute": template}))
                .await
        }
        Import => {
            let identifier = w.below(40).to_string();
            let mut fields = kmip_client::import(&identifier, w.material(32).as_str().unwrap());
            fields["Attribute"] = w.maybe(any_attribute(w));
            fields
        }
        Locate => json!({"Attribute": w.maybe(any_attribute(w))}),
        Get => on_object(50, json!({"KeyFormatType": w.rarely("enum:3")})).await,
        GetAttributes | GetAttributeList => on_object(50, json!({})).await,
        AddAttribute | ModifyAttribute => {
            on_object(30, json!({"Attribute": any_attribute(w)})).await
        }
        DeleteAttribute => {
            on_object(50, json!({"AttributeName": any_attribute(w)["AttributeName"]})).await
        }
        Activate | Destroy => on_object(20, json!({})).await,
        Revoke => {
            let reason = json!({"RevocationReasonCode": w.pick(&["enum:1", "enum:2"])});
            on_object(70, json!({"RevocationReason": reason})).await
        }
        Query => json!({"QueryFunction": ["enum:1", "enum:2"]}),
        DiscoverVersions => json!({}),
        Encrypt | Decrypt => on_object(80, one_block(w.pick(&[CBC, CBC, CBC, GCM]))).await,
    };

    match w.below(20) {
        0..=2 => fields["MaximumResponseSize"] = (130 + w.below(120)).into(),
        3 => fields["MessageExtension"] = json!({"CriticalityIndicator": true}),
        4 => fields["ProtocolVersionMinor"] = w.pick(&[0, 2, 9]).into(),
        _ => {}
    }
    Some(Request::new(format!("{operation:?}"), fields))
}

const HALVES: [&str; 2] = ["PrivateKeyTemplateAttribute", "PublicKeyTemplateAttribute"];

fn key_pair(bits: u32) -> Value {
    json!({"CommonTemplateAttribute": template(RSA, bits)})
}

/// Each half of a key pair also has a type, an algorithm, a length and a format.
fn template_without_room_for_a_link() -> Value {
    let attributes = (4..ATTRIBUTES_PER_OBJECT).map(|number| attribute("x-n", number));
    json!({"Attribute": Value::from_iter(attributes)})
}

fn any_attribute(w: &World) -> Value {
    match w.below(8) {
        0 => attribute("Activation Date", "time:0"),
        1 => attribute("Cryptographic Length", 128),
        2 => attribute("Name", json!({"NameValue": w.name()})),
        3 => attribute(w.pick(&["Process Start Date", "Deactivation Date"]), "time:1"),
        _ => attribute("x-note", w.name()),
    }
}

/// Usually returns the ID of a new object, which an operator may have disabled, deleted or guarded.
async fn object(w: &World, is_active: bool) -> Value {
    if w.chance(10) {
        return w.key().await.id.into();
    }

    let id = new_object(w, is_active).await;
    let actions = ["UpdateKey", "DisableKey", "DeleteKey", "ExportKey", "Decrypt"];
    let policy = json!({"scope": format!("key:{id}"), "actions": actions, "approvers": 2});
    match w.below(12) {
        0 => w.prepare::<rpc::DisableKey>(json!({"key": id})).await,
        1 => w.prepare::<rpc::DeleteKey>(json!({"key": id})).await,
        2..=4 => w.prepare::<rpc::SetApprovalPolicy>(policy).await,
        _ => Value::Null,
    };
    id.into()
}

async fn new_object(w: &World, is_active: bool) -> String {
    let mut attributes = kmip_client::native_aes_attributes();
    attributes.push(json!({"name": "x-note", "text": "old"}));

    let request = json!({
        "randomBytes": 32,
        "encrypts": true,
        "decrypts": true,
        "activeFrom": is_active.then_some("1970-01-01T00:00:00Z"),
        "attributes": attributes,
    });
    w.created(w.prepare::<rpc::CreateObject>(request).await).id
}

/// Sends a request as the Administrator, and checks that it is refused with `message` and changes nothing.
async fn assert_refused(w: &World, operation: &str, fields: Value, message: &str) {
    w.settle();
    let before = Snapshot::take(w);
    kmip_client::send(&w.node, w.node.admin.secret(), operation, fields).await.is(400).has(message);
    assert_eq!(before.changes(w, false, false), [].into(), "{operation}: {message}");
}

#[tokio::test]
async fn a_change_is_made_exactly_if_its_response_fits() {
    let w = &World::new(0, &[]).await;
    enroll(w).await;
    let id = new_object(w, false).await;
    let note = attribute("x-note", "new");
    let reason = json!({"RevocationReasonCode": "enum:1"});

    // A response has 136 bytes besides its payload, and an identifier has 48.
    for (operation, response_bytes, mut fields) in [
        (
            "Create",
            200,
            json!({"ObjectType": SYMMETRIC_KEY, "TemplateAttribute": template(AES, 256)}),
        ),
        ("CreateKeyPair", 232, key_pair(2_048)),
        ("Register", 184, registration(w.material(32).as_str().unwrap())),
        ("AddAttribute", 240, json!({"UniqueIdentifier": id, "Attribute": note})),
        ("ModifyAttribute", 224, json!({"UniqueIdentifier": id, "Attribute": note})),
        ("DeleteAttribute", 224, json!({"UniqueIdentifier": id, "AttributeName": "x-note"})),
        ("ReKey", 184, json!({"UniqueIdentifier": id})),
        ("Activate", 184, json!({"UniqueIdentifier": id})),
        ("Revoke", 184, json!({"UniqueIdentifier": id, "RevocationReason": reason})),
        ("Destroy", 184, json!({"UniqueIdentifier": id})),
    ] {
        fields["MaximumResponseSize"] = (response_bytes - 1).into();
        assert_refused(w, operation, fields.clone(), "the limit is").await;

        fields["MaximumResponseSize"] = response_bytes.into();
        kmip_client::send(&w.node, w.node.admin.secret(), operation, fields).await.is(200);
    }
}

#[tokio::test]
async fn a_key_pair_is_refused_whole_if_a_later_step_would_fail() {
    let w = &World::new(0, &[]).await;
    enroll(w).await;

    for half in HALVES {
        let mut fields = key_pair(2_048);
        fields[half] = template_without_room_for_a_link();
        assert_refused(w, "CreateKeyPair", fields, "attributes").await;
    }

    w.prepare::<rpc::SetQuota>(json!({"instance": "default", "keys": 1})).await;
    assert_refused(w, "CreateKeyPair", key_pair(2_048), "keys").await;

    w.prepare::<rpc::SetQuota>(json!({"instance": "default", "keys": 2})).await;
    let policy = json!({"scope": "instance:default", "actions": ["UpdateKey"], "approvers": 2});
    w.prepare::<rpc::SetApprovalPolicy>(policy).await;
    assert_refused(w, "CreateKeyPair", key_pair(2_048), "approv").await;
}
