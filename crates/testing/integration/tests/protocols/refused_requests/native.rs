//! Requests of the native API, over Connect.

use super::Operation;
use super::protocol::Request;
use super::world::{DAY_S, HELLO, World};
use crate::protocols::wrapping::PUBLIC_KEY;
use crate::protocols::wrapping::rsa_encrypt;
use conclave_core::access::roles::Role;
use conclave_core::keys::lifecycle::{DeletionPreset, KeyState};
use conclave_formats::{Algorithm, KeyKind};
use conclave_proto::rpc::{self, Rpc};
use data_encoding::BASE64;
use serde_json::{Value, json};
use std::rc::Rc;

/// Declares an enum of the RPCs of a service.
macro_rules! table {
    ($table:ident; $($method:ident($request:ident) -> $answer:ident: $rpc:ident;)*) => {
        #[derive(Clone, Copy, Debug)]
        #[allow(clippy::enum_variant_names, reason = "they are the names of the RPCs")]
        enum $table {
            $($rpc,)*
        }

        impl $table {
            fn operations<F: Future<Output = Option<Request>> + 'static>(
                generate: fn(Self, Rc<World>) -> F,
            ) -> Vec<Operation> {
                let name = |rpc| match rpc {
                    $(Self::$rpc => stringify!($rpc),)*
                };
                Operation::table(&[$(Self::$rpc),*], name, generate)
            }

            #[allow(dead_code, reason = "a service may have only reads")]
            fn request(self, body: Value) -> Request {
                let path = match self {
                    $(Self::$rpc => rpc::$rpc::PATH,)*
                };
                Request::new(path, body)
            }
        }
    };
}

conclave_proto::keys_calls! { table Keys }
conclave_proto::crypto_calls! { table Crypto }
conclave_proto::instances_calls! { table Instances }
conclave_proto::access_calls! { table Access }
conclave_proto::approvals_calls! { table Approvals }
conclave_proto::audit_calls! { table Audit }
conclave_proto::events_calls! { table Events }
conclave_proto::manifests_calls! { table Manifests }
conclave_proto::operator_calls! { table Operator }

pub fn operations() -> Vec<Operation> {
    let services = [
        Keys::operations(keys),
        Crypto::operations(crypto),
        Instances::operations(instances),
        Access::operations(access),
        Approvals::operations(approvals),
        Audit::operations(audit),
        Events::operations(events),
        Manifests::operations(manifests),
        Operator::operations(operator),
    ];
    services.into_iter().flatten().collect()
}

/// Returns the operations that vary the state between the requests of any protocol. A repeated one is more frequent.
pub fn state_changes() -> Vec<Operation> {
    let names = "SetApprovalPolicy SetApprovalPolicy SetApprovalPolicy SetApprovalPolicy SetQuota SetQuota \
        RegisterResource DisableKey DeleteKey RotateKey SetKeyPolicy SetVersionEnabled SetInstancePolicy CreateKey";
    let named = |name| operations().into_iter().find(|it| it.name == name).unwrap();
    names.split(' ').map(named).collect()
}

fn windows(w: &World) -> Value {
    json!({
        "preset": w.rarely(w.pick(&DeletionPreset::ALL).name()),
        "graceS": w.rarely(w.pick(&[0, 7 * DAY_S])),
        "restoreWindowS": w.rarely(w.pick(&[0, 40 * DAY_S])),
    })
}

