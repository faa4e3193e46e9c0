//! The console's pages, one module each, and the routing of URLs to them.

mod access;
mod approvals;
mod audit;
mod cluster;
mod instances;
mod key;
mod key_actions;
mod keys;
pub(crate) mod not_ready;
mod overview;
mod recent_uses;
mod upcoming;

use crate::error::{ConsoleError, PageError};
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::session;

pub(crate) async fn answer(visit: &ConsoleRequest) -> Result<ConsoleResponse, ConsoleError> {
    let path: Vec<&str> = visit.path.iter().map(String::as_str).collect();
    if visit.is_change() {
        visit.check_origin()?;
    }
    match (visit.is_change(), &path[..]) {
        (false, ["sign-in"]) => return session::page(visit).await,
        (true, ["sign-in"]) => return session::sign_in(visit).await,
        // A client certificate alone is not enough: any site could make the browser present it (CSRF).
        _ if visit.session.is_none() => return Err(ConsoleError::Session),
        (true, _) => visit.check_session()?,
        _ => {}
    }
    match (visit.is_change(), &path[..]) {
        (true, ["sign-out"]) => session::sign_out(visit).await,
        (false, []) => overview::show(visit).await,
        (false, ["keys"]) => keys::list(visit).await,
        (false, ["keys", "new"]) => keys::new(visit).await,
        (true, ["keys", "new"]) => keys::create(visit).await,
        (false, ["keys", key]) => key::show(visit, key).await,
        (false, ["keys", key, deed]) => key_actions::ask(visit, key, deed).await,
        (true, ["keys", key, deed]) => key_actions::act(visit, key, deed).await,
        (false, ["approvals"]) => approvals::list(visit).await,
        (false, ["approvals", id]) => approvals::show(visit, id).await,
        (true, ["approvals", id]) => approvals::decide(visit, id).await,
        (false, ["instances"]) => instances::list(visit).await,
        (false, ["instances", name]) => instances::show(visit, name).await,
        (false, ["access"]) => access::show(visit).await,
        (true, ["access"]) => access::change(visit).await,
        (false, ["audit"]) => audit::show(visit).await,
        (false, ["audit", "records.jsonl"]) => audit::export(visit).await,
        (false, ["cluster"]) => cluster::show(visit).await,
        (false, ["cluster", "seal"]) => cluster::ask(visit).await,
        (true, ["cluster", "seal"]) => cluster::seal(visit).await,
        _ => Err(PageError::nothing_here().into()),
    }
}

/// Maps "forbidden" and "not found" to a default value, so a page omits the parts that the user may not see.
fn if_permitted<T: Default>(found: Result<T, ConsoleError>) -> Result<T, ConsoleError> {
    match found {
        Err(ConsoleError::Refused(refused)) if refused.hides() => Ok(T::default()),
        found => found,
    }
}
