//! The query parameters of each list and export. People edit these URLs, and must not take a whole list for a filtered one.

use crate::error::PageError;
use crate::request::ConsoleRequest;
use conclave_front::list_params::check_query;

/// The parameters that give the start of a page as a number.
const POSITIONS: [&str; 3] = ["before", "cursor", "skip"];

/// Refuses a parameter that the list at `path` would ignore.
pub(super) fn check(visit: &ConsoleRequest, path: &[&str]) -> Result<(), PageError> {
    let supported: &[&str] = match path {
        ["keys"] => &["search", "text", "state", "instance", "ring", "order", "counted", "after"],
        ["audit"] | ["audit", "records.jsonl" | "records.csv"] => &[
            "instance",
            "who",
            "key",
            "action",
            "outcome",
            "credential",
            "subject",
            "request",
            "from",
            "until",
            "before",
        ],
        ["audit", "report.html" | "report.json"] => &["instance", "from", "until"],
        ["access"] | ["access", "roles" | "tokens"] => &["search", "skip"],
        ["approvals"] => &["state", "requester", "instance", "key", "after"],
        ["policies"] => &["after"],
        ["erasures"] => &["key", "cursor"],
        ["instances"] => &[],
        _ => return Ok(()),
    };
    // The list of keys has one `key` for each that is selected.
    let is_checked = |pair: &&str| path != ["keys"] || !pair.starts_with("key=");
    let query: Vec<_> = visit.raw_query().split('&').filter(is_checked).collect();
    check_query(&query.join("&"), supported)
        .map_err(|error| PageError::field(&format!("{error}.")))?;

    for name in POSITIONS {
        let given = visit.query(name);
        if !given.is_empty() && given.parse::<u64>().is_err() {
            return Err(PageError::field(&format!(
                "{name}: this must be a number; remove it to see the first page."
            )));
        }
    }
    Ok(())
}
