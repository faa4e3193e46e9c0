//! A sample request for every API call, from which `permissions` builds its matrix.

use conclave_client::{Client, ClientBuilder, Error, Reason, v1};
use conclave_harness::{Cluster, Failure, Result};
use conclave_proto::rpc::{self, Rpc};
use std::time::Duration;

/// Generating an RSA-4096 key takes a random time, which on a busy machine can exceed the default timeout.
const RSA_GENERATION_TIMEOUT: Duration = Duration::from_secs(60);

/// An RPC with a sample request that passes the permission check for an authorised caller. Whether the request then
/// succeeds is irrelevant.
pub(super) trait PermissionProbe: Rpc {
    /// Makes the call.
    async fn call(client: &Client, world: &PermissionFixture) -> std::result::Result<(), Error>;
}

/// The cluster and helper clients that the sample requests operate on.
pub(super) struct PermissionFixture<'a> {
    pub(super) cluster: &'a Cluster,
    /// A client that has every role.
    pub(super) chief: Client,
    /// A client that creates approval requests.
    pub(super) asker: Client,
}

impl PermissionFixture<'_> {
    async fn seal(&self) -> v1::SealStatus {
        self.chief.status(None).await.unwrap().seal.unwrap()
    }

    /// Requests a key rotation, which requires approval, and returns the id of the approval request.
    async fn asked(&self) -> String {
        let error = self.asker.rotate_key(of_key()).await.expect_err("a rotation needs approvals");
        error.metadata.get("approval").unwrap_or_else(|| panic!("{error}")).clone()
    }
}

macro_rules! rules {
    (|$client:ident, $world:ident| $($rpc:ident => $call:expr;)*) => { $(
        impl PermissionProbe for rpc::$rpc {
            async fn call($client: &Client, $world: &PermissionFixture<'_>) -> std::result::Result<(), Error> {
                let _ = $world;
                $call.await.map(drop)
            }
        }
    )* };
}

macro_rules! of_orders {
    ($request:ident) => {
        v1::$request { key: "orders".into(), ..Default::default() }
    };
}

fn of_key() -> v1::KeyRequest {
    v1::KeyRequest { key: "orders".into(), ..Default::default() }
}

fn of_shop() -> v1::InstanceRequest {
    v1::InstanceRequest { instance: "shop".into(), ..Default::default() }
}

fn of_spare() -> v1::GroupRequest {
    v1::GroupRequest { group: "team".into(), principal: "spare".into(), ..Default::default() }
}

fn alias(alias: &str) -> v1::AliasRequest {
    v1::AliasRequest { key: "orders".into(), alias: alias.into(), ..Default::default() }
}

fn signing_key() -> v1::AddCredentialRequest {
    let credential = Some(v1::add_credential_request::Credential::SigningKey(vec![7; 32]));
    v1::AddCredentialRequest { principal: "spare".into(), credential, ..Default::default() }
}

pub(super) fn issuer() -> v1::AddIssuerRequest {
    let url = "https://issuer.example.org".into();
    v1::AddIssuerRequest { name: "staff".into(), url, ..Default::default() }
}

pub(super) fn resource() -> v1::RegisterResourceRequest {
    v1::RegisterResourceRequest {
        key: "orders".into(),
        resource: "db".into(),
        prevent_deletion: true,
        ..Default::default()
    }
}

fn subscription(name: &str) -> v1::AddSubscriptionRequest {
    let to = Some(v1::add_subscription_request::To::Email("keys@example.org".into()));
    v1::AddSubscriptionRequest { name: name.into(), to, ..Default::default() }
}

fn of_subscription(name: &str) -> v1::RemoveSubscriptionRequest {
    v1::RemoveSubscriptionRequest { name: name.into(), ..Default::default() }
}

fn binding() -> v1::BindRoleRequest {
    v1::BindRoleRequest {
        role: "Reader".into(),
        subject: Some(v1::bind_role_request::Subject::Group("team".into())),
        scope: "key:orders".into(),
        ..Default::default()
    }
}

fn allowance() -> v1::Allowance {
    v1::Allowance {
        principal: "spare".into(),
        actions: vec!["Encrypt".into()],
        ..Default::default()
    }
}

