//! Logins, child tokens, and what a client does with its own token.

use crate::request::TransitRequest;
use crate::response::{Failure, Reply, TransitResult, time_text};
use conclave_core::limits;
use conclave_formats::Reason;
use conclave_formats::names::qualified;
use conclave_proto::{rpc, v1};
use prost_types::Timestamp;
use serde_json::{Value, json};

/// The longest lifetime of a login token or a child token.
const MAX_SESSION_S: u64 = limits::SESSION_MS / 1_000;
/// The lease that a login token reports. Vault's agent notices that a token has ended only when it renews the lease.
const LEASE_S: u64 = 600;
/// The shortest and the longest extension of a token.
const EXTENSION_S: (u64, u64) = (60, 365 * 86_400);
/// The advice for a token that is to outlive its creator's.
pub(crate) const USE_API_TOKEN: &str =
    "a child token ends with its parent; for a lasting token, run: conclave token create";

/// The parameters tell the methods apart, so each works at any path.
pub(crate) async fn login(request: &mut TransitRequest) -> TransitResult {
    let text = |name| request.params().text(name).map(|it| it.into_owned());
    let (jwt, secret, role) = (text("jwt")?, text("secret_id")?, text("role_id")?);
    let is_approle = jwt.is_empty() && !role.is_empty();
    let is_certificate = jwt.is_empty() && role.is_empty();
    let invalid = |why: &str| {
        Failure::bad(if is_approle {
            "invalid role or secret ID: role_id is a principal's name, and secret_id one of its tokens".to_owned()
        } else if is_certificate {
            format!(
                "missing jwt, or role_id and secret_id, or the client certificate of a principal: {why}"
            )
        } else {
            format!("invalid JWT: {why}")
        })
    };
    match (is_certificate, secret.is_empty()) {
        (true, true) => request.authenticate_with_certificate(),
        (true, false) => return Err(invalid("the request has a secret_id without a role_id")),
        (false, _) => request
            .authenticate_with(if is_approle { &secret } else { &jwt })
            .ok_or_else(|| invalid("it is malformed"))?,
    }
    let refused = |failure: Failure| {
        if failure.is_invalid_token() { invalid(&failure.message) } else { failure }
    };
    let caller = request.caller().await.map_err(refused)?;
    let (_, short_name) = qualified::split(&caller.principal);
    if is_approle && ![&caller.principal, short_name, &caller.principal_id].contains(&&*role) {
        return Err(invalid(""));
    }
    let made = request.call::<rpc::LogIn>(v1::LogInRequest::default()).await.map_err(refused)?;
    Ok(issued(&caller, made.token, &made.secret))
}

/// Creates a child token. It has exactly the roles of its parent, so a request for anything else is refused.
pub(crate) async fn create_child(request: &TransitRequest) -> TransitResult {
    let params = request.params();
    let is_default = |policy: &Value| policy == "default" || policy == "";
    let has_policies = params.get("policies").is_some_and(|given| {
        given.as_array().map_or_else(|| !is_default(given), |all| !all.iter().all(is_default))
    });
    let same_roles = "a child token has all the roles of its parent; for fewer, create a principal with a narrower role";
    let unsupported = [
        ("policies", has_policies, same_roles),
        ("no_default_policy", params.flag("no_default_policy")?, same_roles),
        ("entity_alias", !params.text("entity_alias")?.is_empty(), same_roles),
        ("no_parent", params.flag("no_parent")?, USE_API_TOKEN),
        ("period", params.seconds("period")?.is_some_and(|it| it > 0), USE_API_TOKEN),
        (
            "num_uses",
            params.number("num_uses")?.is_some_and(|it| it > 0),
            "uses are not counted; set a short ttl",
        ),
        ("id", !params.text("id")?.is_empty(), "the cluster chooses the token"),
    ];
    if let Some((name, _, why)) = unsupported.iter().find(|(_, is_given, _)| *is_given) {
        return Err(Failure::bad(format!("{name} is not supported: {why}")));
    }
    let mut ttl_s = MAX_SESSION_S;
    for name in ["ttl", "lease", "explicit_max_ttl"] {
        ttl_s = params.seconds(name)?.filter(|it| *it > 0).map_or(ttl_s, |it| it.min(ttl_s));
    }
    let caller = request.caller().await?;
    let made = request
        .call::<rpc::LogIn>(v1::LogInRequest { ttl_s, child: true, ..Default::default() })
        .await?;
    Ok(issued(&caller, made.token, &made.secret))
}

/// Returns the response for a new token, whose whole lifetime is left.
fn issued(caller: &v1::CallerAnswer, token: Option<v1::Token>, secret: &str) -> Reply {
    let ttl_s = token.as_ref().map_or(0, |it| seconds_after_creation(it, it.expires_at));
    let caller = v1::CallerAnswer { token, ..caller.clone() };
    // Clients take 0 for a token that never expires.
    Reply::Auth(auth(&caller, secret, lease_s(&caller, ttl_s, None).max(1)))
}

