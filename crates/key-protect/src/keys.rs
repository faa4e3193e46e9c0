//! Key endpoints: create, read, list, update, delete, restore and purge.

use crate::error::{RestError, RestResult};
use crate::key_json;
use crate::list;
use crate::policies::{self, KeyPolicies};
use crate::request::{INSTANCE, JsonObject, MAX_PAGE_SIZE, RestRequest};
use crate::response::{self, KEY, VERSION};
use conclave_proto::v1::import_key_request::Material;
use conclave_proto::{rpc, v1};
use http::StatusCode;
use prost_types::Timestamp;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const PAGE: usize = 200;
/// Page size for Conclave's `ListKeys` calls.
const LIST_KEYS_PAGE_SIZE: u32 = 200;

pub(crate) async fn create(asked: &RestRequest, overrides: bool) -> RestResult {
    let new = asked.resource()?;
    check_instance(asked).await?;
    let name = new.text("name")?.ok_or_else(|| RestError::field("name", "a name is required"))?;
    let is_secret = new.flag("extractable")?.unwrap_or(true);
    let policies = if overrides { KeyPolicies::read(&new)? } else { KeyPolicies::default() };
    let mut labels = BTreeMap::from([(key_json::NAME.to_owned(), name.to_owned())]);
    let tags = new.texts("tags")?;
    if !tags.is_empty() {
        labels.insert(key_json::TAGS.to_owned(), tags.join(","));
    }
    let wrong_date = |_| RestError::field("expirationDate", "must be an RFC 3339 timestamp");
    let expires_at = new.text("expirationDate")?.map(str::parse::<Timestamp>);
    let expires_at = expires_at.transpose().map_err(wrong_date)?;
    let mut aliases = new.texts("aliases")?.into_iter();
    let alias = aliases.next().unwrap_or_default();
    let description = new.text("description")?.unwrap_or_default().to_owned();
    let algorithm = if is_secret { "secret" } else { "" }.to_owned();
    let ring = asked.ring().unwrap_or_default().to_owned();
    let made = match imported(&new)? {
        Some(_) if policies.rotate_every_s.is_some_and(|seconds| seconds > 0) => {
            let sentence = "imported keys cannot be rotated automatically";
            return Err(RestError::field("rotation", sentence));
        }
        Some(material) => {
            let request = v1::ImportKeyRequest {
                alias,
                algorithm,
                description,
                labels,
                ring,
                expires_at,
                material: Some(material),
                // Key Protect accepts any bytes.
                literal: true,
                ..Default::default()
            };
            asked.caller.change::<rpc::ImportKey>(request).await?
        }
        None => {
            let request = v1::CreateKeyRequest {
                alias,
                algorithm,
                description,
                labels,
                ring,
                expires_at,
                rotate_every_s: policies.rotate_every_s.unwrap_or_default(),
                ..Default::default()
            };
            asked.caller.change::<rpc::CreateKey>(request).await?
        }
    };
    let mut key = made.key.unwrap_or_default();
    for alias in aliases {
        let request = v1::AliasRequest { key: key.id.clone(), alias, ..Default::default() };
        key = asked.caller.change::<rpc::AddAlias>(request).await?.key.unwrap_or_default();
    }
    if policies.dual_auth == Some(true) {
        policies::require_dual_auth(asked, format!("key:{}", key.id)).await?;
        key = asked.key(&key.id).await?;
    }
    let shown = match asked.header("prefer") {
        Some("return=minimal") => json!({ "type": KEY, "id": key.id }),
        Some(_) => full(asked, &key).await?,
        None => key_json::short(&key),
    };
    Ok(response::one(StatusCode::CREATED, KEY, shown))
}

/// Rejects an instance with a deletion grace period, because in Key Protect deletion destroys a key immediately.
async fn check_instance(asked: &RestRequest) -> Result<(), RestError> {
    let instance = asked.header(INSTANCE).unwrap_or_default().to_owned();
    let found = asked.caller.call::<rpc::GetInstance>(v1::GetInstanceRequest { instance }).await?;
    let policy = found.instance.and_then(|instance| instance.deletion_policy);
    if policy.is_some_and(|policy| policy.grace_s > 0) {
        let sentence = "this instance has a deletion grace period, which the Key Protect API does not support; create an instance with --preset soft-delete";
        return Err(RestError::header("Bluemix-Instance", sentence));
    }
    Ok(())
}

