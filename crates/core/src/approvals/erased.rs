//! Decides which approval requests are erased with their key.

use super::{ApprovalRecord, ApprovalState};
use crate::access::grant::Scope;
use crate::machine::command::{Command, SetKeyPolicy};
use crate::state::State;

/// Whether an approval request goes with its key: it holds the key's material or metadata, or is dropped history.
pub(crate) fn is_erased(state: &State<'_>, request: &ApprovalRecord) -> bool {
    let command = request.command();
    let key = match (command.key(), request.scope) {
        (Some(key), _) | (None, Scope::Key(key)) => key,
        (None, _) => return false,
    };
    let version = match &command {
        Command::CreateKey(it) => Some(it.first_version()),
        Command::RotateKey(it) => Some(it.version),
        _ => None,
    };
    let Some(tombstone) = state.tombstone(key.0) else {
        let holder = version.and_then(|version| Some((version, state.key(key)?)));
        return holder
            .is_some_and(|(version, key)| key.is_erased() || version < key.transit().erased_below);
    };
    let has_metadata = matches!(
        command,
        Command::UpdateKey(_)
            | Command::PutAccessDocument(_)
            | Command::SetKeyPolicy(SetKeyPolicy { extras: Some(_), .. })
            | Command::SetAlias(_)
            | Command::UpdateObject(_)
            | Command::SetCertificate(_)
            | Command::RegisterResource(_)
            | Command::UnregisterResource(_)
    ) || matches!(&command, Command::ConfigureKey(configure) if configure.metadata().is_some());
    let is_the_purge = request.state == ApprovalState::Executed { index: tombstone.index };
    version.is_some() || has_metadata || (tombstone.drops_history() && !is_the_purge)
}