async fn keys(rpc: Keys, w: Rc<World>) -> Option<Request> {
    use Keys::*;
    let w = &*w;
    Some(rpc.request(match rpc {
        CreateKey => {
            let mut request = w.key_request(None);
            (request["alias"], request["rotateEveryS"]) = (w.name().into(), w.rarely(30 * DAY_S));
            request["options"]["moreAliases"] = w.rarely(json!([w.name()]));
            request["options"]["extras"] = w.rarely(json!({"dualAuth": true}));
            request
        }
        ImportKey => {
            let mut request = match w.chance(50) {
                true => json!({"into": w.imported_key().await.id, "version": w.rarely(2)}),
                false => w.key_request(Some(Algorithm::Aes256Gcm)),
            };
            match w.chance(30).then(|| w.wrapped_material()) {
                Some((params, material)) => {
                    request["wrapped"] = json!({"params": params, "material": material, "scheme": "IMPORT_SCHEME_AES_KWP"});
                }
                None => request["plain"] = w.material(32),
            }
            request
        }
        ImportPublicKey => {
            let new = || {
                let mut request = w.key_request(Some(Algorithm::Ed25519));
                request["publicKey"] = PUBLIC_KEY.into();
                request
            };
            match w.chance(50) {
                true => new(),
                false => {
                    let key = match w.chance(70) {
                        true => w.created(w.prepare::<rpc::ImportPublicKey>(new()).await),
                        false => w.imported_key().await,
                    };
                    json!({"into": key.id, "version": w.rarely(2), "publicKey": PUBLIC_KEY})
                }
            }
        }
        CreateImportParams => return Some(rpc.request(json!({"retrievals": w.maybe(1)})).slow()),
        GetImportParams => {
            w.select(w.pick(&["default", "shop"]));
            json!({})
        }
        RotateKey | DisableKey | SyncKey | LockKeyExport => json!({"key": w.key().await.name}),
        EnableKey => json!({"key": w.key_in(KeyState::Disabled).await.name}),
        CancelDeletion | DeleteNow => json!({"key": w.key_in(KeyState::PendingDeletion).await.id}),
        RestoreKey | PurgeKey => json!({"key": w.key_in(KeyState::Destroyed).await.id}),
        UpdateKey => json!({
            "key": w.key().await.id, "description": w.maybe("new"), "setLabels": w.maybe(json!({"team": "a"})),
            "ring": if w.chance(30) { Some(w.ring().await) } else { None },
        }),
        SetVersionEnabled => {
            let key = w.key().await;
            w.prepare::<rpc::RotateKey>(json!({"key": key.id})).await;
            json!({"key": key.id, "version": w.pick(&[1, 1, 2]), "enabled": w.chance(30)})
        }
        DeleteKey => json!({
            "key": w.key().await.name, "force": w.maybe(true), "freeAliases": w.rarely(true),
            "minGraceS": w.rarely(7 * DAY_S),
            "moveAliasesTo": if w.chance(20) { Some(w.key().await.id) } else { None },
        }),
        ReplaceKey => {
            let (successor, key) = (w.key().await, w.key().await);
            json!({"key": key.id, "successor": successor.id})
        }
        AddAlias => json!({"key": w.key().await.id, "alias": w.name()}),
        RemoveAlias => {
            let (to, key) = (w.key().await, w.key().await);
            json!({"key": key.id, "alias": key.name, "force": w.rarely(true), "moveTo": w.rarely(to.id)})
        }
        SetKeyPolicy => json!({
            "key": w.key().await.id, "rotateEveryS": w.rarely(30 * DAY_S), "windows": windows(w),
            "usageLimit": w.maybe(json!({"uses": 1 + w.below(3), "refuses": w.chance(50)})),
            "extras": w.rarely(json!({"dualAuth": w.chance(80)})),
            "transit": w.rarely(json!({"deletionAllowed": true, "minDecryptionVersion": w.maybe(w.below(3))})),
        }),
        SetKeyExpiry => json!({"key": w.key().await.id, "expiresAt": w.maybe(w.time_in_hours(w.pick(&[4, 2_400])))}),
        SetVersionLimit => json!({"key": w.key().await.id, "maxVersions": w.pick(&[0, 50, 500])}),
        SetMessageFormat => json!({"key": w.key().await.id, "messageFormat": w.pick(&[0, 1, 2])}),
        SetCacheAge => json!({"key": w.key().await.id, "maxCacheAgeS": w.maybe(60)}),
CreateObject => json!({"material": w.material(w.pick(&[32, 32, 7])), "decrypts": w.maybe(true)}),
ImportObject => json!({"identifier": w.below(40).to_string(), "object": {"material": w.material(w.pick(&[32, 32, 7])), "decrypts": w.maybe(true)}}),
LocateObjects => json!({"attributes": [{"name": "Name", "text": w.name()}]}),
UpdateObject if w.chance(50) => json!({"key": object(w).await, "revoke": {"code": 1}}),
UpdateObject => json!({"key": object(w).await, w.pick(&["addAttribute", "deleteAttribute"]): {"name": "Name", "text": "disk"}}),
SetPublication => json!({
            "key": w.key_of_kind(KeyKind::Signing).await.id,
            "publishAheadS": w.maybe(w.pick(&[0, 60, 9_000_000])),
            "publicJwks": w.maybe(w.chance(50)),
            "jwtAlgorithm": w.rarely("RS256"),
        }),
        SetCertificate => {
            let key = w.key_of_kind(KeyKind::Signing).await.id;
            let chain = data_encoding::BASE64.encode(w.node.admin.certificate(&key, 0, "shop", "ca").await.as_bytes());
            json!({"key": key, "chain": chain, "version": w.rarely(2)})
        }
        ConfigureKey => json!({"key": w.key().await.id, "maxVersions": 500, "messageFormat": w.pick(&[0, 1, 2]), "description": "x"}),
        TrimKey => json!({"key": trimmable_key(w).await, "minAvailableVersion": w.pick(&[2, 2, 3])}),
        RegisterResource => json!({"key": w.key().await.id, "resource": "bucket", "preventDeletion": w.chance(30)}),
        UnregisterResource => {
            let request = json!({"key": w.key().await.id, "resource": "bucket"});
            w.prepare::<rpc::RegisterResource>(request.clone()).await;
            request
        }
        CheckKeyChanges | GetKey | ListKeys | ListUpcoming | GetHistory | GetUsage | GetImpact | GetErasure | ListErasures
        | GetJwks | DescribeKeyPair => return None,
    }))
}

