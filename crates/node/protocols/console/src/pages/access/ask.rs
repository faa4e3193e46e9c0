//! The form with which a person asks for a role for some hours.

use super::bindings::scope;
use crate::error::{PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::access::roles::{Action, Role};
use conclave_proto::{rpc, v1};
use prost_types::Timestamp;

const HOURS: [&str; 5] = ["1", "2", "4", "8", "12"];

#[derive(Template)]
#[template(path = "ask.html")]
struct AskPage<'a> {
    frame: PageLayout,
    /// Suggestions. A person can ask only where they have some role already.
    scopes: Vec<String>,
    role: Role,
    visit: &'a ConsoleRequest,
}

pub(super) async fn form(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let scopes = viewer.scopes_with(Action::Status);

    Ok(ConsoleResponse::page(&AskPage {
        frame: PageLayout::outside_sections(visit, Some(&viewer)).only_if(!scopes.is_empty())?,
        scopes,
        role: visit.form("role").parse().unwrap_or(Role::Decrypter),
        visit,
    }))
}

pub(in crate::pages) async fn submit(visit: &ConsoleRequest) -> PageResult {
    let hours = visit.form("hours").parse::<u8>().ok().filter(|_| visit.ticked("reason"));
    let hours =
        hours.ok_or_else(|| PageError::field("Say for how long and why you need the role."))?;
    let seconds = (visit.form_time_ms() / 1_000).cast_signed() + i64::from(hours) * 3_600;

    let request = v1::BindRoleRequest {
        role: visit.form("role").to_owned(),
        subject: Some(v1::bind_role_request::Subject::Principal(Viewer::of(visit).await?.name)),
        scope: scope(visit)?,
        until: Some(Timestamp { seconds, nanos: 0 }),
        ..Default::default()
    };
    visit.change::<rpc::BindRole>(request).await?;
    Ok(ConsoleResponse::go(ROOT))
}
