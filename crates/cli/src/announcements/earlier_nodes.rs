//! Fixed warnings for a cluster with nodes of release 0.2.0, which make every change without reporting its consequences.

use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::{confirm, output};
use crate::options::typed::TypedCommand;

const UNCHECKED: &str = "Until all nodes are upgraded, nothing checks whether this locks out you, the last Administrator, \
                         Manager or Operator, or the approvers of a policy.";
const REVOKED: &str = "A revoked credential can never be used again.";
const PERMANENT: &str = "This cannot be undone.";

/// The roles of which a cluster must keep a holder.
const ESSENTIAL_ROLES: [&str; 3] = ["Administrator", "Manager", "Operator"];

pub(super) async fn announce(
    command: &TypedCommand<'_>,
    globals: &GlobalArgs,
) -> Result<(), CliError> {
    let warnings = warnings(command, globals.yes);
    if warnings.is_empty() {
        return Ok(());
    }

    // The command itself will report a faulty option.
    let Ok(client) = globals.client_in("") else { return Ok(()) };
    if !confirm::has_earlier_nodes(&client).await {
        return Ok(());
    }

    let asks = !globals.yes && of_asked(command).is_none();
    confirm::announce(&warnings, !asks).await?;
    if asks && output::can_prompt() {
        confirm::note_announced();
    }
    Ok(())
}

/// Returns the warnings that the command would otherwise lack.
pub(crate) fn warnings(command: &TypedCommand<'_>, yes: bool) -> Vec<String> {
    let skipped = of_asked(command).filter(|_| yes);
    of_unasked(command).iter().copied().chain(skipped).map(str::to_owned).collect()
}

/// Returns the warnings of a command that relies on the node for its question.
fn of_unasked(command: &TypedCommand<'_>) -> &'static [&'static str] {
    let is_essential =
        |role: &str| ESSENTIAL_ROLES.iter().any(|name| name.eq_ignore_ascii_case(role));

    match command.name.as_str() {
        "principal disable" => &["A disabled principal can never be enabled again.", UNCHECKED],
        "token revoke" | "access-key revoke" => &[REVOKED, UNCHECKED],
        "principal suspend"
        | "principal group remove"
        | "principal credential revoke"
        | "issuer remove" => &[UNCHECKED],
        "principal update" if command.has("remove_group") => &[UNCHECKED],
        "role unbind" | "role revoke" if command.text("role").is_some_and(is_essential) => {
            &[UNCHECKED]
        }
        "key-ring delete" => &["Any role bindings of the key ring will be removed."],
        "key update" | "key policy" if command.has("expires") => {
            &["Once a key has expired, it can never encrypt or sign again."]
        }
        // clap names the group of the deletion options after their struct.
        "key update" | "key policy" | "instance update" | "instance policy"
            if command.has("DeletionWindowArgs") =>
        {
            &["If this weakens the deletion policy, deletions become permanent sooner."]
        }
        _ => &[],
    }
}

/// Returns the warning of a command whose own question `--yes` skips.
fn of_asked(command: &TypedCommand<'_>) -> Option<&'static str> {
    let is_on_keys = command.has("existing_keys")
        || command.text("scope").is_some_and(|scope| scope.starts_with("key:"));

    Some(match command.name.as_str() {
        "key delete" | "key delete-now" | "key purge" => {
            "Once the key is erased, its data can never be decrypted again."
        }
        "instance close" | "instance delete" => {
            "Once the instance's keys are purged, their data can never be decrypted again."
        }
        "key update" | "key policy" if command.has("dual_auth") || command.has("lock_export") => {
            PERMANENT
        }
        "policy set" if is_on_keys => "The approval policy of a key can never be removed.",
        "operator rekey start" => {
            "Once the new shares are verified, the current ones stop working."
        }
        "operator auto-unseal disable" => "Every node will erase its stored keys.",
        "operator accept-time"
        | "operator confirm-restore"
        | "operator members remove"
        | "operator revoke-certificate" => PERMANENT,
        _ => return None,
    })
}
