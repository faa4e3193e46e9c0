//! Translates the next-step advice in errors into command-line terms.
//!
//! Nodes and the SDK put API names in backticks: a call (`EnableKey`) or a setting (`timeout`). This module replaces
//! each name with the equivalent command or option.

/// API names, each with the equivalent command or option.
const CLI_EQUIVALENTS: &[(&str, &str)] = &[
    ("AcceptApprovers", "conclave policy accept SCOPE PRINCIPAL"),
    ("AcceptTime", "conclave operator accept-time"),
    ("AddCredential", "conclave principal credential add"),
    ("AddIssuer", "conclave issuer add"),
    ("Approve", "conclave approval approve"),
    ("BindRole", "conclave role bind ROLE --principal PRINCIPAL --scope SCOPE"),
    ("CancelDeletion", "conclave key cancel-deletion KEY"),
    ("ChangeMember", "conclave operator members promote NODE"),
    ("ConfirmRestore", "conclave operator confirm-restore"),
    ("CreateCsr", "conclave key csr KEY --subject SUBJECT"),
    ("CreateImportParams", "conclave key import-params --out FILE"),
    ("CreateKey", "conclave key create NAME"),
    ("DeleteKey", "conclave key delete KEY"),
    ("DeleteNow", "conclave key delete-now KEY"),
    ("Drill", "conclave operator drill"),
    ("EndOffsiteBackups", "conclave operator snapshot end-offsite"),
    ("EnableKey", "conclave key enable KEY"),
    ("ExportKey", "conclave key export KEY --out FILE"),
    ("ListErasures", "conclave erasure list"),
    ("GetKey", "conclave key show KEY"),
    ("GetInstance", "conclave instance show INSTANCE"),
    ("GetImpact", "conclave key impact KEY"),
    ("ImportKey", "conclave key import"),
    ("ImportPublicKey", "conclave key import NAME --public-key-file FILE"),
    ("Init", "conclave operator init"),
    ("InviteMember", "conclave operator members add NODE --token-out FILE"),
    ("ListApprovalPolicies", "conclave policy list"),
    ("ListInstances", "conclave instance list"),
    ("ListSubscriptions", "conclave notify list"),
    ("ListUnacceptedApprovers", "conclave policy list --unaccepted SCOPE"),
    ("PurgeKey", "conclave key purge KEY"),
    ("RemoveAccessPolicy", "conclave role unbind aws-policy:ID --key KEY"),
    ("ReopenInstance", "conclave instance reopen INSTANCE"),
    ("RestoreKey", "conclave key restore KEY"),
    ("ResumePrincipal", "conclave principal resume PRINCIPAL"),
    ("RevokeCredential", "conclave principal credential revoke CREDENTIAL"),
    ("RevokeGrant", "conclave role unbind aws-grant:ID --key KEY"),
    ("RotateKey", "conclave key rotate KEY"),
    ("ScheduleBackups", "conclave operator snapshot schedule --to /var/lib/conclave/backups"),
    ("SetHomeRing", "conclave principal update PRINCIPAL --home-ring RING"),
    ("SetKeyExpiry", "conclave key update KEY --expires DATE"),
    ("SetPublication", "conclave key update KEY --publish-ahead off"),
    ("SetSite", "conclave operator members site NODE NAME"),
    ("SetCacheAge", "conclave key update KEY --max-cache-age 5m"),
    ("UpdateObject", "conclave kmip reinstate KEY"),
    ("SetQuota", "conclave instance update INSTANCE --calls-per-second N"),
    ("SetVersionEnabled", "conclave key version enable KEY VERSION"),
    ("SetVersionLimit", "conclave key update KEY --max-versions N"),
    ("Status", "conclave status"),
    ("StopRecovery", "conclave operator recover stop"),
    ("SubmitShare", "conclave operator unseal"),
    ("addrs", "--addr or CONCLAVE_ADDR"),
    ("algorithm", "--algorithm"),
    ("approval_reason", "--reason"),
    (
        "ca_cert",
        "--ca-cert or CONCLAVE_CA_CERT, or save a profile with `conclave login`; after `conclave dev` run: . conclave-dev/env",
    ),
    ("client_cert", "--client-cert"),
    ("client_key", "--client-key"),
    ("exportable", "--exportable"),
    ("force", "--force"),
    ("digest", "--digest"),
    ("hash", "--hash"),
    ("salt_length", "--salt-length"),
    ("alternative_names", "--san"),
    ("template", "--template"),
    ("typ", "--typ"),
    ("jwt_algorithm", "--jwt-algorithm"),
    ("publish_ahead_s", "--publish-ahead"),
    ("label", "--label"),
    ("version", "--version"),
    ("instance", "--instance or CONCLAVE_INSTANCE"),
    ("into", "--into KEY"),
    ("literal", "--literal"),
    ("request_id", "--request-id"),
    ("signature", "--sign-key FILE"),
    ("timeout", "--timeout"),
    ("token_file", "--token-file"),
    ("TrimKey", "conclave key trim KEY --cancel"),
    ("trim_below", "conclave key trim KEY --below N"),
    ("min_version", "conclave key update KEY --min-version N"),
    ("usage_limit", "conclave key update KEY --max-uses N"),
    ("allow_failing_nodes", "--allow-failing-nodes"),
];

/// Replaces the API names in advice from a node or the SDK with the equivalent commands and options.
pub fn with_cli_names(advice: &str) -> String {
    translate(advice, &|_| None)
}

/// Like [`with_cli_names`], and replaces each placeholder, such as `KEY`, for which `value` returns a string.
pub fn translate(advice: &str, value: &dyn Fn(&str) -> Option<String>) -> String {
    let mut parts = advice.split('`');
    let mut text = parts.next().unwrap_or_default().to_owned();
    while let Some(name) = parts.next() {
        match CLI_EQUIVALENTS.iter().find(|(known, _)| *known == name) {
            Some((_, words)) => {
                let filled =
                    words.split(' ').map(|word| value(word).unwrap_or_else(|| word.to_owned()));
                text.push_str(&filled.collect::<Vec<_>>().join(" "));
            }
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
