//! Examples of commands and callers.

use super::records::{
    approval_id, approval_policy, backup_schedule, delivery_record, issuer_record, journal_end,
    recipient_id, report, signature, standing_alarm,
};
use crate::core::random_ceremonies::{next_epoch, next_key, plan};
use crate::core::script::*;
use conclave_core::access::document::{AccessDocument, Allowance};
use conclave_core::access::login::{Login, LoginKind};
use conclave_core::access::roles::Role;
use conclave_core::approvals::bulk::model::{BulkAction, KeyList};
use conclave_core::approvals::entitlement::{Entitlement, EntitlementKind};
use conclave_core::audit::journal::Operation;
use conclave_core::audit::removal::{RemovedRecords, RemovedRun};
use conclave_core::events::model::NotificationDestination;
use conclave_core::events::topic::Topic;
use conclave_core::health::deadlines::{Deadline, DeadlineKind, DeadlineSubject};
use conclave_core::ids::{MemberId, RequestId};
use conclave_core::keys::lifecycle::{DeletionPolicyChange, DeletionPreset, RestoredKeyState};
use conclave_core::keys::model::ImportExportFlags;
use conclave_core::keys::object::attributes::{Attribute, AttributeValue};
use conclave_core::keys::object::{CipherUses, NewObject, Revocation};
use conclave_core::machine::command::*;
use conclave_core::machine::entry::*;
use conclave_core::membership::RevokedCertificate;
use conclave_core::membership::claims::ClaimId;
use conclave_core::ports::replica::Member;
use conclave_core::seal::rewrap::{RewrapCursor, WrappedRecordKind};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

