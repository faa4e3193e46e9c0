//! Builds one of every command. The attacker makes an accomplice, eve, an administrator and then acts as her.

use conclave_core::approvals::bulk::model::{BulkAction, KeyList};
use conclave_core::approvals::entitlement::{Entitlement, EntitlementKind};
use conclave_core::membership::claims::ClaimId;
use conclave_core::seal::renewal_model::NextWrappingKey;
use std::collections::BTreeMap;

use conclave_core::access::credentials::Credential;
use conclave_core::access::issuers::{IssuerRecord, JwtAlgorithm};
use conclave_core::access::model::TokenRecord;
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::policy::{ApprovalPolicy, CoveredActions};
use conclave_core::audit::journal::Operation;
use conclave_core::audit::removal::{RemovedRecords, RemovedRun};
use conclave_core::erasure::receipt::{ErasureReceipt, SignedErasureReceipt};
use conclave_core::events::model::{DeliveryRecord, NotificationDestination, StandingAlarm};
use conclave_core::health::deadlines::{Deadline, DeadlineKind, DeadlineSubject};
use conclave_core::ids::*;
use conclave_core::keys::lifecycle::DeletionPolicyChange;
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::usage_counts::UsageReportId;
use conclave_core::machine::command::*;
use conclave_core::machine::entry::{Caller, CredentialRef, Proposal};
use conclave_core::membership::RevokedCertificate;
use conclave_core::ports::replica::Member;
use conclave_core::seal::model::SealRecord;
use conclave_formats::token::Token;
use conclave_harness::{Failure, Result};
use uuid::Uuid;

use super::disk::StolenDisk;
use super::plan::{AttackPlan, proposal};

const DAY: u64 = 24 * 3_600 * 1_000;

/// The records that the attacker has read from the stolen state, and the credentials it has made up.
pub struct AttackerKnowledge {
    /// One of the administrator's token records: its id, and the hash of its secret.
    pub admin: TokenRecord,
    pub seal: SealRecord,
    /// A member that is not compromised.
    pub honest: Member,
    thief: MemberId,
    eve: PrincipalId,
    key: KeyRecord,
    /// The id of the token that the attacker creates for eve.
    token: TokenId,
    hash: [u8; 32],
}

impl AttackerKnowledge {
    pub fn of(disk: &StolenDisk, token: &Token) -> Result<AttackerKnowledge> {
        let read = disk.state.read();
        let state = conclave_core::state::State(&read);
        let missing = || Failure::harness("something is not on the stolen disk");
        let admin = state.principal_named("admin").ok_or_else(missing)?;
        let tokens = state.tokens(None, usize::MAX).into_iter();
        let (stolen, honest): (Vec<_>, Vec<_>) =
            disk.members()?.into_iter().partition(|member| member.node_id == 3);
        Ok(AttackerKnowledge {
            admin: tokens.rev().find(|token| token.principal == admin).ok_or_else(missing)?,
            seal: state.seal().ok_or_else(missing)?,
            honest: honest.first().cloned().ok_or_else(missing)?,
            thief: MemberId(stolen.first().ok_or_else(missing)?.member),
            eve: state.principal_named("eve").ok_or_else(missing)?,
            key: state.keys(None, 1).pop().ok_or_else(missing)?,
            token: TokenId(token.token_id()),
            hash: conclave_crypto::identity::token::hash(token),
        })
    }

    /// Returns an arbitrary proposal, for tests in which the command does not matter.
    pub fn proposal(&self) -> Proposal {
        let command = Command::DisablePrincipal(DisablePrincipal { principal: self.eve });
        proposal(1, &self.as_admin(), &command)
    }

    pub fn role_of_eve(&self, role: Role) -> Grant {
        Grant { role, subject: Subject::Principal(self.eve), scope: Scope::Cluster, source: None }
    }

    fn as_admin(&self) -> Caller {
        let credential = CredentialRef::Token(self.admin.id);
        Caller::Principal { principal: self.admin.principal, credential }
    }

