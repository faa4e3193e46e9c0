//! The headings under which the help lists the subcommands of a command that has many.

/// Related subcommands under one heading.
#[derive(Debug)]
pub struct CommandGroup {
    /// The heading. It ends in "commands", which is how `.ci/api` recognizes a list of subcommands.
    pub heading: &'static str,
    /// The names of the subcommands, in the order in which they are listed.
    pub names: &'static [&'static str],
}

impl CommandGroup {
    /// Returns the groups of the command whose full name is `path`. There are none if it has one plain list.
    pub fn of(path: &str) -> &'static [Self] {
        match path {
            "conclave" => TOP_LEVEL,
            "conclave key" => KEY,
            "conclave operator" => OPERATOR,
            _ => &[],
        }
    }
}

const fn group(heading: &'static str, names: &'static [&'static str]) -> CommandGroup {
    CommandGroup { heading, names }
}

const TOP_LEVEL: &[CommandGroup] = &[
    group("Introductory commands", &["dev", "login", "status", "whoami", "manual"]),
    group("Key management commands", &["key", "key-ring", "instance"]),
    group("Encryption commands", &["encrypt", "decrypt", "rewrap", "data-key", "random"]),
    group("Signature commands", &["sign", "mac", "verify", "jwt"]),
    group(
        "Public-key encryption commands",
        &["decrypt-asymmetric", "shared-secret", "encapsulate", "decapsulate"],
    ),
    group(
        "Access control commands",
        &["principal", "role", "token", "access-key", "issuer", "kmip"],
    ),
    group(
        "Approval and audit commands",
        &["manifest", "policy", "approval", "audit", "erasure", "notify"],
    ),
    group("Cluster commands", &["setup", "server", "operator", "pki", "migrate", "bench"]),
    group("Shell commands", &["completions"]),
];

const KEY: &[CommandGroup] = &[
    group("Creation and export commands", &["create", "import-params", "import", "export"]),
    group("Public key commands", &["public-key", "csr", "certificate"]),
    group("Inspection commands", &["list", "show", "history", "usage", "impact"]),
    group("Rotation and state commands", &["rotate", "disable", "enable", "version"]),
    group("Settings commands", &["update", "alias", "register"]),
    group(
        "Deletion commands",
        &["delete", "cancel-deletion", "delete-now", "restore", "purge", "trim"],
    ),
];

const OPERATOR: &[CommandGroup] = &[
    group(
        "Ceremony commands",
        &[
            "init",
            "unseal",
            "seal",
            "auto-unseal",
            "drill",
            "rekey",
            "rotate-wrapping-key",
            "recover",
            "status",
        ],
    ),
    group(
        "Backup and disaster recovery commands",
        &["assess", "snapshot", "retire", "recover-quorum", "confirm-restore", "rejoin"],
    ),
    group(
        "Maintenance commands",
        &["members", "diagnose", "upcoming", "reload", "revoke-certificate", "accept-time"],
    ),
];