pub fn commands() -> Vec<Command> {
    let text = |text: &str| text.to_owned();
    let labels = BTreeMap::from([(text("env"), text("prod"))]);
    let token = CreateToken {
        bound_certificate: Some([0x33; 32]),
        ..match create_token("bob", "bob", DAY) {
            Command::CreateToken(token) => token,
            other => unreachable!("{other}"),
        }
    };
    let create = CreateKey {
        labels: labels.clone(),
        expires_at_ms: Some(START_MS + DAY),
        rotate_every_ms: Some(90 * DAY),
        origin: Some(ImportExportFlags { imported: false, exportable: true }),
        ..create_of("orders")
    };
    let update = UpdateKey {
        set_labels: labels,
        remove_labels: vec![text("team")],
        ring: Some(ring_id("shop")),
        ..update("orders", "for orders")
    };
    let key = key_id("orders");
    let in_ring = Scope::Ring(instance_id("shop"), ring_id("shop"));
    let replacing = RecordShare { replaces: Some(ceremony_id("b")), ..share_of("a", 1, 1) };
    vec![
        Command::InitializeSeal(unsigned_init(1)),
        Command::RecordShare(replacing),
        complete("a", &[1, 2, 3], 1),
        Command::Seal(Seal),
        Command::CreateKey(create),
        rotate("orders", 2, 1),
        Command::EnableKey(EnableKey { key }),
        Command::DisableKey(DisableKey { key }),
        Command::UpdateKey(update),
        create_principal_with_certificate("bob", "conclave://test/principal/bob"),
        disable_principal("bob"),
        join("shop", "bob"),
        Command::CreateToken(token),
        revoke("bob"),
        bind(grant(Role::Writer, "bob"), Some(START_MS)),
        unbind(grant_in(in_ring, Role::Manager, "bob")),
        Command::Tick(Tick),
        scheduled_rotation("orders", 2),
        switch("orders", 1, false),
        Command::DeleteKey(DeleteKey { key, force: true, aliases: None, min_grace_ms: None }),
        Command::CancelDeletion(CancelDeletion { key }),
        Command::DeleteNow(DeleteNow { key }),
        Command::RestoreKey(RestoreKey { key }),
        Command::PurgeKey(PurgeKey { key }),
        add_alias("orders", "bills"),
        Command::SetKeyPolicy(SetKeyPolicy {
            key,
            rotation: Some(RotationChange::Every(30 * DAY)),
            windows: DeletionPolicyChange {
                grace_ms: Some(4 * DAY),
                ..DeletionPolicyChange::default()
            },
            usage_limit: Some(UsageLimitChange { uses: 10_000, rotates: true }),
            extras: None,
            transit: None,
        }),
        register("orders", "urn:bucket", true),
        unregister("orders", "urn:bucket"),
        create_instance("shop", policy_change()),
        set_instance_policy("shop", preset(DeletionPreset::SoftDelete)),
        delete_instance("shop"),
        Command::SetDeletionFloor(SetDeletionFloor { floor_ms: DAY }),
        create_ring("shop", "shop"),
        delete_ring("shop", "shop", true),
        Command::RaiseFeatureLevel(RaiseFeatureLevel { level: 2 }),
        Command::SetApprovalPolicy(SetApprovalPolicy {
            scope: Scope::Key(key),
            policy: Some(approval_policy()),
            existing_keys: None,
            exclusive: None,
        }),
        Command::Approve(Approve { approval: approval_id("a"), signature: Some(signature()) }),
        Command::RejectApproval(RejectApproval { approval: approval_id("a") }),
        Command::WithdrawApproval(WithdrawApproval { approval: approval_id("a") }),
        add_credential("bob", subject("okta", "bob@shop")),
        revoke_credential("jwt:okta:bob@shop"),
        Command::RenewToken(RenewToken {
            shown: [1; 32],
            hash: [2; 32],
            ttl_ms: DAY,
            keeps_secret: None,
            signed: None,
        }),
        Command::AddIssuer(AddIssuer { issuer: issuer_record() }),
        Command::RemoveIssuer(RemoveIssuer { name: "okta".into() }),
        Command::CloseInstance(CloseInstance {
            instance: instance_id("shop"),
            only_destroyed: None,
        }),
        Command::ReopenInstance(ReopenInstance { instance: instance_id("shop") }),
        Command::UseKey(UseKey { key, purpose: KeyUsePurpose::Decrypt { ciphertext: [0x44; 32] } }),
        Command::AddMember(AddMember { member: member(3), replaces: None }),
        Command::SettleMember(SettleMember { member: 3, was_to: Some(MemberChange::Removed) }),
        Command::InviteMember(InviteMember { node_id: 5, hash: [0x46; 32] }),
        Command::AdmitMember(AdmitMember { member: member(5), hash: [0x46; 32], replaces: None }),
        Command::ChangeMember(ChangeMember::new(member(4), MemberChange::Removed)),
        Command::RevokeCertificate(RevokeCertificate {
            certificate: RevokedCertificate { sha256: [0x47; 32], over_ms: START_MS + DAY },
        }),
        Command::ReadmitMember(ReadmitMember {
            member: MemberId(2),
            start: 7,
            by: MemberId(1),
            seal_generation: 1,
            key: [0x48; 32],
            per_day: 3,
        }),
        Command::AcceptTime(AcceptTime { ahead_ms: DAY }),
        Command::SettleTime(SettleTime),
        create_import_params("shop", "a"),
        take_import_params("shop", "a"),
        Command::ScheduleBackups(ScheduleBackups { schedule: Some(backup_schedule()) }),
        Command::SetQuota(SetQuota {
            instance: instance_id("shop"),
            keys: Some(100),
            calls_per_second: Some(50),
        }),
        Command::AnchorAudit(AnchorAudit { kept: 350, journals: vec![journal_end()] }),
        Command::CountUses(CountUses {
            member: MemberId(7),
            report: report(),
            counts: vec![KeyUseCount {
                key,
                version: 2,
                operation: Operation::GenerateDataKey,
                principal: principal_id("bob"),
                count: 1_000,
                last_ms: START_MS,
                details: None,
            }],
            status: None,
            credentials: None,
            keep_days: None,
        }),
        Command::SetMail(SetMail {
            principal: principal_id("bob"),
            mail: Some(text("bob@shop.example")),
        }),
        Command::AddSubscription(AddSubscription {
            id: recipient_id("hook"),
            name: text("hook"),
            to: NotificationDestination::Mail(text("keys@shop.example")),
            topics: BTreeSet::from([Topic::ExpiresSoon]),
            instance: None,
        }),
        Command::RemoveSubscription(RemoveSubscription {
            name: text("hook"),
            id: recipient_id("hook"),
        }),
        Command::NoteDeliveries(NoteDeliveries {
            told: vec![(recipient_id("hook"), delivery_record())],
        }),
        Command::TellAlarms(TellAlarms { standing: vec![standing_alarm()] }),
        Command::SignIn(SignIn {
            token: token_id("browser"),
            hash: [0x48; 32],
            ttl_ms: HOUR,
            bound_certificate: Some([0x49; 32]),
            network: Some("192.0.2.7".into()),
            shown: Some([0x17; 32]),
        }),
        Command::SignOut(SignOut { token: token_id("browser"), revokes_own_token: None }),
        Command::ProveShare(ProveShare {
            epoch: 1,
            index: 2,
            challenge: ShareProofChallenge { at_ms: START_MS, secret: [0x50; 32] },
            signature: [0x51; 64],
            intent: Some(CustodianIntent::Cancel(ceremony_id("a"))),
        }),
        Command::StartRenewal(StartRenewal { shares: Some(plan()) }),
        Command::StageRenewal(StageRenewal {
            ceremony: ceremony_id("a"),
            renewal: ceremony_id("b"),
            epoch: Some(next_epoch(2, 1)),
            key: next_key(2),
            indexes: vec![1],
            signatures: vec![[0x52; 64].into()],
        }),
        Command::EndRenewal(EndRenewal { renewal: ceremony_id("b"), accept_epoch: Some(2) }),
        Command::AdvanceRenewal(AdvanceRenewal {
            renewal: ceremony_id("b"),
            by: RenewalStep::Rewrap {
                from: RewrapCursor { among: WrappedRecordKind::Versions, after: vec![1] },
                wrapped: [(vec![2].into(), material(2))].into(),
            },
            login_keys: None,
            endorsement: None,
        }),
        Command::StopRecovery(StopRecovery { recovery: ceremony_id("c") }),
        Command::CompleteRecovery(CompleteRecovery { recovery: ceremony_id("c") }),
        Command::ReserveUses(ReserveUses {
            key: key_id("orders"),
            version: 2,
            set_at: 300,
            left: 10_000,
        }),
        Command::RotateAtLimit(RotateAtLimit(rotation("orders", 3, 1))),
        Command::AcceptApprovers(AcceptApprovers {
            scope: Scope::Key(key),
            entitlements: [
                EntitlementKind::Role(Role::Manager),
                EntitlementKind::Group("shop".into()),
                EntitlementKind::Token(token_id("bob")),
                EntitlementKind::Credential("jwt:okta:bob".into()),
                EntitlementKind::Issuer("okta".into()),
            ]
            .map(|kind| Entitlement { principal: principal_id("bob"), index: 300, kind })
            .to_vec(),
        }),
        Command::ConfirmRestore(ConfirmRestore::default()),
        Command::NoteBackup(NoteBackup),
        crate::core::erasure::attest(1, 300),
        Command::DropHistory(DropHistory(RemovedRecords {
            journal: None,
            runs: vec![RemovedRun::at(7, &[0x88; 32])],
        })),
        Command::SyncKey(SyncKey { key: key_id("orders") }),
        Command::TrimKey(TrimKey {
            key: key_id("orders"),
            min_available_version: 2,
            cancels: None,
        }),
        Command::DisableAutoUnseal(DisableAutoUnseal),
        Command::RecordAutoUnseal(RecordAutoUnseal { node: 2 }),
        Command::SetKeyExpiry(SetKeyExpiry {
            key: key_id("orders"),
            expires_at_ms: Some(START_MS + 400 * DAY),
        }),
        Command::SetHomeRing(SetHomeRing {
            principal: principal_id("bob"),
            instance: instance_id("shop"),
            ring: ring_id("till"),
            is_home: true,
        }),
        Command::LockKeyExport(LockKeyExport { key: key_id("orders") }),
        Command::ReplaceKey(ReplaceKey { key: key_id("orders"), successor: key_id("stock") }),
        Command::PutAccessDocument(PutAccessDocument {
            key: key_id("orders"),
            document: access_document(),
        }),
        Command::RemoveAccessDocument(RemoveAccessDocument {
            key: key_id("orders"),
            document: access_document().id,
        }),
        Command::RetireGrant(RetireGrant { key: key_id("orders"), grant: access_document().id.id }),
        Command::AnnounceDeadlines(AnnounceDeadlines { deadlines: deadlines() }),
        Command::SetVersionLimit(SetVersionLimit { key: key_id("orders"), max_versions: 500 }),
        Command::SetPublication(SetPublication {
            key: key_id("orders"),
            ahead_ms: Some(3_600_000),
            public_jwks: Some(true),
            jwt_algorithm: Some("RS256".into()),
        }),
        Command::SetCertificate(SetCertificate {
            as_creator: None,
            key: key_id("orders"),
            version: 2,
            chain: Some(crate::core::script::certificate_chain("shop")),
        }),
        Command::SetCacheAge(SetCacheAge { key: key_id("orders"), max_age_s: 300 }),
        Command::ChangeSites(ChangeSites::Site(2, Some("east".into()))),
        update_object(
            "orders",
            ObjectChange::Revoke(
                Revocation { code: 2, compromised_at_ms: Some(DAY) },
                "stolen".into(),
            ),
        ),
        Command::ClearClaim(ClearClaim { claim: ClaimId(0x9d41_c07b_e2a6_5f13) }),
        Command::RecordBucket(RecordBucket { url: "s3://backups/kms".into() }),
        Command::ChangeKeys(ChangeKeys {
            action: BulkAction::Enable,
            instance: home(),
            ring: Some(ring_id("shop")),
            keys: KeyList::Ids(vec![key_id("orders"), key_id("sales")]),
            unchanged_since: 300,
            policies: vec![approval_policy()],
        }),
        Command::ContinueKeyChanges(ContinueKeyChanges {
            approval: approval_id("a"),
            rotations: vec![rotation("orders", 2, 1)],
        }),
        suspend("bob"),
        Command::OnboardPrincipal(crate::core::onboarding::newcomer("nora", Scope::Cluster)),
        set_message_format("orders", 2),
        Command::AcknowledgeDeletions(AcknowledgeDeletions {
            keys: vec![key_id("orders")],
            instances: vec![home()],
        }),
        Command::ConfigureKey(crate::core::key_configuration::routine()),
        Command::RecordDestroyedDisk(RecordDestroyedDisk { node: 4, departed_ms: 1_000 }),
        crate::core::teams::onboarding("shop", &["tina"]),
        crate::core::teams::set_defaults("shop", crate::core::teams::LOCAL_DEFAULTS),
        Command::ApplyManifest(ApplyManifest {
            scope: Scope::Cluster,
            parts: vec![create_key("invoices"), lock_export("invoices")],
            proposes: false,
            digest: [7; 32],
        }),
    ]
}