fn grant() -> v1::CreateGrantRequest {
    v1::CreateGrantRequest {
        key: "orders".into(),
        allowance: Some(allowance()),
        ..Default::default()
    }
}

fn access_policy() -> v1::PutAccessPolicyRequest {
    let policy = Some(v1::AccessPolicy { text: "{}".into(), allowances: vec![allowance()] });
    v1::PutAccessPolicyRequest { key: "orders".into(), policy, ..Default::default() }
}

pub(super) fn policy() -> v1::SetApprovalPolicyRequest {
    v1::SetApprovalPolicyRequest {
        scope: "key:orders".into(),
        actions: vec!["PurgeKey".into()],
        approvers: 2,
        role: "KeyPurge".into(),
        ..Default::default()
    }
}

rules! { |client, world|
    Encrypt => client.encrypt("orders", b"text".to_vec(), Vec::new());
    Decrypt => async {
        let encrypted = world.chief.encrypt("orders", b"text".to_vec(), Vec::new()).await.expect("a ciphertext");
        client.decrypt(encrypted.ciphertext, Vec::new(), None).await
    };
    Rewrap => async {
        let encrypted = world.chief.encrypt("orders", b"text".to_vec(), Vec::new()).await.expect("a ciphertext");
        client.rewrap(encrypted.ciphertext, Vec::new(), None).await
    };
    ExportKey => client.export_key("orders");
    ExportObject => client.export_object(v1::ExportObjectRequest { key: "orders".into() });
    EncryptWithObject => client.encrypt_with_object(v1::ObjectCipherRequest {
        mode: v1::CipherMode::Gcm.into(), ..of_orders!(ObjectCipherRequest)
    });
    DecryptWithObject => client.decrypt_with_object(v1::ObjectCipherRequest {
        mode: v1::CipherMode::Gcm.into(), iv: vec![0; 12], ..of_orders!(ObjectCipherRequest)
    });
    GenerateDataKey => client.generate_data_key("orders", 32, Vec::new());
    Random => client.random(8);
    GenerateBranchKey => client.generate_branch_key(of_orders!(GenerateBranchKeyRequest));
    DecryptBranchKey => async {
        let ciphertext = world.chief.generate_data_key("orders", 32, Vec::new()).await.expect("a data key").wrapped;
        client.decrypt_branch_key(v1::DecryptRequest { ciphertext, ..of_orders!(DecryptRequest) }).await
    };
    GetBranchKeys => async {
        let item = v1::BranchKeyRequest { purpose: v1::BranchKeyPurpose::Encrypt.into(), ..of_orders!(BranchKeyRequest) };
        match client.get_branch_keys(v1::GetBranchKeysRequest { items: vec![item] }).await?.results.remove(0).result {
            Some(v1::branch_key_result::Result::Refused(refusal)) => {
                Err(Error::new(Reason::from(refusal.reason.as_str()), refusal.message, refusal.next))
            }
            _ => Ok(()),
        }
    };
    GenerateMessageKey => client.generate_message_key(of_orders!(GenerateMessageKeyRequest));
    DecryptMessageKey => async {
        let wrapped = world.chief.generate_data_key("orders", 32, Vec::new()).await.expect("a data key").wrapped;
        let header = conclave_formats::ciphertext::local::LocalMessage { wrapped_key: &wrapped, salt: &[0; 32], body_and_tag: &[] }.encode();
        client.decrypt_message_key(v1::DecryptMessageKeyRequest { header, ..of_orders!(DecryptMessageKeyRequest) }).await
    };
    ComputeIndex => client.compute_index(v1::ComputeIndexRequest { column: "email".into(), ..of_orders!(ComputeIndexRequest) });
    BatchRewrap => async {
        let encrypted = world.chief.encrypt("orders", b"text".to_vec(), Vec::new()).await.expect("a ciphertext");
        let item = v1::RewrapRequest { ciphertext: encrypted.ciphertext, ..Default::default() };
        client.batch_rewrap(vec![item]).await?.remove(0)
    };
    BatchEncrypt => async {
        let item = v1::EncryptRequest { key: "orders".into(), ..Default::default() };
        client.batch_encrypt(vec![item]).await?.remove(0)
    };
    BatchDecrypt => async {
        let encrypted = world.chief.encrypt("orders", b"text".to_vec(), Vec::new()).await.expect("a ciphertext");
        let item = v1::DecryptRequest { ciphertext: encrypted.ciphertext, ..Default::default() };
        client.batch_decrypt(vec![item]).await?.remove(0)
    };
    // The kind of the key is checked after the permission.
    Sign => client.sign(of_orders!(SignRequest));
    Verify => client.verify(of_orders!(VerifyRequest));
    Mac => client.mac(of_orders!(MacRequest));
    SignJwt => client.sign_jwt(v1::SignJwtRequest { claims: "{}".into(), ..of_orders!(SignJwtRequest) });
    CreateCsr => client.create_csr(of_orders!(CreateCsrRequest));
    GetPublicKey => client.get_public_key(of_orders!(GetPublicKeyRequest));
    DecryptAsymmetric => client.decrypt_asymmetric(of_orders!(DecryptAsymmetricRequest));
    DeriveSharedSecret => client.derive_shared_secret(of_orders!(DeriveSharedSecretRequest));
    Encapsulate => client.encapsulate(v1::EncapsulateRequest { key: "orders".into() });
    Decapsulate => client.decapsulate(of_orders!(DecapsulateRequest));
    GenerateDataKeyPair => client.generate_data_key_pair(v1::GenerateDataKeyPairRequest {
        algorithm: "ed25519".into(), ..of_orders!(GenerateDataKeyPairRequest)
    });
    BatchSign => async { client.batch_sign(vec![of_orders!(SignRequest)]).await?.remove(0) };
    BatchVerify => async { client.batch_verify(vec![of_orders!(VerifyRequest)]).await?.remove(0) };
    BatchMac => async { client.batch_mac(vec![of_orders!(MacRequest)]).await?.remove(0) };
    UseTransitKey => async {
        let (operation, items) = (v1::TransitOperation::Encrypt.into(), vec![v1::TransitItem::default()]);
        let answer = client.use_transit_key(v1::TransitRequest { operation, items, ..of_orders!(TransitRequest) }).await?;
        match answer.results.into_iter().next().and_then(|it| it.result) {
            Some(v1::transit_result::Result::Refused(it)) => {
                Err(Error::new(Reason::from(it.reason.as_str()), it.message, it.next))
            }
            _ => Ok(()),
        }
    };

    CreateKey => client.create_key(v1::CreateKeyRequest {
        alias: "orders".into(), ring: "till".into(), ..Default::default()
    });
    ImportKey => client.import_key(v1::ImportKeyRequest {
        alias: "orders".into(),
        ring: "till".into(),
        material: Some(v1::import_key_request::Material::Plain(vec![7; 32])),
        ..Default::default()
    });
    ImportPublicKey => client.import_public_key(v1::ImportPublicKeyRequest {
        alias: "orders".into(),
        ring: "till".into(),
        public_key: br#"{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}"#.to_vec(),
        ..Default::default()
    });
    CheckKeyChanges => client.check_key_changes(v1::CheckKeyChangesRequest {
        changes: vec![v1::KeyChange { request: Some(v1::key_change::Request::LockKeyExport(of_key())) }],
        ..Default::default()
    });
    CreateImportParams => async {
        client.with_timeout(RSA_GENERATION_TIMEOUT).create_import_params(Default::default()).await
    };
    GetImportParams => client.get_import_params(v1::GetImportParamsRequest::default());
    GetKey => client.get_key("orders");
    ListKeys => client.list_keys(v1::ListKeysRequest { ring: "till".into(), ..Default::default() });
    ListUpcoming => client.list_upcoming(0);
    RotateKey => client.rotate_key(of_key());
    EnableKey => client.enable_key(of_key());
    DisableKey => async {
        let disabled = client.disable_key(of_key()).await;
        world.chief.enable_key(of_key()).await.ok();
        disabled
    };
    UpdateKey => client.update_key(v1::UpdateKeyRequest {
        key: "orders".into(), description: Some("bills".into()), ..Default::default()
    });
    SetVersionEnabled => client.set_version_enabled(v1::SetVersionEnabledRequest {
        key: "orders".into(), version: 1, enabled: true, ..Default::default()
    });
    DeleteKey => client.delete_key(v1::DeleteKeyRequest { key: "orders".into(), ..Default::default() });
    CancelDeletion => client.cancel_deletion(of_key());
    DeleteNow => client.delete_now(of_key());
    RestoreKey => client.restore_key(of_key());
    PurgeKey => client.purge_key(of_key());
    AddAlias => client.add_alias(alias("orders"));
    RemoveAlias => async {
        world.chief.add_alias(alias("bills")).await.ok();
        client.remove_alias(alias("bills")).await
    };
    SetKeyPolicy => client.set_key_policy(v1::SetKeyPolicyRequest {
        key: "orders".into(), rotate_every_s: Some(0), ..Default::default()
    });
    RegisterResource => client.register_resource(resource());
    UnregisterResource => async {
        world.chief.register_resource(resource()).await.ok();
        client.unregister_resource(v1::UnregisterResourceRequest {
            key: "orders".into(), resource: "db".into(), ..Default::default()
        }).await
    };
    SetKeyExpiry => client.set_key_expiry(of_orders!(SetKeyExpiryRequest));
    SetPublication => client.set_publication(of_orders!(SetPublicationRequest));
    SetCacheAge => client.set_cache_age(of_orders!(SetCacheAgeRequest));
    ConfigureKey => client.configure_key(v1::ConfigureKeyRequest {
        message_format: Some(1),
        max_cache_age_s: Some(0),
        ..of_orders!(ConfigureKeyRequest)
    });
    SetMessageFormat => client.set_message_format(v1::SetMessageFormatRequest {
        message_format: 1,
        ..of_orders!(SetMessageFormatRequest)
    });
    CreateObject => client.create_object(v1::CreateObjectRequest {
        ring: "till".into(), source: Some(v1::create_object_request::Source::RandomBytes(32)), ..Default::default()
    });
    ImportObject => client.import_object(v1::ImportObjectRequest {
        identifier: "44".into(), dry_run: true,
        object: Some(v1::CreateObjectRequest {
            ring: "till".into(), source: Some(v1::create_object_request::Source::Material(vec![7; 32])), ..Default::default()
        }),
        ..Default::default()
    });
    UpdateObject => client.update_object(v1::UpdateObjectRequest {
        change: Some(v1::update_object_request::Change::Activate(true)), ..of_orders!(UpdateObjectRequest)
    });
    LocateObjects => client.locate_objects(v1::LocateObjectsRequest { ring: "till".into(), ..Default::default() });
    SetCertificate => client.set_certificate(of_orders!(SetCertificateRequest));
    GetJwks => client.get_jwks("orders");
    DescribeKeyPair => client.describe_key_pair(of_orders!(DescribeKeyPairRequest));
    SetVersionLimit => client.set_version_limit(v1::SetVersionLimitRequest {
        max_versions: 500,
        ..of_orders!(SetVersionLimitRequest)
    });
    LockKeyExport => client.lock_key_export(of_key());
    ReplaceKey => async {
        let new = v1::CreateKeyRequest { ring: "till".into(), ..Default::default() };
        let successor = world.chief.create_key(new).await.expect("a key").key_id;
        client.replace_key(v1::ReplaceKeyRequest { successor, ..of_orders!(ReplaceKeyRequest) }).await
    };
    TrimKey => client.trim_key(v1::TrimKeyRequest { min_available_version: 1, ..of_orders!(TrimKeyRequest) });
    SyncKey => client.sync_key(v1::KeyRequest { key: "orders".into(), ..Default::default() });
    GetHistory => client.get_history("orders");
    GetUsage => client.get_usage("orders");
    GetImpact => client.get_impact("orders");
    GetErasure => client.get_erasure(v1::GetErasureRequest { key: "orders".into(), wrapping_key: 0 });
    ListErasures => client.list_erasures(v1::ListErasuresRequest::default());

    CreateInstance => client.create_instance(v1::CreateInstanceRequest {
        name: "shop".into(), ..Default::default()
    });
    GetInstance => client.get_instance("shop");
    ListInstances => client.list_instances();
    ListInstanceSummaries => client.list_instance_summaries(v1::ListInstanceSummariesRequest { selected_only: true });
    SetInstancePolicy => client.set_instance_policy(v1::SetInstancePolicyRequest {
        instance: "shop".into(),
        policy: Some(v1::PolicyChange { preset: "layered".into(), ..Default::default() }),
        ..Default::default()
    });
    SetQuota => client.set_quota(v1::SetQuotaRequest {
        instance: "shop".into(),
        keys: Some(0),
        ..Default::default()
    });
    DeleteInstance => client.delete_instance(of_shop());
    CloseInstance => client.close_instance(of_shop());
    RetireInstance => client.retire_instance(of_shop());
    ReopenInstance => client.reopen_instance(of_shop());
    CreateKeyRing => client.create_key_ring(v1::KeyRingRequest {
        name: "till".into(), ..Default::default()
    });
    SetKeyRingDefaults => client.set_key_ring_defaults(v1::SetKeyRingDefaultsRequest {
        ring: "default".into(), ..Default::default()
    });
    ListKeyRings => client.list_key_rings();
    DeleteKeyRing => client.delete_key_ring(v1::DeleteKeyRingRequest {
        ring: "till".into(), ..Default::default()
    });
    GetDeletionFloor => client.get_deletion_floor();
    SetDeletionFloor => async {
        let now = world.chief.get_deletion_floor().await.expect("the floor");
        client.set_deletion_floor(v1::SetDeletionFloorRequest {
            floor_s: now.floor_s, ..Default::default()
        }).await
    };

    CreatePrincipal => client.create_principal(v1::CreatePrincipalRequest {
        name: "spare".into(), ..Default::default()
    });
    OnboardPrincipal => client.onboard_principal(v1::OnboardPrincipalRequest {
        name: "newcomer".into(), ..Default::default()
    });
    OnboardTeam => client.onboard_team(v1::OnboardTeamRequest {
        instance: "default".into(), ..Default::default()
    });
    GetPrincipal => client.get_principal("spare");
    ListPrincipals => client.list_principals(v1::ListPrincipalsRequest::default());
    UpdatePrincipal => client.update_principal(v1::UpdatePrincipalRequest {
        principal: "spare".into(), ..Default::default()
    });
    DisablePrincipal => client.disable_principal(v1::PrincipalRequest {
        principal: "old".into(), ..Default::default()
    });
    SuspendPrincipal => client.suspend_principal(v1::PrincipalRequest {
        principal: "old".into(), ..Default::default()
    });
    ResumePrincipal => client.resume_principal(v1::PrincipalRequest {
        principal: "spare".into(), ..Default::default()
    });
    AddToGroup => client.add_to_group(of_spare());
    RemoveFromGroup => client.remove_from_group(of_spare());
    SetHomeRing => client.set_home_ring(v1::SetHomeRingRequest {
        principal: "spare".into(), ring: "till".into(), ..Default::default()
    });
    GetHomeRing => client.get_home_ring(v1::GetPrincipalRequest { principal: "spare".into() });
    AddCredential => client.add_credential(signing_key());
    RevokeCredential => async {
        world.chief.add_credential(signing_key()).await.ok();
        let id = format!("ed25519:{}", "07".repeat(32));
        client.revoke_credential(v1::RevokeCredentialRequest { id, ..Default::default() }).await
    };
    AddIssuer => client.add_issuer(issuer());
    ListIssuers => client.list_issuers();
    RemoveIssuer => client.remove_issuer(v1::RemoveIssuerRequest {
        name: "staff".into(), ..Default::default()
    });
    CreateToken => client.create_token(v1::CreateTokenRequest {
        principal: "spare".into(), ttl_s: 60, ..Default::default()
    });
    CreateLimitedToken => client.create_limited_token(v1::CreateLimitedTokenRequest {
        principal: "spare".into(), max_ttl_s: 60, ..Default::default()
    });
    CreateAccessKey => client.create_access_key(v1::CreateAccessKeyRequest {
        principal: "spare".into(), ttl_s: 60, ..Default::default()
    });
    ListTokens => client.list_tokens(Some("spare"));
    RevokeToken => async {
        let create = v1::CreateTokenRequest {
            principal: "spare".into(), ttl_s: 60, ..Default::default()
        };
        let token = world.chief.create_token(create).await.expect("a token").token.unwrap_or_default();
        client.revoke_token(v1::RevokeTokenRequest { token_id: token.id, ..Default::default() }).await
    };
    SignIn => client.sign_in(v1::SignInRequest::default());
    LogIn => client.log_in(v1::LogInRequest::default());
    SignOut => async {
        let session = client.sign_in(v1::SignInRequest::default()).await?;
        let token_id = session.token.unwrap_or_default().id;
        client.sign_out(v1::SignOutRequest { token_id, ..Default::default() }).await
    };
    GetCaller => client.get_caller();
    ListPermissions => client.list_permissions("key:orders");
    RenewToken => client.renew_token(v1::RenewTokenRequest { ttl_s: 3_600, ..Default::default() });
    BindRole => client.bind_role(binding());
    BindNarrowedRole => {
        let v1::BindRoleRequest { role, scope, .. } = binding();
        let subject = Some(v1::bind_narrowed_role_request::Subject::Group("narrowed".into()));
        let restriction = Some(v1::Restriction { actions: vec!["Encrypt".into()], ..Default::default() });
        client.bind_narrowed_role(v1::BindNarrowedRoleRequest { role, subject, scope, restriction, ..Default::default() })
    };
    UnbindRole => async {
        world.chief.bind_role(binding()).await.expect("a binding");
        let v1::BindRoleRequest { role, scope, .. } = binding();
        let subject = Some(v1::unbind_role_request::Subject::Group("team".into()));
        client.unbind_role(v1::UnbindRoleRequest { role, subject, scope, ..Default::default() }).await
    };
    ListKeyBindings => client.list_key_bindings(v1::ListKeyBindingsRequest { key: "orders".into(), ..Default::default() });
    CreateGrant => client.create_grant(grant());
    ListGrants => client.list_grants(of_orders!(ListGrantsRequest));
    RevokeGrant => async {
        let id = world.chief.create_grant(grant()).await.expect("a grant").id;
        client.revoke_grant(v1::AccessDocumentRequest { id, ..of_orders!(AccessDocumentRequest) }).await
    };
    RetireGrant => async {
        let id = world.chief.create_grant(grant()).await.expect("a grant").id;
        client.retire_grant(v1::AccessDocumentRequest { id, ..of_orders!(AccessDocumentRequest) }).await
    };
    PutAccessPolicy => client.put_access_policy(access_policy());
    GetAccessPolicy => async {
        world.chief.put_access_policy(access_policy()).await.expect("a policy");
        client.get_access_policy(v1::GetAccessPolicyRequest { key: "orders".into() }).await
    };
    RemoveAccessPolicy => async {
        let id = world.chief.put_access_policy(access_policy()).await.expect("a policy").id;
        client.remove_access_policy(v1::AccessDocumentRequest { id, ..of_orders!(AccessDocumentRequest) }).await
    };
    ListBindings => client.list_bindings();
    SuggestRoles => client.suggest_roles(v1::SuggestRolesRequest { principal: "nobody".into(), recent_only: false });
    CheckRole => client.check_role(v1::CheckRoleRequest {
        principal: "spare".into(), action: "Encrypt".into(), key: "orders".into(), ..Default::default() });

    ListApprovalPolicies => client.list_approval_policies();
    ListKeyApprovalPolicies => client.list_key_approval_policies(Default::default());
    ListUnacceptedApprovers => client.list_unaccepted_approvers(v1::ListUnacceptedApproversRequest {
        scope: "key:orders".into(), ..Default::default()
    });
    AcceptApprovers => client.accept_approvers(v1::AcceptApproversRequest {
        scope: "key:orders".into(), principals: vec!["asker".into()], ..Default::default()
    });
    GetApprovalPolicy => client.get_approval_policy("key:orders");
    SetApprovalPolicy => client.set_approval_policy(policy());
    RemoveApprovalPolicy => client.remove_approval_policy(v1::RemoveApprovalPolicyRequest {
        scope: "key:orders".into(), ..Default::default()
    });
    RequestKeyChanges => client.request_key_changes(v1::RequestKeyChangesRequest {
        change: "disable".into(), keys: "orders".into(), ..Default::default()
    });
    ListApprovalKeys => async {
        let id = world.asked().await;
        client.list_approval_keys(v1::ListApprovalKeysRequest { id, ..Default::default() }).await
    };
    ListApprovals => client.list_approvals(v1::ListApprovalsRequest::default());
    GetApproval => async { client.get_approval(&world.asked().await).await };
    Approve => async {
        let id = world.asked().await;
        client.approve(v1::ApproveRequest { id, ..Default::default() }).await
    };
    RejectApproval => async {
        let id = world.asked().await;
        client.reject_approval(v1::DecideRequest { id, ..Default::default() }).await
    };
    WithdrawApproval => async {
        let id = world.asked().await;
        client.withdraw_approval(v1::DecideRequest { id, ..Default::default() }).await
    };

    Init => client.init(v1::InitRequest { shares: 5, threshold: 3, ..Default::default() });
    InitWithPlan => client.init_with_plan(v1::InitRequest::default());
    SubmitShare => async {
        let share = std::fs::read_to_string(world.cluster.share_file(1)).unwrap_or_default();
        client.submit_share(share).await
    };
    GetChallenge => async {
        let share = std::fs::read_to_string(world.cluster.share_file(1)).unwrap_or_default();
        client.get_challenge(share.lines().next().unwrap_or_default().to_owned()).await
    };
    Drill => client.drill(v1::DrillRequest::default());
    ReviewCeremony => client.review_ceremony(v1::ReviewCeremonyRequest::default());
    SubmitProof => {
        let intent = Some(v1::submit_proof_request::Intent::Cancel(uuid::Uuid::max().to_string()));
        client.submit_proof(v1::SubmitProofRequest { proof: Some(Default::default()), intent })
    };
    Rekey => client.rekey(v1::RekeyRequest::default());
    RotateWrappingKey => client.rotate_wrapping_key(v1::RotateWrappingKeyRequest::default());
    EndRenewal => async {
        // Ignore the error: a wrapping-key rotation may already be in progress.
        world.chief.rotate_wrapping_key(Default::default()).await.ok();
        let id = world.seal().await.renewal.expect("a renewal is under way").id;
        client.end_renewal(v1::EndRenewalRequest { id, ..Default::default() }).await
    };
    StopRecovery => async {
        if world.seal().await.recoveries.is_empty() {
            std::fs::remove_file(world.cluster.dir().join("recovery.token")).ok();
            let started = world.cluster.with_shares("recover start --admin", "shares", [5]);
            started.and_then(|it| it.done()).expect("a custodian can start a recovery");
        }
        let id = world.seal().await.recoveries.remove(0).id;
        client.stop_recovery(v1::StopRecoveryRequest { id, ..Default::default() }).await
    };
    Seal => async {
        let sealed = client.seal(v1::SealRequest::default()).await?;
        let cluster = world.cluster;
        cluster.unseal_each(&cluster.ids()).and_then(|()| cluster.wait_unsealed(&cluster.ids()))
            .expect("the cluster can be unsealed");
        Ok(sealed)
    };
    VoteAutoUnseal => {
        let device = Some(v1::UnsealDevice { tpm_pcrs: vec![7], ..Default::default() });
        client.vote_auto_unseal(v1::VoteAutoUnsealRequest { device, ..Default::default() })
    };
    DisableAutoUnseal => client.disable_auto_unseal(v1::DisableAutoUnsealRequest::default());
    Status => client.status(None);
    AddMember => client.add_member(v1::AddMemberRequest { node: 1, ..Default::default() });
    InviteMember => client.invite_member(v1::InviteMemberRequest { node: 1, ..Default::default() });
    ChangeMember => client.change_member(v1::ChangeMemberRequest {
        node: 1,
        to: v1::MemberChange::Voter.into(),
        ..Default::default()
    });
    // This call requires a node certificate, whatever roles the caller has.
    FindMembers => async {
        let pki = world.cluster.pki();
        let (cert, key) = (pki.cert("node-2"), pki.key("node-2"));
        let node = self::client(world.cluster, |it| it.client_cert(cert).client_key(key));
        let _ = client;
        node.expect("a client of a node").find_members().await
    };
    RevokeCertificate => client.revoke_certificate(v1::RevokeCertificateRequest {
        sha256: vec![0x49; 32],
        expires_at: Some(prost_types::Timestamp { seconds: 4_102_444_800, nanos: 0 }),
        ..Default::default()
    });
    AcceptTime => client.accept_time(v1::AcceptTimeRequest { ahead_s: 1, ..Default::default() });
    ConfirmRestore => client.confirm_restore(v1::ConfirmRestoreRequest::default());
    ApplyLedger => client.apply_ledger(v1::ApplyLedgerRequest::default());
    ReadBackup => client.read_backup(v1::ReadBackupRequest::default());
    ListAudit => client.list_audit(v1::ListAuditRequest::default());
    ReadAudit => client.read_audit(v1::ReadAuditRequest::default());
    ReadReportData => client.read_report_data(v1::ReadReportDataRequest::default());
    GetInstanceReport => client.get_instance_report(v1::GetInstanceReportRequest::default());
    ExportManifest => client.export_manifest("");
    DiffManifest => client.diff_manifest(v1::Manifest::default());
    ApplyManifest => client.apply_manifest(v1::ApplyManifestRequest::default());
    AddSubscription => client.add_subscription(subscription("keys"));
    ListSubscriptions => client.list_subscriptions();
    RemoveSubscription => async {
        client.add_subscription(subscription("own")).await.ok();
        client.remove_subscription(of_subscription("own")).await
    };
    TestSubscription => async {
        client.add_subscription(subscription("tried")).await.ok();
        let tested = client.test_subscription("tried").await;
        client.remove_subscription(of_subscription("tried")).await.ok();
        tested
    };
    ScheduleBackups => client.schedule_backups(v1::ScheduleBackupsRequest::default());
    InviteWitness => client.invite_witness(v1::InviteMemberRequest { node: 1, ..Default::default() });
    SetSite => client.set_site(v1::SetSiteRequest { node: 1, ..Default::default() });
    PreferSite => client.prefer_site(v1::PreferSiteRequest::default());
    RecordSiteDrill => client.record_site_drill(v1::RecordSiteDrillRequest::default());
    ClearClaim => async {
        let request = v1::ClearClaimRequest { claim: "0".repeat(16), ..Default::default() };
        match client.clear_claim(request).await {
            // This cluster has no bucket. A caller who learns that there is no claim has passed the permission check.
            Err(error) if error.message.contains("has found a claim") => Ok(v1::SitesAnswer::default()),
            result => result,
        }
    };
    EndOffsiteBackups => client.end_offsite_backups(v1::EndOffsiteBackupsRequest::default());
    GetBackupSchedule => client.get_backup_schedule();
    PreviewBackupSchedule => client.preview_backup_schedule(v1::BackupSchedule {
        every_s: 60,
        keep: 1,
        folder: "/nonexistent".to_owned(),
    });
    Diagnose => client.diagnose();
    ListDeadlines => client.deadlines(std::time::Duration::from_secs(60));
    ListDeletedObjects => client.list_deleted_objects(v1::ListDeletedObjectsRequest::default());
    RecordDestroyedDisk => async {
        let request = v1::RecordDestroyedDiskRequest { node: 9, ..Default::default() };
        match client.record_destroyed_disk(request).await {
            // A caller who learns that no disk has left has passed the permission check.
            Err(error) if error.message.contains("has no disk") => Ok(Default::default()),
            other => other,
        }
    };
    AcknowledgeDeletions => client.acknowledge_deletions(v1::AcknowledgeDeletionsRequest {
        key_ids: vec!["00000000-0000-4000-8000-000000000001".to_owned()],
        ..Default::default()
    });
    Reload => client.reload();
}

pub(super) fn client(
    cluster: &Cluster,
    shown: impl FnOnce(ClientBuilder) -> ClientBuilder,
) -> Result<Client> {
    let builder = Client::builder()
        .addrs(cluster.ids().iter().map(|id| cluster.address(*id)))
        .ca_cert(cluster.pki().cert("ca"))
        .instance("shop");
    shown(builder).build().map_err(|error| Failure::harness(error.to_string()))
}
