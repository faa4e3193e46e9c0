//! The page of the manual that explains each command.

/// Commands, without `conclave`, by page. A command that is not listed has the page of its parent. The command
/// reference links to these pages, so the check of the manual's links covers them.
const PAGES: &[(&str, &[&str])] = &[
    ("ceremonies#drill", &["operator drill"]),
    ("ceremonies/init", &["operator init"]),
    ("ceremonies/recover", &["operator recover"]),
    ("ceremonies/rekey", &["operator rekey"]),
    ("ceremonies/rekey#rotate-the-wrapping-key", &["operator rotate-wrapping-key"]),
    ("ceremonies#unseal", &["operator unseal", "operator seal"]),
    ("clients/aws-access", &["access-key"]),
    ("clients/kmip", &["kmip"]),
    ("clients/vault-migration", &["migrate vault"]),
    ("guide/access", &["principal", "role", "whoami"]),
    ("guide/approvals", &["policy", "approval"]),
    (
        "guide/approvals#manage-approvers",
        &["principal suspend", "principal resume", "policy accept"],
    ),
    ("guide/signing#get-a-certificate", &["key csr", "key certificate"]),
    ("guide/credentials", &["token", "principal credential"]),
    (
        "guide/deletion",
        &[
            "key delete",
            "key cancel-deletion",
            "key delete-now",
            "key restore",
            "key purge",
            "key register",
        ],
    ),
    ("guide/deletion#deletion-policies", &["instance update", "instance floor"]),
    ("guide/encrypt", &["encrypt", "decrypt", "data-key"]),
    ("guide/erasure", &["erasure"]),
    ("guide/imports#export-a-key", &["key export"]),
    ("guide/access#home-rings", &["principal update"]),
    ("guide/imports", &["key import", "key import-params"]),
    ("guide/instances", &["instance", "key-ring"]),
    ("guide/jwt", &["jwt"]),
    ("guide/rotation#version-limit", &["key trim"]),
    (
        "guide/key-usage",
        &["key usage", "key impact", "key history", "kmip list", "kmip acknowledge"],
    ),
    ("guide/keys", &["key"]),
    ("guide/laptop#log-in", &["login"]),
    ("guide/manifests", &["manifest"]),
    ("guide/notifications", &["notify"]),
    ("guide/oidc", &["issuer"]),
    (
        "guide/public-key-encryption",
        &["decrypt-asymmetric", "shared-secret", "encapsulate", "decapsulate"],
    ),
    ("guide/least-privilege#narrow-roles-from-recorded-use", &["role suggest"]),
    ("guide/rotation", &["rewrap", "key rotate", "key version"]),
    ("guide/approvals#signed-approvals", &["approval verify"]),
    ("guide/signing", &["sign", "mac", "verify", "key public-key"]),
    ("operations", &["operator"]),
    ("operations/audit", &["audit"]),
    ("operations/audit-report", &["audit report"]),
    ("operations/audit-report#verify-the-log", &["audit export", "audit verify"]),
    ("operations/restart#auto-unseal", &["operator auto-unseal"]),
    ("operations/backup", &["operator snapshot"]),
    ("operations/restore", &["operator snapshot restore", "operator confirm-restore"]),
    ("operations/certificates", &["pki", "operator reload", "operator revoke-certificate"]),
    ("operations/configure", &["server"]),
    ("operations/install", &["setup"]),
    ("operations/install-by-hand", &["pki cluster"]),
    ("operations/recovery", &["operator assess", "operator retire", "operator recover-quorum"]),
    ("operations/sites", &["operator members site"]),
    ("operations/recovery", &["operator members clear-claim"]),
    ("operations/members", &["operator members", "operator rejoin"]),
    ("operations/migrate", &["migrate"]),
    ("operations/monitoring", &["status"]),
    ("operations/troubleshooting", &["operator diagnose", "operator accept-time"]),
    ("operations/monitoring#what-expires-or-runs-out", &["operator upcoming"]),
    ("operations/upgrade#from-data-format-1", &["migrate data"]),
    ("reference/performance", &["bench"]),
    ("tutorial", &["dev"]),
];

/// Returns the page for the command whose full name is `path`, as `conclave manual` takes it.
pub fn manual_page(path: &str) -> Option<&'static str> {
    let name = path.strip_prefix("conclave ")?;
    let own = PAGES.iter().find(|(_, commands)| commands.contains(&name));
    own.map(|(page, _)| *page).or_else(|| manual_page(path.rsplit_once(' ')?.0))
}
