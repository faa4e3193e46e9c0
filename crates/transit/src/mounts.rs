//! Mounts, each of which is an instance.

use crate::keys;
use crate::request::{TransitRequest, Verb};
use crate::response::{Failure, Reply, TransitResult};
use conclave_formats::Reason;
use conclave_formats::names::instance_of_mount;
use conclave_proto::{rpc, v1};
use http::StatusCode;
use serde_json::{Map, Value, json};

const DEFAULT_INSTANCE: &str = "default";
/// The annotation of an instance that was unmounted while it still held deleted keys.
const UNMOUNTED: &str = "transit.unmounted";
const DISABLE_UPSERT: &str = "transit.disable-upsert";

/// Returns the name of the instance of a mount in a namespace.
pub(crate) fn instance_of(namespace: &str, mount: &[&str]) -> TransitResult<String> {
    let path = if namespace.is_empty() {
        mount.join("/")
    } else {
        format!("{namespace}/{}", mount.join("/"))
    };
    instance_of_mount(&path).map_err(|problem| {
        Failure::new(StatusCode::NOT_FOUND, format!("no handler for route: {problem}"))
    })
}

pub(crate) async fn serve(request: &mut TransitRequest, mount: &[&str]) -> TransitResult {
    if mount.is_empty() {
        return if request.verb == Verb::Read {
            list(request).await
        } else {
            Err(Failure::unsupported_operation())
        };
    }
    if mount.len() > 1 && mount.last() == Some(&"tune") {
        return Err(Failure::unsupported_path());
    }
    request.select(mount)?;
    match request.verb {
        Verb::Read => match find(request).await? {
            Some(instance) => Ok(flattened(describe(&instance))),
            None => Err(Failure::bad(format!("no secret engine mount at {}/", mount.join("/")))),
        },
        Verb::Write => enable(request).await,
        Verb::Delete => disable(request).await,
        Verb::List => Err(Failure::unsupported_operation()),
    }
}

fn is_set(instance: &v1::Instance, annotation: &str) -> bool {
    instance.annotations.get(annotation).is_some_and(|it| it.value == "true")
}

async fn get(request: &TransitRequest) -> TransitResult<Option<v1::Instance>> {
    match request
        .call::<rpc::GetInstance>(v1::GetInstanceRequest { instance: request.instance.clone() })
        .await
    {
        Err(failure) if failure.is_missing_key => Ok(None),
        answer => Ok(answer?.instance),
    }
}

async fn find(request: &TransitRequest) -> TransitResult<Option<v1::Instance>> {
    Ok(get(request).await?.filter(|it| !is_set(it, UNMOUNTED)))
}

/// Fails unless the selected mount exists. Returns whether it creates keys on their first use.
pub(crate) async fn require(request: &TransitRequest) -> TransitResult<bool> {
    let missing = || {
        Failure::new(
            StatusCode::NOT_FOUND,
            format!(
                "no handler for route: no mount has the instance {}, or you have no role in it",
                request.instance
            ),
        )
    };
    Ok(!is_set(&find(request).await?.ok_or_else(missing)?, DISABLE_UPSERT))
}

async fn annotate(request: &TransitRequest, name: &str, value: bool) -> TransitResult<()> {
    let extras = v1::PolicyExtras {
        annotations: [(name.to_owned(), value.to_string())].into(),
        dual_auth: None,
    };
    let change = v1::SetInstancePolicyRequest {
        instance: request.instance.clone(),
        extras: Some(extras),
        ..Default::default()
    };
    request.change::<rpc::SetInstancePolicy>(change).await.map(drop)
}

/// Serves `config/keys`.
pub(crate) async fn key_config(request: &TransitRequest) -> TransitResult {
    let mut is_disabled = !require(request).await?;
    match (request.verb, request.params().optional_flag("disable_upsert")?) {
        (Verb::Write, Some(wanted)) if wanted != is_disabled => {
            annotate(request, DISABLE_UPSERT, wanted).await?;
            is_disabled = wanted;
        }
        (Verb::Read | Verb::Write, _) => {}
        _ => return Err(Failure::unsupported_operation()),
    }
    Ok(Reply::data(&json!({ "disable_upsert": is_disabled })))
}

async fn list(request: &TransitRequest) -> TransitResult {
    let instances =
        request.call::<rpc::ListInstances>(v1::ListInstancesRequest::default()).await?.instances;
    let path = |it: &v1::Instance| {
        if it.name == DEFAULT_INSTANCE { "transit/".to_owned() } else { format!("{}/", it.name) }
    };
    let mounted = instances.iter().filter(|it| !is_set(it, UNMOUNTED) && it.name != "transit");
    Ok(flattened(mounted.map(|it| (path(it), describe(it))).collect::<Map<_, _>>().into()))
}

/// These responses repeat their data at the top level, where older clients read it.
fn flattened(data: Value) -> Reply {
    let mut body = data.clone();
    body["data"] = data;
    Reply::Bare(StatusCode::OK, body)
}

fn describe(instance: &v1::Instance) -> Value {
    json!({
        "type": "transit",
        "uuid": instance.id,
        "accessor": format!("transit_{}", instance.id.rsplit('-').next().unwrap_or_default()),
        "description": format!("Conclave instance {}", instance.name),
        "config": { "default_lease_ttl": 0, "force_no_cache": false, "max_lease_ttl": 0 },
        "options": {},
        "local": false,
        "seal_wrap": false,
        "external_entropy_access": false,
    })
}

async fn enable(request: &TransitRequest) -> TransitResult {
    if request.params().text("type")? != "transit" {
        return Err(Failure::bad("type: Conclave has only the secrets engine transit"));
    }
    match get(request).await? {
        Some(instance) if is_set(&instance, UNMOUNTED) => {
            annotate(request, UNMOUNTED, false).await?
        }
        // This mount exists from the start, and setup scripts enable it anyway.
        Some(instance) if instance.name == DEFAULT_INSTANCE => {}
        Some(instance) => {
            return Err(Failure::bad(format!("path is already in use at {}/", instance.name)));
        }
        None => {
            let instance =
                v1::CreateInstanceRequest { name: request.instance.clone(), ..Default::default() };
            request.change::<rpc::CreateInstance>(instance).await?;
        }
    }
    Ok(Reply::Empty)
}

/// Deletes an empty instance. Otherwise requests the deletion of its keys, and hides it.
async fn disable(request: &TransitRequest) -> TransitResult {
    if find(request).await?.is_none() {
        return Ok(Reply::Empty);
    }
    let instance = v1::InstanceRequest { instance: request.instance.clone(), ..Default::default() };
    match request.change::<rpc::DeleteInstance>(instance).await {
        Err(failure) if failure.reason == Some(Reason::NotEmpty) => {}
        done => return done.map(|_| Reply::Empty),
    }
    let mut ids = Vec::new();
    let mut obstacle = None;
    keys::for_each(request, &mut |key| {
        if key.transit.is_none_or(|it| it.features.is_none())
            || !key.registrations.is_empty()
            || key.dual_auth
        {
            obstacle = Some(key.id.clone());
        }
        ids.push(key.id);
    })
    .await?;
    if let Some(id) = obstacle {
        return Err(Failure::bad(format!(
            "key {id} is no transit key, has registrations, or needs approval to be deleted; delete it first"
        )));
    }
    for id in ids {
        keys::request_deletion(request, id).await?;
    }
    annotate(request, UNMOUNTED, true).await.map(|()| Reply::Empty)
}
