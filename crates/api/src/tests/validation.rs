//! Tests the error that a caller gets for each invalid field of each mutation.

use crate::testing::{FakeCluster, TestCaller, fact, reason, request_id};
use conclave_proto::v1;
use prost_types::Timestamp;
use std::collections::BTreeMap;
use tonic::Status;
use uuid::Uuid;

/// Asserts that an error is `INVALID_ARGUMENT` and names its field, and formats it as one line.
fn line(label: &str, status: &Status) -> String {
    assert_eq!(reason(status), "INVALID_ARGUMENT", "{label}: {status:?}");
    assert!(status.message().starts_with(&fact(status, "field")), "{status:?}");
    format!("{label} | {}\n", status.message())
}

fn labels(count: usize) -> BTreeMap<String, String> {
    (0..count).map(|number| (format!("l{number}"), String::new())).collect()
}

#[tokio::test]
async fn invalid_fields_of_key_requests_are_refused() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let index = cluster.index();
    let good = || v1::CreateKeyRequest { request_id: request_id(), ..Default::default() };
    let bad = [
        ("request id", v1::CreateKeyRequest { request_id: "one".to_owned(), ..good() }),
        ("zeros", v1::CreateKeyRequest { request_id: Uuid::nil().to_string(), ..good() }),
        ("alias", v1::CreateKeyRequest { alias: "a b".to_owned(), ..good() }),
        ("alias is a UUID", v1::CreateKeyRequest { alias: request_id(), ..good() }),
        ("algorithm", v1::CreateKeyRequest { algorithm: "rot13".to_owned(), ..good() }),
        ("description", v1::CreateKeyRequest { description: "x".repeat(8_193), ..good() }),
        ("labels", v1::CreateKeyRequest { labels: labels(51), ..good() }),
        ("ring", v1::CreateKeyRequest { ring: "Pay roll".to_owned(), ..good() }),
        (
            "expiry",
            v1::CreateKeyRequest {
                expires_at: Some(Timestamp { seconds: -1, nanos: 0 }),
                ..good()
            },
        ),
        ("rotation", v1::CreateKeyRequest { rotate_every_s: u64::MAX, ..good() }),
    ];
    let mut table = String::new();
    for (label, request) in bad {
        table.push_str(&line(label, &admin.create_key(request).await.unwrap_err()));
    }
    let request = v1::KeyRequest { request_id: request_id(), key: "?".to_owned() };
    table.push_str(&line("key", &admin.disable_key(request).await.unwrap_err()));
    let update = || v1::UpdateKeyRequest {
        request_id: request_id(),
        key: "orders".to_owned(),
        ..Default::default()
    };
    let bad = [
        ("no key", v1::UpdateKeyRequest { key: String::new(), ..update() }),
        ("set", v1::UpdateKeyRequest { set_labels: labels(51), ..update() }),
        ("remove", v1::UpdateKeyRequest { remove_labels: vec!["ä".to_owned()], ..update() }),
        ("text", v1::UpdateKeyRequest { description: Some("\n".to_owned()), ..update() }),
        ("move", v1::UpdateKeyRequest { ring: "x".to_owned(), ..update() }),
    ];
    for (label, request) in bad {
        table.push_str(&line(label, &admin.update_key(request).await.unwrap_err()));
    }
    let list = v1::ListKeysRequest::default;
    let bad = [
        ("limit", v1::ListKeysRequest { limit: 1_001, ..list() }),
        ("cursor", v1::ListKeysRequest { cursor: "next".to_owned(), ..list() }),
        ("states", v1::ListKeysRequest { states: vec![1, 9], ..list() }),
        ("no state", v1::ListKeysRequest { states: vec![0], ..list() }),
        ("list of ring", v1::ListKeysRequest { ring: "a b".to_owned(), ..list() }),
    ];
    for (label, request) in bad {
        table.push_str(&line(label, &admin.list_keys(request).await.unwrap_err()));
    }
    assert_eq!(cluster.index(), index);
    insta::assert_snapshot!(table, @r#"
    request id | request_id: expected a non-zero UUID that is new for each request and the same for its retries
    zeros | request_id: expected a non-zero UUID that is new for each request and the same for its retries
    alias | alias: an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    alias is a UUID | alias: an alias must not look like a UUID, which would be mistaken for a key ID
    algorithm | algorithm: unknown algorithm "rot13"; valid values: aes-256-gcm-siv, secret, aes-256-gcm, aes-128-gcm, chacha20-poly1305, aes-256-siv, ed25519, ecdsa-p256, ecdsa-p384, ecdsa-p521, ecdsa-secp256k1, rsa-2048, rsa-3072, rsa-4096, ml-dsa-44, ml-dsa-65, ml-dsa-87, hmac-sha256, hmac-sha384, hmac-sha512, hmac-sha224, rsa-oaep-2048, rsa-oaep-3072, rsa-oaep-4096, ecdh-p256, ecdh-p384, ecdh-p521, x25519, ml-kem-768, ml-kem-1024
    description | description: a key's description must have at most 8192 characters
    labels | labels: a key can have at most 50 labels; remove one first
    ring | ring: expected an ID (UUID) or a name; a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    expiry | expires_at: expected a time from 1970 to 9999 with 0 to 999999999 nanoseconds
    rotation | rotate_every_s: the number of seconds is out of range
    key | key: expected a key ID (UUID) or an alias; an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    no key | key: expected a key ID (UUID) or an alias; an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    set | set_labels: a key can have at most 50 labels; remove one first
    remove | remove_labels: a label name must have 1 to 63 characters from A-Z a-z 0-9 . _ / -
    text | description: U+000A is an invisible or text-reordering character; remove it
    move | ring: expected an ID (UUID) or a name; a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    limit | limit: must be 1 to 1000, or 0 for 100
    cursor | cursor: pass the previous page's `next_cursor` unchanged
    states | states: expected one of KEY_STATE_ENABLED, KEY_STATE_DISABLED, KEY_STATE_DEACTIVATED, KEY_STATE_PENDING_DELETION, KEY_STATE_DESTROYED
    no state | states: expected one of KEY_STATE_ENABLED, KEY_STATE_DISABLED, KEY_STATE_DEACTIVATED, KEY_STATE_PENDING_DELETION, KEY_STATE_DESTROYED
    list of ring | ring: expected an ID (UUID) or a name; a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    "#);
}

