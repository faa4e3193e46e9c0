//! The buttons that change a key's state.

use super::url_of;
use crate::error::{ConsoleError, PageError, PageResult};
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::UserPermissions;
use conclave_proto::{rpc, v1};

/// A lifecycle action on a key that the console offers, such as rotate or disable.
pub(super) struct KeyActionSpec {
    kind: Kind,
    /// The action's segment in the URL path.
    pub(super) code: &'static str,
    /// The button label.
    pub(super) title: &'static str,
    /// The permission that the user needs for this action.
    action: &'static str,
    /// The lifecycle transition that the key's state must allow.
    allowed: &'static str,
    /// Whether the action cuts off the key's users.
    pub(super) is_dangerous: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Enable,
    Rotate,
    CancelDeletion,
    Restore,
    Disable,
    Delete,
    DeleteNow,
    Purge,
}

const KEY_ACTIONS: [KeyActionSpec; 8] = [
    KeyActionSpec {
        kind: Kind::Enable,
        code: "enable",
        title: "Enable",
        action: "EnableKey",
        allowed: "Enable",
        is_dangerous: false,
    },
    KeyActionSpec {
        kind: Kind::Rotate,
        code: "rotate",
        title: "Rotate",
        action: "RotateKey",
        allowed: "Rotate",
        is_dangerous: false,
    },
    KeyActionSpec {
        kind: Kind::CancelDeletion,
        code: "cancel-deletion",
        title: "Cancel deletion",
        action: "CancelDeletion",
        allowed: "CancelDeletion",
        is_dangerous: false,
    },
    KeyActionSpec {
        kind: Kind::Restore,
        code: "restore",
        title: "Restore",
        action: "RestoreKey",
        allowed: "Restore",
        is_dangerous: false,
    },
    KeyActionSpec {
        kind: Kind::Disable,
        code: "disable",
        title: "Disable",
        action: "DisableKey",
        allowed: "Disable",
        is_dangerous: true,
    },
    KeyActionSpec {
        kind: Kind::Delete,
        code: "delete",
        title: "Request deletion",
        action: "DeleteKey",
        allowed: "Delete",
        is_dangerous: true,
    },
    KeyActionSpec {
        kind: Kind::DeleteNow,
        code: "delete-now",
        title: "Delete immediately",
        action: "DeleteKey",
        allowed: "DeleteNow",
        is_dangerous: true,
    },
    KeyActionSpec {
        kind: Kind::Purge,
        code: "purge",
        title: "Purge",
        action: "PurgeKey",
        allowed: "Purge",
        is_dangerous: true,
    },
];

/// Returns the actions that the user may perform or request in the key's current state.
/// `allowed` is what that state allows, or `None` if the user may not read the key, and so can at most purge it.
pub(super) fn choices(
    may: &UserPermissions,
    allowed: Option<&[String]>,
) -> Vec<&'static KeyActionSpec> {
    let is_possible = |spec: &&KeyActionSpec| {
        let is_allowed = |all: &[String]| all.iter().any(|it| it == spec.allowed);
        may.has(spec.action) && allowed.map_or(spec.kind == Kind::Purge, is_allowed)
    };
    KEY_ACTIONS.iter().filter(is_possible).collect()
}

pub(super) fn find(code: &str) -> Result<&'static KeyActionSpec, ConsoleError> {
    let found = KEY_ACTIONS.iter().find(|spec| spec.code == code);
    found.ok_or_else(|| PageError::nothing_here().into())
}

pub(super) async fn act(visit: &ConsoleRequest, key: &str, code: &str) -> PageResult {
    let spec = find(code)?;
    let named = || v1::KeyRequest { key: key.to_owned(), ..Default::default() };
    let answer = match spec.kind {
        Kind::Enable => visit.change::<rpc::EnableKey>(named()).await?,
        Kind::Rotate => visit.change::<rpc::RotateKey>(named()).await?,
        Kind::CancelDeletion => visit.change::<rpc::CancelDeletion>(named()).await?,
        Kind::Restore => visit.change::<rpc::RestoreKey>(named()).await?,
        Kind::Disable => visit.change::<rpc::DisableKey>(named()).await?,
        Kind::DeleteNow => visit.change::<rpc::DeleteNow>(named()).await?,
        Kind::Purge => visit.change::<rpc::PurgeKey>(named()).await?,
        Kind::Delete => {
            let (key, force) = (key.to_owned(), visit.ticked("force"));
            let request = v1::DeleteKeyRequest { key, force, ..Default::default() };
            visit.change::<rpc::DeleteKey>(request).await?
        }
    };
    Ok(after_change(visit, &answer.key_id).await)
}

/// Redirects to the page of a key. If the key is gone or the user may not read it, redirects to its erasure, or else to the
/// overview.
pub(super) async fn after_change(visit: &ConsoleRequest, id: &str) -> ConsoleResponse {
    let erasure = v1::GetErasureRequest { key: id.to_owned(), wrapping_key: 0 };

    ConsoleResponse::go(&if !matches!(visit.find_key(id).await, Ok(None)) {
        url_of(id)
    } else if matches!(visit.find::<rpc::GetErasure>(erasure).await, Ok(Some(_))) {
        format!("{ROOT}/erasures/{id}")
    } else {
        ROOT.to_owned()
    })
}
