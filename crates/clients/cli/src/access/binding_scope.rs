//! The scope of a role binding for which the user has named none.

use super::bindings::role_named;
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output;
use crate::options::narrowing;
use conclave_client::Remedy;
use conclave_client::{Client, Error, Reason, RequestId, v1};
use conclave_core::access::roles::Role;
use uuid::Uuid;

const CLUSTER: &str = "cluster";

/// Returns the scope in which to grant `role`: the one that is named, the typed instance, or else the cluster.
pub(super) fn for_grant(
    role: &str,
    named: Option<String>,
    globals: &GlobalArgs,
) -> Result<String, CliError> {
    if let Some(scope) = named {
        if scope.is_empty() {
            let next = "name the scope; for the whole cluster, pass --scope cluster";
            return Err(CliError::usage("--scope is empty", next));
        }
        return Ok(scope);
    }

    if is_operator(role) {
        let problem = format!("the role {role} always applies to the whole cluster");
        if globals.typed_instance().is_some() {
            let next = "omit --instance, or grant the role Manager for one instance";
            return Err(CliError::usage(problem, next));
        }
        return Ok(CLUSTER.to_owned());
    }

    // Without an instance, the node decides.
    Ok(narrowing::for_grant(globals)?
        .map(|instance| format!("instance:{instance}"))
        .unwrap_or_default())
}

/// Removes a role in the named scope, and returns an answer for each binding that was removed.
///
/// Without a scope, a typed instance adds to the revocation instead of narrowing it. A cluster-wide binding applies in that
/// instance too, and a revocation must err toward revoking.
pub(super) async fn unbind(
    role: &str,
    subject: Option<v1::unbind_role_request::Subject>,
    named: Option<String>,
    globals: &GlobalArgs,
    client: &Client,
) -> Result<Vec<v1::BindingAnswer>, Error> {
    let remove = |scope: String, id: RequestId| {
        client.unbind_role(v1::UnbindRoleRequest {
            request_id: id.to_string(),
            role: role.to_owned(),
            subject: subject.clone(),
            scope,
        })
    };
    let id = globals.request_id.unwrap_or_else(RequestId::fresh);

    if let Some(scope) = named {
        return Ok(vec![remove(scope, id).await?]);
    }
    let Some(instance) = globals.instance.as_deref().filter(|name| !name.is_empty()) else {
        return Ok(vec![remove(CLUSTER.to_owned(), id).await?]);
    };

    let in_cluster = remove(CLUSTER.to_owned(), id).await;
    match in_cluster.as_ref().map_err(|error| &error.reason) {
        Ok(_) => output::warn(&format!(
            "the role {role} was bound on the whole cluster, so its removal is not limited to instance {instance}"
        )),
        Err(Reason::NotFound | Reason::PermissionDenied | Reason::ApprovalRequired) => {}
        Err(_) => return Ok(vec![in_cluster?]),
    }
    if is_operator(role) {
        return Ok(vec![in_cluster?]);
    }

    // The second request ID is derived from the first, so that one --request-id retries both requests.
    let second_id = RequestId { id: Uuid::from_u128(id.id.as_u128() ^ u128::from(u32::MAX)), ..id };
    let in_instance = remove(format!("instance:{instance}"), second_id).await;
    combine(in_cluster, in_instance.map_err(|error| with_retry_id(error, id.id)))
}

/// Succeeds if a binding was removed and none is known to remain.
fn combine(
    in_cluster: Result<v1::BindingAnswer, Error>,
    in_instance: Result<v1::BindingAnswer, Error>,
) -> Result<Vec<v1::BindingAnswer>, Error> {
    match (in_cluster, in_instance) {
        (Ok(first), Ok(second)) => Ok(vec![first, second]),
        (Err(absent), other) | (other, Err(absent)) if absent.reason == Reason::NotFound => {
            Ok(vec![other?])
        }
        (Err(denied), other) if denied.reason == Reason::PermissionDenied => {
            output::warn(
                "you may not remove a cluster-wide binding of this role, so one may remain",
            );
            Ok(vec![other?])
        }
        (Err(waiting), Ok(_)) => {
            output::note("The binding in the instance was removed. The cluster-wide one remains.");
            Err(waiting)
        }
        (Err(waiting), Err(error)) => {
            output::warn(&format!("the binding in the instance remains too: {error}"));
            Err(waiting)
        }
        (Ok(_), Err(error)) => Err(error),
    }
}

/// Makes an error advise a retry with `id`, instead of the ID of its own request.
fn with_retry_id(mut error: Error, id: Uuid) -> Error {
    if let Some(sent) = &mut error.request_id {
        sent.id = id;
        error.next = error.next.map_steps(|step| match step.remedy {
            Remedy::RequestId => step.with("request", &sent),
            _ => step,
        });
    }
    error
}

fn is_operator(name: &str) -> bool {
    role_named(name) == Some(Role::Operator)
}