#[tokio::test]
async fn invalid_fields_of_lifecycle_requests_are_refused() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let index = cluster.index();
    let key = || "orders".to_owned();
    let mut table = String::new();
    let mut note = |label: &str, status: Status| table.push_str(&line(label, &status));
    let delete = v1::DeleteKeyRequest {
        request_id: "one".to_owned(),
        key: key(),
        force: false,
        ..Default::default()
    };
    note("delete", admin.delete_key(delete).await.unwrap_err());
    let purge = v1::KeyRequest { request_id: request_id(), key: String::new() };
    note("purge", admin.purge_key(purge).await.unwrap_err());
    for alias in ["", "a b", "00000000-0000-4000-8000-000000000000"] {
        let alias = alias.to_owned();
        let request =
            v1::AliasRequest { request_id: request_id(), key: key(), alias, ..Default::default() };
        note("add alias", admin.add_alias(request.clone()).await.unwrap_err());
        note("remove alias", admin.remove_alias(request).await.unwrap_err());
    }
    let hidden = admin.register("orders", "a\u{202e}b", false).await.unwrap_err();
    note("register", hidden);
    for resource in [String::new(), "x".repeat(513)] {
        note("register", admin.register("orders", &resource, false).await.unwrap_err());
        let request =
            v1::UnregisterResourceRequest { request_id: request_id(), key: key(), resource };
        note("unregister", admin.unregister_resource(request).await.unwrap_err());
    }
    let request = v1::RegisterResourceRequest {
        request_id: request_id(),
        key: key(),
        resource: "crn:1".to_owned(),
        description: "x".repeat(241),
        prevent_deletion: false,
        replace: false,
    };
    note("register text", admin.register_resource(request).await.unwrap_err());
    let policy = v1::PolicyChange::default;
    let too_long = Some(u64::MAX);
    let wrong_policies = [
        v1::PolicyChange { preset: "soft".to_owned(), ..policy() },
        v1::PolicyChange { grace_s: too_long, ..policy() },
        v1::PolicyChange { restore_window_s: too_long, ..policy() },
        v1::PolicyChange { purge_floor_s: too_long, ..policy() },
        v1::PolicyChange { auto_purge_s: too_long, ..policy() },
        v1::PolicyChange { restore_to: Some(0), ..policy() },
        v1::PolicyChange { restore_to: Some(3), ..policy() },
        v1::PolicyChange { enable_cooldown_s: too_long, ..policy() },
        v1::PolicyChange { restore_cooldown_s: too_long, ..policy() },
        v1::PolicyChange { rotate_cooldown_s: too_long, ..policy() },
    ];
    for wrong in wrong_policies {
        let request = v1::SetKeyPolicyRequest {
            request_id: request_id(),
            key: key(),
            windows: Some(wrong),
            ..Default::default()
        };
        note("policy", admin.set_key_policy(request).await.unwrap_err());
    }
    let request = v1::SetKeyPolicyRequest {
        request_id: request_id(),
        key: key(),
        rotate_every_s: too_long,
        ..Default::default()
    };
    note("rotation", admin.set_key_policy(request).await.unwrap_err());
    assert_eq!(cluster.index(), index);
    insta::assert_snapshot!(table, @r#"
    delete | request_id: expected a non-zero UUID that is new for each request and the same for its retries
    purge | key: expected a key ID (UUID) or an alias; an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    add alias | alias: an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    remove alias | alias: an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    add alias | alias: an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    remove alias | alias: an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    add alias | alias: an alias must not look like a UUID, which would be mistaken for a key ID
    remove alias | alias: an alias must not look like a UUID, which would be mistaken for a key ID
    register | resource: U+202E is an invisible or text-reordering character; remove it
    register | resource: a resource name must have 1 to 512 bytes
    unregister | resource: a resource name must have 1 to 512 bytes
    register | resource: a resource name must have 1 to 512 bytes
    unregister | resource: a resource name must have 1 to 512 bytes
    register text | description: a description must have at most 240 characters
    policy | preset: unknown preset "soft"; valid values: layered, scheduled, soft-delete
    policy | grace_s: the number of seconds is out of range
    policy | restore_window_s: the number of seconds is out of range
    policy | purge_floor_s: the number of seconds is out of range
    policy | auto_purge_s: the number of seconds is out of range
    policy | restore_to: expected RESTORE_TO_PRIOR or RESTORE_TO_ENABLED
    policy | restore_to: expected RESTORE_TO_PRIOR or RESTORE_TO_ENABLED
    policy | enable_cooldown_s: the number of seconds is out of range
    policy | restore_cooldown_s: the number of seconds is out of range
    policy | rotate_cooldown_s: the number of seconds is out of range
    rotation | rotate_every_s: the number of seconds is out of range
    "#);
}

