//! Mounts, each of which is an instance.

use crate::portable::DISABLE_UPSERT;
use crate::request::{Client, TransitRequest, Verb};
use crate::response::{Failure, Reply, TransitResult};
use conclave_formats::Reason;
use conclave_proto::{rpc, v1};
use http::StatusCode;
use serde_json::{Map, Value, json};

const DEFAULT_INSTANCE: &str = "default";
/// The annotation of an instance that was unmounted while it still held deleted keys.
pub(crate) const UNMOUNTED: &str = "transit.unmounted";
/// The annotation with the path at which an instance was mounted.
const PATH: &str = "transit.path";

/// What a caller with any role in an instance, however narrow, knows about its mount.
pub(crate) struct Mount {
    /// Has only the ID, the name and the annotations of this front end.
    instance: v1::Instance,
    has_only_key_roles: bool,
}

impl Mount {
    fn of(summary: v1::InstanceSummary) -> Self {
        let v1::InstanceSummary { instance, has_only_key_roles } = summary;
        Self { instance: instance.unwrap_or_default(), has_only_key_roles }
    }

    /// Whether an encryption with an unknown name creates a key.
    pub(crate) fn upserts(&self) -> bool {
        !is_set(&self.instance, DISABLE_UPSERT)
    }

    /// Returns the error for a key that is missing or hidden. As in Vault, a caller with roles only on single keys is denied
    /// every other name. Other callers get `absent`, after which their clients may create the key.
    pub(crate) fn no_key(&self, absent: Failure) -> Failure {
        if !self.has_only_key_roles {
            return absent;
        }
        Failure::denied(
            "your roles in this mount are on single keys, and none is on a key of this name",
        )
        .because(Reason::PermissionDenied)
    }

    fn is_mounted(&self) -> bool {
        !is_set(&self.instance, UNMOUNTED)
    }
}

pub(crate) async fn read(request: &mut TransitRequest, mount: &[&str]) -> TransitResult {
    request.select(mount)?;
    match find(request).await? {
        Some(mount) => Ok(flattened(describe(&mount.instance))),
        None => Err(Failure::bad(format!("no secret engine mount at {}/", mount.join("/")))),
    }
}

fn is_set(instance: &v1::Instance, annotation: &str) -> bool {
    instance.annotations.get(annotation).is_some_and(|it| it.value == "true")
}

/// Returns the path under which an instance is listed.
pub(crate) fn path_of(instance: &v1::Instance) -> &str {
    let by_name = if instance.name == DEFAULT_INSTANCE { "transit" } else { &instance.name };
    instance.annotations.get(PATH).map_or(by_name, |it| &it.value)
}

/// Returns the selected instance, also if it is unmounted.
async fn get(request: &TransitRequest) -> TransitResult<Option<Mount>> {
    let selected = v1::ListInstanceSummariesRequest { selected_only: true };
    match request.call::<rpc::ListInstanceSummaries>(selected).await {
        Err(failure) if failure.is_missing_key => Ok(None),
        answer => Ok(answer?.summaries.pop().map(Mount::of)),
    }
}

async fn find(request: &TransitRequest) -> TransitResult<Option<Mount>> {
    Ok(get(request).await?.filter(Mount::is_mounted))
}

/// Returns the whole instance of the selected mount; `None` if there is no such mount, or the caller has no role in it.
pub(crate) async fn find_whole(request: &TransitRequest) -> TransitResult<Option<v1::Instance>> {
    let selected = v1::GetInstanceRequest { instance: request.instance.clone() };
    match request.call::<rpc::GetInstance>(selected).await {
        Err(failure) if failure.is_missing_key => match find(request).await? {
            Some(_) => Err(needs_whole(failure, "GetInstance")),
            None => Ok(None),
        },
        answer => Ok(answer?.instance.filter(|it| !is_set(it, UNMOUNTED))),
    }
}