/// Returns a deadline for each kind of subject.
pub fn deadlines() -> Vec<Deadline> {
    let (mary, key) = (principal_id("mary"), key_id("orders"));
    let subject = Subject::Principal(mary);
    let grant = Grant { role: Role::Manager, subject, scope: Scope::Cluster, source: None };
    [
        (DeadlineKind::LastAdministrator, DeadlineSubject::Cluster, Scope::Cluster),
        (DeadlineKind::Credential, DeadlineSubject::Token(token_id("mary"), mary), Scope::Cluster),
        (DeadlineKind::ClientCertificate, DeadlineSubject::Certificate(mary), Scope::Cluster),
        (DeadlineKind::RoleBinding, DeadlineSubject::Binding(grant), Scope::Cluster),
        (DeadlineKind::DiskSpace, DeadlineSubject::Node(2), Scope::Cluster),
        (DeadlineKind::Share, DeadlineSubject::Share(3), Scope::Cluster),
        (DeadlineKind::VersionLimit, DeadlineSubject::Key(key), Scope::Key(key)),
    ]
    .map(|(kind, subject, scope)| Deadline { kind, subject, at_ms: START_MS + DAY, scope })
    .into()
}

/// Returns a grant with which bob decrypts for one tenant, and which eve may retire.
pub fn access_document() -> AccessDocument {
    let pairs = [("tenant".to_owned(), ["a".to_owned()].into())].into();
    let context =
        Some(conclave_core::access::restriction::ContextCondition { pairs, exact: false });
    let actions = [conclave_core::access::roles::Action::Decrypt].into();
    AccessDocument {
        id: DocumentId { kind: DocumentKind::Grant, id: id("grant", "bob") },
        text: "{}".into(),
        allowances: vec![Allowance { principal: principal_id("bob"), actions, context }],
        retirers: [principal_id("eve")].into(),
    }
}