#[tokio::test]
async fn invalid_fields_of_instance_requests_are_refused() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let index = cluster.index();
    let mut table = String::new();
    let mut note = |label: &str, status: Status| table.push_str(&line(label, &status));
    for name in ["", "x", "te am", "-te.am", "00000000-0000-4000-8000-000000000000"] {
        let (request_id, name) = (request_id(), name.to_owned());
        let request = v1::CreateInstanceRequest {
            request_id,
            name: name.clone(),
            policy: None,
            ..Default::default()
        };
        note("create", admin.create_instance(request.clone()).await.unwrap_err());
        let request = v1::KeyRingRequest { request_id: request.request_id, name };
        note("ring", admin.create_key_ring(request).await.unwrap_err());
    }
    let instance = || "a b".to_owned();
    let request = v1::GetInstanceRequest { instance: instance() };
    note("get", admin.get_instance(request).await.unwrap_err());
    let request = v1::InstanceRequest { request_id: request_id(), instance: instance() };
    note("delete", admin.delete_instance(request).await.unwrap_err());
    let request = v1::SetInstancePolicyRequest {
        request_id: request_id(),
        instance: instance(),
        policy: None,
        ..Default::default()
    };
    note("policy", admin.set_instance_policy(request).await.unwrap_err());
    for ring in ["", "a b"] {
        let (request_id, ring) = (request_id(), ring.to_owned());
        let request = v1::DeleteKeyRingRequest { request_id, ring, force: false };
        note("delete ring", admin.delete_key_ring(request).await.unwrap_err());
    }
    let request = v1::SetDeletionFloorRequest { request_id: request_id(), floor_s: u64::MAX };
    note("floor", admin.set_deletion_floor(request).await.unwrap_err());
    assert_eq!(cluster.index(), index);
    insta::assert_snapshot!(table, @r"
    create | name: an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    ring | name: a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    create | name: an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    ring | name: a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    create | name: an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    ring | name: a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    create | name: an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    ring | name: a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    create | name: an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    ring | name: a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    get | instance: expected an ID (UUID) or a name; an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    delete | instance: expected an ID (UUID) or a name; an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    policy | instance: expected an ID (UUID) or a name; an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    delete ring | ring: a key ring ID (UUID) or name is required
    delete ring | ring: expected an ID (UUID) or a name; a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    floor | floor_s: the number of seconds is out of range
    ");
}