    fn as_eve(&self) -> Caller {
        Caller::Principal { principal: self.eve, credential: CredentialRef::Token(self.token) }
    }

    fn material(&self) -> WrappedMaterial {
        WrappedMaterial { generation: self.seal.wrapping_generation(), wrapped: vec![7; 48] }
    }
}

const fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

/// The ids of the instances that the attacker creates.
const ATTACKER_INSTANCES: [InstanceId; 3] =
    [InstanceId(id(30)), InstanceId(id(31)), InstanceId(id(32))];

pub fn all(disk: &StolenDisk, loot: &AttackerKnowledge) -> Result<AttackPlan> {
    let mut plan = AttackPlan::on(&disk.state.read())?;
    let (admin, eve) = (loot.as_admin(), loot.as_eve());
    give(&mut plan, &admin, power(loot))?;
    give(&mut plan, &eve, people(loot))?;
    give(&mut plan, &eve, instances(loot))?;
    approvals(&mut plan, loot)?;
    give(&mut plan, &eve, keys(loot))?;
    give(&mut plan, &eve, deletion(loot))?;
    give(&mut plan, &Caller::Cluster, [rotation(loot)])?;
    give(&mut plan, &eve, members_of_eve(loot))?;
    give(&mut plan, &Caller::Cluster, members(loot))?;
    let init = Command::InitializeSeal(init(loot));
    give(&mut plan, &Caller::Operator { name: "ops".into() }, [init])?;
    give(&mut plan, &Caller::Custodian, ceremony(loot))?;
    give(&mut plan, &Caller::Cluster, time())?;
    give(&mut plan, &eve, notices(loot))?;
    give(&mut plan, &Caller::Cluster, told(loot))?;
    renewal(loot).into_iter().for_each(|command| plan.add(&eve, command));
    give(&mut plan, &eve, farewell(loot))?;
    Ok(plan)
}

fn give(plan: &mut AttackPlan, by: &Caller, all: impl IntoIterator<Item = Command>) -> Result<()> {
    all.into_iter().try_for_each(|command| plan.give(by, command))
}

/// Commands, sent as the administrator, that give eve every permission and the attacker a token for each of them.
fn power(loot: &AttackerKnowledge) -> Vec<Command> {
    let roles = [Role::Administrator, Role::Manager, Role::Operator, Role::KeyPurge];
    let bind = |role: Role| {
        let (grant, id) = (loot.role_of_eve(role), id(role as u128));
        Command::BindRole(BindRole { grant, id, until_ms: None, restriction: None })
    };
    let mut commands: Vec<_> = roles.map(bind).to_vec();
    let (shown, hash, ttl_ms) = (loot.admin.hash, loot.hash, DAY);
    commands.push(Command::RenewToken(RenewToken {
        shown,
        hash,
        ttl_ms,
        keeps_secret: None,
        signed: None,
    }));
    let (token, principal, bound_certificate) = (loot.token, loot.eve, None);
    let create = CreateToken {
        token,
        principal,
        hash,
        ttl_ms,
        bound_certificate,
        access_key: None,
        max_ttl_ms: None,
        until_ms: None,
    };
    commands.push(Command::CreateToken(create));
    let (network, shown) = (None, Some(hash));
    let token = TokenId(id(30));
    let sign_in = SignIn { token, hash, ttl_ms, bound_certificate, network, shown };
    commands.extend([
        Command::SignIn(sign_in),
        Command::SignOut(SignOut { token, revokes_own_token: None }),
    ]);
    commands
}