/// Returns the member description that node `node_id` presents when it joins.
pub fn member(node_id: u32) -> Member {
    Member {
        member: node_id.into(),
        node_id,
        api: format!("node-{node_id}:7443"),
        peer: format!("node-{node_id}:7444"),
        node_key: [0x55; 32],
        voter: false,
    }
}

/// Returns a policy change that sets every field.
fn policy_change() -> DeletionPolicyChange {
    DeletionPolicyChange {
        preset: Some(DeletionPreset::Scheduled),
        grace_ms: Some(1),
        restore_window_ms: Some(2),
        purge_floor_ms: Some(3),
        auto_purge_ms: Some(4),
        delete_now: Some(false),
        rotate_while_disabled: Some(false),
        rotate_while_pending: Some(false),
        restore_to: Some(RestoredKeyState::Enabled),
        disable_deactivated: Some(true),
        enable_cooldown_ms: Some(5),
        restore_cooldown_ms: Some(6),
        rotate_cooldown_ms: Some(7),
        rotation_restarts: Some(true),
        drops_history: None,
        locks_grants: None,
    }
}

/// Returns the position of a command in the list of example commands.
pub fn position_of_command(command: &Command) -> usize {
    match command {
        Command::InitializeSeal(_) => 0,
        Command::RecordShare(_) => 1,
        Command::CompleteUnseal(_) => 2,
        Command::Seal(Seal) => 3,
        Command::CreateKey(_) => 4,
        Command::RotateKey(_) => 5,
        Command::EnableKey(EnableKey { .. }) => 6,
        Command::DisableKey(DisableKey { .. }) => 7,
        Command::UpdateKey(_) => 8,
        Command::CreatePrincipal(CreatePrincipal { .. }) => 9,
        Command::DisablePrincipal(DisablePrincipal { .. }) => 10,
        Command::SetGroupMember(SetGroupMember { .. }) => 11,
        Command::CreateToken(_) => 12,
        Command::RevokeToken(RevokeToken { .. }) => 13,
        Command::BindRole(BindRole { .. }) => 14,
        Command::UnbindRole(UnbindRole { .. }) => 15,
        Command::Tick(Tick) => 16,
        Command::ScheduledRotation(_) => 17,
        Command::SetVersionEnabled(SetVersionEnabled { .. }) => 18,
        Command::DeleteKey(DeleteKey { .. }) => 19,
        Command::CancelDeletion(CancelDeletion { .. }) => 20,
        Command::DeleteNow(DeleteNow { .. }) => 21,
        Command::RestoreKey(RestoreKey { .. }) => 22,
        Command::PurgeKey(PurgeKey { .. }) => 23,
        Command::SetAlias(SetAlias { .. }) => 24,
        Command::SetKeyPolicy(_) => 25,
        Command::RegisterResource(_) => 26,
        Command::UnregisterResource(UnregisterResource { .. }) => 27,
        Command::CreateInstance(CreateInstance { .. }) => 28,
        Command::SetInstancePolicy(SetInstancePolicy { .. }) => 29,
        Command::DeleteInstance(DeleteInstance { .. }) => 30,
        Command::SetDeletionFloor(SetDeletionFloor { .. }) => 31,
        Command::CreateRing(CreateRing { .. }) => 32,
        Command::DeleteRing(DeleteRing { .. }) => 33,
        Command::RaiseFeatureLevel(RaiseFeatureLevel { .. }) => 34,
        Command::SetApprovalPolicy(SetApprovalPolicy { .. }) => 35,
        Command::Approve(Approve { .. }) => 36,
        Command::RejectApproval(RejectApproval { .. }) => 37,
        Command::WithdrawApproval(WithdrawApproval { .. }) => 38,
        Command::AddCredential(AddCredential { .. }) => 39,
        Command::RevokeCredential(RevokeCredential { .. }) => 40,
        Command::RenewToken(RenewToken { .. }) => 41,
        Command::AddIssuer(AddIssuer { .. }) => 42,
        Command::RemoveIssuer(RemoveIssuer { .. }) => 43,
        Command::CloseInstance(CloseInstance { .. }) => 44,
        Command::ReopenInstance(ReopenInstance { .. }) => 45,
        Command::UseKey(UseKey { .. }) => 46,
        Command::AddMember(AddMember { .. }) => 47,
        Command::SettleMember(SettleMember { .. }) => 48,
        Command::InviteMember(InviteMember { .. }) => 49,
        Command::AdmitMember(AdmitMember { .. }) => 50,
        Command::ChangeMember(ChangeMember { .. }) => 51,
        Command::RevokeCertificate(RevokeCertificate { .. }) => 52,
        Command::ReadmitMember(ReadmitMember { .. }) => 53,
        Command::AcceptTime(AcceptTime { .. }) => 54,
        Command::SettleTime(SettleTime) => 55,
        Command::CreateImportParams(_) => 56,
        Command::TakeImportParams(TakeImportParams { .. }) => 57,
        Command::ScheduleBackups(ScheduleBackups { .. }) => 58,
        Command::SetQuota(SetQuota { .. }) => 59,
        Command::AnchorAudit(AnchorAudit { .. }) => 60,
        Command::CountUses(CountUses { .. }) => 61,
        Command::SetMail(SetMail { .. }) => 62,
        Command::AddSubscription(AddSubscription { .. }) => 63,
        Command::RemoveSubscription(RemoveSubscription { .. }) => 64,
        Command::NoteDeliveries(NoteDeliveries { .. }) => 65,
        Command::TellAlarms(TellAlarms { .. }) => 66,
        Command::AnnounceDeadlines(AnnounceDeadlines { .. }) => 94,
        Command::SignIn(SignIn { .. }) => 67,
        Command::SignOut(SignOut { .. }) => 68,
        Command::ProveShare(ProveShare { .. }) => 69,
        Command::StartRenewal(StartRenewal { .. }) => 70,
        Command::StageRenewal(StageRenewal { .. }) => 71,
        Command::EndRenewal(EndRenewal { .. }) => 72,
        Command::AdvanceRenewal(AdvanceRenewal { .. }) => 73,
        Command::StopRecovery(StopRecovery { .. }) => 74,
        Command::CompleteRecovery(CompleteRecovery { .. }) => 75,
        Command::ReserveUses(ReserveUses { .. }) => 76,
        Command::RotateAtLimit(RotateAtLimit { .. }) => 77,
        Command::AcceptApprovers(AcceptApprovers { .. }) => 78,
        Command::ConfirmRestore(_) => 79,
        Command::NoteBackup(NoteBackup) => 80,
        Command::AttestErasure(_) => 81,
        Command::DropHistory(_) => 82,
        Command::SyncKey(SyncKey { .. }) => 83,
        Command::TrimKey(_) => 84,
        Command::DisableAutoUnseal(_) => 85,
        Command::RecordAutoUnseal(_) => 86,
        Command::SetKeyExpiry(_) => 87,
        Command::SetHomeRing(_) => 88,
        Command::LockKeyExport(_) => 89,
        Command::ReplaceKey(_) => 90,
        Command::PutAccessDocument(_) => 91,
        Command::RemoveAccessDocument(_) => 92,
        Command::RetireGrant(_) => 93,
        Command::SetVersionLimit(_) => 95,
        Command::SetPublication(_) => 96,
        Command::SetCertificate(_) => 97,
        Command::SetCacheAge(_) => 98,
        Command::ChangeSites(_) => 99,
        Command::UpdateObject(_) => 100,
        Command::ClearClaim(_) => 101,
        Command::RecordBucket(_) => 102,
        Command::ChangeKeys(_) => 103,
        Command::ContinueKeyChanges(_) => 104,
        Command::SetSuspension(_) => 105,
        Command::OnboardPrincipal(_) => 106,
        Command::SetMessageFormat(_) => 107,
        Command::AcknowledgeDeletions(_) => 108,
        Command::ConfigureKey(_) => 109,
        Command::RecordDestroyedDisk(_) => 110,
        Command::OnboardTeam(_) => 111,
        Command::SetRingDefaults(_) => 112,
        Command::ApplyManifest(_) => 113,
    }
}

