//! The erasure pages, which show the nodes that have erased a purged key from their files.

use crate::display::time;
use crate::error::PageResult;
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use askama::Template;
use conclave_proto::{rpc, v1};
use futures::try_join;

/// What precedes the generation in the URL of a wrapping key's erasure. An alias cannot contain a dot.
const WRAPPING_KEY: &str = "wrapping-key.";

#[derive(Template)]
#[template(path = "erasures.html")]
struct ErasureListPage {
    frame: PageLayout,
    erasures: Vec<v1::Erasure>,
    next_cursor: Option<u64>,
    passes: Vec<v1::ErasurePass>,
}

#[derive(Template)]
#[template(path = "erasure.html")]
struct ErasurePage {
    frame: PageLayout,
    erasure: v1::Erasure,
    passes: Vec<v1::ErasurePass>,
}

pub(super) async fn list(visit: &ConsoleRequest) -> PageResult {
    let request = v1::ListErasuresRequest { limit: 0, cursor: visit.query("cursor").parse().ok() };
    let (frame, found) =
        try_join!(PageLayout::of(visit, "erasures"), visit.call::<rpc::ListErasures>(request))?;
    let v1::ListErasuresAnswer { erasures, next_cursor, passes, .. } = found;
    Ok(ConsoleResponse::page(&ErasureListPage { frame, erasures, next_cursor, passes }))
}

pub(super) async fn show(visit: &ConsoleRequest, name: &str) -> PageResult {
    let request = match name.strip_prefix(WRAPPING_KEY).and_then(|number| number.parse().ok()) {
        Some(wrapping_key) => v1::GetErasureRequest { key: String::new(), wrapping_key },
        None => v1::GetErasureRequest { key: name.to_owned(), wrapping_key: 0 },
    };
    let (frame, found) =
        try_join!(PageLayout::of(visit, "erasures"), visit.call::<rpc::GetErasure>(request))?;
    let (erasure, passes) = (found.erasure.unwrap_or_default(), found.passes);
    Ok(ConsoleResponse::page(&ErasurePage { frame, erasure, passes }))
}

/// Returns the last segment of an erasure's URL, if it has a page.
fn page_name(erasure: &v1::Erasure) -> Option<String> {
    match (erasure.key_id.as_str(), erasure.wrapping_key) {
        ("", 0) => None,
        ("", generation) => Some(format!("{WRAPPING_KEY}{generation}")),
        (key, _) => Some(key.to_owned()),
    }
}

fn subject(erasure: &v1::Erasure) -> String {
    match (erasure.key_id.as_str(), erasure.wrapping_key) {
        ("", 0) => "All that earlier releases purged".to_owned(),
        ("", generation) => format!("Wrapping key {generation}"),
        (key, _) if erasure.versions_below > 0 => {
            format!("The versions below {} of key {key}", erasure.versions_below)
        }
        (key, _) => format!("Key {key}"),
    }
}

fn cause(erasure: &v1::Erasure) -> &'static str {
    match erasure.kind.as_str() {
        "purge" => "Purged",
        "trim" => "Old versions trimmed",
        "restore_window_ended" => "Restore window ended",
        "wrapping_key_retired" => "Retired",
        _ => "Upgraded",
    }
}

fn progress(erasure: &v1::Erasure) -> String {
    let open: Vec<String> = erasure.open.iter().map(u32::to_string).collect();
    let counts = format!("{} of {}", erasure.attested.len(), erasure.attested.len() + open.len());
    if open.is_empty() { counts } else { format!("{counts}; open: node {}", open.join(", ")) }
}

/// Says why `node` has no receipt for an erasure.
fn open_state(erasure: &v1::Erasure, passes: &[v1::ErasurePass], node: &u32) -> String {
    if erasure.removed.contains(node) {
        return "Open: the node was removed and cannot attest. Wipe its disk.".to_owned();
    }
    if erasure.replaced.contains(node) {
        return "Open: the node was replaced before it attested. Wipe its former disk.".to_owned();
    }
    match passes.iter().find(|pass| pass.node == *node) {
        Some(pass) if (1..erasure.log_index).contains(&pass.log_index) => {
            format!("Open: an earlier pass must finish first ({})", pass.text)
        }
        Some(pass) => format!("Open: {}", pass.text),
        None => "Open".to_owned(),
    }
}
