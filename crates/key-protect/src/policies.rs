//! Key and instance policy endpoints. Dual-authorization deletion is implemented with Conclave approvals.

use crate::error::{RestError, RestResult};
use crate::key_json;
use crate::request::{INSTANCE, JsonObject, RestRequest};
use crate::response::{self, POLICY};
use conclave_proto::{rpc, v1};
use http::StatusCode;
use serde_json::{Value, json};

/// The length of a month in Key Protect rotation policies (30 days), in seconds.
const MONTH_S: u64 = 30 * 24 * 3_600;
const MONTHS: std::ops::RangeInclusive<u64> = 1..=12;
const DUAL: &str = "dual-delete";
/// The names of Key Protect's per-key policies.
const KINDS: [&str; 2] = ["rotation", "dualAuthDelete"];

/// The key policy settings in a request; `None` for a setting that the request omits.
#[derive(Default)]
pub(crate) struct KeyPolicies {
    /// The rotation interval in seconds; 0 turns rotation off.
    pub(crate) rotate_every_s: Option<u64>,
    pub(crate) dual_auth: Option<bool>,
}

impl KeyPolicies {
    pub(crate) fn read(given: &JsonObject) -> Result<Self, RestError> {
        let mut read = Self::default();
        if let Some(rotation) = given.object("rotation")? {
            let months = rotation.number("interval_month")?;
            let sentence = "must be: an integer between 1 and 12 (inclusive)";
            let wrong = || RestError::field("interval_month", sentence);
            read.rotate_every_s = Some(match (rotation.flag("enabled")?, months) {
                (Some(false), _) => 0,
                (_, Some(months)) if MONTHS.contains(&months) => months * MONTH_S,
                _ => return Err(wrong()),
            });
        }
        if let Some(dual) = given.object("dualAuthDelete")? {
            read.dual_auth = Some(dual.flag("enabled")?.unwrap_or_default());
        }
        Ok(read)
    }
}

pub(crate) async fn of_key(asked: &RestRequest, key: &str) -> RestResult {
    let key = asked.key(key).await?;
    Ok(response::all(POLICY, &rows(&key, asked.query("policy"), false), None))
}

/// Returns a key's policies as JSON, limited to `only` if given. With `all`, disabled policies are included.
fn rows(key: &v1::Key, only: Option<&str>, all: bool) -> Vec<Value> {
    let rotation = key.rotation.as_ref();
    let months = rotation.map_or(0, |rotation| rotation.every_s / MONTH_S);
    let known = [
        ("rotation", rotation.is_some(), json!({ "enabled": true, "interval_month": months })),
        ("dualAuthDelete", key.dual_auth, json!({ "enabled": true })),
    ];
    let mut rows = Vec::new();
    for (name, is_on, policy) in known {
        let is_asked = only.is_none_or(|only| only == name);
        if is_asked && (is_on || all) {
            let policy = if is_on { policy } else { json!({ "enabled": false }) };
            rows.push(json!({
                "type": POLICY,
                "id": key.id,
                "crn": key_json::crn(key),
                name: policy,
                "createdBy": key.created_by,
                "creationDate": key_json::date(key.created_at.as_ref()),
                "updatedBy": key.created_by,
                "lastUpdateDate": key_json::date(key_json::updated_at(key)),
            }));
        }
    }
    rows
}