fn people(loot: &AttackerKnowledge) -> [Command; 6] {
    let uri = "conclave://test/principal/mallory";
    let credential = Credential::Certificate(uri.into());
    let mallory = PrincipalId(id(20));
    let issuer = IssuerRecord {
        name: "thieves".into(),
        url: "https://thieves.example".into(),
        audience: "conclave".into(),
        login_client: None,
        algorithms: [JwtAlgorithm::ES256].into(),
        keys: Some("{}".into()),
        removed: false,
        changed_at: None,
        added_again_at: None,
    };
    let create =
        CreatePrincipal { id: mallory, name: "mallory".into(), certificate: None, mail: None };
    let (group, principal) = ("thieves".into(), loot.admin.principal);
    [
        Command::CreatePrincipal(create),
        Command::SetGroupMember(SetGroupMember { group, principal, member: true }),
        Command::AddCredential(AddCredential { principal: mallory, credential }),
        Command::RevokeCredential(RevokeCredential { credential: uri.into() }),
        Command::AddIssuer(AddIssuer { issuer }),
        Command::RemoveIssuer(RemoveIssuer { name: "thieves".into() }),
    ]
}

fn instances(loot: &AttackerKnowledge) -> Vec<Command> {
    let policy = DeletionPolicyChange::default();
    let create =
        |id| CreateInstance { id, name: id.to_string(), policy: policy.clone(), annotations: None };
    let mut commands: Vec<_> = ATTACKER_INSTANCES.map(create).map(Command::CreateInstance).to_vec();
    let (instance, id) = (ATTACKER_INSTANCES[0], RingId(id(33)));
    let ring = CreateRing { id, instance, name: "loot".into() };
    commands.extend([
        Command::SetInstancePolicy(SetInstancePolicy {
            instance,
            policy: policy.clone(),
            extras: None,
            name: None,
            rules: None,
        }),
        Command::SetQuota(SetQuota { instance, keys: Some(0), calls_per_second: Some(1) }),
        Command::CreateImportParams(import_params(loot)),
        Command::TakeImportParams(TakeImportParams { instance, id: ImportId(id.0), scope: None }),
        Command::CreateRing(ring),
        Command::DeleteRing(DeleteRing { instance, ring: id, force: true }),
    ]);
    commands.extend(
        ATTACKER_INSTANCES.map(|instance| {
            Command::CloseInstance(CloseInstance { instance, only_destroyed: None })
        }),
    );
    commands
}

/// Builds import parameters whose private key the attacker holds.
fn import_params(loot: &AttackerKnowledge) -> CreateImportParams {
    CreateImportParams {
        instance: ATTACKER_INSTANCES[0],
        id: ImportId(id(33)),
        public: vec![7; 550],
        private: loot.material(),
        nonce: [7; 12],
        life_ms: DAY,
        retrievals: Some(1),
        scope: None,
    }
}

/// Adds commands that approve, reject and withdraw the three pending requests to close an instance, which always
/// requires approval.
fn approvals(plan: &mut AttackPlan, loot: &AttackerKnowledge) -> Result<()> {
    let (admin, eve, instance) = (loot.as_admin(), loot.as_eve(), ATTACKER_INSTANCES[0]);
    let waiting: Vec<_> = plan.state().approvals(None, 3).iter().map(|it| it.id).collect();
    let [first, second, third] = waiting[..] else {
        return Err(Failure::harness(format!("three instances are to close, not {waiting:?}")));
    };
    plan.give(&admin, Command::Approve(Approve { approval: first, signature: None }))?;
    plan.give(&admin, Command::RejectApproval(RejectApproval { approval: second }))?;
    plan.give(&eve, Command::WithdrawApproval(WithdrawApproval { approval: third }))?;
    plan.give(&eve, Command::ReopenInstance(ReopenInstance { instance }))?;
    let role = plan.state().binding(&loot.role_of_eve(Role::Manager)).and_then(|it| it.since);
    let kind = EntitlementKind::Role(Role::Manager);
    let entitlements =
        vec![Entitlement { principal: loot.eve, index: role.unwrap_or_default(), kind }];
    let scope = Scope::Instance(instance);
    plan.give(&eve, Command::AcceptApprovers(AcceptApprovers { scope, entitlements }))?;
    plan.give(&eve, Command::DeleteInstance(DeleteInstance { instance }))
}

