//! Runs every change to a key against stored rows: a remote ciphertext, a local message of each format and an index value.

mod deterministic;
mod rows;

use crate::protocols::fixture::Node;
use conclave_api::testing::{DAY, TestCaller};
use conclave_core::ids::KeyId;
use conclave_core::machine::command::CommandKind;
use data_encoding::BASE64;
use http::Request;
use rows::Rows;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The commands that need no line in `changes.txt`.
const EXEMPT: [&str; 4] = [
    // They stop, end or release a whole key, as the deletions in the table do.
    "DeleteNow DeleteInstance CloseInstance ReopenInstance ConfirmRestore",
    // They run commands of the table, or move destroyed keys to another ring.
    "Approve ChangeKeys ContinueKeyChanges DeleteRing",
    // They concern only keys that cannot encrypt rows.
    "SetPublication SetCertificate UpdateObject",
    // They change no version, name, state or setting of an existing key.
    "InitializeSeal RecordShare CompleteUnseal Seal CreateKey CreatePrincipal DisablePrincipal SetGroupMember \
     CreateToken RevokeToken UnbindRole CreateInstance SetDeletionFloor CreateRing RaiseFeatureLevel RejectApproval \
     WithdrawApproval AddCredential RevokeCredential RenewToken AddIssuer RemoveIssuer AddMember SettleMember \
     InviteMember AdmitMember ChangeMember RevokeCertificate ReadmitMember AcceptTime SettleTime CreateImportParams \
     TakeImportParams ScheduleBackups SetQuota AnchorAudit CountUses SetMail AddSubscription RemoveSubscription \
     NoteDeliveries TellAlarms SignIn SignOut ProveShare EndRenewal StopRecovery CompleteRecovery AcceptApprovers \
     NoteBackup AttestErasure DropHistory DisableAutoUnseal RecordAutoUnseal SetHomeRing PutAccessDocument \
     RemoveAccessDocument RetireGrant AnnounceDeadlines ChangeSites ClearClaim RecordBucket SetSuspension \
     AcknowledgeDeletions OnboardPrincipal RecordDestroyedDisk OnboardTeam SetRingDefaults ApplyManifest",
];