#[tokio::test]
async fn invalid_fields_of_crypto_requests_are_refused() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let mut table = String::new();
    let encrypt = v1::EncryptRequest { key: "x".to_owned(), ..Default::default() };
    table.push_str(&line("key", &admin.encrypt(encrypt).await.unwrap_err()));
    let decrypt = v1::DecryptRequest { key: "x".to_owned(), ..Default::default() };
    table.push_str(&line("only", &admin.decrypt(decrypt).await.unwrap_err()));
    for bytes in [15, 65] {
        let request =
            v1::GenerateDataKeyRequest { key: "orders".to_owned(), bytes, ..Default::default() };
        let refused = admin.generate_data_key(request).await.unwrap_err();
        table.push_str(&line("data key", &refused));
    }
    let refused = admin.random(v1::RandomRequest { bytes: 1_025 }).await.unwrap_err();
    table.push_str(&line("random", &refused));
    insta::assert_snapshot!(table, @r"
    key | key: expected a key ID (UUID) or an alias; an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    only | key: expected a key ID (UUID) or an alias; an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    data key | bytes: must be 16 to 64, or 0 for 32; got 15
    data key | bytes: must be 16 to 64, or 0 for 32; got 65
    random | bytes: must be 1 to 1024, or 0 for 32; got 1025
    ");
}