/// Returns the lease of a token that is valid for another `left_s`.
fn lease_s(caller: &v1::CallerAnswer, left_s: u64, increment_s: Option<u64>) -> u64 {
    let is_login = caller.token.as_ref().is_some_and(|it| it.session && !it.child);
    if is_login { left_s.min(increment_s.unwrap_or(LEASE_S)) } else { left_s }
}

pub(crate) async fn lookup(request: &TransitRequest, now_ms: u64) -> TransitResult {
    let caller = request.caller().await?;
    let token = caller.token.clone().unwrap_or_default();
    let created_s = token.created_at.map_or(0, |it| it.seconds);
    Ok(Reply::data(&json!({
        "id": *request.token,
        "accessor": token.id,
        "creation_time": created_s,
        "creation_ttl": seconds_after_creation(&token, token.expires_at),
        "issue_time": time_text(token.created_at),
        "expire_time": time_text(caller.expires_at),
        "ttl": seconds_left(caller.expires_at, now_ms).unwrap_or_default(),
        "explicit_max_ttl": seconds_after_creation(&token, token.max_expires_at),
        "renewable": is_renewable(&caller),
        "display_name": caller.principal,
        "entity_id": caller.principal_id,
        "meta": { "principal": caller.principal },
        "num_uses": 0,
        "orphan": !token.child,
        "path": "auth/token/create",
        "policies": ["default"],
        "type": "service",
    })))
}

/// Extends an API token. Any other credential keeps its expiry, like a Vault token at its maximum lifetime. The response
/// never has more than the time left, from which clients learn when to log in again.
pub(crate) async fn renew(request: &TransitRequest, now_ms: u64) -> TransitResult {
    let increment = request.params().seconds("increment")?.filter(|it| *it > 0);
    let mut caller = request.caller().await?;
    caller
        .expires_at
        .ok_or_else(|| Failure::bad("lease is not renewable: the token does not expire"))?;
    if caller.token.as_ref().is_some_and(|token| token.child) {
        return Err(Failure::bad("lease is not renewable: create another child token"));
    }
    if caller.token.as_ref().is_some_and(|token| !token.session) {
        let ttl_s = increment.map_or(0, |it| it.clamp(EXTENSION_S.0, EXTENSION_S.1));
        let renewal = v1::RenewTokenRequest { ttl_s, keep_secret: true, ..Default::default() };
        caller.expires_at =
            request.change::<rpc::RenewToken>(renewal).await?.token.and_then(|it| it.expires_at);
    }
    let ttl_s = seconds_left(caller.expires_at, now_ms).unwrap_or_default();
    Ok(Reply::Auth(auth(&caller, &request.token, lease_s(&caller, ttl_s, increment))))
}

pub(crate) async fn revoke(request: &TransitRequest) -> TransitResult {
    let token =
        request.caller().await?.token.ok_or_else(|| {
            Failure::bad("a JWT cannot be revoked; log in with it to get a token")
        })?;
    match request
        .change::<rpc::SignOut>(v1::SignOutRequest {
            token_id: token.id,
            revoke_own_token: true,
            ..Default::default()
        })
        .await
    {
        // An attempt whose response was lost has revoked the token.
        Err(failure) if failure.reason == Some(Reason::Unauthenticated) => Ok(Reply::Empty),
        done => done.map(|_| Reply::Empty),
    }
}

fn auth(caller: &v1::CallerAnswer, token: &str, ttl_s: u64) -> Value {
    json!({
        "client_token": token,
        "accessor": caller.token.as_ref().map_or("", |it| &it.id),
        "policies": ["default"],
        "token_policies": ["default"],
        "metadata": { "principal": caller.principal },
        "lease_duration": ttl_s,
        "renewable": is_renewable(caller),
        "entity_id": caller.principal_id,
        "token_type": "service",
        "orphan": !caller.token.as_ref().is_some_and(|it| it.child),
        "mfa_requirement": null,
        "num_uses": 0,
    })
}

/// Some clients watch only the expiry of a renewable token, so a login token counts as one.
fn is_renewable(caller: &v1::CallerAnswer) -> bool {
    caller.token.as_ref().is_some_and(|token| !token.child && token.expires_at.is_some())
}

/// Returns 0 if there is no such time.
fn seconds_after_creation(token: &v1::Token, time: Option<Timestamp>) -> u64 {
    time.zip(token.created_at)
        .and_then(|(time, created)| u64::try_from(time.seconds - created.seconds).ok())
        .unwrap_or_default()
}

fn seconds_left(end: Option<Timestamp>, now_ms: u64) -> Option<u64> {
    Some(u64::try_from(end?.seconds).ok()?.saturating_sub(now_ms / 1_000))
}
