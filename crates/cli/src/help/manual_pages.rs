//! The page of the manual that explains each command.

/// Commands, without `conclave`, by page. A command that is not listed has the page of its parent. The command
/// reference links to these pages, so the check of the manual's links covers them.
const PAGES: &[(&str, &[&str])] = &[
    ("ceremonies/drill", &["operator drill"]),
    ("ceremonies/init", &["operator init"]),
    ("ceremonies/recover", &["operator recover"]),
    ("ceremonies/rekey", &["operator rekey"]),
    ("ceremonies/rotate-wrapping-key", &["operator rotate-wrapping-key"]),
    ("ceremonies/unseal", &["operator unseal", "operator seal"]),
    ("clients/aws-credentials", &["access-key"]),
    ("clients/kmip", &["kmip"]),
    ("clients/kubernetes", &["kms-plugin"]),
    ("clients/vault-migration", &["migrate vault"]),
    ("guide/access", &["principal", "role", "whoami"]),
    ("guide/approvals", &["policy", "approval"]),
    ("guide/approvers", &["principal suspend", "principal resume", "policy accept"]),
    ("guide/certificates", &["key csr", "key certificate"]),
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
            "key unregister",
        ],
    ),
    ("guide/deletion-policies", &["instance update", "instance floor"]),
    ("guide/encrypt", &["encrypt", "decrypt", "data-key"]),
    ("guide/erasure", &["erasure"]),
    ("guide/exports", &["key export"]),
    ("guide/home-rings", &["principal update"]),
    ("guide/imports", &["key import", "key import-params"]),
    ("guide/instances", &["instance", "key-ring"]),
    ("guide/jwt", &["jwt"]),
    ("guide/key-limits", &["key trim"]),
    (
        "guide/key-usage",
        &["key usage", "key impact", "key history", "kmip deleted", "kmip acknowledge"],
    ),
    ("guide/keys", &["key"]),
    ("guide/notifications", &["notify"]),
    ("guide/oidc", &["issuer"]),
    (
        "guide/public-key-encryption",
        &["decrypt-asymmetric", "shared-secret", "encapsulate", "decapsulate"],
    ),
    ("guide/role-suggestions", &["role suggest"]),
    ("guide/rotation", &["rewrap", "key rotate", "key version"]),
    ("guide/signed-approvals", &["approval verify"]),
    ("guide/signing", &["sign", "mac", "verify", "key public-key"]),
    ("operations", &["operator"]),
    ("operations/audit", &["audit"]),
    ("operations/audit-report", &["audit report"]),
    ("operations/audit-verify", &["audit export", "audit verify"]),
    ("operations/auto-unseal", &["operator auto-unseal"]),
    ("operations/backup", &["operator snapshot", "operator confirm-restore"]),
    ("operations/certificates", &["pki", "operator reload", "operator revoke-certificate"]),
    ("operations/configure", &["server"]),
    ("operations/install", &["pki cluster"]),
    ("operations/recovery", &["operator assess", "operator retire", "operator recover-quorum"]),
    ("operations/sites", &["operator members site"]),
    ("operations/recovery", &["operator members clear-claim"]),
    ("operations/members", &["operator members", "operator rejoin"]),
    ("operations/migrate", &["migrate"]),
    ("operations/monitoring", &["status"]),
    ("operations/troubleshooting", &["operator diagnose", "operator accept-time"]),
    ("operations/upcoming", &["operator upcoming"]),
    ("reference/performance", &["bench"]),
    ("tutorial", &["dev"]),
];

/// Returns the page for the command whose full name is `path`, as `conclave manual` takes it.
pub fn manual_page(path: &str) -> Option<&'static str> {
    let name = path.strip_prefix("conclave ")?;
    let own = PAGES.iter().find(|(_, commands)| commands.contains(&name));
    own.map(|(page, _)| *page).or_else(|| manual_page(path.rsplit_once(' ')?.0))
}