/// Returns the selected mount, or fails if it does not exist or the caller has no role in it.
pub(crate) async fn require(request: &TransitRequest) -> TransitResult<Mount> {
    find(request).await?.ok_or_else(|| {
        Failure::new(
            StatusCode::NOT_FOUND,
            format!(
                "no handler for route: no mount has the instance {}, or you have no role in it",
                request.instance
            ),
        )
    })
}

/// Turns the error of a call on the whole instance into a denial, for a caller whose roles cover only a part of the mount.
fn needs_whole(failure: Failure, action: &str) -> Failure {
    if !failure.is_missing_key {
        return failure;
    }
    Failure::denied(format!("this request requires the action {action} in the whole instance"))
        .because(Reason::PermissionDenied)
}

pub(crate) async fn annotate(
    client: &Client,
    instance: &str,
    values: &[(&str, &str)],
) -> TransitResult<()> {
    let extras = v1::PolicyExtras {
        annotations: values
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        dual_auth: None,
    };
    let change = v1::SetInstancePolicyRequest {
        instance: instance.to_owned(),
        extras: Some(extras),
        ..Default::default()
    };
    client
        .change::<rpc::SetInstancePolicy>(change)
        .await
        .map(drop)
        .map_err(|failure| needs_whole(failure, "SetInstancePolicy"))
}

/// Serves `config/keys`.
pub(crate) async fn key_config(request: &TransitRequest) -> TransitResult {
    let was_disabled = !require(request).await?.upserts();
    let wanted = request.params().optional_flag("disable_upsert")?;
    let is_disabled = wanted.filter(|_| request.verb == Verb::Write).unwrap_or(was_disabled);
    let values = [(DISABLE_UPSERT, if is_disabled { "true" } else { "false" })];
    if is_disabled != was_disabled {
        annotate(request, &request.instance, &values).await?;
    } else if request.verb == Verb::Write {
        // Tools repeat their configuration. That requires the permission, but no approval.
        match annotate(&request.dry_run(), &request.instance, &values).await {
            Err(failure) if failure.reason != Some(Reason::ApprovalRequired) => {
                return Err(failure);
            }
            _ => {}
        }
    }
    Ok(Reply::data(&json!({ "disable_upsert": is_disabled })))
}

pub(crate) async fn list(request: &TransitRequest) -> TransitResult {
    let all = v1::ListInstanceSummariesRequest::default();
    let all = request.call::<rpc::ListInstanceSummaries>(all).await?.summaries;
    let mounted = all.into_iter().map(Mount::of).filter(Mount::is_mounted).map(|it| it.instance);
    let entries = mounted
        .filter(|it| it.name != "transit")
        .map(|it| (format!("{}/", path_of(&it)), describe(&it)));
    Ok(flattened(entries.collect::<Map<_, _>>().into()))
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

pub(crate) async fn enable(request: &mut TransitRequest, mount: &[&str]) -> TransitResult {
    request.select(mount)?;
    let (request, path) = (&*request, request.mount_path(mount));
    let path = path.as_str();
    if request.params().text("type")? != "transit" {
        return Err(Failure::bad("type: Conclave has only the secrets engine transit"));
    }
    match get(request).await?.map(|mount| mount.instance) {
        Some(instance) if is_set(&instance, UNMOUNTED) => {
            annotate(request, &request.instance, &[(UNMOUNTED, "false"), (PATH, path)]).await?
        }
        // This mount exists from the start, and setup scripts enable it anyway.
        Some(instance) if instance.name == DEFAULT_INSTANCE => {}
        Some(instance) => {
            return Err(Failure::bad(format!("path is already in use at {}/", path_of(&instance))));
        }
        None => {
            let instance = v1::CreateInstanceRequest {
                name: request.instance.clone(),
                annotations: [(PATH.to_owned(), path.to_owned())].into(),
                ..Default::default()
            };
            request.change::<rpc::CreateInstance>(instance).await?;
        }
    }
    Ok(Reply::Empty)
}
