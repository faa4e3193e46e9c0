//! The page that shows what a change will do to each selected key.

use super::selection::{KeyResult, SelectedKey, Selection, change_key, key_count, title};
use crate::display::{HtmlDescription, HtmlTime, counted, some_names, time};
use crate::error::{ConsoleError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::{Place, Viewer};
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_core::approvals::bulk::model::BulkAction;
use conclave_core::ports::preview::Preview;
use conclave_formats::consequence::Consequence;
use conclave_proto::{rpc, v1};
use conclave_report::key::impact::{after_stop, user_name};
use futures::future::try_join_all;
use std::collections::BTreeSet;

/// The number of previews that run at once. That of a rotation generates a key.
const CONCURRENT_PREVIEWS: usize = 8;

#[derive(Template)]
#[template(path = "selected-keys.html")]
struct ConfirmationPage<'a> {
    frame: PageLayout,
    selection: &'a Selection,
    title: &'static str,
    planned: Vec<PlannedKey<'a>>,
    /// The names of the other keys, each with why it is left out.
    left_out: Vec<(&'a str, String)>,
    /// The number of planned keys, such as "3 keys".
    count: String,
    /// Only the planned keys are submitted, so a key that is shown as left out stays unchanged.
    ids: String,
    /// Those of them that the page shows as waiting for approval, which therefore must not change at once.
    waiting: String,
    /// The consequences that the page warns of, which its button then accepts.
    accepted: String,
}

struct PlannedKey<'a> {
    selected: &'a SelectedKey,
    is_readable: bool,
    last_used: Option<HtmlTime>,
    preview: Preview,
    dependents: Vec<String>,
}

pub(in crate::pages) async fn ask(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let selection = Selection::read(visit, &viewer).await?;

    let (mut planned, mut left_out) = (Vec::new(), Vec::new());
    for keys in selection.keys.chunks(CONCURRENT_PREVIEWS) {
        let plans: Vec<_> =
            keys.iter().map(|key| plan(visit, &viewer, selection.change, key)).collect();
        for (key, plan) in keys.iter().zip(try_join_all(plans).await?) {
            match plan {
                Ok(plan) => planned.push(plan),
                Err(why) => left_out.push((key.name.as_str(), why)),
            }
        }
    }

    let ids: Vec<_> = planned.iter().map(|key| key.selected.id.to_string()).collect();
    let waiting = planned.iter().filter(|key| key.preview.wait.is_some());
    let waiting: Vec<_> = waiting.map(|key| key.selected.id.to_string()).collect();
    let accepted: BTreeSet<_> =
        planned.iter().flat_map(|key| key.preview.consequences.iter()).collect();
    Ok(ConsoleResponse::page(&ConfirmationPage {
        frame: PageLayout::new(visit, &viewer, "/keys"),
        selection: &selection,
        title: title(selection.change),
        count: key_count(planned.len()),
        ids: ids.join(","),
        waiting: waiting.join(","),
        accepted: Consequence::list(accepted),
        planned,
        left_out,
    }))
}

/// The inner error says why the key is left out.
async fn plan<'a>(
    visit: &ConsoleRequest,
    viewer: &Viewer,
    change: BulkAction,
    selected: &'a SelectedKey,
) -> Result<Result<PlannedKey<'a>, String>, ConsoleError> {
    if let KeyResult::LeftOut(why) = &selected.result {
        return Ok(Err(format!("{why}.")));
    }

    // A refused form has a request ID, with which the node would answer the preview as a repetition.
    let mut caller = visit.caller.clone();
    caller.derive_request_ids(|_, _| String::new());
    let preview = match change_key(&caller, change, selected.id, |_| false).await {
        Ok(preview) => preview.err().unwrap_or_default(),
        Err(ConsoleError::Refused(error)) => return Ok(Err(error.message)),
        Err(error) => return Err(error),
    };

    let key = &selected.key;
    let is_readable = viewer.may(Action::GetKey, Place::of_key(key));
    let dependents = match preview.ended_key {
        Some(_) if is_readable => {
            let request = v1::GetKeyRequest { key: key.id.clone() };
            dependents(key, &visit.call::<rpc::GetImpact>(request).await?)
        }
        Some(_) => vec!["Your roles do not show who uses this key.".to_owned()],
        None => Vec::new(),
    };
    let last_used = time(key.last_used_at.as_ref());
    Ok(Ok(PlannedKey { selected, is_readable, last_used, preview, dependents }))
}

/// Summarizes who depends on a key. The key's own page has the details.
fn dependents(key: &v1::Key, impact: &v1::ImpactAnswer) -> Vec<String> {
    let users: BTreeSet<_> = impact.recent.iter().map(|used| user_name(&used.principal)).collect();
    let users: Vec<_> = users.iter().map(String::as_str).collect();

    let mut notes = Vec::new();
    if !users.is_empty() {
        notes.push(format!("Used recently by {}.", some_names(&users)));
    }
    if !impact.registrations.is_empty() {
        let resources = counted(impact.registrations.len() as u64, "registered resource");
        notes.push(format!("Protects {resources}."));
    }
    if !impact.cache_holders.is_empty() {
        let clients = counted(impact.cache_holders.len() as u64, "client");
        notes.push(format!("{clients} may hold a cached branch key."));
    }
    if key.max_cache_age_s > 0 {
        notes.push(after_stop(key));
    }
    if !impact.usage_gaps.is_empty() {
        notes.push("Some uses may not be recorded.".to_owned());
    }
    notes.extend(impact.holders.iter().flat_map(|holders| holders.notes.clone()));
    notes
}
