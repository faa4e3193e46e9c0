//! The form that grants a role.

use super::bindings::{scope, subject};
use crate::error::{ConsoleError, PageResult};
use crate::layout::PageLayout;
use crate::pages::fields;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT, within_console};
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::access::roles::{Action, Role};
use conclave_proto::{rpc, v1};

#[derive(Template)]
#[template(path = "grant.html")]
struct GrantPage<'a> {
    frame: PageLayout,
    /// The roles that the user can grant, each with whether it is selected.
    roles: Vec<(Role, bool)>,
    /// The scopes in which the user can grant roles, as suggestions.
    scopes: Vec<String>,
    scope: String,
    /// The URL of the page that shows the new binding.
    then: String,
    /// Has the submitted values, which are shown again if the submission was rejected.
    visit: &'a ConsoleRequest,
}

pub(super) async fn form(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let frame = PageLayout::new(visit, &viewer, "/access")
        .only_if(viewer.may_anywhere(Action::BindRole))?;
    let chosen = visit.form("role").parse().unwrap_or(Role::Viewer);
    let scopes = viewer.scopes_with(Action::BindRole);
    let scope = match visit.given("scope") {
        "" => scopes.first().cloned().unwrap_or_default(),
        given => given.to_owned(),
    };
    let then = match visit.given("then") {
        "" if frame.shows("/access") => format!("{ROOT}/access/roles"),
        "" => frame.url.clone(),
        given => given.to_owned(),
    };
    let roles = viewer.grantable_roles().into_iter().map(|role| (role, role == chosen)).collect();
    Ok(ConsoleResponse::page(&GrantPage { frame, roles, scopes, scope, then, visit }))
}

pub(in crate::pages) async fn bind(visit: &ConsoleRequest) -> PageResult {
    send(visit).await?;
    Ok(ConsoleResponse::go(within_console(visit.form("then"))))
}

async fn send(visit: &ConsoleRequest) -> Result<v1::BindingAnswer, ConsoleError> {
    let (scope, (name, is_group)) = (scope(visit)?, subject(visit));
    let role = visit.form("role").to_owned();
    let until = fields::time("Expiry", visit.form("until"), visit.form_time_ms())?;
    let replace = visit.ticked("replace");
    let restriction = Some(restriction(visit)).filter(|it| *it != v1::Restriction::default());
    if restriction.is_none() {
        use v1::bind_role_request::Subject::{Group, Principal};
        let subject = Some(if is_group { Group(name) } else { Principal(name) });
        let request =
            v1::BindRoleRequest { role, subject, scope, until, replace, ..Default::default() };
        return visit.change::<rpc::BindRole>(request).await;
    }
    use v1::bind_narrowed_role_request::Subject::{Group, Principal};
    let subject = Some(if is_group { Group(name) } else { Principal(name) });
    let request = v1::BindNarrowedRoleRequest {
        role,
        subject,
        scope,
        until,
        restriction,
        replace,
        ..Default::default()
    };
    visit.change::<rpc::BindNarrowedRole>(request).await
}

/// Reads the form's actions, separated by commas, and its context pairs, one on each line.
fn restriction(visit: &ConsoleRequest) -> v1::Restriction {
    let items = |name, separator| {
        visit.form(name).split(separator).map(str::trim).filter(|it| !it.is_empty())
    };
    // A line without a name is passed on as such, and the API refuses it.
    let pair = |line: &str| {
        let (name, value) = line.split_once('=').unwrap_or(("", line));
        v1::ContextPair { name: name.trim().to_owned(), value: value.trim().to_owned() }
    };
    v1::Restriction {
        actions: items("only", ',').map(str::to_owned).collect(),
        context: items("context", '\n').map(pair).collect(),
        exact_context: visit.ticked("exact"),
    }
}
