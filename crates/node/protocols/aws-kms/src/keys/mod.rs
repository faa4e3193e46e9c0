//! Creates, describes and lists keys. The submodules have the other operations that manage them.

pub(crate) mod aliases;
pub(crate) mod import;
pub(crate) mod last_usage;
pub(crate) mod lifecycle;
pub(crate) mod rotation;
pub(crate) mod tags;

use crate::access::policies;
use crate::failure::{AwsResult, Failure};
use crate::input::{invalid_marker, page, within};
use crate::key_spec::{ENCRYPT, KeySpec, SYMMETRIC};
use crate::material_id;
use crate::request::AwsRequest;
use conclave_formats::limits::MAX_KEY_DESCRIPTION;
use conclave_proto::v1::KeyState;
use conclave_proto::{rpc, v1};
use prost_types::Timestamp;
use serde_json::{Value, json};
use uuid::Uuid;

pub(crate) const NO_KEY_STORES: &str = "Conclave has no custom key stores";
const DAY_S: u64 = 86_400;
/// The annotation of a key that was created with `MultiRegion`. Every key works in all regions, so it is only read back.
const MULTI_REGION: &str = "aws.multi-region";

pub(crate) async fn create(request: &AwsRequest) -> AwsResult {
    let input = request.input();
    input.refuse("CustomKeyStoreId", NO_KEY_STORES)?;
    input.refuse("XksKeyId", NO_KEY_STORES)?;
    let name = match (input.text("KeySpec")?, input.text("CustomerMasterKeySpec")?) {
        (Some(new), Some(old)) if new != old => {
            return Err(Failure::invalid(
                "KeySpec and CustomerMasterKeySpec differ; set only KeySpec",
            ));
        }
        (new, old) => new.or(old).unwrap_or(SYMMETRIC),
    };
    let spec = KeySpec::named("KeySpec", name, Some(input.text("KeyUsage")?.unwrap_or(ENCRYPT)))?;
    let origins = [
        ("AWS_KMS", Some(false)),
        ("EXTERNAL", Some(true)),
        ("AWS_CLOUDHSM", None),
        ("EXTERNAL_KEY_STORE", None),
    ];
    let awaits_import = input
        .choice("Origin", &origins)?
        .unwrap_or(Some(false))
        .ok_or_else(|| Failure::unsupported(NO_KEY_STORES))?;
    let extras = (input.flag("MultiRegion")? == Some(true)).then(|| v1::PolicyExtras {
        annotations: [(MULTI_REGION.to_owned(), "true".to_owned())].into(),
        ..Default::default()
    });
    let call = v1::CreateKeyRequest {
        algorithm: spec.algorithm.name().to_owned(),
        description: description(input.text("Description")?.unwrap_or_default())?,
        labels: tags::labels(input.list("Tags")?.map_or(&[], Vec::as_slice))?,
        options: Some(v1::KeyOptions { awaits_import, extras, ..Default::default() }),
        ..Default::default()
    };

    let created = policies::create_key(request, call, spec.algorithm).await;
    metadata(request, &created.map_err(Failure::of_creation)?.key.unwrap_or_default())
}

pub(crate) async fn describe(request: &AwsRequest) -> AwsResult {
    metadata(request, &request.get_key(request.key("KeyId")?).await?)
}

pub(crate) async fn update_description(request: &AwsRequest) -> AwsResult {
    let description = Some(description(request.input().required("Description")?)?);
    let call =
        v1::UpdateKeyRequest { key: request.key_id("KeyId")?, description, ..Default::default() };
    request.change::<rpc::UpdateKey>(call).await.map(|_| json!({}))
}

fn description(given: &str) -> AwsResult<String> {
    within("Description", given, MAX_KEY_DESCRIPTION).map(str::to_owned)
}