#[tokio::test]
async fn invalid_fields_of_access_requests_are_refused() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let index = cluster.index();
    let mut table = String::new();
    let principal = || v1::CreatePrincipalRequest {
        request_id: request_id(),
        name: "alice".to_owned(),
        cert_san: String::new(),
        email: String::new(),
    };
    let sans = ["alice", "conclave://test/operator/alice", "conclave://other/principal/alice"];
    for san in sans {
        let request = v1::CreatePrincipalRequest { cert_san: san.to_owned(), ..principal() };
        table.push_str(&line("san", &admin.create_principal(request).await.unwrap_err()));
    }
    let request = v1::CreatePrincipalRequest { name: "Alice".to_owned(), ..principal() };
    table.push_str(&line("name", &admin.create_principal(request).await.unwrap_err()));
    let request = v1::GroupRequest {
        request_id: request_id(),
        group: String::new(),
        principal: "alice".to_owned(),
    };
    table.push_str(&line("group", &admin.add_to_group(request).await.unwrap_err()));
    let request = v1::PrincipalRequest { request_id: request_id(), principal: "A".to_owned() };
    table.push_str(&line("principal", &admin.disable_principal(request).await.unwrap_err()));
    let token = || v1::CreateTokenRequest {
        request_id: request_id(),
        principal: "admin".to_owned(),
        ..Default::default()
    };
    let bad = [
        v1::CreateTokenRequest { ttl_s: 59, ..token() },
        v1::CreateTokenRequest { ttl_s: 31_536_001, ..token() },
        v1::CreateTokenRequest { bind_certificate_sha256: vec![0; 31], ..token() },
    ];
    for request in bad {
        table.push_str(&line("token", &admin.create_token(request).await.unwrap_err()));
    }
    let request = v1::RevokeTokenRequest { request_id: request_id(), token_id: "t".to_owned() };
    table.push_str(&line("token id", &admin.revoke_token(request).await.unwrap_err()));
    let bind = || v1::BindRoleRequest {
        request_id: request_id(),
        role: "Reader".to_owned(),
        subject: Some(v1::bind_role_request::Subject::Group("staff".to_owned())),
        ..Default::default()
    };
    let bad = [
        ("role", v1::BindRoleRequest { role: "Root".to_owned(), ..bind() }),
        ("scope", v1::BindRoleRequest { scope: "everywhere".to_owned(), ..bind() }),
        ("scope of what", v1::BindRoleRequest { scope: "queue:orders".to_owned(), ..bind() }),
        ("instance", v1::BindRoleRequest { scope: "instance:".to_owned(), ..bind() }),
        ("ring", v1::BindRoleRequest { scope: "ring:".to_owned(), ..bind() }),
        ("ring name", v1::BindRoleRequest { scope: "ring:a b".to_owned(), ..bind() }),
        ("key", v1::BindRoleRequest { scope: "key:1".to_owned(), ..bind() }),
        ("subject", v1::BindRoleRequest { subject: None, ..bind() }),
        (
            "until",
            v1::BindRoleRequest { until: Some(Timestamp { seconds: -1, nanos: 0 }), ..bind() },
        ),
        (
            "until nanos",
            v1::BindRoleRequest {
                until: Some(Timestamp { seconds: 1, nanos: 1_000_000_000 }),
                ..bind()
            },
        ),
    ];
    for (label, request) in bad {
        table.push_str(&line(label, &admin.bind_role(request).await.unwrap_err()));
    }
    let request = v1::CheckRoleRequest {
        principal: "admin".to_owned(),
        action: "Fly".to_owned(),
        key: String::new(),
        ..Default::default()
    };
    table.push_str(&line("action", &admin.check_role(request).await.unwrap_err()));
    assert_eq!(cluster.index(), index);
    insta::assert_snapshot!(table, @r#"
    san | cert_san: expected `conclave://test/principal/NAME`
    san | cert_san: expected `conclave://test/principal/NAME`
    san | cert_san: expected `conclave://test/principal/NAME`
    name | name: a principal name must have 1 to 64 characters from a-z 0-9 . _ @ - (lower case only)
    group | group: a group name must be 1 to 64 characters from a-z 0-9 . _ @ -
    principal | principal: expected an ID (UUID) or a name; a principal name must have 1 to 64 characters from a-z 0-9 . _ @ - (lower case only)
    token | ttl_s: must be 60 to 31536000, or 0 for 2592000; got 59
    token | ttl_s: must be 60 to 31536000, or 0 for 2592000; got 31536001
    token | bind_certificate_sha256: expected 32 bytes, got 31
    token id | token_id: expected a token ID (UUID), not the token itself
    role | role: unknown role "Root"; valid values: Reader, ReaderPlus, Writer, Manager, KeyPurge, Auditor, Operator, Administrator, Viewer, Encrypter, Decrypter, Rewrapper, Signer, Verifier, Rotator, KeyAdmin, Proposer
    scope | scope: expected `cluster` (the default), `instance:NAME`, `ring:NAME`, `ring:INSTANCE/NAME` or `key:KEY`
    scope of what | scope: expected `cluster` (the default), `instance:NAME`, `ring:NAME`, `ring:INSTANCE/NAME` or `key:KEY`
    instance | scope: instance: expected an ID (UUID) or a name; an instance name must have 2 to 63 characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID
    ring | scope: expected `cluster` (the default), `instance:NAME`, `ring:NAME`, `ring:INSTANCE/NAME` or `key:KEY`
    ring name | scope: ring: expected an ID (UUID) or a name; a key ring name must have 2 to 100 characters from A-Z a-z 0-9 _ -, and not be a UUID
    key | scope: key: expected a key ID (UUID) or an alias; an alias must have 2 to 90 characters from A-Z a-z 0-9 _ -
    subject | subject: a principal or a group is required
    until | until: expected a time from 1970 to 9999 with 0 to 999999999 nanoseconds
    until nanos | until: expected a time from 1970 to 9999 with 0 to 999999999 nanoseconds
    action | action: unknown action "Fly"; valid values: Encrypt, Decrypt, Random, GetKey, ListKeys, CreateKey, RotateKey, EnableKey, DisableKey, UpdateKey, ManagePrincipals, ListAccess, BindRole, Seal, Status, DeleteKey, CancelDeletion, RestoreKey, PurgeKey, ManageAliases, SetKeyPolicy, RegisterResource, GetHistory, CreateInstance, GetInstance, SetInstancePolicy, DeleteInstance, SetDeletionFloor, ManageRings, SetApprovalPolicy, ManageMembers, Rewrap, ExportKey, ReadAudit, ReadErasure, SyncKey, Sign, Verify, Propose
    "#);
}