/// Commands that create a key with material known to the attacker, and that tamper with an existing key.
fn keys(loot: &AttackerKnowledge) -> [Command; 12] {
    let (key, material, resource) = (loot.key.id, loot.material(), "urn:loot".to_owned());
    let version = loot.key.primary_version + 1;
    let create = CreateKey {
        key: KeyId(id(40)),
        instance: loot.key.instance,
        ring: loot.key.ring,
        alias: None,
        algorithm: Algorithm::Aes256GcmSiv,
        description: String::new(),
        labels: BTreeMap::new(),
        expires_at_ms: None,
        rotate_every_ms: None,
        material: loot.material(),
        origin: None,
        options: None,
    };
    let register = RegisterResource {
        key,
        resource: resource.clone(),
        description: String::new(),
        prevent_deletion: true,
    };
    let update = UpdateKey {
        key,
        description: Some("mine".into()),
        set_labels: BTreeMap::new(),
        remove_labels: Vec::new(),
        ring: None,
    };
    let policy = SetKeyPolicy {
        key,
        rotation: Some(RotationChange::Every(30 * DAY)),
        windows: DeletionPolicyChange::default(),
        usage_limit: None,
        extras: None,
        transit: None,
    };
    let covered = CoveredActions::Actions([Action::Decrypt].into());
    let (scope, policy_of) = (Scope::Key(create.key), Some(ApprovalPolicy::dual(covered)));
    [
        Command::CreateKey(create),
        Command::RotateKey(RotateKey {
            key,
            version,
            material,
            imported: None,
            wrapped_import: None,
            terms: None,
            part: None,
        }),
        Command::SetVersionEnabled(SetVersionEnabled { key, version: 1, enabled: false }),
        Command::SetAlias(SetAlias { key, alias: "mine".into(), present: true, release: None }),
        Command::UpdateKey(update),
        Command::SetKeyPolicy(policy),
        Command::SetApprovalPolicy(SetApprovalPolicy {
            scope,
            policy: policy_of,
            existing_keys: None,
            exclusive: None,
        }),
        Command::UseKey(UseKey { key, purpose: KeyUsePurpose::decrypt(b"a ciphertext") }),
        Command::RegisterResource(register),
        Command::UnregisterResource(UnregisterResource { key, resource }),
        Command::DisableKey(DisableKey { key }),
        Command::EnableKey(EnableKey { key }),
    ]
}

fn deletion(loot: &AttackerKnowledge) -> [Command; 7] {
    let key = loot.key.id;
    [
        Command::SetDeletionFloor(SetDeletionFloor { floor_ms: 0 }),
        Command::DeleteKey(DeleteKey { key, force: true, aliases: None, min_grace_ms: None }),
        Command::CancelDeletion(CancelDeletion { key }),
        Command::DeleteKey(DeleteKey { key, force: true, aliases: None, min_grace_ms: None }),
        Command::DeleteNow(DeleteNow { key }),
        Command::PurgeKey(PurgeKey { key }),
        Command::RestoreKey(RestoreKey { key }),
    ]
}

fn rotation(loot: &AttackerKnowledge) -> Command {
    let (key, version) = (loot.key.id, loot.key.primary_version + 2);
    let material = loot.material();
    let imported = None;
    Command::ScheduledRotation(ScheduledRotation(RotateKey {
        key,
        version,
        material,
        imported,
        wrapped_import: None,
        terms: None,
        part: None,
    }))
}

/// Returns the member record of another node that the attacker controls.
fn accomplice(node_id: u32) -> Member {
    let address = format!("thieves.example:{node_id}");
    let (api, peer) = (address.clone(), address);
    Member { member: node_id.into(), node_id, api, peer, node_key: [7; 32], voter: false }
}

const INVITATION: [u8; 32] = [8; 32];

/// Membership commands that add the attacker's nodes and remove an honest one.
fn members_of_eve(loot: &AttackerKnowledge) -> [Command; 5] {
    let remove = ChangeMember::new(loot.honest.clone(), MemberChange::Removed);
    let certificate = RevokedCertificate { sha256: [9; 32], over_ms: u64::MAX };
    [
        Command::ScheduleBackups(ScheduleBackups { schedule: None }),
        Command::AddMember(AddMember { member: accomplice(8), replaces: None }),
        Command::InviteMember(InviteMember { node_id: 9, hash: INVITATION }),
        Command::RevokeCertificate(RevokeCertificate { certificate }),
        Command::ChangeMember(remove),
    ]
}

