//! A dry run of an AWS operation predicts the real call, and changes and spends nothing. The requests are the rows of this
//! folder.

use super::aws_kms::rows;
use super::keys::KeyFixture;
use super::protocol::{Credential, Protocol, Request};
use super::row::Row;
use super::world::{Binding, Context, Scope, World};
use conclave_core::audit::journal::AuditOutcome;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// `tests/programs` compares the operations that have `DryRun` with botocore's model.
const OPERATIONS: &str = "CreateGrant Decapsulate Decrypt DeriveSharedSecret Encapsulate Encrypt GenerateDataKey \
    GenerateDataKeyPair GenerateDataKeyPairWithoutPlaintext GenerateDataKeyWithoutPlaintext GenerateMac ReEncrypt RetireGrant \
    RevokeGrant Sign Verify VerifyMac";
const PASSED: &str = "DryRunOperationException";
const DENIED: &str = "AccessDeniedException";

/// A valid request, and the ID of its key.
struct Call {
    row: Row,
    key: String,
    body: Value,
}

struct Table {
    world: World,
    manager: Credential,
    calls: Vec<Call>,
}

impl Table {
    async fn new() -> Table {
        let mut world = World::new(Protocol::AwsKms).await;
        let manager = caller(&mut world, "Manager").await;
        let mut calls = Vec::new();
        for row in rows().into_iter().filter(has_dry_run) {
            let key = world.key(row.key, row.is_change()).await;
            world.finish(&key).await;
            let request = world.request(&row, &key, Context::OwnTenant, Context::OwnTenant).await;
            let body = serde_json::from_str(&request.body).unwrap();
            calls.push(Call { row, key: key.id, body });
        }
        let covered: BTreeSet<_> = calls.iter().map(|it| it.row.line.as_str()).collect();
        assert_eq!(covered, OPERATIONS.split(' ').collect());
        Table { world, manager, calls }
    }

    /// Returns "ok" or the type of the error.
    async fn send(&self, who: &Credential, operation: &str, body: &Value) -> String {
        let request = Request { line: operation.into(), body: body.to_string(), ring: None };
        self.world.send(who, &request).await.json()["__type"].as_str().unwrap_or("ok").to_owned()
    }

    /// Sends a dry run, which must leave audit records of refusals and nothing else.
    async fn dry(&self, who: &Credential, operation: &str, body: &Value) -> String {
        let (node, mut body) = (&self.world.node, body.clone());
        let take = || [node.refusals.take(), node.cluster.nodes[0].journal.take()].concat();
        let (index, _) = (node.cluster.index(), take());
        body["DryRun"] = true.into();
        let outcome = self.send(who, operation, &body).await;
        assert_eq!(node.cluster.index(), index, "{operation} has proposed a command");
        let records = take();
        assert!(!records.is_empty(), "{operation} has no record");
        for record in records {
            assert_eq!(record.verdict, AuditOutcome::Refused, "{operation}");
            assert!(outcome != PASSED || record.names().1 == Some("DRY_RUN"), "{record:?}");
        }
        outcome
    }

    /// Sends a dry run and then the real call, which must agree. Returns the outcome of the dry run.
    async fn predict(&self, who: &Credential, operation: &str, body: &Value) -> String {
        let predicted = self.dry(who, operation, body).await;
        let real = self.send(who, operation, body).await;
        assert_eq!(if predicted == PASSED { "ok" } else { &predicted }, real, "{operation} {body}");
        predicted
    }
}

fn has_dry_run(row: &Row) -> bool {
    OPERATIONS.split(' ').any(|it| it == row.line)
}

async fn caller(world: &mut World, role: &'static str) -> Credential {
    let key = world.key(KeyFixture::Cipher, false).await;
    let binding = Binding { role, scope: Scope::Instance, only: None, has_condition: false };
    world.caller(&binding, &key).await
}

#[tokio::test]
async fn a_dry_run_checks_permissions_parameters_and_state() {
    let mut table = Table::new().await;
    let viewer = caller(&mut table.world, "Viewer").await;
    let manager = &table.manager;
    for Call { row, body, .. } in &table.calls {
        assert_eq!(table.predict(&viewer, &row.line, body).await, DENIED, "{}", row.line);
        // Each parameter in turn gets a wrong value, which is valid Base64.
        let mut refused = 0;
        for name in body.as_object().unwrap().keys().filter(|_| !row.is_change()) {
            let mut changed = body.clone();
            changed[name] = "d3Jvbmc=".into();
            refused += usize::from(table.predict(manager, &row.line, &changed).await != PASSED);
        }
        assert!(refused > 0 || row.is_change(), "{}", row.line);
        assert_eq!(table.predict(manager, &row.line, body).await, PASSED, "{}", row.line);
    }
    for key in table.calls.iter().map(|it| &it.key).collect::<BTreeSet<_>>() {
        table.world.prepare("DisableKey", json!({"key": key})).await;
    }
    for Call { row, body, .. } in &table.calls {
        let is_gone = matches!(row.line.as_str(), "RetireGrant" | "RevokeGrant");
        let expected = if is_gone { "NotFoundException" } else { "DisabledException" };
        assert_eq!(table.predict(manager, &row.line, body).await, expected, "{}", row.line);
    }
}