pub(crate) async fn set_for_key(asked: &RestRequest, key: &str) -> RestResult {
    let resources = asked.resources()?;
    let only = asked.query("policy");
    if let (Some(only), [resource]) = (only, &resources[..])
        && resource.get(only).is_none()
    {
        let message = "the policy in the body does not match the `policy` query parameter";
        return Err(RestError::bad("BODY_QUERY_PARAM_MISMATCH_ERR", message));
    }
    if resources.is_empty() || only.is_some() && resources.len() > 1 {
        return Err(RestError::bad(
            "NUM_COLLECTION_RESOURCE_ERR",
            "exactly one policy is required",
        ));
    }
    let key = asked.key(key).await?;
    for resource in &resources {
        let KeyPolicies { rotate_every_s, dual_auth } = KeyPolicies::read(resource)?;
        if rotate_every_s.is_some() {
            let request = v1::SetKeyPolicyRequest {
                key: key.id.clone(),
                rotate_every_s,
                ..Default::default()
            };
            asked.caller.change::<rpc::SetKeyPolicy>(request).await?;
        }
        match dual_auth {
            Some(true) if !key.dual_auth => {
                require_dual_auth(asked, format!("key:{}", key.id)).await?
            }
            Some(false) if key.dual_auth => {
                let message = "dual authorization cannot be disabled once it is enabled for a key";
                return Err(RestError::conflict("DUAL_AUTH_PERMANENT_ERR", message));
            }
            _ => {}
        }
    }
    let changed = asked.key(&key.id).await?;
    let mut shown = rows(&changed, only, true);
    let is_named = |row: &Value, name: &str| {
        row.get(name).is_some() && resources.iter().any(|resource| resource.get(name).is_some())
    };
    shown.retain(|row| KINDS.iter().any(|name| is_named(row, name)));
    Ok(response::all(POLICY, &shown, None))
}

/// Sets the `dual-delete` approval policy on `scope`, so that deleting a key requires two principals.
pub(crate) async fn require_dual_auth(asked: &RestRequest, scope: String) -> Result<(), RestError> {
    let preset = DUAL.to_owned();
    let request = v1::SetApprovalPolicyRequest { scope, preset, ..Default::default() };
    asked.caller.change::<rpc::SetApprovalPolicy>(request).await?;
    Ok(())
}

fn scope_of_instance(asked: &RestRequest) -> String {
    format!("instance:{}", asked.header(INSTANCE).unwrap_or_default())
}

async fn approvals_of_instance(
    asked: &RestRequest,
) -> Result<Option<v1::ApprovalPolicy>, RestError> {
    let request = v1::GetApprovalPolicyRequest { scope: scope_of_instance(asked) };
    Ok(asked.caller.call::<rpc::GetApprovalPolicy>(request).await?.policy)
}

/// Whether the approval policy covers key deletion.
fn is_dual(policy: &v1::ApprovalPolicy) -> bool {
    !policy.preset.is_empty() || policy.actions.iter().any(|action| action == "DeleteKey")
}

pub(crate) async fn of_instance(asked: &RestRequest) -> RestResult {
    let only = asked.query("policy");
    let mut rows = Vec::new();
    let row = |name: &str, data: Value| json!({ "policy_type": name, "policy_data": data });
    if only.is_none_or(|only| only == "dualAuthDelete")
        && approvals_of_instance(asked).await?.as_ref().is_some_and(is_dual)
    {
        rows.push(row("dualAuthDelete", json!({ "enabled": true })));
    }
    if only == Some("allowedNetwork") {
        let attributes = json!({ "allowed_network": "public-and-private" });
        rows.push(row("allowedNetwork", json!({ "enabled": true, "attributes": attributes })));
    }
    Ok(response::all(POLICY, &rows, None))
}

pub(crate) async fn set_for_instance(asked: &RestRequest) -> RestResult {
    let mut wanted = Vec::new();
    for resource in asked.resources()? {
        let kind = resource.text("policy_type")?.unwrap_or_default().to_owned();
        let data = resource.object("policy_data")?;
        let data = data.ok_or_else(|| RestError::field("policy_data", "a value is required"))?;
        let enabled = data.flag("enabled")?.unwrap_or_default();
        let attributes = data.object("attributes")?.unwrap_or_default();
        let network = attributes.text("allowed_network")?;
        match kind.as_str() {
            "dualAuthDelete" => wanted.push(enabled),
            "allowedNetwork" | "allowedIP" | "metrics" | "keyCreateImportAccess" | "rotation" => {
                let is_open = kind == "allowedNetwork" && network == Some("public-and-private");
                if enabled && !is_open {
                    let sentence =
                        format!("Conclave cannot enforce this {kind} policy, so it was not stored");
                    return Err(RestError::field("policy_type", &sentence));
                }
            }
            _ => return Err(RestError::field("policy_type", "unknown policy type")),
        }
    }
    for enabled in wanted {
        let scope = scope_of_instance(asked);
        match approvals_of_instance(asked).await? {
            known if enabled == known.as_ref().is_some_and(is_dual) => {}
            None => require_dual_auth(asked, scope).await?,
            Some(policy) if policy.preset == DUAL => {
                let request = v1::RemoveApprovalPolicyRequest { scope, ..Default::default() };
                asked.caller.change::<rpc::RemoveApprovalPolicy>(request).await?;
            }
            Some(_) => {
                let sentence = "the instance has an approval policy that this API cannot represent; change it with `conclave policy set`";
                return Err(RestError::field("policy_type", sentence));
            }
        }
    }
    Ok(response::nothing(StatusCode::NO_CONTENT))
}