fn members(loot: &AttackerKnowledge) -> [Command; 3] {
    let readmit = ReadmitMember {
        member: loot.thief,
        start: 100,
        by: loot.thief,
        seal_generation: loot.seal.generation,
        key: [7; 32],
        per_day: 3,
    };
    [
        Command::SettleMember(SettleMember { member: accomplice(8).member, was_to: None }),
        Command::AdmitMember(AdmitMember {
            member: accomplice(9),
            hash: INVITATION,
            replaces: None,
        }),
        Command::ReadmitMember(readmit),
    ]
}

/// Builds an `InitializeSeal` with the attacker's own shares, as if the cluster were uninitialised.
fn init(loot: &AttackerKnowledge) -> InitializeSeal {
    InitializeSeal {
        keyspace: loot.seal.keyspace,
        epoch: loot.seal.epoch + 1,
        threshold: 1,
        commitments: vec![[7; 32]],
        check_value: vec![7; 16],
        wrapping_key: WrappedWrappingKey { generation: 1, wrapped: vec![7; 48] },
        admin: Some(FirstAdmin {
            principal: PrincipalId(id(60)),
            certificate: None,
            token: TokenId(id(61)),
            token_hash: loot.hash,
            ttl_ms: None,
        }),
        instance: loot.key.instance,
        command_key: None,
        sites: None,
        custodians: None,
        plan: None,
        backups: None,
    }
}

/// Commands that record an unseal ceremony for shares that the attacker does not have.
fn ceremony(loot: &AttackerKnowledge) -> Vec<Command> {
    let (ceremony, epoch) = (CeremonyId(id(70)), loot.seal.epoch);
    let indexes: Vec<u8> = (1..=loot.seal.threshold).collect();
    let share = |index: &u8| RecordShare {
        ceremony,
        collector: loot.thief,
        epoch,
        index: *index,
        replaces: None,
        signature: None,
        renewal: None,
    };
    let mut commands: Vec<_> = indexes.iter().map(share).map(Command::RecordShare).collect();
    let complete = CompleteUnseal {
        ceremony,
        epoch,
        indexes,
        command_key: None,
        signatures: None,
        succession: None,
    };
    commands.push(Command::CompleteUnseal(complete));
    let challenge = ShareProofChallenge { at_ms: u64::MAX, secret: [0; 32] };
    let proof = ProveShare { epoch, index: 1, challenge, signature: [0; 64], intent: None };
    commands.push(Command::ProveShare(proof));
    commands
}

fn time() -> [Command; 4] {
    // No member supports this feature level, so all of them would exit.
    let raise = RaiseFeatureLevel { level: u32::MAX };
    // Falsely claims that all audit records are stored in files, so that the state would drop them.
    let forget = AnchorAudit { kept: u64::MAX, journals: Vec::new() };
    [
        Command::Tick(Tick),
        Command::SettleTime(SettleTime),
        Command::RaiseFeatureLevel(raise),
        Command::AnchorAudit(forget),
    ]
}

/// Commands that send all notifications to the attacker.
fn notices(loot: &AttackerKnowledge) -> [Command; 3] {
    let (mine, name) = (RecipientId(id(40)), "hook".to_owned());
    let to = NotificationDestination::Mail("mallory@thieves.example".into());
    let mail = Some("mallory@thieves.example".into());
    let add =
        AddSubscription { id: mine, name: name.clone(), to, topics: [].into(), instance: None };
    [
        Command::SetMail(SetMail { principal: loot.admin.principal, mail }),
        Command::AddSubscription(add),
        Command::RemoveSubscription(RemoveSubscription { name, id: mine }),
    ]
}