pub fn jwt() -> CredentialRef {
    CredentialRef::Subject {
        issuer: "okta".into(),
        subject: "bob@shop".into(),
        expires_at_ms: START_MS + HOUR,
        groups: BTreeSet::from(["okta:shop".into()]),
        pattern: None,
    }
}

pub fn login() -> Login {
    Login {
        id: token_id("child"),
        kind: LoginKind::Child,
        origin: CredentialRef::Token(token_id("bob")),
        parents: vec![token_id("login")],
        index: 300,
        created_at_ms: START_MS,
        expires_at_ms: START_MS + HOUR,
    }
}

pub fn callers() -> Vec<Caller> {
    let principal = principal_id("bob");
    let token = CredentialRef::Token(token_id("bob"));
    let certificate =
        CredentialRef::Certificate("conclave://test/principal/bob".into(), Some([0x45; 32]));
    vec![
        Caller::Principal { principal, credential: token },
        Caller::Principal { principal, credential: certificate },
        Caller::Principal { principal, credential: jwt() },
        Caller::Operator { name: "ops".into() },
        Caller::Custodian,
        Caller::Cluster,
        Caller::Principal { principal, credential: CredentialRef::Login(Box::new(login())) },
    ]
}

pub fn entry(caller: Caller, command: Command) -> Entry {
    Entry {
        stamp: EntryTime {
            at_ms: START_MS + HOUR,
            unscaled_ms: START_MS,
            rate: 300,
            ahead_ms: Some(5),
        },
        proposal: Proposal {
            caller,
            request: RequestId(Uuid::from_u128(0x1234)),
            request_digest: [0x44; 32],
            seen_index: Some(300),
            command,
            proof: None,
            source: None,
            reason: None,
            client_request: None,
            accepted: None,
        },
    }
}

/// An object with an attribute of each type.
pub fn new_object() -> NewObject {
    use AttributeValue::*;
    let values = [Text("disk".into()), Integer(-1), Boolean(true), Time(86_400), Bytes(vec![1, 2])];
    let attributes = (0..).zip(values).map(|(index, value)| Attribute {
        index,
        value,
        ..attribute("x-example", "")
    });
    NewObject {
        attributes: attributes.collect(),
        ciphers: CipherUses { encrypts: false, decrypts: true },
        provenance: None,
        completes: None,
        active_from_ms: Some(DAY),
        dates: None,
        replaces: None,
    }
}