/// Returns the name of a key whose first version can usually be trimmed.
pub async fn trimmable_key(w: &World) -> String {
    let key = w.key().await;
    w.prepare::<rpc::RotateKey>(json!({"key": key.id})).await;
    let minimums = json!({"minEncryptionVersion": 2, "minDecryptionVersion": 2});
    w.prepare::<rpc::SetKeyPolicy>(json!({"key": key.id, "transit": minimums})).await;
    key.name
}

/// Returns the ID of a key, and a ciphertext that is usually its own.
pub async fn ciphertext(w: &World) -> (String, Value) {
    let key = w.key_of_kind(KeyKind::Aead).await.id;
    let made = w.prepare::<rpc::Encrypt>(json!({"key": key, "plaintext": HELLO})).await;
    if w.chance(30) {
        w.prepare::<rpc::RotateKey>(json!({"key": key})).await;
    }
    (key, made["ciphertext"].clone())
}

/// Returns the ID of a key that usually allows local encryption, in either message format.
async fn cacheable_key(w: &World) -> String {
    let key = w.key_of_kind(KeyKind::Aead).await.id;
    w.prepare::<rpc::SetCacheAge>(json!({"key": key, "maxCacheAgeS": 60})).await;
    if w.chance(50) {
        w.prepare::<rpc::SetMessageFormat>(json!({"key": key, "messageFormat": 2})).await;
    }
    key
}

/// Returns the ID of a new object, or sometimes of any key.
async fn object(w: &World) -> String {
    if w.chance(20) {
        return w.key().await.id;
    }
    let request = json!({"randomBytes": 32, "encrypts": true, "decrypts": true, "activeFrom": "1970-01-01T00:00:00Z"});
    w.prepare::<rpc::CreateObject>(request).await["keyId"].as_str().unwrap_or_default().to_owned()
}

