//! The permissions that a change needed, by its name in the audit log and in key histories.

use conclave_core::access::roles::Action;
use conclave_core::machine::command_name::CommandName;
use conclave_formats::Reason;

/// Returns the actions that the change `name` may have needed. It omits those that only an Administrator or an Operator
/// has, because their bindings are never narrowed.
pub fn actions_of(name: &str) -> &'static [Action] {
    use CommandName::*;

    let Some(name) = CommandName::parse(name) else { return &[] };
    match name {
        CreateKey | ImportKey | CreateImportParams | TakeImportParams => &[Action::CreateKey],
        RotateKey => &[Action::RotateKey],
        ImportVersion => &[Action::RotateKey, Action::CreateKey],
        EnableKey | ReinstateObject => &[Action::EnableKey],
        DisableKey | RevokeObject | SetObjectDate | HideObject => &[Action::DisableKey],
        SetVersionEnabled => &[Action::EnableKey, Action::DisableKey],
        ChangeKeys => &[Action::EnableKey, Action::DisableKey, Action::RotateKey],
        UpdateKey | UpdateObject | ActivateObject => &[Action::UpdateKey],
        SetCertificate => &[Action::UpdateKey, Action::CreateKey],
        DeleteKey | DeleteNow | TrimKey => &[Action::DeleteKey],
        CancelDeletion | CancelTrim | ReopenInstance => &[Action::CancelDeletion],
        ReplaceKey => &[Action::DeleteKey, Action::BindRole],
        RestoreKey => &[Action::RestoreKey],
        PurgeKey | DeleteInstance => &[Action::PurgeKey],
        AddAlias | RemoveAlias => &[Action::ManageAliases],
        SetKeyPolicy | SetKeyExpiry | LockKeyExport | SetVersionLimit | SetCacheAge
        | SetMessageFormat | SetPublication | SetRingDefaults => &[Action::SetKeyPolicy],
        ConfigureKey => {
            &[Action::UpdateKey, Action::SetKeyPolicy, Action::DeleteKey, Action::SetApprovalPolicy]
        }
        RegisterResource | UnregisterResource => &[Action::RegisterResource],
        SyncKey => &[Action::SyncKey],
        CreateRing | DeleteRing => &[Action::ManageRings],
        SetInstancePolicy => &[Action::SetInstancePolicy],
        SetApprovalPolicy | AcceptApprovers => &[Action::SetApprovalPolicy],
        CreateGrant | RevokeGrant | PutAccessPolicy | RemoveAccessPolicy | BindRole
        | UnbindRole | SetHomeRing => &[Action::BindRole],
        _ => &[],
    }
}

/// Whether the change `name` can need more than its actions: a binding that is not narrowed, or the rights that it grants.
pub(super) fn needs_whole_binding(name: &str) -> bool {
    let grants = |action: &Action| matches!(action, Action::BindRole | Action::SetApprovalPolicy);
    name == CommandName::DeleteRing.as_str() || actions_of(name).iter().any(grants)
}

/// Whether the change `name` is a vote, for which a role counts and not an action.
pub(super) fn is_vote(name: &str) -> bool {
    matches!(
        CommandName::parse(name),
        Some(CommandName::Approve | CommandName::RejectApproval | CommandName::StopRecovery)
    )
}

/// Whether a change with this outcome had passed the permission check. Programs rely on refusals too, for example on
/// `ALREADY_EXISTS` when they create their key at every start.
pub(super) fn was_permitted(refused: Option<&str>) -> bool {
    let before_permission = [Reason::Unauthenticated, Reason::PermissionDenied, Reason::NotFound];
    refused.is_none_or(|reason| before_permission.iter().all(|it| it.as_str() != reason))
}