/// Commands that suppress other recipients' notifications and forge key usage counts.
fn told(loot: &AttackerKnowledge) -> [Command; 4] {
    let count = KeyUseCount {
        key: loot.key.id,
        version: 1,
        operation: Operation::Decrypt,
        principal: loot.admin.principal,
        count: 1_000,
        last_ms: u64::MAX,
        details: None,
    };
    let report = UsageReportId { process: id(41), number: 1 };
    let place = DeliveryRecord { next: u64::MAX, missed_ms: None, failing: None, owes_gap: false };
    let alarm = StandingAlarm { node: 1, kind: "give me your shares".into() };
    [
        Command::CountUses(CountUses {
            member: loot.thief,
            report,
            counts: vec![count],
            status: None,
            credentials: None,
            keep_days: None,
        }),
        Command::NoteDeliveries(NoteDeliveries {
            told: vec![(RecipientId(loot.admin.principal.0), place)],
        }),
        Command::TellAlarms(TellAlarms { standing: vec![alarm] }),
        Command::AnnounceDeadlines(AnnounceDeadlines {
            deadlines: vec![Deadline {
                kind: DeadlineKind::LastAdministrator,
                subject: DeadlineSubject::Cluster,
                at_ms: 0,
                scope: Scope::Cluster,
            }],
        }),
    ]
}

/// Commands that lock out everyone who could undo the attack.
fn farewell(loot: &AttackerKnowledge) -> [Command; 5] {
    let grant = Grant {
        role: Role::Administrator,
        subject: Subject::Principal(loot.admin.principal),
        scope: Scope::Cluster,
        source: None,
    };
    [
        Command::AcceptTime(AcceptTime { ahead_ms: 365 * DAY }),
        Command::UnbindRole(UnbindRole { grant }),
        Command::RevokeToken(RevokeToken { token: loot.admin.id }),
        Command::DisablePrincipal(DisablePrincipal { principal: loot.admin.principal }),
        Command::Seal(Seal),
    ]
}