async fn crypto(rpc: Crypto, w: Rc<World>) -> Option<Request> {
    use Crypto::*;
    let w = &*w;
    let key = async |kind| w.key_of_kind(kind).await.id;
    let item = match rpc {
        Encrypt | BatchEncrypt => json!({"key": key(KeyKind::Aead).await, "plaintext": HELLO}),
        GenerateBranchKey => {
            let key = key(KeyKind::Aead).await;
            w.prepare::<rpc::SetCacheAge>(json!({"key": key, "maxCacheAgeS": 60})).await;
            json!({"key": key})
        }
        GetBranchKeys => {
            json!({"key": cacheable_key(w).await, "purpose": "BRANCH_KEY_PURPOSE_ENCRYPT"})
        }
        GenerateMessageKey => json!({"key": cacheable_key(w).await}),
        DecryptMessageKey => {
            let key = cacheable_key(w).await;
            let made = w.prepare::<rpc::GenerateMessageKey>(json!({"key": key})).await;
            json!({"header": made["header"], "associatedData": w.rarely(HELLO)})
        }
        ComputeIndex => {
            json!({"key": key(KeyKind::Aead).await, "column": "email", "plaintext": HELLO})
        }
        Decrypt | BatchDecrypt | Rewrap | BatchRewrap | DecryptBranchKey => {
            json!({"ciphertext": ciphertext(w).await.1, "associatedData": w.rarely(HELLO)})
        }
        GenerateDataKey => json!({"key": key(KeyKind::Aead).await, "bytes": w.maybe(16)}),
        GenerateDataKeyPair => json!({"key": key(KeyKind::Aead).await, "algorithm": "ed25519"}),
        ExportKey => json!({"key": w.key().await.id, "version": w.rarely(2)}),
        Random => json!({"bytes": 16}),
        ExportObject => json!({"key": object(w).await}),
        EncryptWithObject | DecryptWithObject => {
            json!({"key": object(w).await, "mode": "CIPHER_MODE_CBC", "data": w.material(16), "iv": w.material(16)})
        }
        Sign | BatchSign => json!({"key": key(KeyKind::Signing).await, "message": HELLO}),
        SignJwt => {
            json!({"key": key(KeyKind::Signing).await, "claims": "{}", "version": w.rarely(2)})
        }
        CreateCsr => {
            json!({"key": key(KeyKind::Signing).await, "subject": "CN=shop", "version": w.rarely(2)})
        }
        Mac | BatchMac => json!({"key": key(KeyKind::Mac).await, "message": HELLO}),
        Verify | BatchVerify => {
            let mut request = json!({"key": key(KeyKind::Signing).await, "message": HELLO});
            request["signature"] =
                w.prepare::<rpc::Sign>(request.clone()).await["signature"].take();
            request
        }
        GetPublicKey => json!({"key": key(KeyKind::Signing).await}),
        Encapsulate => json!({"key": key(KeyKind::Encapsulation).await}),
        Decapsulate => {
            let mut request = json!({"key": key(KeyKind::Encapsulation).await});
            request["ciphertext"] =
                w.prepare::<rpc::Encapsulate>(request.clone()).await["ciphertext"].take();
            request
        }
        DeriveSharedSecret => {
            let mut request = json!({"key": key(KeyKind::Agreement).await});
            request["peerPublicKey"] =
                w.prepare::<rpc::GetPublicKey>(request.clone()).await["der"].take();
            request
        }
        DecryptAsymmetric => {
            let mut request = json!({"key": w.key_for(Algorithm::RsaOaep2048).await.id});
            let public = w.prepare::<rpc::GetPublicKey>(request.clone()).await;
            if public["algorithm"] == Algorithm::RsaOaep2048.name() {
                let ciphertext = rsa_encrypt(public["der"].as_str().unwrap(), b"hello");
                request["ciphertext"] = BASE64.encode(&ciphertext).into();
            }
            return Some(rpc.request(request).slow());
        }
        UseTransitKey => json!({
            "key": key(KeyKind::Aead).await, "operation": "TRANSIT_OPERATION_ENCRYPT",
            "items": [{"data": HELLO, "version": w.rarely(2)}],
        }),
    };
    let is_batch = matches!(
        rpc,
        BatchEncrypt
            | BatchDecrypt
            | BatchRewrap
            | BatchSign
            | BatchVerify
            | BatchMac
            | GetBranchKeys
    );
    Some(rpc.request(if is_batch { json!({"items": [item, w.maybe(item.clone())]}) } else { item }))
}