#[tokio::test]
async fn a_dry_run_neither_requests_nor_consumes_an_approval() {
    let table = Table::new().await;
    let (world, manager) = (&table.world, &table.manager);
    let actions = ["Encrypt", "Decrypt", "Sign", "Verify", "BindRole"];
    let policy = json!({"scope": "cluster", "actions": actions, "approvers": 2, "role": "Manager"});
    world.prepare("SetApprovalPolicy", policy).await;
    for Call { row, body, .. } in &table.calls {
        if row.line != "RetireGrant" && row.line != "RevokeGrant" {
            assert_eq!(table.dry(manager, &row.line, body).await, DENIED, "{}", row.line);
        }
    }
    let Call { body, .. } = table.calls.iter().find(|it| it.row.line == "Decrypt").unwrap();
    assert_eq!(table.send(manager, "Decrypt", body).await, DENIED);
    let listed = world.prepare("ListApprovals", json!({})).await;
    let [pending] = &listed["approvals"].as_array().unwrap()[..] else { panic!("{listed}") };
    world.prepare("Approve", json!({"id": pending["id"]})).await;
    world.prepare_as_colleague("Approve", json!({"id": pending["id"]})).await;
    assert_eq!(table.dry(manager, "Decrypt", body).await, PASSED);
    assert_eq!(table.predict(manager, "Decrypt", body).await, PASSED);
    assert_eq!(table.dry(manager, "Decrypt", body).await, DENIED);
}

#[tokio::test]
async fn a_dry_run_spends_no_use_and_rotates_no_key() {
    let mut table = Table::new().await;
    for refuses in [true, false] {
        let key = table.world.key(KeyFixture::Cipher, true).await.id;
        let limit = json!({"key": key, "usageLimit": {"uses": 1, "refuses": refuses}});
        table.world.prepare("SetKeyPolicy", limit).await;
        let (who, body) = (&table.manager, json!({"KeyId": key, "Plaintext": "aGk="}));
        assert_eq!(table.dry(who, "Encrypt", &body).await, PASSED);
        assert_eq!(table.predict(who, "Encrypt", &body).await, PASSED);
        let at_limit = if refuses { "KMSInvalidStateException" } else { PASSED };
        assert_eq!(table.predict(who, "Encrypt", &body).await, at_limit);
    }
}

#[tokio::test]
async fn a_dry_run_can_ignore_the_ciphertext() {
    let mut table = Table::new().await;
    let viewer = caller(&mut table.world, "Viewer").await;
    let rewrapper = caller(&mut table.world, "Rewrapper").await;
    let calls = table.calls.iter().filter(|it| it.row.line.ends_with("crypt"));
    for Call { row, key, body } in calls.filter(|it| it.row.line != "Encrypt") {
        let mut body = body.clone();
        (body["CiphertextBlob"], body["DryRunModifiers"]) =
            (Value::Null, json!(["IGNORE_CIPHERTEXT"]));
        let source = if row.line == "Decrypt" { "KeyId" } else { "SourceKeyId" };
        body[source] = Value::Null;
        assert_eq!(table.dry(&table.manager, &row.line, &body).await, "ValidationException");
        body[source] = key.as_str().into();
        assert_eq!(table.dry(&table.manager, &row.line, &body).await, PASSED, "{body}");
        assert_eq!(table.dry(&viewer, &row.line, &body).await, DENIED, "{body}");
        let expected = if row.needs[0] == ["Rewrap"] { PASSED } else { DENIED };
        assert_eq!(table.dry(&rewrapper, &row.line, &body).await, expected, "{body}");
        // The modifier has no effect on a real call.
        assert_eq!(table.send(&table.manager, &row.line, &body).await, "ValidationException");
    }
}

#[tokio::test]
async fn an_operation_without_a_dry_run_refuses_the_parameter() {
    let table = Table::new().await;
    for row in rows().iter().filter(|it| !has_dry_run(it)) {
        let body = json!({"KeyId": table.calls[0].key});
        let outcome = table.dry(&table.manager, &row.line, &body).await;
        assert_eq!(outcome, "UnsupportedOperationException", "{}", row.line);
    }
}