#[tokio::test(start_paused = true)]
async fn every_change_to_a_key_has_its_stated_effect_on_stored_rows() {
    let mut failures = Vec::new();
    let mut applied = BTreeSet::new();
    for script in include_str!("changes.txt").split("\n\n").skip(1) {
        applied.extend(run(script, &mut failures).await);
    }

    let exempt: Vec<_> = EXEMPT.iter().flat_map(|names| names.split(' ')).collect();
    for kind in CommandKind::ALL {
        if !applied.contains(kind) && !exempt.contains(&format!("{kind:?}").as_str()) {
            failures.push(format!("{kind:?} needs a line in changes.txt, or a reason in EXEMPT"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Runs one paragraph of the table, and returns the commands that its steps have proposed.
async fn run(script: &str, failures: &mut Vec<String>) -> Vec<CommandKind> {
    let (node, shares) = Node::with_shares().await;
    let cluster = &node.cluster;
    node.admin.ring("shop").await;
    node.admin.colleague("mary", "Manager").await;
    let app = node.admin.colleague_in("ring:shop", "app", "Reader").await;
    let purger = node.admin.colleague("paul", "KeyPurge").await;
    let other = node.admin.key_in("shop", "other").await;
    let key = create_key(&node, script.contains("ImportKey")).await;

    let mut restore = Some(cluster.backup());
    let rows = Rows::write(&node, app).await;
    let start = cluster.index();

    let expiry = conclave_service::time::timestamp(cluster.time().at_ms + 50 * DAY);
    let script = script
        .replace("$KEY", &key)
        .replace("$OTHER", &other)
        .replace("$MATERIAL", &material(100))
        .replace("$IN_50_DAYS", &expiry.to_string());
    for line in script.lines().filter(|line| !line.starts_with('#')) {
        let columns: Vec<_> = line.split(" | ").collect();

        let mut answer = Value::Null;
        match columns[0].split_once(' ').unwrap_or((columns[0], "")) {
            ("wait", days) => {
                cluster.clock.advance_ms(days.parse::<u64>().unwrap() * DAY);
                cluster.tick();
            }
            ("scheduled-rotation", _) => {
                let scheduler = cluster.nodes[0].shared().rotations();
                let id = KeyId(key.parse().unwrap());
                assert!(scheduler.rotate_by_schedule(&scheduler.ctx.local(), id).await.unwrap());
            }
            ("rotate-wrapping-key", _) => cluster.rotate_wrapping_key(&node.admin, &shares).await,
            ("restore-before-opt-in", _) => restore.take().unwrap()(),
            (method, body) => {
                let caller = if method == "Keys/PurgeKey" { &purger } else { &node.admin };
                let mut result = call(&node, caller, method, request(method, body, &key)).await;
                if let Some(accepted) = columns.get(2).and_then(|last| last.strip_prefix("needs "))
                {
                    assert_eq!(result.unwrap_err(), "UNACCEPTED_CONSEQUENCE", "{line}");
                    result = call(
                        &node,
                        &caller.accepting(accepted),
                        method,
                        request(method, body, &key),
                    )
                    .await;
                }
                match result {
                    Ok(done) => answer = done,
                    Err(reason) => failures.push(format!("{line}: refused with {reason}")),
                }
            }
        }

        let warnings = warnings(&answer);
        let warns_as_stated = columns
            .get(2)
            .filter(|last| !last.starts_with("needs "))
            .map_or(warnings.is_empty(), |part| warnings.contains(part));
        let found = rows.read().await;
        if found != Rows::expectation(columns[1]) || !warns_as_stated {
            failures.push(format!("{line}: found {found:?} with the warnings {warnings:?}"));
        }
    }

    cluster.entries_after(start).iter().map(|(_, entry)| entry.proposal.command.kind()).collect()
}

/// Creates `orders` with a cache age, and returns its ID.
async fn create_key(node: &Node, is_imported: bool) -> String {
    let mut request = json!({"alias": "orders", "ring": "shop"});
    if is_imported {
        request["plain"] = material(200).into();
    }
    manage(node, if is_imported { "ImportKey" } else { "CreateKey" }, request).await;

    let answer = manage(node, "SetCacheAge", json!({"key": "orders", "maxCacheAgeS": 300})).await;
    answer["keyId"].as_str().unwrap().to_owned()
}

fn material(seed: u64) -> String {
    BASE64.encode(&conclave_testkit::SeededRng::new(seed).bytes(32))
}

fn request(method: &str, body: &str, key: &str) -> Value {
    let mut request: Value = serde_json::from_str(body).unwrap();
    if method.starts_with("Keys/") && request["key"].is_null() && request["into"].is_null() {
        request["key"] = key.into();
    }
    request
}

fn warnings(answer: &Value) -> String {
    answer["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str).collect()
}

/// Makes a call of `Keys` that must succeed.
async fn manage(node: &Node, method: &str, request: Value) -> Value {
    call(node, &node.admin, &format!("Keys/{method}"), request).await.expect(method)
}

/// Returns the response, or the reason of the error.
async fn call(
    node: &Node,
    caller: &TestCaller,
    method: &str,
    body: Value,
) -> Result<Value, String> {
    let request =
        Request::post(format!("/conclave.v1.{method}")).header("content-type", "application/json");
    let reply = node.send(caller, request, &body.to_string()).await;

    match reply.0.status().is_success() {
        true => Ok(reply.json()),
        false => Err(reply.json()["details"][0]["debug"]["reason"]
            .as_str()
            .unwrap_or(reply.text())
            .to_owned()),
    }
}