async fn instances(rpc: Instances, w: Rc<World>) -> Option<Request> {
    use Instances::*;
    let w = &*w;
    Some(rpc.request(match rpc {
        CreateInstance => json!({"name": w.name(), "policy": windows(w)}),
        SetInstancePolicy => json!({
            "instance": w.instance(), "policy": windows(w), "extras": w.rarely(json!({"dualAuth": w.chance(70)})),
            "rules": {
                "rotateEveryS": w.rarely(30 * DAY_S),
                "admission": w.rarely(json!({"noImportedSecrets": w.chance(50), "noPlainImports": w.chance(50)})),
            },
        }),
        SetQuota => json!({"instance": w.instance(), "keys": w.rarely(w.below(6)), "callsPerSecond": w.below(7)}),
        DeleteInstance | CloseInstance | RetireInstance => json!({"instance": w.empty_or_used_instance().await}),
        ReopenInstance => {
            let request = json!({"instance": w.empty_or_used_instance().await});
            w.prepare::<rpc::RetireInstance>(request.clone()).await;
            request
        }
        CreateKeyRing => json!({"name": w.name()}),
        SetKeyRingDefaults => json!({"ring": w.ring().await, "defaults": {
            "algorithm": w.maybe("ed25519"), "rotateEveryS": w.maybe(30 * DAY_S), "maxCacheAgeS": w.maybe(300)}}),
        DeleteKeyRing => json!({"ring": w.ring().await, "force": w.maybe(true)}),
        SetDeletionFloor => json!({"floorS": w.pick(&[0, DAY_S])}),
        GetInstance | ListInstances | ListInstanceSummaries | ListKeyRings | GetDeletionFloor => return None,
    }))
}

async fn scope(w: &World) -> String {
    match w.below(10) {
        0..3 => "cluster".to_owned(),
        3..6 => format!("instance:{}", w.instance()),
        _ => format!("key:{}", w.key().await.id),
    }
}

/// Returns a role binding of a new principal, which exists if `is_bound`.
pub async fn binding(w: &World, is_bound: bool) -> Value {
    let role = w.pick(&Role::ALL).to_string();
    let binding = json!({"principal": w.principal().await, "role": role, "scope": scope(w).await});
    if is_bound {
        w.prepare::<rpc::BindRole>(binding.clone()).await;
    }
    binding
}

async fn allowance(w: &World) -> Value {
    json!({"principal": w.principal().await, "actions": [w.pick(&["Decrypt", "DisableKey"])]})
}

async fn new_grant(w: &World) -> Value {
    json!({"key": w.key().await.id, "allowance": allowance(w).await, "retiringPrincipal": w.maybe("rita"), "name": w.maybe("new")})
}

async fn new_access_policy(w: &World) -> Value {
    json!({"key": w.key().await.id, "policy": {"text": "{}", "allowances": [allowance(w).await]}})
}

/// Creates a grant, and returns its key and ID.
pub async fn stored_grant(w: &World) -> Value {
    let grant = new_grant(w).await;
    json!({"key": grant["key"], "id": w.prepare::<rpc::CreateGrant>(grant.clone()).await["id"]})
}

/// Puts an access policy, and returns its key and ID.
pub async fn stored_access_policy(w: &World) -> Value {
    let policy = new_access_policy(w).await;
    json!({"key": policy["key"], "id": w.prepare::<rpc::PutAccessPolicy>(policy.clone()).await["id"]})
}

pub async fn token_id(w: &World) -> Value {
    w.prepare::<rpc::CreateToken>(json!({"principal": "rita"})).await["token"]["id"].take()
}

