//! The pages below `/console/keys`.

mod actions;
mod aliases;
mod create;
mod detail;
mod edit;
mod encryption;
mod list;
mod merged_page;
mod public_key;
mod rings;
pub(super) mod selected;
mod signatures;
mod usage_chart;

use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::{Place, UserPermissions, Viewer};
use conclave_proto::{rpc, v1};
use futures::try_join;

pub(super) async fn show(visit: &ConsoleRequest, path: &[&str]) -> PageResult {
    match path {
        [] => list::show(visit).await,
        ["new"] => create::show(visit).await,
        [key] => detail::show(visit, key).await,
        [key, "public-key"] => public_key::show(visit, key).await,
        [key, "sign"] => signatures::show(visit, key).await,
        [key, "encrypt"] => encryption::show(visit, key).await,
        [key, "edit"] => edit::show(visit, key).await,
        [key, "aliases"] => aliases::show(visit, key).await,
        // A browser comes back here from a confirmation.
        [key, action] if actions::find(action).is_ok() => Ok(ConsoleResponse::go(&url_of(key))),
        _ => Err(PageError::nothing_here().into()),
    }
}

pub(super) async fn submit(visit: &ConsoleRequest, path: &[&str]) -> PageResult {
    let form = (path, visit.form("action"));
    visit.caller.set_operation(KeyForm::at(form));
    dispatch(form, visit).await
}

conclave_front::routes! {
    /// The forms for keys. Each has a path, and may have a value of the field that names the pressed button.
    pub enum KeyForm in "console:keys/";
    async fn dispatch(form: (&[&str], &str), visit: &ConsoleRequest) -> PageResult {
        Create as CreateKey: (["new"], _) => create::create(visit).await,
        Verify as Verify: ([key, "sign"], "verify") => signatures::show(visit, key).await,
        Sign as Sign: ([key, "sign"], _) => signatures::show(visit, key).await,
        Decrypt as Decrypt: ([key, "encrypt"], "decrypt") => encryption::show(visit, key).await,
        Encrypt as Encrypt: ([key, "encrypt"], _) => encryption::show(visit, key).await,
        Edit as ConfigureKey: ([key, "edit"], _) => edit::change(visit, key).await,
        AddAlias as AddAlias: ([key, "aliases"], "add") => aliases::add(visit, key).await,
        RemoveAlias as RemoveAlias: ([key, "aliases"], "remove") => aliases::remove(visit, key).await,
        Enable as EnableKey: ([key, code @ "enable"], _) => actions::act(visit, key, code).await,
        Rotate as RotateKey: ([key, code @ "rotate"], _) => actions::act(visit, key, code).await,
        CancelDeletion as CancelDeletion: ([key, code @ "cancel-deletion"], _) => actions::act(visit, key, code).await,
        Restore as RestoreKey: ([key, code @ "restore"], _) => actions::act(visit, key, code).await,
        Disable as DisableKey: ([key, code @ "disable"], _) => actions::act(visit, key, code).await,
        Delete as DeleteKey: ([key, code @ "delete"], _) => actions::act(visit, key, code).await,
        DeleteNow as DeleteNow: ([key, code @ "delete-now"], _) => actions::act(visit, key, code).await,
        Purge as PurgeKey: ([key, code @ "purge"], _) => actions::act(visit, key, code).await,
    } else {
        _ => Err(PageError::nothing_here().into()),
    }
}

fn url_of(key: &str) -> String {
    format!("{ROOT}/keys/{key}")
}

/// Reads what every form about a key needs. To see the form, the user must have one of its `actions`.
async fn load(
    visit: &ConsoleRequest,
    key: &str,
    actions: &[&str],
) -> Result<(PageLayout, v1::Key, UserPermissions), ConsoleError> {
    let scope = v1::ListPermissionsRequest { scope: format!("key:{key}") };
    let (viewer, found, permitted) = try_join!(
        Viewer::of(visit),
        visit.call::<rpc::GetKey>(v1::GetKeyRequest { key: key.to_owned() }),
        visit.call::<rpc::ListPermissions>(scope),
    )?;
    let key = found.key.unwrap_or_default();
    let may = viewer.permissions(&permitted, Place::of_key(&key));
    // The node refuses a submission itself, with the role that it needs.
    let is_offered = visit.is_change() || actions.iter().any(|action| may.has(action));
    Ok((PageLayout::new(visit, &viewer, "/keys").only_if(is_offered)?, key, may))
}