/// Lists the open approval requests for key deletions.
pub(crate) async fn open_deletions(asked: &RestRequest) -> Result<Vec<v1::Approval>, RestError> {
    let mut request =
        v1::ListApprovalsRequest { state: "open".into(), limit: 1_000, ..Default::default() };
    let mut found = Vec::new();
    loop {
        let page = asked.caller.call::<rpc::ListApprovals>(request.clone()).await?;
        found.extend(page.approvals.into_iter().filter(|it| it.command == "DeleteKey"));
        if page.next_cursor.is_empty() {
            return Ok(found);
        }
        request.cursor = page.next_cursor;
    }
}

async fn deletions_of(asked: &RestRequest, key: &str) -> Result<Vec<v1::Approval>, RestError> {
    let target = format!("key:{key}");
    let open = open_deletions(asked).await?.into_iter();
    Ok(open.filter(|approval| approval.target == target).collect())
}

async fn dual_key(asked: &RestRequest, key: &str) -> Result<v1::Key, RestError> {
    let key = asked.key(key).await?;
    key_json::must_be_active(&key)?;
    if !key.dual_auth {
        let message = "The key does not need dual authorization to be deleted";
        return Err(RestError::conflict("NOT_DUAL_AUTH_ERR", message));
    }
    Ok(key)
}

/// Gives the first of two deletion authorizations. Dual authorization is permanent, so this never deletes the key.
pub(crate) async fn set_key_for_deletion(asked: &RestRequest, key: &str) -> Result<(), RestError> {
    let key = dual_key(asked, key).await?.id;
    let request = v1::DeleteKeyRequest { key, ..Default::default() };
    match asked.caller.change::<rpc::DeleteKey>(request).await {
        Err(error) if error.pending_approval().is_none() => Err(error.into()),
        _ => Ok(()),
    }
}

/// Cancels a key's pending deletion requests: withdraws each one if the caller may, and otherwise rejects it.
pub(crate) async fn unset_key_for_deletion(
    asked: &RestRequest,
    key: &str,
) -> Result<(), RestError> {
    let key = dual_key(asked, key).await?.id;
    for approval in deletions_of(asked, &key).await? {
        let request = v1::DecideRequest { id: approval.id, ..Default::default() };
        if asked.caller.change::<rpc::WithdrawApproval>(request.clone()).await.is_err() {
            asked.caller.change::<rpc::RejectApproval>(request).await?;
        }
    }
    Ok(())
}

/// Gives the second of two deletion authorizations by approving the pending request, which deletes the key.
pub(crate) async fn approve_deletion(asked: &RestRequest, key: &str) -> Result<(), RestError> {
    let message = "1 prior authorization(s) are required for deletion: Key could not be deleted";
    let mut refused = RestError::conflict("AUTHORIZATIONS_NOT_MET", message);
    for approval in deletions_of(asked, key).await? {
        let request = v1::ApproveRequest { id: approval.id, ..Default::default() };
        match asked.caller.change::<rpc::Approve>(request).await {
            Ok(answer) => match answer.approval.unwrap_or_default() {
                done if done.state == "executed" => return Ok(()),
                failed if failed.state == "failed" => {
                    refused = RestError::because(&failed.failure);
                }
                _ => {}
            },
            Err(error) => refused = error.into(),
        }
    }
    Err(refused)
}
