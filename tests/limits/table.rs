//! Every limit that users can meet: its description, its constant and its probe.

use conclave_core::approvals::policy::ApprovalQuorum;
use conclave_core::limits as state;
use conclave_formats::limits::*;
use conclave_proto::dispatch::MAX_ITEMS;
use conclave_service::limits as service;
use data_encoding::BASE64;
use serde_json::{Map, Value, json};

use super::probe::Probe::{self, Burst, Count, Huge, In, NoRefusal, OutOfReach, Size};
use super::{Limit, Section, key_file, server};

pub(super) const fn count(what: &'static str, value: usize, probe: Probe) -> Limit {
    Limit { what, value, is_bytes: false, probe }
}

pub(super) const fn size(what: &'static str, value: usize, probe: Probe) -> Limit {
    Limit { what, value, is_bytes: true, probe }
}

pub(super) fn bytes(count: usize) -> String {
    BASE64.encode(&(0..count).map(|at| (at * 31 + 7) as u8).collect::<Vec<_>>())
}

pub(super) fn text(count: usize) -> String {
    "x".repeat(count)
}

/// A text of `count` characters that begins and ends as given.
fn between(start: &str, count: usize, end: &str) -> String {
    [start, &text(count - start.len() - end.len()), end].concat()
}

/// `json` with spaces after it, `count` bytes in all.
pub(super) fn padded(json: &str, count: usize) -> String {
    json.to_owned() + &" ".repeat(count - json.len())
}

/// An object with `count` JSON values, as they are counted before parsing.
pub(super) fn values(count: usize) -> String {
    json!({"values": vec![0; count - 1]}).to_string()
}

const KEY_SET: &str =
    r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
const WEBHOOK_SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
const BY_ITS_BURST: Probe = In("crates/service/src/request/token_bucket.rs");
const KEY_FILE_TESTS: Probe = In("crates/key-file/src/tests.rs");
const SERVER_TESTS: Probe = In("tests/unauthenticated_clients.rs");