pub(crate) async fn list(request: &AwsRequest) -> AwsResult {
    let input = request.input();
    let (limit, cursor) = (input.number("Limit", 1..=1000)?.unwrap_or(100), input.text("Marker")?);
    cursor.map(Uuid::try_parse).transpose().map_err(|_| invalid_marker())?;
    let call = v1::ListKeysRequest {
        limit,
        cursor: cursor.unwrap_or_default().to_owned(),
        ..Default::default()
    };
    let listed = request
        .with_options(|options| options.lists_only_names = true)
        .call::<rpc::ListKeys>(call)
        .await?;
    if input.list("ResourceOwners")?.is_some_and(|owners| !owners.contains(&"SELF".into())) {
        return Ok(page("Keys", &[], None));
    }
    let keys = listed.keys.iter().filter(|key| has_spec(key));
    let keys: Vec<Value> =
        keys.map(|key| json!({"KeyId": key.id, "KeyArn": request.key_arn(&key.id)})).collect();
    Ok(page("Keys", &keys, Some(listed.next_cursor).filter(|it| !it.is_empty())))
}

/// Whether AWS has keys of this kind. Lists leave the others out, because clients go on to describe each key.
fn has_spec(key: &v1::Key) -> bool {
    KeySpec::of_algorithm(&key.algorithm).is_ok()
}

fn metadata(request: &AwsRequest, key: &v1::Key) -> AwsResult {
    let spec = KeySpec::of_algorithm(&key.algorithm)?;
    let mut fields = spec.describe();
    let is_imported = key.origin() == v1::KeyOrigin::Imported && !key.awaits_import;
    let material = (spec.name == SYMMETRIC && had_material(key))
        .then(|| material_id::of(&key.id, key.primary_version));
    let regions = key.annotations.contains_key(MULTI_REGION).then(|| {
        let primary =
            json!({"Arn": request.arn(&format!("key/{}", key.id)), "Region": request.region()});
        json!({"MultiRegionKeyType": "PRIMARY", "PrimaryKey": primary, "ReplicaKeys": []})
    });
    for (name, value) in [
        ("AWSAccountId", json!(request.account.to_string())),
        ("KeyId", json!(key.id)),
        ("Arn", json!(request.key_arn(&key.id))),
        ("CreationDate", time(key.created_at)),
        ("Enabled", json!(state(key) == "Enabled")),
        ("Description", json!(key.description)),
        ("KeyState", json!(state(key))),
        ("DeletionDate", time(key.deletion.as_ref().and_then(|it| it.destroys_at))),
        ("ValidTo", time(key.expires_at.filter(|_| is_imported))),
        ("Origin", json!(origin(key))),
        ("ExpirationModel", json!(is_imported.then(|| expiration_model(key)))),
        ("KeyManager", json!("CUSTOMER")),
        ("MultiRegion", json!(regions.is_some())),
        ("MultiRegionConfiguration", json!(regions)),
        ("CurrentKeyMaterialId", json!(material)),
    ] {
        if !value.is_null() {
            fields[name] = value;
        }
    }
    Ok(json!({"KeyMetadata": fields}))
}

/// Returns AWS's name of a key's state. An expired key counts as enabled, because it still decrypts.
fn state(key: &v1::Key) -> &'static str {
    match key.state() {
        KeyState::PendingDeletion | KeyState::Destroyed => "PendingDeletion",
        KeyState::Disabled => "Disabled",
        _ if key.awaits_import => "PendingImport",
        _ => "Enabled",
    }
}

/// Whether the key has material, or had some that has expired.
fn had_material(key: &v1::Key) -> bool {
    !key.awaits_import || key.versions.iter().any(|it| it.enabled)
}

fn expiration_model(key: &v1::Key) -> &'static str {
    if key.expires_at.is_some() { import::EXPIRES } else { import::DOES_NOT_EXPIRE }
}

pub(crate) fn origin(key: &v1::Key) -> &'static str {
    if key.origin() == v1::KeyOrigin::Imported { "EXTERNAL" } else { "AWS_KMS" }
}

/// Fails unless the key's state is `Enabled`, where AWS requires that and Conclave would not.
pub(crate) fn check_enabled(request: &AwsRequest, key: &v1::Key) -> AwsResult<()> {
    let arn = request.key_arn(&key.id);
    match state(key) {
        "Disabled" => Err(Failure::disabled(&arn)),
        "PendingDeletion" => Err(Failure::pending_deletion(&arn)),
        "PendingImport" => Err(Failure::pending_import(&arn)),
        _ => Ok(()),
    }
}

/// Returns a time in seconds since the Unix epoch, or `null`.
fn time(time: Option<Timestamp>) -> Value {
    json!(time.map(|it| it.seconds))
}
