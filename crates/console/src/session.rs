//! Console sessions: a cluster token stored in an `HttpOnly`, `SameSite=Strict` cookie.

use crate::ConsoleTransport;
use crate::display::urlencoded;
use crate::error::{ConsoleError, PageError};
use crate::layout::FlashMessage;
use crate::pages::not_ready::{self, SignInAvailability};
use crate::request::{ConsoleRequest, ROOT};
use crate::response::ConsoleResponse;
use askama::Template;
use conclave_formats::token::Token;
use conclave_proto::{rpc, v1};
use http::header::COOKIE;
use http::{HeaderMap, HeaderValue};
use uuid::Uuid;

/// The session cookie's name. With the `__Host-` prefix, only this host can set it, and only over TLS.
const COOKIE_NAME: &str = "__Host-conclave";
const COOKIE_NAME_ON_LOOPBACK: &str = "conclave";

#[derive(Template)]
#[template(path = "sign-in.html")]
struct SignInPage {
    /// The principal that the browser's client certificate identifies, if any.
    certificate: Option<String>,
    /// The URL to redirect to after sign-in.
    to: String,
    said: Option<FlashMessage>,
    refused: Option<PageError>,
    request_id: Uuid,
}

/// Shown after a cross-site or email link, which omits the session cookie. A link on this page includes it.
#[derive(Template)]
#[template(path = "again.html")]
struct CrossSiteLandingPage {
    to: String,
}

/// Returns the session secret from the request's cookie, if present.
pub(crate) fn shown(headers: &HeaderMap, transport: ConsoleTransport) -> Option<String> {
    let name = name(transport);
    let cookies = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    let mut cookies = cookies.flat_map(|cookies| cookies.split(';'));
    cookies.find_map(|cookie| {
        let (found, value) = cookie.trim().split_once('=')?;
        (found == name && !value.is_empty()).then(|| value.to_owned())
    })
}

/// The id of the session with this secret.
pub(crate) fn id_of(secret: &str) -> Option<Uuid> {
    Token::parse(secret).ok().map(|token| token.token_id())
}

/// Builds the `Authorization` header value for a token secret.
pub(crate) fn bearer(secret: &str) -> HeaderValue {
    let value = HeaderValue::try_from(format!("Bearer {secret}"));
    let mut value = value.unwrap_or(HeaderValue::from_static("Bearer"));
    value.set_sensitive(true);
    value
}

/// Shows the sign-in page or, if the cluster is not ready for sign-in, a page that says why.
pub(crate) async fn page(visit: &ConsoleRequest) -> Result<ConsoleResponse, ConsoleError> {
    let to = match visit.query("to") {
        to if to.starts_with(ROOT) => to,
        _ => ROOT,
    };
    let certificate = match not_ready::door(visit).await? {
        SignInAvailability::Closed(page) => return Ok(page),
        SignInAvailability::Open { has_certificate: false } => None,
        SignInAvailability::Open { has_certificate: true } => {
            let request = v1::ListPermissionsRequest { scope: "cluster".to_owned() };
            let named = visit.without_session.call::<rpc::ListPermissions>(request).await;
            // An operator certificate is accepted but identifies no principal, so it cannot be used to sign in.
            named.ok().map(|answer| answer.principal).filter(|name| !name.is_empty())
        }
    };
    Ok(ConsoleResponse::page(&SignInPage {
        certificate,
        to: to.to_owned(),
        said: FlashMessage::of(visit),
        refused: visit.refused.clone(),
        request_id: visit.request_id,
    }))
}

pub(crate) async fn sign_in(visit: &ConsoleRequest) -> Result<ConsoleResponse, ConsoleError> {
    let caller = match visit.form("token") {
        "" => visit.without_session.clone(),
        token => visit.without_session.showing(bearer(token)),
    };
    let request = v1::SignInRequest { request_id: visit.form("request_id").to_owned() };
    let answer = caller.call::<rpc::SignIn>(request).await.map_err(|status| {
        // Show an invalid credential as an error on the form, not as a missing session.
        ConsoleError::Refused(PageError::from(&status))
    })?;
    let to = match visit.form("to") {
        to if to.starts_with(ROOT) => to,
        _ => ROOT,
    };
    if answer.secret.is_empty() {
        // The form was submitted twice; only the first response carried the session secret.
        return Ok(ConsoleResponse::go(to.to_owned()));
    }
    Ok(ConsoleResponse::go(to.to_owned()).with_cookie(cookie(visit.transport, &answer.secret)))
}

pub(crate) async fn sign_out(visit: &ConsoleRequest) -> Result<ConsoleResponse, ConsoleError> {
    let token_id = visit.session.map_or_else(String::new, |id| id.to_string());
    let ended = visit.change::<rpc::SignOut>(v1::SignOutRequest { token_id, ..Default::default() });
    match ended.await {
        Ok(_) => {
            let to = format!("{ROOT}/sign-in?said=signed-out");
            Ok(ConsoleResponse::go(to).with_cookie(no_cookie(visit.transport)))
        }
        Err(trouble) => Err(trouble),
    }
}

/// Responds to a request with a missing or expired session, usually by redirecting to the sign-in page.
pub(crate) fn missing(visit: &ConsoleRequest) -> ConsoleResponse {
    if visit.is_from_elsewhere && !visit.is_change() && visit.session.is_none() {
        return ConsoleResponse::page(&CrossSiteLandingPage { to: visit.address.clone() });
    }
    let to = if visit.is_change() { ROOT } else { visit.address.as_str() };
    let to = urlencoded(to);
    let (said, cookie) = match visit.session {
        Some(_) => ("&said=session-over", Some(no_cookie(visit.transport))),
        None => ("", None),
    };
    let answer = ConsoleResponse::go(format!("{ROOT}/sign-in?to={to}{said}"));
    match cookie {
        Some(cookie) => answer.with_cookie(cookie),
        None => answer,
    }
}

fn name(transport: ConsoleTransport) -> &'static str {
    match transport {
        ConsoleTransport::Tls => COOKIE_NAME,
        ConsoleTransport::Loopback => COOKIE_NAME_ON_LOOPBACK,
    }
}

/// Builds the session cookie. It lasts until the browser closes, but the cluster may expire the session sooner.
fn cookie(transport: ConsoleTransport, secret: &str) -> HeaderValue {
    let secure = if transport == ConsoleTransport::Tls { "; Secure" } else { "" };
    let name = name(transport);
    let text = format!("{name}={secret}; Path=/; HttpOnly; SameSite=Strict{secure}");
    let mut value = HeaderValue::try_from(text).unwrap_or(HeaderValue::from_static(""));
    value.set_sensitive(true);
    value
}

fn no_cookie(transport: ConsoleTransport) -> HeaderValue {
    let secure = if transport == ConsoleTransport::Tls { "; Secure" } else { "" };
    let name = name(transport);
    let text = format!("{name}=; Path=/; HttpOnly; SameSite=Strict{secure}; Max-Age=0");
    HeaderValue::try_from(text).unwrap_or(HeaderValue::from_static(""))
}
