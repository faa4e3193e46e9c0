//! The limits on the number of stored objects.

use conclave_core::limits as state;
use conclave_formats::limits::*;
use conclave_service::limits as service;
use data_encoding::BASE64;
use serde_json::{Map, Value, json};

use super::Section;
use super::probe::Probe::{Count, In, NoRefusal, OutOfReach, Size};
use super::table::{KEY_SET, WEBHOOK_SECRET, count, size};

pub const SECTION: Section = Section {
    title: "Objects",
    text: "An expired role binding counts for another 30 days, unless you unbind it. Bindings on a purged key or a deleted\n\
           key ring disappear after a day.\n\n\
           An instance's [quota](../guide/instances.md#quotas) replaces the limit on keys. Each purged key leaves a small permanent\n\
           record, called a tombstone. An instance that has reached the limit on tombstones cannot create keys until you raise its quota.",
    limits: &[
        count(
            "Versions per key, unless you [choose a limit](../guide/rotation.md#version-limit) ([`VERSION_LIMIT`](../errors/README.md#version_limit))",
            state::VERSIONS_PER_KEY as usize,
            Count(|node, n| match n {
                1 => node.call("Keys/CreateKey", json!({"alias": "rotated"})),
                _ => node.call("Keys/RotateKey", json!({"key": "rotated"})),
            }),
        ),
        count(
            "Versions per key with the highest limit that you can choose",
            state::MAX_VERSIONS_PER_KEY as usize,
            Size(|node, n| node.call("Keys/CreateKey", json!({"options": {"maxVersions": n}}))),
        ),
        count(
            "Aliases per key",
            MAX_ALIASES_PER_KEY,
            Count(|node, n| match n {
                1 => node.call("Keys/CreateKey", json!({"alias": "named"})),
                _ => node
                    .call("Keys/AddAlias", json!({"key": "named", "alias": format!("name-{n}")})),
            }),
        ),
        count(
            "Labels per key",
            MAX_LABELS,
            Size(|node, n| {
                node.call("Keys/CreateKey", json!({"labels": (0..n).map(|it| (format!("l{it}"), Value::from("a"))).collect::<Map<_, _>>()}))
            }),
        ),
        count(
            "Annotations per key or instance",
            state::ANNOTATIONS,
            Size(|node, n| {
                let all: Map<_, _> = (0..n).map(|it| (format!("a{it}"), "a".into())).collect();
                let options = json!({"extras": {"annotations": all}});
                node.call("Keys/CreateKey", json!({"options": options}))
            }),
        ),
        count(
            "Registrations per key",
            state::REGISTRATIONS_PER_KEY,
            Count(|node, n| {
                node.call(
                    "Keys/RegisterResource",
                    json!({"key": "data", "resource": format!("disk-{n}")}),
                )
            }),
        ),
        count("Keys per instance", state::KEYS_PER_INSTANCE as usize, OutOfReach),
        count(
            "Tombstones per instance. With a quota above the default, the limit is ten times the quota.",
            (state::TOMBSTONES_PER_KEY * state::KEYS_PER_INSTANCE) as usize,
            OutOfReach,
        ),
        count(
            "Destroyed keys that a key ring or an instance may still contain when you delete it",
            state::KEYS_PER_BULK,
            In("crates/testing/core-tests/tests/core/instances.rs"),
        ),
        count(
            "Key rings per instance",
            state::RINGS_PER_INSTANCE as usize,
            Count(|node, n| match n {
                1 => Ok(None),
                _ => node.call("Instances/CreateKeyRing", json!({"name": format!("ring-{n}")})),
            }),
        ),
        count(
            "Role bindings per principal or group in an instance",
            state::BINDINGS_PER_SUBJECT,
            Count(|node, n| {
                node.must("Keys/CreateKey", json!({"alias": format!("bound-{n}")}))?;
                node.call("Access/BindRole", json!({"role": "Reader", "principal": "olga", "scope": format!("key:bound-{n}")}))
            }),
        ),
        count(
            "Role bindings per instance",
            state::BINDINGS_PER_INSTANCE,
            Count(|node, n| {
                node.before_first(n, "Instances/CreateInstance", json!({"name": "bound"}))?.call("Access/BindRole", json!({"role": "Reader", "group": format!("group-{n}"), "scope": "instance:bound"}))
            }),
        ),
        count(
            "Name-value pairs in the context condition of a role binding",
            state::CONDITION_PAIRS,
            Size(|node, n| {
                let pairs: Vec<_> =
                    (0..n).map(|it| json!({"name": "tenant", "value": it.to_string()})).collect();
                node.call("Access/BindNarrowedRole", json!({"role": "Reader", "group": "tenants", "restriction": {"context": pairs}}))
            }),
        ),
        size(
            "Total size of the names and values in the context condition of a role binding",
            state::CONDITION_BYTES,
            Size(|node, n| {
                let pair = json!({"name": "a", "value": "b".repeat(n - 1)});
                node.call("Access/BindNarrowedRole", json!({"role": "Reader", "group": "tenants", "restriction": {"context": [pair]}}))
            }),
        ),
        size(
            "Text of an AWS grant or key policy",
            state::DOCUMENT_BYTES,
            Size(|node, n| {
                node.call(
                    "Access/PutAccessPolicy",
                    json!({"key": "data", "policy": {"text": "a".repeat(n)}}),
                )
            }),
        ),
        count(
            "Principals in an AWS key policy. A principal that appears in two statements counts twice.",
            state::ALLOWANCES_PER_DOCUMENT,
            Size(|node, n| {
                let allowances = vec![json!({"principal": "admin"}); n];
                node.call(
                    "Access/PutAccessPolicy",
                    json!({"key": "data", "policy": {"text": "{}", "allowances": allowances}}),
                )
            }),
        ),
        size(
            "Total size of the context conditions in an AWS key policy",
            state::DOCUMENT_CONDITION_BYTES,
            Size(|node, n| {
                let allowances = [n / 3, n / 3, n - 2 * (n / 3)].map(|bytes| {
                    json!({"principal": "admin", "actions": ["Decrypt"], "context": [{"name": "a".repeat(bytes)}]})
                });
                node.call(
                    "Access/PutAccessPolicy",
                    json!({"key": "data", "policy": {"text": "{}", "allowances": allowances}}),
                )
            }),
        ),
        count(
            "Allowed networks per instance",
            state::NETWORKS_PER_INSTANCE,
            Size(|node, n| {
                let allowed: Vec<_> = (1..n)
                    .map(|it| format!("10.{}.{}.1/32", it / 250, it % 250))
                    .chain(["127.0.0.0/8".to_owned()])
                    .collect();
                node.call(
                    "Instances/SetInstancePolicy",
                    json!({"instance": "default", "rules": {"networks": {"allowed": allowed}}}),
                )
            }),
        ),
        count(
            "Individually revoked login tokens per credential. Revoking one more also ends that credential's oldest login tokens.",
            state::REVOKED_LOGINS,
            In("crates/testing/core-tests/tests/core/sessions.rs"),
        ),
        count(
            "Ancestors of a child token: the login token and the child tokens from which it descends",
            service::LOGIN_PARENTS,
            In("crates/testing/integration/tests/protocols/logins.rs"),
        ),
        count(
            "Valid tokens, access keys and sessions per principal",
            state::TOKENS_PER_PRINCIPAL,
            Count(|node, n| {
                node.before_first(n, "Access/CreatePrincipal", json!({"name": "tom"}))?
                    .call("Access/CreateToken", json!({"principal": "tom"}))
            }),
        ),
        count(
            "Other credentials per principal, such as certificate names and JWT subjects",
            state::CREDENTIALS_PER_PRINCIPAL,
            Count(|node, n| {
                node.call("Access/AddCredential", json!({"principal": "olga", "certSan": format!("conclave://test/principal/device-{n}")}))
            }),
        ),
        count(
            "Approvers that one recovery appoints, and principals that it replaces",
            state::PRINCIPALS_PER_APPOINTMENT,
            In("tests/programs/test_onboarding.py"),
        ),
        count(
            "Roles that one `principal create` grants",
            state::ROLES_PER_ONBOARDING,
            Size(|node, n| {
                let roles = vec![json!({"role": "Viewer"}); n];
                node.call("Access/OnboardPrincipal", json!({"name": "nora", "roles": roles}))
            }),
        ),
        count(
            "Services per instance, including disabled ones",
            state::SERVICES_PER_INSTANCE,
            Count(|node, n| {
                node.before_first(n, "Instances/CreateInstance", json!({"name": "busy"}))?
                    .call("Access/CreatePrincipal", json!({"name": format!("busy/app-{n}")}))
            }),
        ),
        count(
            "Valid tokens and access keys per service",
            state::TOKENS_PER_SERVICE,
            Count(|node, n| {
                node.before_first(n, "Access/CreatePrincipal", json!({"name": "default/app"}))?
                    .call("Access/CreateToken", json!({"principal": "default/app"}))
            }),
        ),
        count(
            "Login prefixes per instance",
            state::LOGIN_PREFIXES,
            Count(|node, n| {
                let prefixes = [format!("conclave://test/principal/team-{n}-")];
                node.call(
                    "Access/OnboardTeam",
                    json!({"instance": "default", "addLoginPrefixes": prefixes}),
                )
            }),
        ),
        count(
            "Leads that one `instance update` adds",
            state::PEOPLE_PER_ONBOARDING,
            Size(|node, n| {
                let people: Vec<_> =
                    (0..n).map(|at| json!({"name": format!("lead-{at}")})).collect();
                node.call("Access/OnboardTeam", json!({"instance": "default", "people": people}))
            }),
        ),
        count(
            "Changes of one manifest",
            state::MANIFEST_PARTS,
            In("crates/api/src/manifests/tests.rs"),
        ),
        size(
            "Changes of one manifest, encoded",
            state::MANIFEST_BYTES,
            In("crates/api/src/manifests/tests.rs"),
        ),
        size("Manifest", MAX_MANIFEST, In("tests/cli/test_manifests.py")),
        count(
            "Open requests for manifests per principal",
            state::OPEN_MANIFESTS,
            In("crates/testing/core-tests/tests/core/manifests.rs"),
        ),
        count(
            "Revocations per instance that manifests remember; also key names",
            state::MARKS_PER_INSTANCE as usize,
            NoRefusal,
        ),
        count(
            "New key pairs of one manifest",
            state::MANIFEST_KEY_PAIRS,
            Size(|node, n| node.call("Manifests/ApplyManifest", keys_in_manifest(n, "ed25519"))),
        ),
        count(
            "Signatures that one approval permits",
            *state::GRANT_USES.end() as usize,
            Size(|node, n| {
                let key = format!("granting-{n}");
                node.must("Keys/CreateKey", json!({"alias": key, "algorithm": "ed25519"}))?;
                let policy = json!({"scope": format!("key:{key}"), "actions": ["Sign"], "grantUses": n, "grantForS": 60});
                node.call("Approvals/SetApprovalPolicy", policy)
            }),
        ),
        count(
            "Groups per principal",
            state::GROUPS_PER_PRINCIPAL,
            Count(|node, n| {
                node.call(
                    "Access/AddToGroup",
                    json!({"principal": "olga", "group": format!("team-{n}")}),
                )
            }),
        ),
        count(
            "Groups in an approval policy",
            state::GROUPS_PER_POLICY,
            Size(|node, n| {
                let groups: Vec<_> = (0..n).map(|number| format!("team-{number}")).collect();
                for name in &groups {
                    let roles = json!([{"role": "KeyAdmin", "scope": "cluster"}]);
                    // An earlier size has created some of them.
                    node.call(
                        "Access/OnboardPrincipal",
                        json!({"name": name, "groups": [name], "roles": roles}),
                    )
                    .ok();
                }
                let instance = format!("teams-{n}");
                node.call("Instances/CreateInstance", json!({"name": instance}))?;
                let policy = json!({"scope": format!("instance:{instance}"), "actions": ["SyncKey"], "approvers": n.max(2), "groups": groups});
                node.call("Approvals/SetApprovalPolicy", policy)
            }),
        ),
        count(
            "Subscriptions per principal",
            state::SUBSCRIPTIONS_PER_PRINCIPAL,
            Count(|node, n| {
                node.call("Events/AddSubscription", json!({"name": format!("hook-{n}"), "events": ["key.material_erased"], "webhook": {"url": "https://127.0.0.1:1/", "secret": WEBHOOK_SECRET}}))
            }),
        ),
        count(
            "Subscriptions per team",
            state::SUBSCRIPTIONS_PER_INSTANCE,
            Count(|node, n| {
                let webhook = json!({"url": "https://127.0.0.1:1/", "chat": true});
                node.call("Events/AddSubscription", json!({"name": format!("chat-{n}"), "instance": "default", "events": ["key.material_erased"], "webhook": webhook}))
            }),
        ),
        count(
            "Open approval requests per principal",
            state::APPROVALS_PER_PRINCIPAL,
            Count(|node, n| {
                if n == 1 {
                    node.must("Instances/CreateInstance", json!({"name": "guarded"}))?;
                    node.must(
                        "Approvals/SetApprovalPolicy",
                        json!({"scope": "instance:guarded", "preset": "dual-delete"}),
                    )?;
                }
                let (instance, key) =
                    ([("x-conclave-instance", "guarded")], format!("guarded-{n}"));
                node.call_with(&instance, "Keys/CreateKey", json!({"alias": key}))?;
                Ok(node
                    .call_with(&instance, "Keys/DeleteKey", json!({"key": key}))?
                    .filter(|it| !it.contains("APPROVAL_REQUIRED")))
            }),
        ),
        count(
            "Instances",
            state::INSTANCES as usize,
            Count(|node, n| match n {
                // Those are `default`, `bound` and `guarded`.
                ..=3 => Ok(None),
                _ => node.call("Instances/CreateInstance", json!({"name": format!("tenant-{n}")})),
            }),
        ),
        count(
            "Issuers of JWTs",
            state::ISSUERS,
            Count(|node, n| {
                node.call("Access/AddIssuer", json!({"name": format!("issuer-{n}"), "url": format!("https://issuer.example/{n}"), "audience": "kms", "jwks": KEY_SET}))
            }),
        ),
        count(
            "Revoked certificates that have not expired",
            state::REVOKED_CERTIFICATES,
            Count(|node, n| {
                node.call_as_operator("Operator/RevokeCertificate", json!({"sha256": BASE64.encode(format!("{n:032}").as_bytes()), "expiresAt": "2100-01-01T00:00:00Z"}))
            }),
        ),
        count(
            "Nodes that are waiting to join",
            state::JOINING_MEMBERS,
            Count(|node, n| node.call_as_operator("Operator/InviteMember", json!({"node": n + 1}))),
        ),
        count(
            "Nodes in `cluster.initial_members`",
            MAX_INITIAL_MEMBERS,
            Size(|node, n| {
                node.script(&format!("conclave pki cluster --unencrypted --dir pki-{n} --cluster test --operator ann $(seq -f kms-%g.example.org {n})"))
            }),
        ),
    ],
};

fn keys_in_manifest(count: usize, algorithm: &str) -> serde_json::Value {
    let key =
        |at| json!({"name": format!("default/{algorithm}-{count}-{at}"), "algorithm": algorithm});
    json!({"manifest": {"keys": (0..count).map(key).collect::<Vec<_>>()}})
}
