//! Signing in and out, and what is shown instead of a page while there is no session.

use super::outage::OutagePage;
use crate::display::query_string;
use crate::error::{PageError, PageResult};
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT, within_console};
use askama::Template;
use conclave_proto::{rpc, v1};
use http::StatusCode;

#[derive(Template)]
#[template(path = "sign-in.html")]
struct SignInPage {
    /// The principal that the browser's client certificate identifies, if any.
    certificate: Option<String>,
    /// The identity provider's name and the URL that starts a sign-in there.
    provider: Option<(String, String)>,
    /// The URL to redirect to after sign-in.
    to: String,
    refused: Option<PageError>,
}

/// Shown after a cross-site or email link, which omits the session cookie. A link on this page includes it.
#[derive(Template)]
#[template(path = "again.html")]
struct CrossSiteLandingPage {
    to: String,
    /// Whether the page follows its link by itself. Only the pages that mails link to do, since viewing them changes nothing.
    moves_on: bool,
}

/// Shows the sign-in page or, if the cluster is not ready for sign-in, a page that says why.
pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    form(visit, visit.given("to"), visit.refused.clone()).await
}

/// Like [`show`], with the page to open after sign-in, and the error of an earlier attempt.
pub(super) async fn form(
    visit: &ConsoleRequest,
    to: &str,
    refused: Option<PageError>,
) -> PageResult {
    let to = within_console(to);
    let query = query_string(&[("to", to)]);
    let status = visit.without_session.call::<rpc::Status>(v1::StatusRequest::default()).await?;
    if let Some(page) = OutagePage::of(visit, &status) {
        return Ok(ConsoleResponse::page(&page).with_status(StatusCode::SERVICE_UNAVAILABLE));
    }

    let mut certificate = None;
    // The status is complete only if the browser's client certificate was accepted.
    if !status.short_form {
        let request = v1::ListPermissionsRequest { scope: "cluster".to_owned() };
        let named = visit.without_session.call::<rpc::ListPermissions>(request).await;
        // An operator certificate is accepted but identifies no principal, so it cannot be used to sign in.
        let nobody = conclave_core::ids::PrincipalId::NOBODY.to_string();
        certificate = named.ok().map(|answer| answer.principal).filter(|name| *name != nobody);
    }
    Ok(ConsoleResponse::page(&SignInPage {
        certificate,
        provider: visit
            .sso
            .as_ref()
            .map(|it| (it.issuer().to_owned(), format!("{ROOT}/sso?{query}"))),
        to: to.to_owned(),
        refused,
    }))
}

pub(super) async fn sign_in(visit: &ConsoleRequest) -> PageResult {
    let caller = visit.with_presented_credential();
    // Each submission starts a session of its own: a browser drops the response to the first tap of two, and a replay would
    // lack the secret. An invalid credential is an error of the form, and no missing session.
    let answer = caller.call::<rpc::SignIn>(Default::default()).await.map_err(PageError::from)?;

    let redirect = ConsoleResponse::go(within_console(visit.form("to")));
    Ok(redirect.with_cookie(visit.transport.cookie(Some(&answer.secret))))
}

pub(super) async fn sign_out(visit: &ConsoleRequest) -> PageResult {
    let token_id = visit.session.map_or_else(String::new, |id| id.to_string());
    let request = v1::SignOutRequest { token_id, ..Default::default() };
    visit.change_at_once::<rpc::SignOut>(request).await?;

    Ok(ConsoleResponse::go(&format!("{ROOT}/sign-in")).with_cookie(visit.transport.cookie(None)))
}

/// Responds to a request whose session is missing or has ended.
pub(super) async fn required(visit: &ConsoleRequest) -> ConsoleResponse {
    let to = if visit.is_change() { visit.back().unwrap_or(ROOT) } else { &visit.address };
    let redirect =
        || ConsoleResponse::go(&format!("{ROOT}/sign-in?{}", query_string(&[("to", to)])));

    if visit.session.is_none() {
        if !visit.is_from_elsewhere || visit.is_change() {
            return redirect();
        }
        let moves_on =
            matches!(&visit.path[..], [section, _] if section == "approvals" || section == "keys");
        return ConsoleResponse::page(&CrossSiteLandingPage { to: to.to_owned(), moves_on });
    }

    let ended = PageError {
        status: StatusCode::UNAUTHORIZED,
        message: "Your session has ended.".to_owned(),
        next: match visit.is_change() {
            true => "The form was not submitted. Sign in again.",
            false => "Sign in again.",
        }
        .to_owned(),
    };
    let page = match form(visit, to, Some(ended)).await {
        Ok(page) if page.status() == StatusCode::OK => page.with_status(StatusCode::UNAUTHORIZED),
        Ok(outage) => outage,
        Err(_) => redirect(),
    };
    page.with_cookie(visit.transport.cookie(None))
}
