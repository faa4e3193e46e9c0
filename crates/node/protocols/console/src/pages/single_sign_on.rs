//! Sends the browser to the identity provider, and starts a session when it returns.

use super::sign_in;
use crate::display::query_string;
use crate::error::{PageError, PageResult};
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT, within_console};
use crate::single_sign_on::{SsoError, SsoResponse};
use askama::Template;
use conclave_front::http_helpers::fields;
use conclave_proto::{rpc, v1};

/// A longer link would not fit into the cookie.
const MAX_LINK_BYTES: usize = 1_024;

/// Moves on by itself. A redirect would still count as coming from the provider, and so lack the session cookie.
#[derive(Template)]
#[template(path = "signed-in.html")]
struct SignedInPage<'a> {
    to: &'a str,
}

pub(super) async fn start(visit: &ConsoleRequest) -> PageResult {
    let provider = visit.sso.as_ref().ok_or_else(PageError::nothing_here)?;
    let to = Some(within_console(visit.query("to"))).filter(|to| to.len() <= MAX_LINK_BYTES);
    let to = to.unwrap_or(ROOT);
    match provider.start(&redirect_uri(visit)).await {
        Ok(started) => {
            let kept = query_string(&[("secret", &started.secret), ("to", to)]);
            Ok(ConsoleResponse::go(&started.url)
                .with_cookie(visit.transport.sso_cookie(Some(&kept))))
        }
        Err(error) => failed(visit, to, error.into()).await,
    }
}

pub(super) async fn finish(visit: &ConsoleRequest) -> PageResult {
    let kept = fields(visit.sso_cookie.as_deref().unwrap_or_default().as_bytes());
    let to = within_console(kept.get("to").map_or("", String::as_str));
    match start_session(visit, kept.get("secret")).await {
        Ok(session) => Ok(ConsoleResponse::page(&SignedInPage { to })
            .with_cookie(visit.transport.cookie(Some(&session)))
            .with_cookie(visit.transport.sso_cookie(None))),
        Err(error) => failed(visit, to, error).await,
    }
}

/// Returns the secret of the new session.
async fn start_session(
    visit: &ConsoleRequest,
    secret: Option<&String>,
) -> Result<String, PageError> {
    let provider = visit.sso.as_ref().ok_or_else(PageError::nothing_here)?;
    let redirect_uri = redirect_uri(visit);
    let response = SsoResponse {
        secret: secret.ok_or(SsoError::NotStartedHere)?,
        redirect_uri: &redirect_uri,
        state: visit.query("state"),
        code: visit.query("code"),
        error: visit.query("error"),
        error_description: visit.query("error_description"),
        issuer: visit.query("iss"),
        connection: visit.without_session.connection(),
    };
    let caller = visit.without_session.clone().with_token(&provider.finish(response).await?);
    // Not `change`: the replay of a lost response would lack the secret.
    Ok(caller.call::<rpc::SignIn>(v1::SignInRequest::default()).await?.secret)
}

/// The provider accepts only the URLs that are registered there, so a forged `Host` header gains nothing.
fn redirect_uri(visit: &ConsoleRequest) -> String {
    format!("{}://{}{ROOT}/sso/callback", visit.transport.scheme(), visit.host)
}

async fn failed(visit: &ConsoleRequest, to: &str, error: PageError) -> PageResult {
    let status = error.status;
    Ok(sign_in::form(visit, to, Some(error)).await?.with_status(status))
}