/// Returns the full JSON representation of a key, including its dual-authorization status.
pub(crate) async fn full(asked: &RestRequest, key: &v1::Key) -> Result<Value, RestError> {
    let deletions = if key.dual_auth { policies::open_deletions(asked).await? } else { Vec::new() };
    Ok(key_json::full(key, &deletions, asked.clock.wall_ms()))
}

pub(crate) async fn metadata(asked: &RestRequest, key: &str) -> RestResult {
    let key = asked.key(key).await?;
    Ok(response::one(StatusCode::OK, KEY, full(asked, &key).await?))
}

/// Returns a key, including its payload (the key material) if it is exportable and active or deactivated.
pub(crate) async fn get(asked: &RestRequest, key: &str) -> RestResult {
    let key = asked.key(key).await?;
    let mut shown = full(asked, &key).await?;
    if key.exportable && matches!(key_json::state(&key), 1 | 3) {
        let request = v1::ExportKeyRequest { key: key.id.clone(), version: 0 };
        let exported = asked.caller.call::<rpc::ExportKey>(request).await?;
        shown["payload"] = data_encoding::BASE64.encode(&exported.material).into();
    }
    Ok(response::one(StatusCode::OK, KEY, shown))
}

/// Passes pages of the instance's keys in Key Protect `states` to `see`, in id order, until it returns `false`.
pub(crate) async fn each(
    asked: &RestRequest,
    states: &[u8],
    mut see: impl FnMut(Vec<v1::Key>) -> bool,
) -> Result<(), RestError> {
    use v1::KeyState as K;
    let states = states.iter().flat_map(|state| match state {
        1 => vec![K::Enabled],
        2 => vec![K::Disabled],
        3 => vec![K::Deactivated],
        5 => vec![K::PendingDeletion, K::Destroyed],
        _ => Vec::new(),
    });
    let mut request = v1::ListKeysRequest {
        states: states.map(Into::into).collect(),
        limit: LIST_KEYS_PAGE_SIZE,
        ring: asked.ring().unwrap_or_default().to_owned(),
        ..Default::default()
    };
    if request.states.is_empty() {
        return Ok(());
    }
    loop {
        let page = asked.caller.call::<rpc::ListKeys>(request.clone()).await?;
        request.cursor = page.next_cursor;
        if !see(page.keys) || request.cursor.is_empty() {
            return Ok(());
        }
    }
}

pub(crate) async fn count(asked: &RestRequest) -> RestResult {
    let wanted = list::KeyListQuery::read(asked)?;
    let mut total = 0_usize;
    each(asked, &wanted.states, |keys| {
        total += keys.iter().filter(|key| wanted.finds(key)).count();
        true
    })
    .await?;
    let mut response = response::nothing(StatusCode::OK);
    response.headers_mut().insert("key-total", total.into());
    Ok(response)
}

pub(crate) async fn list(asked: &RestRequest) -> RestResult {
    let wanted = list::KeyListQuery::read(asked)?;
    let mut page = asked.page(PAGE)?;
    if wanted.is_ordered() {
        page = page.of(ordered(asked, &wanted).await?);
    } else {
        each(asked, &wanted.states, |keys| {
            keys.into_iter().filter(|key| wanted.finds(key)).for_each(|key| page.add(key));
            !page.is_full()
        })
        .await?;
    }
    let is_dual = page.items.iter().any(|key| key.dual_auth);
    let deletions = if is_dual { policies::open_deletions(asked).await? } else { Vec::new() };
    let now_ms = asked.clock.wall_ms();
    let shown: Vec<_> =
        page.items.iter().map(|key| key_json::full(key, &deletions, now_ms)).collect();
    Ok(response::all(KEY, &shown, page.total()))
}

/// Returns the matching keys in the requested order. Sorting needs all of them in memory, so the count is capped.
async fn ordered(
    asked: &RestRequest,
    wanted: &list::KeyListQuery,
) -> Result<Vec<v1::Key>, RestError> {
    let mut found = Vec::new();
    each(asked, &wanted.states, |keys| {
        found.extend(keys.into_iter().filter(|key| wanted.finds(key)));
        found.len() <= MAX_PAGE_SIZE
    })
    .await?;
    if found.len() > MAX_PAGE_SIZE {
        let message = format!("More than {MAX_PAGE_SIZE} keys match: filter by state or key ring");
        return Err(RestError::bad("KEY_SEARCH_TOO_BROAD", &message));
    }
    wanted.order(&mut found);
    Ok(found)
}