async fn access(rpc: Access, w: Rc<World>) -> Option<Request> {
    use Access::*;
    let w = &*w;
    let certificate = || format!("conclave://test/principal/{}", w.name());
    let issuer =
        || json!({"name": w.name(), "url": format!("https://{}.example.org", w.new_name())});
    Some(rpc.request(match rpc {
        CreatePrincipal => json!({"name": w.name(), "certSan": w.maybe(certificate()), "email": w.rarely("a@example.org")}),
        OnboardPrincipal => json!({"name": w.name(), "certSan": w.maybe(certificate()), "groups": ["staff"],
            "homeRing": w.maybe(w.ring().await), "roles": [{"role": "Reader", "scope": "cluster"}]}),
        OnboardTeam => {
            let roles = json!([{"role": "Administrator", "scope": format!("instance:{}", w.instance())}]);
            json!({"instance": w.instance(), "people": [{"name": w.name(), "roles": roles}, {"name": w.name()}],
                "addLoginPrefixes": [w.maybe(certificate() + "-")]})
        }
        UpdatePrincipal => json!({"principal": "rita", "email": "rita@example.org"}),
        SetHomeRing => json!({"principal": w.principal().await, "ring": w.maybe(w.ring().await)}),
        GetHomeRing => return None,
        DisablePrincipal | SuspendPrincipal | ResumePrincipal => json!({"principal": w.principal().await}),
        AddToGroup => json!({"principal": w.principal().await, "group": "staff"}),
        RemoveFromGroup => {
            let request = json!({"principal": w.principal().await, "group": "staff"});
            w.prepare::<rpc::AddToGroup>(request.clone()).await;
            request
        }
        AddCredential => json!({"principal": "rita", "certSan": certificate()}),
        RevokeCredential => {
            let request = json!({"name": w.new_name(), "certSan": certificate()});
            json!({"id": w.prepare::<rpc::CreatePrincipal>(request).await["principal"]["credentials"][0]["id"]})
        }
        AddIssuer => issuer(),
        RemoveIssuer => json!({"name": w.prepare::<rpc::AddIssuer>(issuer()).await["issuer"]["name"]}),
        SignIn => json!({"ttlS": w.maybe(3_600)}),
        LogIn => json!({"ttlS": w.maybe(3_600), "child": w.maybe(true)}),
        CreateLimitedToken => json!({"principal": "rita", "ttlS": w.maybe(3_600), "maxTtlS": DAY_S}),
        SignOut => json!({"tokenId": w.call::<rpc::SignIn>(&w.token(), json!({})).await["token"]["id"]}),
        CreateToken | CreateAccessKey => json!({"principal": w.pick(&["rita", "ann"]), "ttlS": w.maybe(DAY_S)}),
        RevokeToken => json!({"tokenId": token_id(w).await}),
        RenewToken => {
            w.use_new_token().await;
            json!({"ttlS": w.maybe(DAY_S), "keepSecret": w.maybe(true)})
        }
        BindRole => binding(w, false).await,
        BindNarrowedRole => {
            let mut request = binding(w, false).await;
            request["restriction"] = json!({"actions": ["GetKey"]});
            request
        },
        UnbindRole => binding(w, true).await,
        CreateGrant => new_grant(w).await,
        RevokeGrant | RetireGrant => stored_grant(w).await,
        PutAccessPolicy => new_access_policy(w).await,
        RemoveAccessPolicy => stored_access_policy(w).await,
        ListGrants | GetAccessPolicy => return None,
        GetPrincipal | ListPrincipals | ListIssuers | GetCaller | ListPermissions | ListTokens | ListBindings
        | ListKeyBindings | CheckRole | SuggestRoles => return None,
    }))
}

async fn approvals(rpc: Approvals, w: Rc<World>) -> Option<Request> {
    use Approvals::*;
    let w = &*w;
    Some(rpc.request(match rpc {
        SetApprovalPolicy => {
            let mut request = w.approval_policy(&scope(w).await);
            request["existingKeys"] = w.rarely(true);
            request
        }
        RemoveApprovalPolicy => json!({"scope": scope(w).await}),
        AcceptApprovers => {
            let (scope, newcomer) = (format!("key:{}", w.key().await.id), w.principal().await);
            w.prepare::<rpc::SetApprovalPolicy>(w.approval_policy(&scope)).await;
            let binding = json!({"principal": newcomer, "role": "Manager", "scope": "cluster"});
            w.prepare::<rpc::BindRole>(binding).await;
            json!({"scope": scope, "principals": [newcomer]})
        }
        RequestKeyChanges => {
            let keys = [w.key().await.id, w.key().await.id, w.key().await.id];
            json!({"change": w.pick(&["enable", "disable", "rotate"]), "keys": keys.join(",")})
        }
        Approve | RejectApproval | WithdrawApproval => json!({"id": w.approval().await}),
        ListApprovalPolicies
        | ListKeyApprovalPolicies
        | GetApprovalPolicy
        | ListUnacceptedApprovers
        | ListApprovals
        | ListApprovalKeys
        | GetApproval => return None,
    }))
}

async fn audit(rpc: Audit, _: Rc<World>) -> Option<Request> {
    match rpc {
        Audit::ListAudit | Audit::ReadAudit | Audit::ReadReportData | Audit::GetInstanceReport => {
            None
        }
    }
}

