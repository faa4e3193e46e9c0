//! Presents the parts of a manifest in the order in which people should read them.

use super::marks;
use crate::access::model::BindingRecord;
use crate::approvals::description::{self, NameResolver, parts::NewNames};
use crate::approvals::removal;
use crate::machine::command::{BindRole, Command, CommandKind};
use crate::state::State;

crate::named_enum::named_enum! {
    /// What a part means for its reviewers. The most important kind sorts first.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub enum ChangeKind;
    /// The name in the API.
    pub const fn name;

    /// It gives back access that was revoked.
    UndoesStop = 0 => "undoes-stop",
    /// It cannot be undone.
    Irreversible = 1 => "irreversible",
    /// It lets somebody log in, use or manage keys, or learn about them.
    NewAccess = 2 => "new-access",
    /// It changes an approval policy.
    Policy = 3 => "policy",
    /// It takes access away.
    RemovedAccess = 4 => "removed-access",
    /// Anything else.
    Setting = 5 => "setting",
}

/// One part, for its reviewers.
pub struct ReviewedPart {
    /// Its position among the parts.
    pub position: usize,
    /// Its kind.
    pub kind: ChangeKind,
    /// What it does.
    pub description: String,
    /// The revocation that it undoes, what cannot be undone, and the binding that it replaces.
    pub warning: Option<String>,
}

/// Describes `parts`. Without `now_ms`, they will not run on `state`, and so get no warnings.
pub fn review(
    parts: &[Command],
    state: &State<'_>,
    now_ms: Option<u64>,
    names: &dyn NameResolver,
) -> Vec<ReviewedPart> {
    let names = NewNames::of(parts, names);
    let reviewed = |(position, part): (usize, &Command)| {
        let (kind, warning) = if let Some(mark) = now_ms.and_then(|_| marks::undone_by(state, part))
        {
            let (by, at) = (names.principal(mark.by), names.time(mark.at_ms));
            (ChangeKind::UndoesStop, Some(format!("This was revoked by {by} at {at}.")))
        } else if let Some(effects) =
            now_ms.and_then(|at| description::irreversible_effects(part, state, at, &names))
        {
            (ChangeKind::Irreversible, Some(effects))
        } else {
            (kind(state, part), None)
        };
        let replaced = now_ms.and_then(|_| replaced_binding(state, part));
        let replaced =
            replaced.map(|former| format!("It replaces this: {}.", names.describe(&former)));
        let warning = warning.into_iter().chain(replaced).reduce(|all, next| all + " " + &next);
        ReviewedPart { position, kind, description: names.describe(part), warning }
    };

    let mut all: Vec<_> = parts.iter().enumerate().map(reviewed).collect();
    all.sort_by_key(|part| part.kind);
    all
}

/// Returns the command that would restore the binding which `part` replaces.
fn replaced_binding(state: &State<'_>, part: &Command) -> Option<Command> {
    let Command::BindRole(bind) = part else { return None };
    let BindingRecord { until_ms, restriction, .. } = state.binding(&bind.grant)?;
    Some(Command::BindRole(BindRole { until_ms, restriction, ..bind.clone() }))
}

/// A part counts as new access unless it is known to give none.
fn kind(state: &State<'_>, part: &Command) -> ChangeKind {
    use CommandKind::*;
    const SETTINGS: [CommandKind; 15] = [
        CreateInstance,
        CreateKey,
        CreatePrincipal,
        CreateRing,
        LockKeyExport,
        RemoveSubscription,
        ScheduleBackups,
        SetAlias,
        SetInstancePolicy,
        SetKeyExpiry,
        SetKeyPolicy,
        SetMail,
        SetMessageFormat,
        SetQuota,
        SetVersionLimit,
    ];

    let is_setting = SETTINGS.contains(&part.kind())
        || matches!(part, Command::UpdateKey(update) if update.ring.is_none())
        || matches!(part, Command::SetCacheAge(set) if set.max_age_s == 0)
        || matches!(part, Command::SetRingDefaults(set) if set.defaults.max_cache_age_s.is_none())
        || matches!(part, Command::SetPublication(set) if set.public_jwks != Some(true));

    if removal::takes_away(state, part) || part.is_stop() {
        ChangeKind::RemovedAccess
    } else if part.kind() == SetApprovalPolicy {
        ChangeKind::Policy
    } else if is_setting {
        ChangeKind::Setting
    } else {
        ChangeKind::NewAccess
    }
}