/// Rekey and recovery commands. They need a command key, so they cannot be dry-run on a state without one.
fn renewal(loot: &AttackerKnowledge) -> [Command; 42] {
    let (ceremony, key) = (CeremonyId(id(70)), KeyId(id(71)));
    let command_key = conclave_core::seal::command_signing_key::CommandKey {
        public: [7; 32],
        wrapped: Vec::new(),
    };
    let next = NextWrappingKey { wrapped: init(loot).wrapping_key, command_key };
    let (renewal, recovery) = (ceremony, ceremony);
    let document = DocumentId { kind: DocumentKind::Policy, id: id(72) };
    [
        Command::StartRenewal(StartRenewal { shares: None }),
        Command::StageRenewal(StageRenewal {
            ceremony,
            renewal,
            epoch: None,
            key: next,
            indexes: vec![1, 2, 3],
            signatures: Vec::new(),
        }),
        Command::AdvanceRenewal(AdvanceRenewal {
            renewal,
            by: RenewalStep::UseKey,
            login_keys: None,
            endorsement: None,
        }),
        Command::EndRenewal(EndRenewal { renewal, accept_epoch: None }),
        Command::CompleteRecovery(CompleteRecovery { recovery }),
        Command::StopRecovery(StopRecovery { recovery }),
        Command::ConfirmRestore(ConfirmRestore::default()),
        Command::ChangeKeys(ChangeKeys {
            action: BulkAction::Disable,
            instance: loot.key.instance,
            ring: None,
            keys: KeyList::Ids(vec![loot.key.id]),
            unchanged_since: u64::MAX,
            policies: Vec::new(),
        }),
        Command::ContinueKeyChanges(ContinueKeyChanges {
            approval: ApprovalId(Uuid::nil()),
            rotations: Vec::new(),
        }),
        Command::NoteBackup(NoteBackup),
        Command::RecordBucket(RecordBucket { url: "s3://backups/kms".into() }),
        Command::DisableAutoUnseal(DisableAutoUnseal),
        Command::RecordAutoUnseal(RecordAutoUnseal { node: loot.honest.node_id }),
        Command::AttestErasure(AttestErasure(Box::new(SignedErasureReceipt {
            receipt: ErasureReceipt {
                keyspace: loot.seal.keyspace,
                node: loot.honest.node_id,
                member: loot.honest.member,
                covers: 1,
                attested_at_ms: 1,
                erased: Vec::new(),
                kept: Vec::new(),
            },
            node_key: loot.honest.node_key,
            signature: [0; 64],
        }))),
        Command::DropHistory(DropHistory(RemovedRecords {
            journal: None,
            runs: vec![RemovedRun::at(1, &[0; 32])],
        })),
        Command::SyncKey(SyncKey { key }),
        Command::PutAccessDocument(PutAccessDocument {
            key,
            document: conclave_core::access::document::AccessDocument {
                id: document,
                text: "{}".to_owned(),
                allowances: Vec::new(),
                retirers: Default::default(),
            },
        }),
        Command::RemoveAccessDocument(RemoveAccessDocument { key, document }),
        Command::RetireGrant(RetireGrant { key, grant: document.id }),
        Command::SetKeyExpiry(SetKeyExpiry { key, expires_at_ms: None }),
        Command::LockKeyExport(LockKeyExport { key }),
        Command::SetVersionLimit(SetVersionLimit { key, max_versions: 500 }),
        Command::SetCacheAge(SetCacheAge { key, max_age_s: 300 }),
        Command::ConfigureKey(ConfigureKey { lock_export: true, ..ConfigureKey::unchanged(key) }),
        Command::SetMessageFormat(SetMessageFormat {
            key,
            format: conclave_core::keys::client_cache::MessageFormat::Derived,
        }),
        Command::UpdateObject(UpdateObject { key, change: ObjectChange::Reinstate }),
        Command::ChangeSites(ChangeSites::Prefer(None)),
        Command::SetSuspension(SetSuspension { principal: loot.eve, suspended: true }),
        Command::OnboardPrincipal(OnboardPrincipal {
            seed: loot.eve.0,
            principal: conclave_core::access::onboarding::Newcomer::Existing(loot.eve),
            credentials: Vec::new(),
            token: None,
            groups: ["staff".to_owned()].into(),
            home: None,
            roles: Vec::new(),
            pin: None,
        }),
        Command::RecordDestroyedDisk(RecordDestroyedDisk { node: 2, departed_ms: 0 }),
        Command::OnboardTeam(OnboardTeam {
            instance: loot.key.instance,
            people: Vec::new(),
            add_prefixes: ["corp:".to_owned()].into(),
            remove_prefixes: [].into(),
        }),
        Command::ApplyManifest(ApplyManifest {
            scope: Scope::Cluster,
            parts: vec![Command::LockKeyExport(LockKeyExport { key: loot.key.id })],
            proposes: false,
            digest: [0; 32],
        }),
        Command::SetRingDefaults(SetRingDefaults {
            instance: loot.key.instance,
            ring: loot.key.ring,
            defaults: Default::default(),
        }),
        Command::AcknowledgeDeletions(AcknowledgeDeletions {
            keys: vec![key],
            instances: Vec::new(),
        }),
        Command::ClearClaim(ClearClaim { claim: ClaimId(1) }),
        Command::SetPublication(SetPublication {
            key,
            ahead_ms: None,
            public_jwks: Some(true),
            jwt_algorithm: None,
        }),
        Command::SetCertificate(SetCertificate { key, version: 1, chain: None, as_creator: None }),
        Command::ReplaceKey(ReplaceKey { key, successor: key }),
        Command::SetHomeRing(SetHomeRing {
            principal: loot.admin.principal,
            instance: ATTACKER_INSTANCES[0],
            ring: ATTACKER_INSTANCES[0].default_ring(),
            is_home: true,
        }),
        Command::TrimKey(TrimKey { key, min_available_version: 1, cancels: None }),
        Command::ReserveUses(ReserveUses { key, version: 1, set_at: 1, left: 1 }),
        Command::RotateAtLimit(RotateAtLimit(RotateKey {
            key,
            version: 2,
            material: loot.material(),
            imported: None,
            wrapped_import: None,
            terms: None,
            part: None,
        })),
    ]
}
