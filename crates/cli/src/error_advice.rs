//! Translates the next-step advice in errors into command-line terms.
//!
//! Nodes and the SDK put API names in backticks: a call (`EnableKey`) or a setting (`timeout`). This module replaces
//! each name with the equivalent command or option.

/// API names, each with the equivalent command or option.
const CLI_EQUIVALENTS: [(&str, &str); 45] = [
    ("AcceptApprovers", "conclave policy accept SCOPE NAME"),
    ("AcceptTime", "conclave operator accept-time"),
    ("AddCredential", "conclave principal credential add"),
    ("Approve", "conclave approval approve"),
    ("BindRole", "conclave role bind ROLE --principal NAME --scope SCOPE"),
    ("CancelDeletion", "conclave key cancel-deletion KEY"),
    ("ChangeMember", "conclave operator members promote NODE"),
    ("ConfirmRestore", "conclave operator confirm-restore"),
    ("CreateImportParams", "conclave key import-params --out FILE"),
    ("DeleteKey", "conclave key delete KEY"),
    ("DeleteNow", "conclave key delete-now KEY"),
    ("Drill", "conclave operator drill"),
    ("EnableKey", "conclave key enable KEY"),
    ("ExportKey", "conclave key export KEY --out FILE"),
    ("GetImpact", "conclave key impact KEY"),
    ("ImportKey", "conclave key import"),
    ("Init", "conclave operator init"),
    ("InviteMember", "conclave operator members add NODE --token-out FILE"),
    ("ListApprovalPolicies", "conclave policy list"),
    ("ListInstances", "conclave instance list"),
    ("ListSubscriptions", "conclave notify list"),
    ("ListUnacceptedApprovers", "conclave policy unaccepted SCOPE"),
    ("PurgeKey", "conclave key purge KEY"),
    ("ReopenInstance", "conclave instance reopen NAME"),
    ("RestoreKey", "conclave key restore KEY"),
    ("RotateKey", "conclave key rotate KEY"),
    ("ScheduleBackups", "conclave operator snapshot schedule --to DIR"),
    ("SetVersionEnabled", "conclave key version-enable KEY VERSION"),
    ("Status", "conclave status"),
    ("StopRecovery", "conclave operator recover stop"),
    ("SubmitShare", "conclave operator unseal"),
    ("addrs", "--addr or CONCLAVE_ADDR"),
    ("approval_reason", "--reason"),
    ("ca_cert", "--ca-cert or CONCLAVE_CA_CERT; after `conclave dev` run: . conclave-dev/env"),
    ("client_cert", "--client-cert"),
    ("client_key", "--client-key"),
    ("exportable", "--exportable"),
    ("force", "--force"),
    ("instance", "--instance or CONCLAVE_INSTANCE"),
    ("into", "--into KEY"),
    ("request_id", "--request-id"),
    ("signature", "--sign-key FILE"),
    ("timeout", "--timeout"),
    ("token_file", "--token-file"),
    ("usage_limit", "conclave key policy KEY --max-uses N"),
];

/// Replaces the API names in advice from a node or the SDK with the equivalent commands and options.
pub fn with_cli_names(advice: &str) -> String {
    let mut parts = advice.split('`');
    let mut text = parts.next().unwrap_or_default().to_owned();
    while let Some(name) = parts.next() {
        match CLI_EQUIVALENTS.iter().find(|(known, _)| *known == name) {
            Some((_, words)) => text.push_str(words),
            None => text.push_str(&format!("`{name}`")),
        }
        text.push_str(parts.next().unwrap_or_default());
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_the_api_become_commands_and_options() {
        for (advice, expected) in [
            ("wait", "wait"),
            ("enable it: `EnableKey`", "enable it: conclave key enable KEY"),
            ("delete with `force`, or wait", "delete with --force, or wait"),
            ("`Status`, then `Unheard`", "conclave status, then `Unheard`"),
        ] {
            assert_eq!(with_cli_names(advice), expected);
        }
    }
}
