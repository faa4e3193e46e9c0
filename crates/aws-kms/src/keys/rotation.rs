//! Rotation of symmetric keys.

use super::{DAY_S, check_enabled, time};
use crate::failure::{AwsResult, Failure};
use crate::key_spec::{KeySpec, SYMMETRIC};
use crate::request::AwsRequest;
use conclave_proto::{rpc, v1};
use serde_json::json;
use std::ops::RangeInclusive;

const PERIOD_DAYS: RangeInclusive<u32> = 90..=2560;

/// Returns the key of the request, if AWS would generate versions of it. Its clients cannot name a version, so they could
/// no longer use what an older one of another kind has made.
async fn rotatable(request: &AwsRequest) -> AwsResult<String> {
    let key = request.get_key(request.key_id("KeyId")?).await?;
    if KeySpec::of_algorithm(&key.algorithm)?.name != SYMMETRIC
        || key.origin() == v1::KeyOrigin::Imported
    {
        return Err(Failure::unsupported(
            "only symmetric encryption keys with generated material rotate; an imported one does when it gets new material",
        ));
    }
    check_enabled(request, &key).map(|()| key.id)
}

pub(crate) async fn schedule(request: &AwsRequest, is_on: bool) -> AwsResult {
    let days = if is_on {
        request.input().number("RotationPeriodInDays", PERIOD_DAYS)?.unwrap_or(365)
    } else {
        0
    };
    let call = v1::SetKeyPolicyRequest {
        key: rotatable(request).await?,
        rotate_every_s: Some(u64::from(days) * DAY_S),
        ..Default::default()
    };
    request.change::<rpc::SetKeyPolicy>(call).await.map(|_| json!({}))
}

pub(crate) async fn rotate(request: &AwsRequest) -> AwsResult {
    let call = v1::KeyRequest { key: rotatable(request).await?, ..Default::default() };
    Ok(json!({"KeyId": request.change::<rpc::RotateKey>(call).await?.key_id}))
}

pub(crate) async fn status(request: &AwsRequest) -> AwsResult {
    let key = request.get_key(request.key_id("KeyId")?).await?;
    let rotation = key.rotation.filter(|it| it.on && key.state() != v1::KeyState::PendingDeletion);
    let mut answer = json!({"KeyId": key.id, "KeyRotationEnabled": rotation.is_some()});
    if let Some(rotation) = rotation {
        answer["NextRotationDate"] = time(rotation.next_at);
        if let Some(days) =
            u32::try_from(rotation.every_s / DAY_S).ok().filter(|it| PERIOD_DAYS.contains(it))
        {
            answer["RotationPeriodInDays"] = days.into();
        }
    }
    Ok(answer)
}

pub(crate) async fn list(request: &AwsRequest) -> AwsResult {
    let first = request
        .input()
        .choice("IncludeKeyMaterial", &[("ROTATIONS_ONLY", 2), ("ALL_KEY_MATERIAL", 1)])?;
    let key = request.get_key(request.key_id("KeyId")?).await?;
    let history =
        request.call::<rpc::GetHistory>(v1::GetKeyRequest { key: key.id.clone() }).await?.entries;
    let entry = |version: &v1::KeyVersion| {
        let state = if version.version == key.primary_version { "CURRENT" } else { "NON_CURRENT" };
        let mut entry = json!({"KeyId": key.id, "KeyMaterialState": state});
        if version.version > 1 {
            entry["RotationDate"] = time(version.created_at);
        }
        // Only the newest entries of the history are kept.
        let mut entries =
            history.iter().filter(|it| it.version == version.version && it.refused.is_empty());
        if let Some(made) = entries
            .find(|it| it.action.contains("Rotat") || it.action == "ImportVersion")
            .filter(|_| version.version > 1)
        {
            entry["RotationType"] =
                if made.principal.is_empty() { "AUTOMATIC" } else { "ON_DEMAND" }.into();
        }
        (format!("{:010}", version.version), entry)
    };
    let versions =
        key.versions.iter().filter(|it| it.version >= first.unwrap_or(2) && !key.awaits_import);
    request.input().page("Rotations", versions.map(entry).collect(), 100)
}
