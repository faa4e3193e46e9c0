//! The page that shows the node's preview of a change, and asks the user to confirm it.

use super::access::principal_url;
use crate::change::{name_to_type, terms};
use crate::display::{HtmlDescription, counted};
use crate::error::PageError;
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_core::ports::preview::Preview;
use conclave_proto::{rpc, v1};
use conclave_report::key::facts;
use conclave_report::key::impact::{self, ImpactPart};
use http::StatusCode;

/// The fields that this page writes itself.
const OWN_FIELDS: [&str; 7] = [
    "request_id",
    "session",
    "submitted_at",
    "confirmed",
    "typed",
    "reason",
    "presents_credential",
];

#[derive(Template)]
#[template(path = "confirmation.html")]
struct ConfirmationPage<'a> {
    frame: PageLayout,
    visit: &'a ConsoleRequest,
    preview: Preview,
    terms: String,
    asks_credential: bool,
    /// The page on which the user can suspend the principal that keeps its access until the last approval.
    suspension_url: Option<String>,
    /// Who uses and holds the key that the change ends; `None` if the user may not see that.
    uses: Option<Vec<ImpactPart>>,
}

pub(super) async fn show(
    visit: &ConsoleRequest,
    mut preview: Preview,
    problem: Option<PageError>,
) -> ConsoleResponse {
    let viewer = Viewer::of(visit).await.ok();
    let status = problem.as_ref().map_or(StatusCode::OK, |problem| problem.status);
    let mut frame = PageLayout::outside_sections(visit, viewer.as_ref());
    frame.refused = problem;

    let terms = terms(&preview);
    let dependents = dependents(visit, &preview).await;
    if let Some((key, _)) =
        dependents.as_ref().filter(|(key, _)| key.versions.iter().any(|it| it.usable))
    {
        preview.effects.push(impact::after_stop(key));
    }

    let keeps_access = preview.wait.as_ref().and_then(|wait| wait.keeps_access.as_deref());
    let has_page =
        |name: &&str| viewer.iter().any(|it| it.may_on_principal(Action::ListAccess, name));
    let page = ConfirmationPage {
        frame,
        visit,
        asks_credential: preview.needs_credential || visit.ticked("presents_credential"),
        suspension_url: keeps_access
            .filter(has_page)
            .map(|name| principal_url(name) + "#suspension"),
        uses: dependents.map(|(key, answer)| impact::users(&answer, &facts::argument(&key))),
        preview,
        terms,
    };
    ConsoleResponse::page(&page).with_status(status)
}

async fn dependents(
    visit: &ConsoleRequest,
    preview: &Preview,
) -> Option<(v1::Key, v1::ImpactAnswer)> {
    let key = visit.find_key(&preview.ended_key?.to_string()).await.ok()??;
    let request = v1::GetKeyRequest { key: key.id.clone() };
    Some((key, visit.call::<rpc::GetImpact>(request).await.ok()?))
}