pub(crate) async fn change(asked: &RestRequest, key: &str) -> RestResult {
    let change = asked.object()?;
    let ring = change.text("keyRingID")?;
    let ring =
        ring.ok_or_else(|| RestError::field("keyRingID", "the target key ring is required"))?;
    let key = asked.key(key).await?.id;
    let request = v1::UpdateKeyRequest { key, ring: ring.to_owned(), ..Default::default() };
    let changed = asked.caller.change::<rpc::UpdateKey>(request).await?.key.unwrap_or_default();
    Ok(response::one(StatusCode::OK, KEY, full(asked, &changed).await?))
}

/// Responds to a delete or purge: with the key for `Prefer: return=representation`, otherwise with no content.
async fn gone(asked: &RestRequest, key: Option<&v1::Key>) -> RestResult {
    match (asked.header("prefer"), key) {
        (Some("return=representation"), Some(key)) => {
            Ok(response::one(StatusCode::OK, KEY, full(asked, key).await?))
        }
        _ => Ok(response::nothing(StatusCode::NO_CONTENT)),
    }
}

pub(crate) async fn delete(asked: &RestRequest, key: &str) -> RestResult {
    let force = asked.is_set("force")?;
    let key = asked.key(key).await?;
    if key.deletion_policy.as_ref().is_some_and(|policy| policy.grace_s > 0) {
        let message = "the key has a deletion grace period, which the Key Protect API does not support; delete it with `conclave key delete`";
        return Err(RestError::conflict("KEY_ACTION_INVALID_STATE_ERR", message));
    }
    if key.dual_auth && key_json::state(&key) != 5 {
        // Check registrations here: the first authorizer may have set `force`, but this caller has not.
        if !force && !key.registrations.is_empty() {
            let message =
                "the key protects registered resources; use force=true to delete it anyway";
            return Err(RestError::conflict("PROTECTED_RESOURCE_ERR", message));
        }
        policies::approve_deletion(asked, &key.id).await?;
        return gone(asked, Some(&asked.key(&key.id).await?)).await;
    }
    let request = v1::DeleteKeyRequest { key: key.id, force, ..Default::default() };
    let deleted = asked.caller.change::<rpc::DeleteKey>(request).await?;
    gone(asked, deleted.key.as_ref()).await
}

pub(crate) async fn restore(asked: &RestRequest, key: &str) -> RestResult {
    let request = v1::KeyRequest { key: key.to_owned(), ..Default::default() };
    let restored = asked.caller.change::<rpc::RestoreKey>(request).await?.key.unwrap_or_default();
    Ok(response::one(StatusCode::CREATED, KEY, full(asked, &restored).await?))
}

pub(crate) async fn purge(asked: &RestRequest, key: &str) -> RestResult {
    // A caller with only the purge permission cannot read the key, so tolerate a failed read.
    let before = asked.key(key).await.ok();
    let request = v1::KeyRequest { key: key.to_owned(), ..Default::default() };
    asked.caller.change::<rpc::PurgeKey>(request).await?;
    gone(asked, before.as_ref()).await
}

pub(crate) async fn versions(asked: &RestRequest, key: &str) -> RestResult {
    let key = asked.key(key).await?;
    if !asked.is_set("allKeyStates")? {
        key_json::must_be_active(&key)?;
    }
    let newest_first = key.versions.iter().rev();
    let page = asked.page(PAGE)?.of(newest_first.map(|it| key_json::version(&key, it.version)));
    Ok(response::all(VERSION, &page.items, page.total()))
}

/// Extracts the key material to import, plain or wrapped. `None` if the request has no payload.
pub(crate) fn imported(new: &JsonObject) -> Result<Option<Material>, RestError> {
    let Some(payload) = new.bytes("payload")? else { return Ok(None) };
    let Some(nonce) = new.bytes("encryptedNonce")? else {
        return Ok(Some(Material::Plain(payload)));
    };
    if new.text("encryptionAlgorithm")?.is_some_and(|name| name != "RSAES_OAEP_SHA_256") {
        return Err(RestError::field("encryptionAlgorithm", "must be RSAES_OAEP_SHA_256"));
    }
    Ok(Some(Material::Wrapped(v1::WrappedMaterial {
        params: String::new(),
        scheme: v1::ImportScheme::RsaOaepSha256.into(),
        material: payload,
        nonce,
        iv: new.bytes("iv")?.unwrap_or_default(),
    })))
}
