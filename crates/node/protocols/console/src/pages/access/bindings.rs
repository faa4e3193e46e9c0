//! The list of role bindings, the rows that show them, and their removal.

use super::navigation::{back, has_words, page_of, principal_url};
use crate::display::{HtmlTime, time};
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_proto::{rpc, v1};
use futures::try_join;
use uuid::Uuid;

#[derive(Template)]
#[template(path = "roles.html")]
struct BindingListPage<'a> {
    frame: PageLayout,
    bindings: Vec<BindingRow>,
    total: usize,
    next: Option<String>,
    search: &'a str,
    grants_roles: bool,
}

/// A role binding, as the template `bindings.html` shows it.
pub(in crate::pages) struct BindingRow {
    pub(in crate::pages) binding: v1::Binding,
    pub(in crate::pages) until: Option<HtmlTime>,
    pub(in crate::pages) is_expired: bool,
    pub(in crate::pages) is_removable: bool,
    /// The URL of the page of the binding's principal, if the user can open it.
    pub(in crate::pages) subject_url: Option<String>,
}

impl BindingRow {
    /// Returns sorted rows. `key` is the key to which all the bindings apply, if there is one.
    pub(in crate::pages) fn all(
        viewer: &Viewer,
        mut bindings: Vec<v1::Binding>,
        key: Option<&v1::Key>,
        now_ms: u64,
    ) -> Vec<BindingRow> {
        bindings.sort_by(|a, b| {
            (&a.subject, a.shown_scope(), &a.role).cmp(&(&b.subject, b.shown_scope(), &b.role))
        });
        let row = |binding: v1::Binding| {
            let place = match (Place::of_scope(&binding.scope), key) {
                (Place::Key { .. }, Some(key)) => Place::of_key(key),
                (place, _) => place,
            };
            // The ID stands for a principal that no longer exists.
            let name = binding.subject.strip_prefix("principal:");
            let name = name.filter(|it| {
                viewer.may_on_principal(Action::ListAccess, it) && Uuid::try_parse(it).is_err()
            });
            let until = time(binding.until.as_ref());
            BindingRow {
                until,
                is_expired: until.is_some() && until <= HtmlTime::ms(now_ms),
                is_removable: viewer.may_remove(&binding, place),
                subject_url: name.map(principal_url),
                binding,
            }
        };
        bindings.into_iter().map(row).collect()
    }
}

pub(super) async fn all(visit: &ConsoleRequest) -> Result<Vec<v1::Binding>, ConsoleError> {
    Ok(visit.call::<rpc::ListBindings>(Default::default()).await?.bindings)
}

pub(super) async fn list(visit: &ConsoleRequest) -> PageResult {
    let (viewer, mut bindings) = try_join!(Viewer::of(visit), all(visit))?;
    let search = visit.query("search").trim();
    bindings.retain(|it| {
        let texts = [&it.subject, &it.role, &it.scope, &it.scope_name, &it.source];
        has_words(&texts.map(String::as_str).join(" "), search)
    });
    let rows = BindingRow::all(&viewer, bindings, None, visit.clock.wall_ms());
    let total = rows.len();
    let (bindings, next) = page_of(visit, rows);
    Ok(ConsoleResponse::page(&BindingListPage {
        frame: PageLayout::new(visit, &viewer, "/access"),
        bindings,
        total,
        next,
        search,
        grants_roles: viewer.may_anywhere(Action::BindRole),
    }))
}

/// Returns the scope of the form's role binding.
pub(super) fn scope(visit: &ConsoleRequest) -> Result<String, ConsoleError> {
    let scope = visit.form("scope");
    // The API would read an empty scope as the whole cluster.
    if scope.is_empty() {
        return Err(
            PageError::field("Nothing was changed: enter a scope, such as instance:shop.").into()
        );
    }
    Ok(scope.to_owned())
}

/// Returns the form's subject without its prefix, and whether it is a group.
pub(super) fn subject(visit: &ConsoleRequest) -> (String, bool) {
    match visit.form("subject").split_once(':') {
        Some(("group", name)) => (name.to_owned(), true),
        Some(("principal", name)) => (name.to_owned(), false),
        _ => (visit.form("subject").to_owned(), visit.form("kind") == "group"),
    }
}

pub(in crate::pages) async fn unbind(visit: &ConsoleRequest) -> PageResult {
    use v1::unbind_role_request::Subject::{Group, Principal};
    let (scope, (name, is_group)) = (scope(visit)?, subject(visit));
    let subject = Some(if is_group { Group(name) } else { Principal(name) });
    let role = visit.form("role").to_owned();
    let request = v1::UnbindRoleRequest { role, subject, scope, ..Default::default() };
    visit.change::<rpc::UnbindRole>(request).await?;
    Ok(back(visit))
}

pub(in crate::pages) async fn revoke_grant(visit: &ConsoleRequest) -> PageResult {
    visit.change::<rpc::RevokeGrant>(source(visit)).await?;
    Ok(back(visit))
}

pub(in crate::pages) async fn remove_policy(visit: &ConsoleRequest) -> PageResult {
    visit.change::<rpc::RemoveAccessPolicy>(source(visit)).await?;
    Ok(back(visit))
}

/// Returns the request that names the AWS grant or key policy behind the form's role binding.
fn source(visit: &ConsoleRequest) -> v1::AccessDocumentRequest {
    let id_in = |field| visit.form(field).split_once(':').unwrap_or_default().1.to_owned();
    v1::AccessDocumentRequest { key: id_in("scope"), id: id_in("source"), ..Default::default() }
}