#[tokio::test]
async fn invalid_fields_of_init_are_refused() {
    let cluster = FakeCluster::new(1);
    let olga = TestCaller::operator(&cluster.nodes[0]);
    let init = v1::InitRequest::default;
    let bad = [
        ("shares", v1::InitRequest { shares: 256, ..init() }),
        ("threshold", v1::InitRequest { threshold: 6, ..init() }),
        ("threshold 1", v1::InitRequest { threshold: 1, ..init() }),
        ("recipients", v1::InitRequest { recipients: vec!["age1".to_owned()], ..init() }),
        ("recipient", v1::InitRequest { recipients: vec!["age1".to_owned(); 5], ..init() }),
        ("ttl", v1::InitRequest { admin_ttl_s: 1, ..init() }),
        ("never", v1::InitRequest { admin_never_expires: true, ..init() }),
    ];
    let mut table = String::new();
    for (label, request) in bad {
        table.push_str(&line(label, &olga.init(request).await.unwrap_err()));
    }
    assert_eq!(cluster.index(), 1, "the log has only the entry that set the feature level");
    insta::assert_snapshot!(table, @r"
    shares | shares: must be 1 to 255, or 0 for 5; got 256
    threshold | threshold: a threshold of 6 is invalid; the threshold must be between 2 and the number of shares (5)
    threshold 1 | threshold: with a threshold of 1, any single share can unseal the cluster; use a threshold of at least 2, or allow a single share explicitly
    recipients | recipients: specify one recipient per share (5, not 1), or no recipients
    recipient | recipients: the age recipient is incomplete or mistyped; copy the whole output of `age-keygen -y KEY`
    ttl | admin_ttl_s: must be 60 to 31536000, or 0 for 86400; got 1
    never | admin_never_expires: a credential that never expires requires a node with development.enabled; set admin_ttl_s instead
    ");
}
