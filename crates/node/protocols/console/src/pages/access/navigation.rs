//! The ways between the access pages: to a principal, to the rows of a search and of the next page, and back from a form.

use crate::display::query_string;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};

/// Number of rows per page.
const PAGE: usize = 100;

/// Returns the URL of a principal's page. The name is in the query, because a browser would resolve `..` in a path.
pub(in crate::pages) fn principal_url(name: &str) -> String {
    format!("{ROOT}/access/principal?{}", query_string(&[("principal", name)]))
}

/// Whether `text` has each word of a search, in any case.
pub(super) fn has_words(text: &str, search: &str) -> bool {
    let text = text.to_lowercase();
    search.to_lowercase().split_whitespace().all(|word| text.contains(word))
}

/// Returns the rows of the requested page, and the URL of the next page.
pub(super) fn page_of<T>(visit: &ConsoleRequest, rows: Vec<T>) -> (Vec<T>, Option<String>) {
    let start: usize = visit.query("skip").parse().unwrap_or(0);
    let end = start.saturating_add(PAGE);
    let next = (rows.len() > end).then(|| visit.url_with(&[("skip", &end.to_string())]));
    (rows.into_iter().skip(start).take(PAGE).collect(), next)
}

/// Redirects to the page that has the button of a form.
pub(super) fn back(visit: &ConsoleRequest) -> ConsoleResponse {
    ConsoleResponse::go(visit.back().unwrap_or(ROOT))
}