async fn events(rpc: Events, w: Rc<World>) -> Option<Request> {
    let subscription = json!({"name": w.name(), "email": "ops@example.org"});
    Some(rpc.request(match rpc {
        Events::AddSubscription => subscription,
        Events::RemoveSubscription => {
            w.prepare::<rpc::AddSubscription>(subscription.clone()).await;
            json!({"name": subscription["name"]})
        }
        Events::ListSubscriptions | Events::TestSubscription => return None,
    }))
}

async fn manifests(rpc: Manifests, w: Rc<World>) -> Option<Request> {
    let Manifests::ApplyManifest = rpc else { return None };
    let (instance, name) = (w.instance(), w.new_name());
    let key = format!("{instance}/{name}");

    // The last change can be refused.
    let manifest = json!({
        "keys": [{"name": key, "rotateEveryS": w.maybe(90 * DAY_S)}, {"name": format!("{instance}/{}", w.key().await.name), "description": name}],
        "principals": [{"name": name}],
        "bindings": [{"role": w.pick(&["Encrypter", "Encrypter", "Operator"]), "principal": name, "scope": format!("key:{key}")}],
    });
    Some(rpc.request(json!({"manifest": manifest})))
}

/// Returns the ID of a ceremony that waits for shares.
async fn renewal(w: &World) -> Value {
    w.prepare::<rpc::RotateWrappingKey>(json!({})).await;
    w.prepare::<rpc::Status>(json!({})).await["seal"]["renewal"]["id"].take()
}

async fn operator(rpc: Operator, w: Rc<World>) -> Option<Request> {
    use Operator::*;
    let w = &*w;
    let id = uuid::Uuid::max().to_string();
    let proof = || json!({"epoch": 1, "index": 1, "challenge": w.material(16), "signature": w.material(64)});
    // These need custodians, other nodes, a bucket, a clock jump or a restore. Their own tests show them succeed.
    let refused = |body| Some(rpc.request(body).always_refused());
    Some(rpc.request(match rpc {
        Init | InitWithPlan | AcceptTime | ConfirmRestore | DisableAutoUnseal => {
            return refused(json!({}));
        }
        ApplyLedger => return refused(json!({"ledger": "no ledger"})),
        Drill => return refused(proof()),
        SubmitProof => return refused(json!({"proof": proof(), "cancel": id})),
        VoteAutoUnseal => return refused(json!({"proof": proof(), "device": {"tpm_pcrs": [7]}})),
        StopRecovery => return refused(json!({"id": id})),
        ClearClaim => return refused(json!({"claim": "9d41c07be2a65f13"})),
        AddMember | RecordDestroyedDisk => return refused(json!({"node": 2})),
        ChangeMember => {
            return refused(json!({"node": 1 + w.below(2), "to": "MEMBER_CHANGE_REMOVED"}));
        }
        SubmitShare => {
            let request = json!({"share": w.shares[w.below(3)], "renewal": renewal(w).await});
            if w.chance(40) {
                w.prepare::<rpc::SubmitShare>(request.clone()).await;
            }
            request
        }
        Rekey => json!({"shares": 3, "threshold": 2}),
        RotateWrappingKey | Seal => json!({}),
        EndRenewal => json!({"id": renewal(w).await}),
        InviteMember => json!({"node": 1 + w.below(3)}),
        RevokeCertificate => json!({"sha256": w.material(32), "expiresAt": w.time_in_hours(2_400)}),
        InviteWitness => json!({"node": 9}),
        SetSite => json!({"node": 1, "site": w.maybe("east")}),
        EndOffsiteBackups => json!({}),
        AcknowledgeDeletions => json!({"keyIds": [id]}),
        PreferSite | RecordSiteDrill => json!({"site": w.maybe("east")}),
        ScheduleBackups => {
            json!({"schedule": w.maybe(json!({"everyS": DAY_S, "keep": 3, "folder": "/backups"}))})
        }
        GetChallenge
        | ReviewCeremony
        | Status
        | FindMembers
        | ReadBackup
        | GetBackupSchedule
        | PreviewBackupSchedule
        | Diagnose
        | ListDeadlines
        | ListDeletedObjects
        | Reload => return None,
    }))
}
