//! The pages below `/console/access`: principals, role bindings and credentials.

pub(super) mod ask;
pub(super) mod bindings;
pub(super) mod credentials;
pub(super) mod grant;
mod navigation;
pub(super) mod principal;
pub(super) mod principals;

pub(super) use navigation::principal_url;

use crate::error::{PageError, PageResult};
use crate::request::ConsoleRequest;

pub(super) async fn show(visit: &ConsoleRequest, path: &[&str]) -> PageResult {
    match path {
        [] => principals::list(visit).await,
        ["new-principal"] => principals::form(visit).await,
        ["principal"] => principal::show(visit).await,
        ["ask"] => ask::form(visit).await,
        ["roles"] => bindings::list(visit).await,
        ["grant"] => grant::form(visit).await,
        ["tokens"] => credentials::list(visit).await,
        _ => Err(PageError::nothing_here().into()),
    }
}
