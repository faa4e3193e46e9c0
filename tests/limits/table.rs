//! Every limit that users can meet: its description, its constant and its probe. Two long sections have their own files.

use conclave_core::approvals::policy::ApprovalQuorum;
use conclave_core::limits as state;
use conclave_formats::limits::*;
use conclave_kmip::limits as kmip;
use conclave_proto::dispatch::MAX_ITEMS;
use conclave_service::limits as service;
use data_encoding::BASE64;
use serde_json::json;

use super::probe::Probe::{self, Burst, Huge, In, NoRefusal, Size};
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

pub(super) const KEY_SET: &str =
    r#"{"keys":[{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]}"#;
pub(super) const WEBHOOK_SECRET: &str = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
const BY_ITS_BURST: Probe = In("crates/node/service/src/request/token_bucket.rs");
const PLAN_TESTS: Probe = In("crates/testing/core-tests/tests/core/setup_plan.rs");
const KEY_FILE_TESTS: Probe = In("crates/shared/key-file/src/tests/mod.rs");
const CERTIFICATE_TESTS: Probe = In("crates/api/src/keys/tests/certificates.rs");
const JWKS_TESTS: Probe = In("crates/api/src/tests/public_jwks.rs");
const SERVER_TESTS: Probe = In("tests/unauthenticated_clients.rs");
const KMIP_TESTS: Probe = In("tests/programs/test_kmip_limits.py");