pub const SECTIONS: &[Section] = &[
    Section {
        title: "Requests",
        text: "Encrypt larger data [as a stream](../clients/README.md), and sign it by its digest.",
        limits: &[
            size(
                "Request",
                MAX_MESSAGE,
                Size(|node, n| node.http("/conclave.v1.Crypto/Random", &[], padded("{}", n))),
            ),
            size(
                "Request to the `Operator` service, which is enough for 32 post-quantum share recipients",
                service::MAX_UNAUTHENTICATED_MESSAGE,
                Size(|node, n| {
                    node.http(
                        "/conclave.v1.Operator/GetChallenge",
                        &[("content-type", "application/proto")],
                        [
                            &[
                                0x0a,
                                ((n - 4) & 0x7f | 0x80) as u8,
                                ((n - 4) >> 7 & 0x7f | 0x80) as u8,
                                ((n - 4) >> 14) as u8,
                            ],
                            text(n - 4).as_bytes(),
                        ]
                        .concat(),
                    )
                }),
            ),
            count(
                "Items in a batch or list",
                MAX_ITEMS,
                Size(|node, n| {
                    node.call(
                        "Crypto/BatchEncrypt",
                        json!({"items": vec![json!({"key": "data"}); n]}),
                    )
                }),
            ),
            count(
                "Changes in one `CheckKeyChanges` call",
                service::CHANGES_CHECKED,
                Size(|node, n| {
                    let changes = vec![json!({"setKeyPolicy": {"key": "data"}}); n];
                    node.call("Keys/CheckKeyChanges", json!({"changes": changes}))
                }),
            ),
            count(
                "Items in a page",
                service::LIST_MAX as usize,
                Size(|node, n| node.call("Keys/ListKeys", json!({"limit": n}))),
            ),
            count(
                "Nesting of JSON",
                MAX_JSON_DEPTH,
                Size(|node, n| {
                    node.http(
                        "/v1/transit/random",
                        &[],
                        format!("{{\"a\":{}{}}}", "[".repeat(n - 1), "]".repeat(n - 1)),
                    )
                }),
            ),
            size(
                "Plaintext",
                MAX_PLAINTEXT,
                Size(|node, n| {
                    node.call("Crypto/Encrypt", json!({"key": "data", "plaintext": bytes(n)}))
                }),
            ),
            size(
                "Ciphertext",
                MAX_ENVELOPE,
                Size(|node, n| {
                    node.call("Crypto/Decrypt", json!({"ciphertext": BASE64.encode(between("CNCL\x01\x01", n, "").as_bytes())}))
                }),
            ),
            size(
                "Associated data",
                MAX_ASSOCIATED_DATA,
                Size(|node, n| {
                    node.call("Crypto/Encrypt", json!({"key": "data", "associatedData": bytes(n)}))
                }),
            ),
            size(
                "Context of a derived key",
                MAX_DERIVATION_CONTEXT,
                Size(|node, n| {
                    node.call("Crypto/Encrypt", json!({"key": "data", "context": bytes(n)}))
                }),
            ),
            size(
                "Message to sign or authenticate",
                MAX_SIGNED_MESSAGE,
                Size(|node, n| {
                    node.call("Crypto/Sign", json!({"key": "signer", "message": bytes(n)}))
                }),
            ),
            size(
                "Signature, public key or public-key ciphertext",
                MAX_PUBLIC_VALUE,
                Size(|node, n| {
                    node.call("Crypto/Verify", json!({"key": "signer", "signature": bytes(n)}))
                }),
            ),
            size(
                "Signature, public key or public-key ciphertext as text",
                MAX_SAVED_PUBLIC_VALUE,
                Size(|node, n| {
                    let saved = BASE64.encode(("5a".repeat(64) + &" ".repeat(n - 128)).as_bytes());
                    node.call("Crypto/Verify", json!({"key": "signer", "signature": saved}))
                }),
            ),
            size(
                "Random bytes",
                MAX_RANDOM,
                Size(|node, n| node.call("Crypto/Random", json!({"bytes": n}))),
            ),
            size(
                "Data key",
                MAX_DATA_KEY,
                Size(|node, n| {
                    node.call("Crypto/GenerateDataKey", json!({"key": "data", "bytes": n}))
                }),
            ),
            size(
                "Stored secret",
                MAX_SECRET,
                Size(|node, n| {
                    node.call(
                        "Keys/ImportKey",
                        json!({"algorithm": "secret", "exportable": true, "plain": bytes(n)}),
                    )
                }),
            ),
            size(
                "Imported private key",
                MAX_KEY_FILE,
                Size(|node, n| {
                    node.call("Keys/ImportKey", json!({"algorithm": "ed25519", "plain": bytes(n)}))
                }),
            ),
            count(
                "PBKDF2 iterations of a key file",
                key_file::MAX_PBKDF2_ITERATIONS,
                KEY_FILE_TESTS,
            ),
            size("Memory for the scrypt of a key file", key_file::MAX_SCRYPT_BYTES, KEY_FILE_TESTS),
            count("bcrypt rounds of an OpenSSH key", key_file::MAX_BCRYPT_ROUNDS, KEY_FILE_TESTS),
            count(
                "Highest first version of an import",
                state::MAX_FIRST_VERSION as usize,
                Size(|node, n| {
                    node.call("Keys/ImportKey", json!({"algorithm": "aes-256-gcm", "plain": bytes(32), "options": {"transit": {"firstVersion": n}}}))
                }),
            ),
            size(
                "JWT",
                MAX_JWT,
                Size(|node, n| {
                    node.call_with(
                        &[(
                            "authorization",
                            &format!("Bearer {}", between("eyJhbGciOiJFUzI1NiJ9.e30.", n, "")),
                        )],
                        "Crypto/Random",
                        json!({}),
                    )
                }),
            ),
            count(
                "Keys that are tried for a JWT without a key ID",
                service::MAX_JWT_KEYS_TRIED,
                NoRefusal,
            ),
            size(
                "Key set of an issuer",
                state::ISSUER_KEYS_BYTES,
                Size(|node, n| {
                    let key = r#"{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","kid":""#;
                    node.call("Access/AddIssuer", json!({"name": "large", "url": "https://issuer.example", "audience": "kms", "jwks": between(&format!("{{\"keys\":[{key}"), n, "\"}]}")}))
                }),
            ),
            size(
                "Share",
                MAX_SHARE_TEXT,
                Size(|node, n| node.call("Operator/SubmitShare", json!({"share": text(n)}))),
            ),
            count(
                "Shares of the root key",
                MAX_SHARES as usize,
                Size(|node, n| node.call("Operator/Rekey", json!({"shares": n, "threshold": 1}))),
            ),
            count(
                "Approvers that a policy requires",
                ApprovalQuorum::MOST as usize,
                Size(|node, n| {
                    node.call(
                        "Approvals/SetApprovalPolicy",
                        json!({"scope": "key:signer", "preset": "dual-delete", "approvers": n}),
                    )
                }),
            ),
            count(
                "Roles and credentials accepted as approvers at once",
                state::ENTITLEMENTS_PER_COMMAND,
                Size(|node, n| {
                    node.call("Approvals/AcceptApprovers", json!({"scope": "instance:default", "principals": vec!["olga"; n], "indexes": vec![1; n]}))
                }),
            ),
        ],
    },
    Section {
        title: "Names and texts",
        text: "Numbers count characters. [Accepted input](input.md) has the alphabets.",
        limits: &[
            count(
                "Alias",
                MAX_ALIAS,
                Size(|node, n| node.call("Keys/CreateKey", json!({"alias": text(n)}))),
            ),
            count(
                "Key ring",
                MAX_RING_NAME,
                Size(|node, n| node.call("Instances/CreateKeyRing", json!({"name": text(n)}))),
            ),
            count(
                "Instance or cluster",
                MAX_CLUSTER_NAME,
                Size(|node, n| node.call("Instances/CreateInstance", json!({"name": text(n)}))),
            ),
            count(
                "Principal",
                MAX_PRINCIPAL_NAME,
                Size(|node, n| node.call("Access/CreatePrincipal", json!({"name": text(n)}))),
            ),
            count(
                "Subject or group in a JWT",
                MAX_ASSERTED,
                Size(|node, n| {
                    node.call(
                        "Access/AddCredential",
                        json!({"principal": "olga", "jwtSubject": format!("large:{}", text(n))}),
                    )
                }),
            ),
            count(
                "Description of a registered resource",
                MAX_DESCRIPTION,
                Size(|node, n| {
                    let key = node.must("Keys/CreateKey", json!({}))?["keyId"].take();
                    let body = json!({"key": key, "resource": "r", "description": "é".repeat(n)});
                    node.call("Keys/RegisterResource", body)
                }),
            ),
            count(
                "Description of a key",
                MAX_KEY_DESCRIPTION,
                Size(|node, n| {
                    let body = json!({"key": "data", "description": "é".repeat(n)});
                    node.call("Keys/UpdateKey", body)
                }),
            ),
            count(
                "Label name",
                MAX_LABEL_KEY,
                Size(|node, n| node.call("Keys/CreateKey", json!({"labels": {text(n): "a"}}))),
            ),
            count(
                "Label value",
                MAX_LABEL_VALUE,
                Size(|it, n| it.call("Keys/CreateKey", json!({"labels": {"a": "é".repeat(n)}}))),
            ),
            size(
                "Registered resource",
                MAX_RESOURCE,
                Size(|node, n| {
                    node.call("Keys/RegisterResource", json!({"key": "data", "resource": text(n)}))
                }),
            ),
            size(
                "Reason for approvers",
                MAX_APPROVAL_REASON,
                Size(|node, n| {
                    node.call_with(
                        &[(conclave_formats::approval_reason::HEADER, &text(n))],
                        "Keys/CreateKey",
                        json!({}),
                    )
                }),
            ),
            size(
                "Mail address",
                MAX_MAIL,
                Size(|node, n| {
                    node.call(
                        "Access/UpdatePrincipal",
                        json!({"principal": "olga", "email": between("a@", n, ".org")}),
                    )
                }),
            ),
            size(
                "Webhook URL",
                state::URL_BYTES,
                Size(|node, n| {
                    node.call("Events/AddSubscription", json!({"name": format!("url-{n}"), "events": ["key.material_erased"], "webhook": {"url": between("https://127.0.0.1:1/", n, ""), "secret": WEBHOOK_SECRET}}))
                }),
            ),
            size(
                "URL or audience of an issuer",
                state::CERTIFICATE_URI_BYTES,
                Size(|node, n| {
                    node.call("Access/AddIssuer", json!({"name": "long", "url": between("https://issuer.example/", n, ""), "audience": "kms", "jwks": KEY_SET}))
                }),
            ),
            size(
                "Backup folder",
                state::FOLDER_BYTES,
                Size(|node, n| {
                    node.call_as_operator("Operator/ScheduleBackups", json!({"schedule": {"everyS": 86_400, "keep": 1, "folder": between("/dev/null/", n, "")}}))
                }),
            ),
        ],
    },
    Section {
        title: "Objects",
        text: "Expired role bindings count until you unbind them; those on purged keys and deleted rings disappear after a day. A\n\
               quota replaces the limit on keys. Each purged key leaves a tombstone, and an instance with too many cannot create keys\n\
               until its quota is raised.",
        limits: &[
            count(
                "Versions per key, unless you [choose a limit](../guide/keys.md#version-limit) ([`VERSION_LIMIT`](../errors/VERSION_LIMIT.md))",
                state::VERSIONS_PER_KEY as usize,
                Count(|node, n| match n {
                    1 => node.call("Keys/CreateKey", json!({"alias": "rotated"})),
                    _ => node.call("Keys/RotateKey", json!({"key": "rotated"})),
                }),
            ),
            count(
                "Version limit of a key",
                state::MAX_VERSIONS_PER_KEY as usize,
                Size(|node, n| node.call("Keys/CreateKey", json!({"options": {"maxVersions": n}}))),
            ),
            count(
                "Aliases per key",
                MAX_ALIASES_PER_KEY,
                Count(|node, n| match n {
                    1 => node.call("Keys/CreateKey", json!({"alias": "named"})),
                    _ => node.call(
                        "Keys/AddAlias",
                        json!({"key": "named", "alias": format!("name-{n}")}),
                    ),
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
                "Tombstones per instance, or in proportion to a higher quota",
                (state::TOMBSTONES_PER_KEY * state::KEYS_PER_INSTANCE) as usize,
                OutOfReach,
            ),
            count(
                "Destroyed keys in a key ring or instance that is deleted",
                state::KEYS_PER_BULK,
                In("crates/testing/integration/tests/machine/instances.rs"),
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
                "Pairs in the context condition of a role binding",
                state::CONDITION_PAIRS,
                Size(|node, n| {
                    let pairs: Vec<_> = (0..n)
                        .map(|it| json!({"name": "tenant", "value": it.to_string()}))
                        .collect();
                    node.call("Access/BindNarrowedRole", json!({"role": "Reader", "group": "tenants", "restriction": {"context": pairs}}))
                }),
            ),
            size(
                "Names and values in the context condition of a role binding",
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
                "Principals in an AWS key policy, counted once for each statement",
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
                "Context conditions in an AWS key policy",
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
                "Revoked logins per credential, before its oldest logins end",
                state::REVOKED_LOGINS,
                In("crates/testing/integration/tests/machine/sessions.rs"),
            ),
            count(
                "Logins and child tokens from which a child token descends",
                service::LOGIN_PARENTS,
                In("crates/testing/integration/tests/front_ends/logins.rs"),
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
                "Other credentials per principal",
                state::CREDENTIALS_PER_PRINCIPAL,
                Count(|node, n| {
                    node.call("Access/AddCredential", json!({"principal": "olga", "certSan": format!("conclave://test/principal/device-{n}")}))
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
                "Subscriptions per principal",
                state::SUBSCRIPTIONS_PER_PRINCIPAL,
                Count(|node, n| {
                    node.call("Events/AddSubscription", json!({"name": format!("hook-{n}"), "events": ["key.material_erased"], "webhook": {"url": "https://127.0.0.1:1/", "secret": WEBHOOK_SECRET}}))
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
                    _ => node
                        .call("Instances/CreateInstance", json!({"name": format!("tenant-{n}")})),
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
                Count(|node, n| {
                    node.call_as_operator("Operator/InviteMember", json!({"node": n + 1}))
                }),
            ),
            count(
                "Initial members",
                MAX_INITIAL_MEMBERS,
                Size(|node, n| {
                    node.script(&format!("conclave pki cluster --dir pki-{n} --cluster test --operator ann $(seq -f kms-%g.example.org {n})"))
                }),
            ),
        ],
    },
    super::other_apis::SECTION,
    Section {
        title: "Files",
        text: "",
        limits: &[
            size(
                "Text file",
                MAX_FILE_BYTES,
                Size(|node, n| {
                    node.script(&format!("head -c {n} /dev/zero | tr '\\0' x >large; conclave --token-file large random"))
                }),
            ),
            size(
                "Ledger or audit records from a pipe",
                MAX_PIPED_BYTES,
                Huge(|node, n| {
                    node.script(&format!(
                        "head -c {n} /dev/zero | conclave audit verify . --anchors -"
                    ))
                }),
            ),
            size(
                "Chunk of an encrypted stream",
                MAX_STREAM_CHUNK as usize,
                Size(|node, n| {
                    let chunk_size: String = (n as u32)
                        .to_be_bytes()
                        .iter()
                        .map(|byte| format!("\\{byte:03o}"))
                        .collect();
                    node.script(&format!(
                    "head -c 100000 /dev/zero >plain; conclave encrypt data plain --out {n}.enc\n\
                     printf '{chunk_size}' | dd of={n}.enc bs=1 seek=6 conv=notrunc 2>/dev/null; conclave decrypt {n}.enc --out {n}.plain"
                ))
                }),
            ),
        ],
    },
    Section {
        title: "Rates",
        text: "Further calls fail with [`RATE_LIMITED`](../errors/RATE_LIMITED.md). Valid shares are never limited.",
        limits: &[
            count(
                "Invalid shares per address at once",
                service::BAD_SHARES_BURST as usize,
                Burst(|node| node.call("Operator/SubmitShare", json!({"share": "x"}))),
            ),
            count("The same, per second", service::BAD_SHARES_PER_SECOND as usize, BY_ITS_BURST),
            count(
                "Test notifications per principal at once",
                service::TEST_NOTIFICATIONS_BURST as usize,
                Burst(|node| {
                    node.call(
                        "Events/TestSubscription",
                        json!({"name": format!("url-{}", state::URL_BYTES)}),
                    )
                }),
            ),
            count(
                "The same, per second",
                service::TEST_NOTIFICATIONS_PER_SECOND as usize,
                BY_ITS_BURST,
            ),
            count(
                "Ceremonies that one share can cancel per day (`TOO_EARLY`)",
                state::CANCELS_PER_DAY,
                In("crates/api/src/operator/tests/seal/renewing.rs"),
            ),
        ],
    },
    Section {
        title: "Connections",
        text: "[The configuration guide](../operations/configure.md#limits-on-unauthenticated-clients) says what happens at each of these.",
        limits: &[
            count("Connections per node", server::MAX_CONNECTIONS, NoRefusal),
            count(
                "Unauthenticated ones among them",
                server::MAX_UNAUTHENTICATED_CONNECTIONS,
                NoRefusal,
            ),
            count(
                "File descriptors reserved for other uses",
                server::RESERVED_FILE_DESCRIPTORS,
                NoRefusal,
            ),
            count(
                "Concurrent requests per connection",
                server::MAX_CONCURRENT_STREAMS as usize,
                NoRefusal,
            ),
            count(
                "Intermediate certificates of a client",
                server::MAX_INTERMEDIATES,
                In("crates/node/src/tls/tests.rs"),
            ),
            size(
                "Request headers",
                server::MAX_HEADER_BYTES as usize,
                In("crates/node/src/listen/tests.rs"),
            ),
            size(
                "Size of the unfinished requests per connection",
                server::CONNECTION_BYTES,
                SERVER_TESTS,
            ),
            size("The same, per address", server::SOURCE_BYTES, SERVER_TESTS),
            size("The same, per node", server::NODE_BYTES, SERVER_TESTS),
            size(
                "Message between nodes",
                conclave_raft::transport::messages::MAX_FRAME_BYTES,
                In("crates/testing/integration/tests/raft/adversarial.rs"),
            ),
        ],
    },
    Section {
        title: "Retention",
        text: "These limits refuse no request. The oldest entries are discarded, and further principals are counted together.",
        limits: &[
            count("History entries per key", state::HISTORY_PER_KEY as usize, NoRefusal),
            count("Days of usage counts", state::USAGE_DAYS as usize, NoRefusal),
            count(
                "Principals that they distinguish per version and day",
                state::PRINCIPALS_PER_DAY,
                NoRefusal,
            ),
            count("Import parameters per instance", state::IMPORT_PARAMS_PER_INSTANCE, NoRefusal),
            count(
                "Import parameters of its key rings and keys",
                state::SCOPED_IMPORT_PARAMS,
                NoRefusal,
            ),
            count(
                "Request IDs per principal, for a day",
                state::REQUESTS_PER_PRINCIPAL as usize,
                NoRefusal,
            ),
            count("Request IDs per cluster", state::REQUESTS as usize, NoRefusal),
            count(
                "Request IDs per principal beyond that",
                state::MIN_REQUESTS_PER_PRINCIPAL as usize,
                NoRefusal,
            ),
            count("Events that await notification", state::EVENTS as usize, NoRefusal),
            count(
                "Deadlines of one kind that are announced per week",
                state::ANNOUNCED_PER_KIND,
                NoRefusal,
            ),
            count(
                "Certificates in use per certificate name",
                state::CERTIFICATES_PER_NAME,
                NoRefusal,
            ),
            count("Keys in the calendar", service::CALENDAR_KEYS, NoRefusal),
            count("Items that `operator upcoming` lists", service::MAX_CALENDAR_ITEMS, NoRefusal),
            count(
                "Past credentials that a policy keeps as accepted, per approver",
                state::ACCEPTANCES_PER_APPROVER,
                NoRefusal,
            ),
            count("Erasures in the list", state::LISTED_ERASURES as usize, NoRefusal),
            count("Erasure receipts per node", state::RECEIPTS_PER_MEMBER as usize, NoRefusal),
        ],
    },
];
