//! Changes the selected keys, and reports the result for each. Keys that need approval share a request.

use super::selection::{KeyResult, SelectedKey, Selection, change_key, key_count, title};
use crate::display::KeyStateLabel;
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::approvals::bulk::model::BulkAction;
use conclave_core::machine::consequences::{Consequence, Consequences};
use conclave_core::ports::preview::Preview;
use conclave_formats::metadata;
use conclave_front::InProcessClient;
use conclave_proto::{rpc, v1};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The bits that are random in every UUID that a node generates.
const RANDOM_BITS: u128 = (1 << 62) - 1;

#[derive(Template)]
#[template(path = "changed-keys.html")]
struct ResultPage {
    frame: PageLayout,
    title: &'static str,
    selection: Selection,
    changed: usize,
    waiting: usize,
    failed: usize,
}

/// The keys for which one call is made.
#[derive(Clone, Copy, PartialEq)]
enum Batch {
    Instance = 1,
    Ring,
    Key,
}

pub(in crate::pages) async fn apply(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let mut selection = Selection::read(visit, &viewer).await?;
    let count = key_count(selection.keys.len());
    if selection.is_dangerous() && visit.form("typed") != count {
        let message = format!("The text does not match. Type {count} to confirm.");
        return Err(PageError::field(&message).into());
    }

    // The roles of the user or of the approvers may cover only a key ring.
    for batch in [Batch::Instance, Batch::Ring] {
        for keys in groups(&mut selection.keys, batch) {
            request_approval(&caller(visit, batch, keys[0])?, selection.change, keys).await;
        }
    }
    let accepted = Consequence::parse_list(visit.form("accepted")).unwrap_or_default();
    let accepted: Consequences = accepted.into_iter().collect();
    for key in selection.keys.iter_mut().filter(|key| key.is_planned()) {
        let caller = caller(visit, Batch::Key, key)?;
        let must_wait = visit.form("waiting").contains(&key.id.to_string());
        let is_accepted = move |it: &Preview| {
            accepted.includes(it.consequences) && (it.wait.is_some() || !must_wait)
        };
        key.result = match change_key(&caller, selection.change, key.id, is_accepted).await {
            Ok(Ok(_)) => KeyResult::Changed,
            Ok(Err(_)) => KeyResult::Failed(PageError::other_effect()),
            Err(ConsoleError::Waits(approval)) => KeyResult::Waiting(approval),
            Err(ConsoleError::Refused(error)) => KeyResult::Failed(error),
            // The same form continues with the remaining keys.
            Err(error) => return Err(error),
        };
    }

    // The page shows each key as it is now, also if it is loaded again much later.
    let present = Selection::read(visit, &viewer).await?.keys;
    for (key, present) in selection.keys.iter_mut().zip(present) {
        key.key = present.key;
    }
    report(PageLayout::new(visit, &viewer, "/keys"), selection)
}

/// Returns the groups of two or more planned keys that could share an approval request.
fn groups(keys: &mut [SelectedKey], batch: Batch) -> Vec<Vec<&mut SelectedKey>> {
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for selected in keys.iter_mut().filter(|key| key.is_planned()) {
        let ring = (batch == Batch::Ring).then(|| selected.key.ring.clone());
        groups.entry((selected.key.instance.clone(), ring)).or_default().push(selected);
    }
    groups.into_values().filter(|group| group.len() > 1).collect()
}

/// Returns the caller for the batch that starts with the key `first`. Its request ID is derived from that of the form, so
/// that submitting the form again rotates no key twice.
fn caller(
    visit: &ConsoleRequest,
    batch: Batch,
    first: &SelectedKey,
) -> Result<InProcessClient, ConsoleError> {
    let form_id = Uuid::try_parse(visit.form("request_id"))
        .map_err(|_| PageError::field("This form is incomplete. Select the keys again."))?;
    let batch_id = ((first.id.as_u128() << 2) | batch as u128) & RANDOM_BITS;
    let request_id = Uuid::from_u128(form_id.as_u128() ^ batch_id);

    let mut caller = visit.with_reason(visit.within(&first.key.instance)?)?;
    if let Ok(names) = visit.form("accepted").parse() {
        caller.set(metadata::ACCEPT, names);
    }
    caller.derive_request_ids(move |_, _| request_id.to_string());
    Ok(caller)
}

/// Opens one request for those of `keys` that need approval. The others stay planned.
async fn request_approval(
    caller: &InProcessClient,
    change: BulkAction,
    keys: Vec<&mut SelectedKey>,
) {
    let ids: Vec<_> = keys.iter().map(|key| key.id.to_string()).collect();
    let request = v1::RequestKeyChangesRequest {
        change: change.verb().to_owned(),
        keys: ids.join(","),
        ..Default::default()
    };

    match caller.change::<rpc::RequestKeyChanges>(request).await {
        Ok(v1::RequestKeyChangesAnswer { requests, .. }) => {
            for (key, id) in keys.into_iter().zip(&ids) {
                if let Some(request) = requests.iter().find(|request| request.key_ids.contains(id))
                {
                    key.result = KeyResult::Waiting(request.approval_id.clone());
                }
            }
        }
        // An emergency stop never depends on this call.
        Err(_) if change == BulkAction::Disable => {}
        Err(error) => {
            let failed = KeyResult::Failed(error.into());
            for key in keys {
                key.result = failed.clone();
            }
        }
    }
}

fn report(frame: PageLayout, selection: Selection) -> PageResult {
    let mut changed = 0;
    let mut requests = Vec::new();
    let mut failures = Vec::new();
    for key in &selection.keys {
        match &key.result {
            KeyResult::Changed => changed += 1,
            KeyResult::Waiting(id) => requests.push(id.clone()),
            KeyResult::Failed(error) => failures.push(error.status),
            KeyResult::Planned | KeyResult::LeftOut(_) => {}
        }
    }

    let waiting = requests.len();
    requests.dedup();
    if let [only] = &requests[..]
        && waiting == selection.keys.len()
    {
        return Err(ConsoleError::Waits(only.clone()));
    }

    let title = title(selection.change);
    let failed = failures.len();
    let page =
        ConsoleResponse::page(&ResultPage { frame, title, selection, changed, waiting, failed });
    Ok(match failures.first() {
        Some(status) if changed + waiting == 0 => page.with_status(*status),
        _ => page,
    })
}