pub const SECTIONS: &[Section] = &[
    Section {
        title: "Requests",
        text: "To encrypt more data than these limits allow, use [a stream](../clients/local-encryption.md#encrypt-large-data). To sign more, sign its digest.",
        limits: &[
            size(
                "Size of a request",
                MAX_MESSAGE,
                Size(|node, n| node.http("/conclave.v1.Crypto/Random", &[], padded("{}", n))),
            ),
            size(
                "Size of a request to the `Operator` service. That is enough for 32 post-quantum recipients of shares.",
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
                "Items in a batch, or in any other list in a request",
                MAX_ITEMS,
                Size(|node, n| {
                    node.call(
                        "Crypto/BatchEncrypt",
                        json!({"items": vec![json!({"key": "data"}); n]}),
                    )
                }),
            ),
            count(
                "Keys in one approval request",
                state::KEYS_PER_REQUEST,
                Size(|node, n| {
                    let request = json!({"change": "enable", "keys": vec!["data"; n].join(",")});
                    node.call("Approvals/RequestKeyChanges", request)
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
                "IDs in one `ReadReportData` call",
                MAX_REPORT_OBJECTS,
                Size(|node, n| {
                    let ids = vec![uuid::Uuid::nil().to_string(); n];
                    node.call(
                        "Audit/ReadReportData",
                        json!({"part": "REPORT_PART_NAMES", "ids": ids}),
                    )
                }),
            ),
            size(
                "Report that the Auditor of an instance gets, as JSON",
                MAX_INSTANCE_REPORT,
                Probe::OutOfReach,
            ),
            count(
                "Items in one page of a list response",
                service::LIST_MAX as usize,
                Size(|node, n| node.call("Keys/ListKeys", json!({"limit": n}))),
            ),
            count(
                "Levels of nesting in JSON",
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
                "Value to index",
                conclave_formats::ciphertext::index::MAX_INDEXED_LEN,
                Size(|node, n| {
                    let request = json!({"key": "data", "column": "email", "plaintext": bytes(n)});
                    node.call("Crypto/ComputeIndex", request)
                }),
            ),
            size(
                "Name of an indexed column",
                conclave_formats::ciphertext::index::MAX_COLUMN_LEN,
                Size(|node, n| {
                    let request = json!({"key": "data", "column": "c".repeat(n)});
                    node.call("Crypto/ComputeIndex", request)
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
                "Claims of a JWT",
                MAX_JWT_CLAIMS,
                Size(|node, n| {
                    node.call("Crypto/SignJwt", json!({"key": "signer", "claims": padded("{}", n)}))
                }),
            ),
            size(
                "Subject and alternative names of a certificate request",
                MAX_CHAIN_BYTES,
                Size(|node, n| {
                    let subject = between("CN=", n, "");
                    node.call("Crypto/CreateCsr", json!({"key": "signer", "subject": subject}))
                }),
            ),
            count("Certificates in a chain", MAX_CHAIN_CERTIFICATES, CERTIFICATE_TESTS),
            size("Certificate chain, in DER", MAX_CHAIN_BYTES, CERTIFICATE_TESTS),
            size("File with a certificate chain or a request", MAX_SAVED_CHAIN, CERTIFICATE_TESTS),
            count(
                "Requests per second for public JWK sets, from one address to one node",
                service::JWKS_PER_SOURCE as usize,
                JWKS_TESTS,
            ),
            count(
                "Requests per second for public JWK sets, to one node",
                service::JWKS_PER_NODE as usize,
                JWKS_TESTS,
            ),
            size(
                "Signature, public key or public-key ciphertext",
                MAX_PUBLIC_VALUE,
                Size(|node, n| {
                    node.call("Crypto/Verify", json!({"key": "signer", "signature": bytes(n)}))
                }),
            ),
            size(
                "Signature, public key or public-key ciphertext in a text form, such as hex",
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
                "Version number at which an imported transit key may start",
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
                "JSON Web Key Set of an issuer",
                state::ISSUER_KEYS_BYTES,
                Size(|node, n| {
                    let key = r#"{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","kid":""#;
                    node.call("Access/AddIssuer", json!({"name": "large", "url": "https://issuer.example", "audience": "kms", "jwks": between(&format!("{{\"keys\":[{key}"), n, "\"}]}")}))
                }),
            ),
            size(
                "Text of a share",
                MAX_SHARE_TEXT,
                Size(|node, n| node.call("Operator/SubmitShare", json!({"share": text(n)}))),
            ),
            count(
                "Shares of the root key",
                MAX_SHARES as usize,
                Size(|node, n| node.call("Operator/Rekey", json!({"shares": n, "threshold": 1}))),
            ),
            count("People in a cluster file", state::PLANNED_PEOPLE, PLAN_TESTS),
            size("All age keys in a cluster file", state::PLANNED_RECIPIENT_BYTES, PLAN_TESTS),
            count("Backups that a node keeps", *state::RETAINED_BACKUPS.end() as usize, PLAN_TESTS),
            count(
                "Approvers that an approval policy can require",
                ApprovalQuorum::MOST as usize,
                Size(|node, n| {
                    node.call(
                        "Approvals/SetApprovalPolicy",
                        json!({"scope": "key:signer", "preset": "dual-delete", "approvers": n}),
                    )
                }),
            ),
            count(
                "Roles and credentials that one `conclave policy accept` can accept",
                state::ENTITLEMENTS_PER_COMMAND,
                Size(|node, n| {
                    node.call("Approvals/AcceptApprovers", json!({"scope": "instance:default", "principals": vec!["olga"; n], "indexes": vec![1; n]}))
                }),
            ),
        ],
    },
    Section {
        title: "Names and texts",
        text: "A number without a unit counts characters. [Names](names.md) gives the allowed characters and the minimum lengths.",
        limits: &[
            count(
                "Alias",
                MAX_ALIAS,
                Size(|node, n| node.call("Keys/CreateKey", json!({"alias": text(n)}))),
            ),
            count(
                "Name of a key ring",
                MAX_RING_NAME,
                Size(|node, n| node.call("Instances/CreateKeyRing", json!({"name": text(n)}))),
            ),
            count(
                "Name of an instance or cluster",
                MAX_CLUSTER_NAME,
                Size(|node, n| node.call("Instances/CreateInstance", json!({"name": text(n)}))),
            ),
            count(
                "Name of a principal",
                MAX_PRINCIPAL_NAME,
                Size(|node, n| node.call("Access/CreatePrincipal", json!({"name": text(n)}))),
            ),
            size(
                "Name of a custodian",
                MAX_CUSTODIAN_NAME,
                In("crates/testing/integration/tests/service/custodian_names.rs"),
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
                "Reason that a requester gives to approvers",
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
                "Email address",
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
                "Path of the backup folder",
                state::FOLDER_BYTES,
                Size(|node, n| {
                    node.call_as_operator("Operator/ScheduleBackups", json!({"schedule": {"everyS": 86_400, "keep": 1, "folder": between("/dev/null/", n, "")}}))
                }),
            ),
        ],
    },
    super::objects::SECTION,
    super::other_apis::SECTION,
    Section {
        title: "KMIP",
        text: "A KMIP client gets Invalid Message, Invalid Field or Response Too Large. An object can be as large as a stored secret.",
        limits: &[
            size("Size of a request", kmip::MAX_REQUEST_BYTES, KMIP_TESTS),
            count("Fields in a request", kmip::MAX_FIELDS, KMIP_TESTS),
            count("Levels of nesting", kmip::MAX_DEPTH, KMIP_TESTS),
            count("Operations in a batch", kmip::MAX_BATCH_ITEMS, KMIP_TESTS),
            size("Results in a response", kmip::MAX_RESPONSE_BYTES, KMIP_TESTS),
            count("Results of one Locate", kmip::MAX_LOCATED, KMIP_TESTS),
            count("Attribute values per object", state::ATTRIBUTES_PER_OBJECT, KMIP_TESTS),
            size("Names and values of an object's attributes", state::ATTRIBUTE_BYTES, KMIP_TESTS),
            size(
                "Earlier identifier of an object",
                state::OBJECT_IDENTIFIER_BYTES,
                In("crates/testing/integration/tests/protocols/kmip_import.rs"),
            ),
            size("Message of a revocation", state::REVOCATION_MESSAGE_BYTES, KMIP_TESTS),
            count(
                "Warnings about KMIP clients in a node's log, per minute",
                server::KMIP_WARNINGS_PER_MINUTE as usize,
                NoRefusal,
            ),
        ],
    },
    Section {
        title: "Files",
        text: "",
        limits: &[
            size(
                "Text file that a command reads, such as a token or a certificate",
                MAX_FILE_BYTES,
                Size(|node, n| {
                    node.script(&format!("head -c {n} /dev/zero | tr '\\0' x >large; conclave --token-file large random"))
                }),
            ),
            size(
                "Ledger or audit records that a command reads from a pipe",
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
        text: "Further calls fail with [`RATE_LIMITED`](../errors/README.md#rate_limited). Valid shares are never limited.",
        limits: &[
            count(
                "Invalid shares from one address, in a burst",
                service::BAD_SHARES_BURST as usize,
                Burst(|node| node.call("Operator/SubmitShare", json!({"share": "x"}))),
            ),
            count(
                "Invalid shares from one address per second, after a burst",
                service::BAD_SHARES_PER_SECOND as usize,
                BY_ITS_BURST,
            ),
            count(
                "Test notifications of one principal, in a burst",
                service::TEST_NOTIFICATIONS_BURST as usize,
                Burst(|node| {
                    let (events, webhook) = (
                        ["key.material_erased"],
                        json!({"url": "https://127.0.0.1:1/", "secret": WEBHOOK_SECRET}),
                    );
                    // Only the first call adds it.
                    node.call(
                        "Events/AddSubscription",
                        json!({"name": "tested", "events": events, "webhook": webhook}),
                    )?;
                    node.call("Events/TestSubscription", json!({"name": "tested"}))
                }),
            ),
            count(
                "Test notifications of one principal per second, after a burst",
                service::TEST_NOTIFICATIONS_PER_SECOND as usize,
                BY_ITS_BURST,
            ),
            count(
                "Ceremonies that one share can cancel per day. Further attempts fail with [`TOO_EARLY`](../errors/README.md#too_early).",
                state::CANCELS_PER_DAY,
                In("crates/api/src/operator/tests/seal/renewing.rs"),
            ),
        ],
    },
    Section {
        title: "Connections",
        text: "[The section on ports](../operations/configure.md#limits-on-unauthenticated-clients) says what a node does when it reaches one of these limits.",
        limits: &[
            count("Connections per node", server::MAX_CONNECTIONS, NoRefusal),
            count(
                "Connections per node that have not authenticated yet",
                server::MAX_UNAUTHENTICATED_CONNECTIONS,
                NoRefusal,
            ),
            count(
                "File descriptors that a node keeps for its files and its peers, and does not use for clients",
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
                In("crates/node/runtime/src/tls/tests.rs"),
            ),
            size(
                "Request headers",
                server::MAX_HEADER_BYTES as usize,
                In("crates/node/runtime/src/listen/tests.rs"),
            ),
            size(
                "Total size of the requests in progress on one connection",
                server::CONNECTION_BYTES,
                SERVER_TESTS,
            ),
            size(
                "Total size of the requests in progress from one address",
                server::SOURCE_BYTES,
                SERVER_TESTS,
            ),
            size(
                "Total size of the requests in progress on one node",
                server::NODE_BYTES,
                SERVER_TESTS,
            ),
            size(
                "Message between nodes",
                conclave_raft::transport::messages::MAX_FRAME_BYTES,
                In("crates/testing/integration/tests/raft/adversarial.rs"),
            ),
        ],
    },
    Section {
        title: "Retention",
        text: "These limits never cause an error. When one is reached, the oldest entries are discarded, unless the row says otherwise.",
        limits: &[
            count("History entries per key", state::HISTORY_PER_KEY as usize, NoRefusal),
            count(
                "Closed approval requests per principal, besides its 100 recent requests",
                state::ARCHIVED_APPROVALS as usize,
                NoRefusal,
            ),
            size(
                "Command and key list of a closed request that counts only once",
                state::ARCHIVED_APPROVAL_BYTES as usize,
                NoRefusal,
            ),
            count("Days for which usage counts are kept", state::USAGE_DAYS as usize, NoRefusal),
            count(
                "Principals whose uses of one key version are counted separately on one day. Further principals share one count.",
                state::PRINCIPALS_PER_DAY,
                NoRefusal,
            ),
            count(
                "Daily counts of one principal in one instance that name the source",
                state::COUNTS_WITH_SOURCE as usize,
                NoRefusal,
            ),
            count(
                "Daily counts of one principal in one instance that name the key",
                state::COUNTS_WITH_KEY as usize,
                NoRefusal,
            ),
            count(
                "Fetches of one key that keep their principal after their usage counts have expired",
                state::OLD_FETCHES_PER_KEY,
                NoRefusal,
            ),
            count(
                "Sets of import parameters per instance",
                state::IMPORT_PARAMS_PER_INSTANCE,
                NoRefusal,
            ),
            count(
                "Further sets of import parameters per instance that belong to a single key ring or key",
                state::SCOPED_IMPORT_PARAMS,
                NoRefusal,
            ),
            count(
                "Request IDs that the cluster remembers per principal, each for 24 hours",
                state::REQUESTS_PER_PRINCIPAL as usize,
                NoRefusal,
            ),
            count(
                "Request IDs that the cluster remembers for all principals together",
                state::REQUESTS as usize,
                NoRefusal,
            ),
            count(
                "Request IDs that each principal still keeps after the cluster has reached that total",
                state::MIN_REQUESTS_PER_PRINCIPAL as usize,
                NoRefusal,
            ),
            count("Events in the queue for notifications", state::EVENTS as usize, NoRefusal),
            count(
                "Deadlines of one kind that cause a notification in one week. Further ones cause none.",
                state::ANNOUNCED_PER_KIND,
                NoRefusal,
            ),
            count(
                "Client certificates with the same name whose use and expiry the cluster tracks",
                state::CERTIFICATES_PER_NAME,
                NoRefusal,
            ),
            count(
                "Keys in a node's [calendar](../operations/monitoring.md#what-expires-or-runs-out). It keeps those whose warnings start first.",
                service::CALENDAR_KEYS,
                NoRefusal,
            ),
            count(
                "Items that `conclave operator upcoming` lists, soonest first",
                service::MAX_CALENDAR_ITEMS,
                NoRefusal,
            ),
            count(
                "Expired or revoked credentials per approver that an approval policy remembers as accepted, for the approvals that were given with them",
                state::ACCEPTANCES_PER_APPROVER,
                NoRefusal,
            ),
            count(
                "Erasures that can be listed. You can still look up an older one by its key.",
                state::LISTED_ERASURES as usize,
                NoRefusal,
            ),
            count(
                "Erasure receipts per node. A later receipt covers all earlier erasures.",
                state::RECEIPTS_PER_MEMBER as usize,
                NoRefusal,
            ),
        ],
    },
];
