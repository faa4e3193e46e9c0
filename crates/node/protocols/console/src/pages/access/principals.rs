//! The list of principals, and the form for a new one.

use super::navigation::{page_of, principal_url};
use crate::error::{ConsoleError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_proto::{rpc, v1};
use futures::try_join;

/// Number of principals that one call reads.
const PRINCIPALS_PER_CALL: u32 = 1_000;

#[derive(Template)]
#[template(path = "principals.html")]
struct PrincipalListPage<'a> {
    frame: PageLayout,
    principals: Vec<v1::Principal>,
    total: usize,
    next: Option<String>,
    search: &'a str,
    creates: bool,
}

#[derive(Template)]
#[template(path = "new-principal.html")]
struct NewPrincipalPage<'a> {
    frame: PageLayout,
    name: &'a str,
    email: &'a str,
}

/// Returns all principals, sorted by name. The API lists them by ID.
async fn all(visit: &ConsoleRequest) -> Result<Vec<v1::Principal>, ConsoleError> {
    let (mut all, mut cursor) = (Vec::<v1::Principal>::new(), String::new());
    loop {
        let request = v1::ListPrincipalsRequest { limit: PRINCIPALS_PER_CALL, cursor };
        let found = visit.call::<rpc::ListPrincipals>(request).await?;
        all.extend(found.principals);
        cursor = found.next_cursor;
        if cursor.is_empty() {
            all.sort_by(|a, b| a.name.cmp(&b.name));
            return Ok(all);
        }
    }
}

pub(super) async fn list(visit: &ConsoleRequest) -> PageResult {
    let (viewer, mut principals) = try_join!(Viewer::of(visit), all(visit))?;
    let search = visit.query("search").trim();
    let wanted = search.to_lowercase();
    let wanted = wanted.trim_start_matches("principal:").trim_start_matches("group:");
    principals.retain(|it| {
        let credentials = it.credentials.iter().map(|credential| &credential.id);
        let mut texts = [&it.name, &it.email].into_iter().chain(&it.groups);
        // A part of an ID would match by chance.
        credentials.chain([&it.id]).any(|id| id.eq_ignore_ascii_case(search))
            || texts.any(|text| text.to_lowercase().contains(wanted))
    });
    let total = principals.len();
    let (principals, next) = page_of(visit, principals);
    let frame = PageLayout::new(visit, &viewer, "/access");
    let creates = viewer.may_anywhere(Action::ManagePrincipals);
    Ok(ConsoleResponse::page(&PrincipalListPage {
        frame,
        principals,
        total,
        next,
        search,
        creates,
    }))
}

pub(super) async fn form(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let frame = PageLayout::new(visit, &viewer, "/access")
        .only_if(viewer.may_anywhere(Action::ManagePrincipals))?;
    let (name, email) = (visit.given("name"), visit.form("email"));
    Ok(ConsoleResponse::page(&NewPrincipalPage { frame, name, email }))
}

pub(in crate::pages) async fn create(visit: &ConsoleRequest) -> PageResult {
    let (name, email) = (visit.form("name").to_owned(), visit.form("email").to_owned());
    let request = v1::CreatePrincipalRequest { name, email, ..Default::default() };

    let answer = visit.change::<rpc::CreatePrincipal>(request).await?;
    Ok(ConsoleResponse::go(&principal_url(&answer.principal.unwrap_or_default().name)))
}
