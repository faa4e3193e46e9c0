//! The access page: principals, role bindings and tokens.

use crate::display::{HtmlTime, time};
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::{FlashMessage, PageLayout};
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use askama::Template;
use conclave_core::access::roles::Role;
use conclave_front::InProcessClient;
use conclave_proto::{rpc, v1};
use futures::try_join;

/// Number of principals per page.
const PAGE: u32 = 100;
/// Number of role bindings, and of tokens, per page.
const LONG_PAGE: u32 = 500;

#[derive(Template)]
#[template(path = "access.html")]
struct AccessPage<'a> {
    frame: PageLayout,
    principals: Vec<v1::Principal>,
    next: Option<String>,
    bindings: Vec<v1::Binding>,
    next_bindings: Option<u64>,
    tokens: Vec<TokenRow>,
    next_tokens: Option<u64>,
    roles: Vec<String>,
    /// Has the submitted form values, which are shown again if the submission was rejected.
    visit: &'a ConsoleRequest,
}

struct TokenRow {
    id: String,
    principal: String,
    /// Whether this token is the current user's session.
    is_own: bool,
    kind: &'static str,
    created: Option<HtmlTime>,
    ends: Option<HtmlTime>,
    last_used: Option<HtmlTime>,
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let cursor = visit.query("after").to_owned();
    let after = |name: &str| visit.query(name).parse().ok();
    let bindings = v1::ListBindingsRequest { limit: LONG_PAGE, cursor: after("roles-after") };
    let tokens = v1::ListTokensRequest {
        limit: LONG_PAGE,
        cursor: after("tokens-after"),
        ..Default::default()
    };
    let (frame, principals, bindings, tokens) = try_join!(
        PageLayout::of(visit, "access"),
        visit.call::<rpc::ListPrincipals>(v1::ListPrincipalsRequest { limit: PAGE, cursor }),
        visit.call::<rpc::ListBindings>(bindings),
        visit.call::<rpc::ListTokens>(tokens),
    )?;
    let now = HtmlTime::ms(visit.clock.wall_ms());
    let own = visit.session.map_or_else(String::new, |id| id.to_string());
    let token = |it: v1::Token| TokenRow {
        is_own: it.id == own,
        kind: if it.session {
            "session"
        } else if it.access_key_id.is_empty() {
            "token"
        } else {
            "access key"
        },
        created: time(it.created_at.as_ref()),
        ends: time(it.expires_at.as_ref()),
        last_used: time(it.last_used_at.as_ref()),
        id: it.id,
        principal: it.principal,
    };
    let is_over = |it: &TokenRow| it.ends.is_some() && it.ends <= now;
    let (next_bindings, next_tokens) = (bindings.next_cursor, tokens.next_cursor);
    let tokens = tokens.tokens.into_iter().filter(|it| !it.revoked).map(token);
    Ok(ConsoleResponse::page(&AccessPage {
        frame,
        principals: principals.principals,
        next: Some(principals.next_cursor).filter(|cursor| !cursor.is_empty()),
        bindings: bindings.bindings,
        tokens: tokens.filter(|it| !is_over(it)).collect(),
        next_bindings,
        next_tokens,
        roles: Role::ALL.map(|role| role.to_string()).into(),
        visit,
    }))
}

/// Lists the ids and last uses of a principal's credentials other than tokens.
fn credentials(principal: &v1::Principal) -> Vec<(&str, Option<HtmlTime>)> {
    let others =
        principal.credentials.iter().filter(|it| it.kind != "token" && it.kind != "access-key");
    others.map(|it| (it.id.as_str(), time(it.last_used_at.as_ref()))).collect()
}

/// Returns the caller and scope for the form's role binding. A ring includes its instance: `ring:shop/billing`.
fn place(visit: &ConsoleRequest) -> Result<(InProcessClient, String), ConsoleError> {
    let scope = visit.form("scope");
    let (caller, scope) = match scope.strip_prefix("ring:").and_then(|ring| ring.split_once('/')) {
        Some((instance, ring)) => (visit.within(instance)?, format!("ring:{ring}")),
        None => (visit.caller.clone(), scope.to_owned()),
    };
    Ok((visit.with_reason(caller)?, scope))
}

