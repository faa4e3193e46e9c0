//! The page of one principal, and the forms that change, suspend or disable it.

use super::bindings::{self, BindingRow};
use super::credentials::CredentialRow;
use super::navigation::principal_url;
use crate::display::query_string;
use crate::error::{ConsoleError, PageResult};
use crate::layout::PageLayout;
use crate::pages::audit;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_proto::{rpc, v1};
use futures::try_join;

#[derive(Template)]
#[template(path = "principal.html")]
struct PrincipalPage<'a> {
    frame: PageLayout,
    principal: v1::Principal,
    /// The query string that names the principal.
    query: String,
    /// The bindings of the principal and of its groups.
    bindings: Vec<BindingRow>,
    credentials: Vec<CredentialRow>,
    audit_url: Option<String>,
    /// Whether the user can change the principal's address and credentials.
    manages: bool,
    /// Nobody can change their own groups or roles.
    joins_groups: bool,
    leaves_groups: bool,
    grants_roles: bool,
    disables: bool,
    suspends: bool,
    resumes: bool,
    /// Has the submitted values, which are shown again if the submission was rejected.
    visit: &'a ConsoleRequest,
}

async fn read(visit: &ConsoleRequest) -> Result<v1::Principal, ConsoleError> {
    let request = v1::GetPrincipalRequest { principal: visit.given("principal").to_owned() };
    Ok(visit.call::<rpc::GetPrincipal>(request).await?.principal.unwrap_or_default())
}

/// Whether a binding is for the principal or for one of its stored groups.
fn applies_to(binding: &v1::Binding, principal: &v1::Principal) -> bool {
    match binding.subject.split_once(':') {
        Some(("group", group)) => principal.groups.iter().any(|it| it == group),
        Some((_, name)) => name == principal.name,
        None => false,
    }
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let (viewer, principal) = try_join!(Viewer::of(visit), read(visit))?;
    let tokens = v1::ListTokensRequest { principal: principal.id.clone(), ..Default::default() };
    let (mut bindings, tokens) =
        try_join!(bindings::all(visit), visit.call::<rpc::ListTokens>(tokens))?;
    bindings.retain(|it| applies_to(it, &principal));
    let mut credentials = CredentialRow::of_principal(&viewer, &principal);
    credentials.extend(CredentialRow::of_tokens(visit, &viewer, tokens.tokens));
    let is_other = principal.name != viewer.name;
    let is_active = is_other && !principal.disabled;
    let may_manage = viewer.may_on_principal(Action::ManagePrincipals, &principal.name);
    let manages = may_manage && !principal.disabled;
    let stops = manages || (!principal.disabled && viewer.may_stop(&bindings));
    let is_person = principal.instance.is_empty();
    Ok(ConsoleResponse::page(&PrincipalPage {
        frame: PageLayout::new(visit, &viewer, "/access"),
        query: query_string(&[("principal", &principal.name)]),
        audit_url: audit::url_with(&viewer, &principal.instance, ("who", &principal.name)),
        manages,
        disables: stops,
        suspends: is_other && !principal.suspended && stops,
        resumes: (principal.disabled || principal.suspended)
            && (viewer.may_resume() || may_manage && !is_person),
        bindings: BindingRow::all(&viewer, bindings, None, visit.clock.wall_ms()),
        credentials,
        joins_groups: is_active
            && is_person
            && viewer.may_widen(Action::ManagePrincipals, Place::Cluster),
        leaves_groups: is_other && viewer.may(Action::ManagePrincipals, Place::Cluster),
        grants_roles: is_active && viewer.may_anywhere(Action::BindRole),
        principal,
        visit,
    }))
}

pub(in crate::pages) async fn disable(visit: &ConsoleRequest) -> PageResult {
    let principal = visit.given("principal").to_owned();
    let request = v1::PrincipalRequest { principal, ..Default::default() };
    Ok(done(visit.change::<rpc::DisablePrincipal>(request).await?))
}

pub(in crate::pages) async fn suspend(visit: &ConsoleRequest) -> PageResult {
    let principal = visit.given("principal").to_owned();
    let request = v1::PrincipalRequest { principal, ..Default::default() };
    Ok(done(visit.change::<rpc::SuspendPrincipal>(request).await?))
}

pub(in crate::pages) async fn resume(visit: &ConsoleRequest) -> PageResult {
    let principal = visit.given("principal").to_owned();
    let request = v1::PrincipalRequest { principal, ..Default::default() };
    Ok(done(visit.change::<rpc::ResumePrincipal>(request).await?))
}

pub(in crate::pages) async fn set_email(visit: &ConsoleRequest) -> PageResult {
    let (principal, email) = (visit.given("principal").to_owned(), visit.form("email").to_owned());
    let request = v1::UpdatePrincipalRequest { principal, email, ..Default::default() };
    Ok(done(visit.change::<rpc::UpdatePrincipal>(request).await?))
}

pub(in crate::pages) async fn join(visit: &ConsoleRequest) -> PageResult {
    Ok(done(visit.change::<rpc::AddToGroup>(membership(visit)).await?))
}

pub(in crate::pages) async fn leave(visit: &ConsoleRequest) -> PageResult {
    Ok(done(visit.change::<rpc::RemoveFromGroup>(membership(visit)).await?))
}

fn membership(visit: &ConsoleRequest) -> v1::GroupRequest {
    v1::GroupRequest {
        group: visit.form("group").trim_start_matches("group:").to_owned(),
        principal: visit.given("principal").to_owned(),
        ..Default::default()
    }
}

/// Redirects to the page of the principal that was changed.
fn done(answer: v1::PrincipalAnswer) -> ConsoleResponse {
    ConsoleResponse::go(&principal_url(&answer.principal.unwrap_or_default().name))
}
