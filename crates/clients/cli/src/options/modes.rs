//! Options that a command uses in only some of its modes. Scripts may pass them, so they cannot be usage errors.

use super::typed::TypedCommand;
use Condition::{LocalBackup, OtherVerb, With, Without};

/// Options that have no effect under a condition. Arguments are named by their clap IDs.
pub struct Mode {
    /// The commands that have this mode.
    pub commands: &'static [&'static str],
    condition: Condition,
    ignored: &'static [&'static str],
    /// Continues the sentence "--option has no effect".
    explanation: &'static str,
}

enum Condition {
    /// One of these arguments is typed.
    With(&'static [&'static str]),
    /// None of these arguments is typed.
    Without(&'static [&'static str]),
    /// The argument `verb` has another value than this.
    OtherVerb(&'static str),
    /// The backup is not in a bucket.
    LocalBackup,
}

const BUCKET_OPTIONS: &[&str] =
    &["identity", "s3_endpoint", "s3_region", "s3_url_style", "s3_credentials_file", "s3_ca_cert"];
/// The options of a bucket without `--identity`.
const STORAGE_OPTIONS: &[&str] = BUCKET_OPTIONS.split_at(1).1;

/// All modes in which a command ignores an option.
pub const MODES: &[Mode] = &[
    Mode {
        commands: &["key disable", "key enable", "key rotate"],
        condition: Without(&["key"]),
        ignored: &["request_id"],
        explanation: "on several keys, because each key has its own request",
    },
    Mode {
        commands: &["key import"],
        condition: Without(&["key_file"]),
        ignored: &["passphrase_file"],
        explanation: "without --key-file",
    },
    Mode {
        commands: &["data-key"],
        condition: Without(&["algorithm"]),
        ignored: &["public_out"],
        explanation: "without --algorithm: only a key pair has a public key",
    },
    Mode {
        commands: &["operator confirm-restore"],
        condition: With(&["apply_ledger"]),
        ignored: &["request_id"],
        explanation: "with --apply-ledger, which is safe to repeat",
    },
    Mode {
        commands: &["instance floor"],
        condition: Without(&["duration"]),
        ignored: &["request_id"],
        explanation: "when the floor is only shown",
    },
    Mode {
        commands: &["principal create"],
        condition: Without(&["roles", "home_ring"]),
        ignored: &["instance"],
        explanation: "without --role or --home-ring; to create a service of the instance, name it INSTANCE/NAME",
    },
    Mode {
        commands: &["principal update"],
        condition: Without(&["home_ring", "no_home_ring"]),
        ignored: &["instance"],
        explanation: "unless the home ring changes; name a service INSTANCE/NAME",
    },
    Mode {
        commands: &["token list"],
        condition: Without(&["access_keys", "principal"]),
        ignored: &["instance"],
        explanation: "without a principal or --access-keys",
    },
    Mode {
        commands: &["erasure list"],
        condition: With(&["node_keys"]),
        ignored: &["instance"],
        explanation: "with --node-keys",
    },
    Mode {
        commands: &["erasure show"],
        condition: With(&["wrapping_key"]),
        ignored: &["instance"],
        explanation: "with --wrapping-key",
    },
    Mode {
        commands: &["manifest"],
        condition: OtherVerb("apply"),
        ignored: &["first_step", "reason", "request_id"],
        explanation: "in export and diff, which change nothing",
    },
    Mode {
        commands: &["operator init"],
        condition: With(&["identity"]),
        ignored: &["client_cert", "client_key"],
        explanation: "with --identity, which issues an operator certificate in memory",
    },
    Mode {
        commands: &["operator snapshot verify"],
        condition: LocalBackup,
        ignored: BUCKET_OPTIONS,
        explanation: "on a local backup; name an off-site backup as s3://BUCKET/PREFIX",
    },
    Mode {
        commands: &["operator snapshot schedule"],
        condition: Without(&["to", "off", "every", "keep"]),
        ignored: &["request_id"],
        explanation: "when the schedule is only shown",
    },
    Mode {
        commands: &["operator drill"],
        condition: Without(&["bucket"]),
        ignored: STORAGE_OPTIONS,
        explanation: "without --bucket: no off-site backup is restored",
    },
    Mode {
        commands: &["operator drill"],
        condition: Without(&["bucket", "share_file"]),
        ignored: &["identity"],
        explanation: "without --bucket or --share-file: there is nothing to decrypt",
    },
    Mode {
        commands: &["operator drill"],
        condition: Without(&["without_site", "bucket"]),
        ignored: &["request_id"],
        explanation: "when a share signs the request",
    },
    Mode {
        commands: &["operator members add"],
        condition: With(&["member"]),
        ignored: &["witness"],
        explanation: "with --member: a node that is admitted again keeps its kind",
    },
    Mode {
        commands: &["operator rekey cancel", "operator rotate-wrapping-key cancel"],
        condition: Without(&["by_approval"]),
        ignored: &["request_id"],
        explanation: "when a share signs the request",
    },
    Mode {
        commands: &["operator recover stop"],
        condition: With(&["with_share", "share_files"]),
        ignored: &["request_id"],
        explanation: "when a share signs the request",
    },
    Mode {
        commands: &["operator recover start"],
        condition: With(&["admin", "approval", "for_instance"]),
        ignored: &["instance"],
        explanation: "with --admin, --approval or --for-instance",
    },
    Mode {
        commands: &["login"],
        condition: With(&["list", "switch", "logout", "remove"]),
        ignored: &["addr", "ca_cert", "token_file", "client_cert", "client_key"],
        explanation: "on saved profiles, which are selected by name",
    },
    Mode {
        commands: &["login"],
        condition: With(&["list", "switch", "remove"]),
        ignored: &["profile"],
        explanation: "with --list, --switch or --remove",
    },
    Mode {
        commands: &["login"],
        condition: With(&["ca_fingerprint"]),
        ignored: &["ca_cert"],
        explanation: "with --ca-fingerprint",
    },
    Mode {
        commands: &["bench"],
        condition: With(&["dir"]),
        ignored: &["addr", "ca_cert", "token_file", "profile"],
        explanation: "with --dir, which names the cluster and its credentials",
    },
    Mode {
        commands: &["bench"],
        condition: With(&["compare"]),
        ignored: &["addr", "ca_cert", "token_file", "profile"],
        explanation: "with --compare, which starts its own clusters",
    },
    Mode {
        commands: &["bench"],
        condition: With(&["keys"]),
        ignored: &["warm_up"],
        explanation: "with --keys",
    },
];

impl Mode {
    /// Returns the IDs of the arguments that each command of this mode must have.
    pub fn arguments(&self) -> Vec<&'static str> {
        match self.condition {
            With(ids) | Without(ids) => [self.ignored, ids].concat(),
            OtherVerb(_) => [self.ignored, &["verb"]].concat(),
            LocalBackup => [self.ignored, &["file"]].concat(),
        }
    }

    fn applies_to(&self, command: &TypedCommand<'_>) -> bool {
        self.commands.contains(&command.name.as_str())
            && match self.condition {
                With(ids) => ids.iter().any(|id| command.has(id)),
                Without(ids) => !ids.iter().any(|id| command.has(id)),
                OtherVerb(verb) => command.text("verb") != Some(verb),
                LocalBackup => !command.text("file").is_some_and(|file| file.starts_with("s3://")),
            }
    }
}

/// Explains why the argument `id` has no effect beside the other arguments, if that is so.
pub(super) fn why_ignored(command: &TypedCommand<'_>, id: &str) -> Option<&'static str> {
    let mode = MODES.iter().find(|mode| mode.ignored.contains(&id) && mode.applies_to(command))?;
    Some(mode.explanation)
}