/// Returns the caller and the request that remove the AWS grant or key policy behind the form's role binding.
fn source(
    visit: &ConsoleRequest,
) -> Result<(InProcessClient, v1::AccessDocumentRequest), ConsoleError> {
    let id_in = |field| visit.form(field).split_once(':').unwrap_or_default().1.to_owned();
    let request = v1::AccessDocumentRequest {
        key: id_in("scope"),
        id: id_in("source"),
        ..Default::default()
    };
    Ok((visit.with_reason(visit.caller.clone())?, request))
}

/// Reads the form's actions, separated by commas, and its context pairs, one on each line.
fn restriction(visit: &ConsoleRequest) -> v1::Restriction {
    let items = |name, separator| {
        visit.form(name).split(separator).map(str::trim).filter(|it| !it.is_empty())
    };
    // A line without a name is passed on as such, and the API refuses it.
    let pair = |line: &str| {
        let (name, value) = line.split_once('=').unwrap_or(("", line));
        v1::ContextPair { name: name.to_owned(), value: value.to_owned() }
    };
    v1::Restriction {
        actions: items("only", ',').map(str::to_owned).collect(),
        context: items("context", '\n').map(pair).collect(),
        exact_context: false,
    }
}

async fn bind(visit: &ConsoleRequest) -> Result<v1::BindingAnswer, ConsoleError> {
    let ((caller, scope), role) = (place(visit)?, visit.form("role").to_owned());
    let (name, is_group) = (visit.form("subject").to_owned(), visit.form("kind") == "group");
    let restriction = Some(restriction(visit)).filter(|it| *it != v1::Restriction::default());
    if restriction.is_none() {
        use v1::bind_role_request::Subject::{Group, Principal};
        let subject = Some(if is_group { Group(name) } else { Principal(name) });
        let request = v1::BindRoleRequest { role, subject, scope, ..Default::default() };
        return Ok(caller.change::<rpc::BindRole>(request).await?);
    }
    use v1::bind_narrowed_role_request::Subject::{Group, Principal};
    let subject = Some(if is_group { Group(name) } else { Principal(name) });
    let request =
        v1::BindNarrowedRoleRequest { role, subject, scope, restriction, ..Default::default() };
    Ok(caller.change::<rpc::BindNarrowedRole>(request).await?)
}

pub(super) async fn change(visit: &ConsoleRequest) -> PageResult {
    let field = |name: &str| visit.form(name).to_owned();
    let said = match visit.form("do") {
        "revoke" => {
            let request = v1::RevokeTokenRequest { token_id: field("token"), ..Default::default() };
            FlashMessage::done("revoked", visit.change::<rpc::RevokeToken>(request).await?.replayed)
        }
        "bind" => FlashMessage::done("bound", bind(visit).await?.replayed),
        "unbind" => {
            use v1::unbind_role_request::Subject;
            let subject = Some(match field("subject").split_once(':') {
                Some(("group", name)) => Subject::Group(name.to_owned()),
                Some((_, name)) => Subject::Principal(name.to_owned()),
                None => Subject::Principal(field("subject")),
            });
            let ((caller, scope), role) = (place(visit)?, field("role"));
            let request = v1::UnbindRoleRequest { role, subject, scope, ..Default::default() };
            FlashMessage::done("unbound", caller.change::<rpc::UnbindRole>(request).await?.replayed)
        }
        "revoke-grant" => {
            let (caller, request) = source(visit)?;
            FlashMessage::done(
                "grant-revoked",
                caller.change::<rpc::RevokeGrant>(request).await?.replayed,
            )
        }
        "remove-policy" => {
            let (caller, request) = source(visit)?;
            FlashMessage::done(
                "policy-removed",
                caller.change::<rpc::RemoveAccessPolicy>(request).await?.replayed,
            )
        }
        _ => return Err(PageError::nothing_here().into()),
    };
    Ok(ConsoleResponse::go(&format!("{ROOT}/access?said={said}")))
}
