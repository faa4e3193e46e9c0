//! Draws the commands of a random log.

use super::{
    CEREMONIES, ERA, INSTANCES, KEYS, RINGS, RandomLogGenerator, certificate, data_plane_operations,
};
use crate::core::command_signatures::proof_by;
use crate::core::script::*;
use conclave_core::access::issuers::IssuerRecord;
use conclave_core::approvals::entitlement::{Entitlement, EntitlementKind};
use conclave_core::approvals::policy::ApprovalQuorum;
use conclave_core::approvals::signing::{ApproverSignature, SigningRule};
use conclave_core::events::model::{DeliveryRecord, NotificationDestination};
use conclave_core::events::topic::Topic;
use conclave_core::feature_levels;
use conclave_core::ids::{InstanceId, MemberId, RecipientId, RingId};
use conclave_core::keys::lifecycle::{DeletionPolicyChange, DeletionPreset};
use conclave_core::keys::model::ImportExportFlags;
use conclave_core::keys::usage_counts::UsageReportId;
use conclave_core::machine::command::*;
use conclave_core::membership::RevokedCertificate;

impl RandomLogGenerator {
    pub(super) fn command(&mut self) -> Command {
        let confirmed = self.machine.state().seal().is_some_and(|seal| seal.confirmed);
        if !confirmed && self.dice.chance(60) {
            return self.seal_command();
        }
        // Admit an invited node soon, before its join token expires.
        let invited = self.machine.state().members().invited.pop();
        if let Some(invited) = invited.filter(|_| self.dice.chance(10)) {
            let member = crate::core::examples::member(invited.node_id);
            return Command::AdmitMember(AdmitMember {
                member,
                hash: invited.hash,
                replaces: None,
            });
        }
        match self.dice.below(100) {
            0..=5 => self.seal_command(),
            6..=8 => Command::Tick(Tick),
            9..=12 => self.approval_command(),
            13..=14 => self.member_command(),
            15..=22 => self.key_command(),
            23..=42 => self.lifecycle_command(),
            43..=52 => self.instance_command(),
            53..=55 => self.notice_command(),
            _ => self.access_command(),
        }
    }

    fn seal_command(&mut self) -> Command {
        let seal = self.machine.state().seal();
        let epoch = seal.as_ref().map_or(0, |seal| seal.epoch);
        let given = if self.dice.chance(90) { epoch } else { self.dice.below(4) as u32 };
        let running = seal.as_ref().and_then(|seal| seal.ceremony.clone());
        let ceremony = *self.dice.pick(&CEREMONIES);
        match self.dice.below(20) {
            0 => Command::Seal(Seal),
            1..=3 => self.init_command(epoch + 1),
            4 => {
                let at_ms = self.machine.state().machine().unscaled_ms;
                let challenge = ShareProofChallenge { at_ms, secret: [1; 32] };
                let (keyspace, index) = (init_of(1).keyspace, self.dice.below(7) as u8);
                let proof =
                    ProveShare { epoch: given, index, challenge, signature: [0; 64], intent: None };
                Command::ProveShare(proof_by(index, keyspace, proof))
            }
            5..=9 => {
                let ceremony = running.map_or(ceremony_id(ceremony), |running| running.id);
                let indexes = (0..4).map(|_| self.dice.below(7) as u8).collect();
                Command::CompleteUnseal(CompleteUnseal {
                    ceremony,
                    epoch: given,
                    indexes,
                    command_key: None,
                    signatures: None,
                    succession: None,
                })
            }
            _ => {
                let replaces = running.filter(|_| self.dice.chance(20)).map(|running| running.id);
                Command::RecordShare(RecordShare {
                    collector: MemberId(self.dice.below(3)),
                    replaces,
                    ..share_of(ceremony, self.dice.below(7) as u8, given)
                })
            }
        }
    }

    fn init_command(&mut self, next: u32) -> Command {
        let epoch = if self.dice.chance(90) { next } else { self.dice.below(4) as u32 };
        let mut command = init_of(epoch);
        command.admin.as_mut().unwrap().ttl_ms = None;
        command.command_key = command.command_key.filter(|_| self.is_new_cluster);
        if self.dice.chance(5) {
            command.threshold = self.dice.below(8) as u8;
        }
        Command::InitializeSeal(command)
    }

    fn key_command(&mut self) -> Command {
        let name = &self.key();
        let key = key_id(name);
        match self.dice.below(10) {
            0..=1 => {
                let new = self.named(&KEYS);
                self.create_command(&new)
            }
            2..=4 => {
                let present = self.machine.state().key(key).map_or(0, |key| key.primary_version);
                let version = present + if self.dice.chance(90) { 1 } else { 2 };
                let rotation = rotation(name, version, if self.dice.chance(95) { 1 } else { 2 });
                let origin = self.machine.state().key(key).map(|key| key.origin());
                let is_imported = origin.is_some_and(|origin| origin.imported);
                let imported = (is_imported != self.dice.chance(10)).then_some(true);
                Command::RotateKey(RotateKey { imported, ..rotation })
            }
            5..=6 => Command::DisableKey(DisableKey { key }),
            7..=8 => Command::EnableKey(EnableKey { key }),
            _ => {
                let mut change = update(name, "changed");
                change.ring = self.dice.chance(30).then(|| self.ring().1);
                let label = format!("label-{}", self.dice.below(30));
                if self.dice.chance(70) {
                    change.set_labels.insert(label, "v".repeat(self.dice.below(20) as usize));
                } else {
                    change.remove_labels.push(label);
                }
                Command::UpdateKey(change)
            }
        }
    }

    /// Picks a key name, usually that of an existing key.
    fn key(&mut self) -> String {
        let name = self.named(&KEYS);
        let is_there = |name: &String| self.machine.state().key(key_id(name)).is_some();
        if is_there(&name) || self.dice.chance(20) {
            return name;
        }
        let era = self.machine.index / ERA;
        let mut names = KEYS.iter().map(|name| format!("{name}-{era}"));
        names.find(is_there).unwrap_or(name)
    }

    fn create_command(&mut self, name: &str) -> Command {
        let mut command = create_of(name);
        if self.dice.chance(40) {
            (command.instance, command.ring) = self.ring();
        }
        let mut perhaps = |ms: u64| self.dice.chance(40).then(|| self.dice.below(ms));
        command.rotate_every_ms = perhaps(12 * HOUR).map(|ms| DAY - 2 * HOUR + ms);
        command.expires_at_ms = perhaps(12 * HOUR).map(|ms| self.now_ms + ms - HOUR);
        if self.dice.chance(20) {
            command.alias = Some(self.named(&KEYS));
        }
        if self.dice.chance(20) {
            command.origin =
                Some(ImportExportFlags { imported: self.dice.chance(50), exportable: true });
        }
        if self.dice.chance(5) {
            command.description = "d".repeat(2_000);
        }
        Command::CreateKey(command)
    }

    fn lifecycle_command(&mut self) -> Command {
        let name = &self.key();
        let key = key_id(name);
        let present = self.machine.state().key(key).map_or(0, |key| key.primary_version);
        let flip = self.dice.chance(50);
        let resource = format!("urn:{}", self.dice.below(2));
        match self.dice.below(24) {
            0..=3 => Command::DeleteKey(DeleteKey {
                key,
                force: flip,
                aliases: None,
                min_grace_ms: None,
            }),
            4 => Command::CancelDeletion(CancelDeletion { key }),
            5..=7 => Command::DeleteNow(DeleteNow { key }),
            8..=9 => Command::RestoreKey(RestoreKey { key }),
            10..=12 => Command::PurgeKey(PurgeKey { key }),
            13..=14 => switch(name, 1 + self.dice.below(u64::from(present) + 1) as u32, flip),
            15 => add_alias(name, &self.named(&KEYS)),
            16 => remove_alias(name, &self.named(&KEYS)),
            17..=18 => self.policy_command(name),
            19 => register(name, &resource, self.dice.chance(20)),
            20..=21 => unregister(name, &resource),
            _ => {
                let version = present + if self.dice.chance(95) { 1 } else { 2 };
                scheduled_rotation(&self.due(name), version)
            }
        }
    }

    /// The name of a key whose rotation is due, if there is one.
    fn due(&mut self, otherwise: &str) -> String {
        let era = self.machine.index / ERA;
        let names = KEYS.iter().map(|name| format!("{name}-{era}"));
        let due = self.machine.state().due_rotations(self.now_ms, usize::MAX);
        let is_due = |name: &String| due.iter().any(|(_, key)| *key == key_id(name));
        names.into_iter().find(is_due).unwrap_or_else(|| otherwise.to_owned())
    }

    fn policy_command(&mut self, name: &str) -> Command {
        match self.dice.below(4) {
            0 => set_rotation(name, RotationChange::Off),
            1 => set_rotation(name, RotationChange::Every(self.dice.below(2 * DAY))),
            _ => set_windows(name, self.policy()),
        }
    }

    /// Returns a random policy change with durations short enough to elapse during the log.
    fn policy(&mut self) -> DeletionPolicyChange {
        let mut window = || self.dice.chance(60).then(|| self.dice.below(4) * HOUR);
        DeletionPolicyChange {
            grace_ms: window(),
            restore_window_ms: window(),
            purge_floor_ms: window(),
            auto_purge_ms: window(),
            preset: self.dice.chance(30).then(|| *self.dice.pick(&DeletionPreset::ALL)),
            ..DeletionPolicyChange::default()
        }
    }

    fn approval_command(&mut self) -> Command {
        let waiting = self.machine.state().approvals(None, usize::MAX);
        // Include some approval requests that are no longer open.
        let recent = &waiting[waiting.len().saturating_sub(8)..];
        let known = (!recent.is_empty()).then(|| self.dice.pick(recent).id);
        let approval = known.unwrap_or(crate::core::examples::approval_id("unknown"));
        match self.dice.below(13) {
            // Raise the feature level late: once approvals are required, few random commands take effect.
            0 => {
                let level = match self.machine.index {
                    0..4_000 => 1,
                    4_000..5_000 => 2,
                    _ => feature_levels::SUPPORTED,
                };
                Command::RaiseFeatureLevel(RaiseFeatureLevel { level })
            }
            1..=2 => {
                let mut policy = crate::core::examples::approval_policy();
                let more = if self.dice.chance(10) { 6 } else { self.dice.below(2) as u8 };
                policy.quorum = ApprovalQuorum::new(2 + more).unwrap_or(ApprovalQuorum::TWO);
                policy.life_ms = self.dice.below(6) * HOUR;
                policy.signing = SigningRule::from_flags(self.dice.chance(30), false);
                let scope = match self.dice.below(20) {
                    0 => self.scope(),
                    3 => {
                        let (instance, ring) = self.ring();
                        Scope::Ring(instance, ring)
                    }
                    1..=2 => Scope::Instance(instance_id(&self.named(&INSTANCES))),
                    _ => Scope::Key(key_id(&self.key())),
                };
                let policy = self.dice.chance(80).then_some(policy);
                let is_current = self.machine.counters().acceptances_since.is_some();
                let existing_keys = (is_current && self.dice.chance(50)).then_some(true);
                Command::SetApprovalPolicy(SetApprovalPolicy {
                    scope,
                    policy,
                    existing_keys,
                    exclusive: None,
                })
            }
            3 if self.machine.index > 5_000 => {
                let scope = Scope::Instance(instance_id(&self.named(&INSTANCES)));
                let tokens = self.machine.state().tokens(None, usize::MAX).into_iter();
                let entitlements = tokens.filter(|_| self.dice.chance(20)).filter_map(|token| {
                    let (principal, kind) = (token.principal, EntitlementKind::Token(token.id));
                    Some(Entitlement { principal, index: token.since?, kind })
                });
                Command::AcceptApprovers(AcceptApprovers {
                    scope,
                    entitlements: entitlements.take(1).collect(),
                })
            }
            4 => Command::RejectApproval(RejectApproval { approval }),
            5 => Command::WithdrawApproval(WithdrawApproval { approval }),
            6 => Command::UseKey(UseKey {
                key: key_id(&self.key()),
                purpose: KeyUsePurpose::Encrypt { bytes: self.dice.below(2), context: None },
            }),
            _ => {
                let bad = ApproverSignature::ed25519([1; 32], [2; 64]);
                let signature = self.dice.chance(50).then_some(bad);
                Command::Approve(Approve { approval, signature })
            }
        }
    }

    fn member_command(&mut self) -> Command {
        let number = self.dice.below(4);
        let (member, hash) = (crate::core::examples::member(number as u32), [number as u8; 32]);
        match self.dice.below(16) {
            15 => {
                let journals = self.dice.chance(50).then(crate::core::examples::journal_end);
                let (kept, journals) = (self.dice.below(200), journals.into_iter().collect());
                Command::AnchorAudit(AnchorAudit { kept, journals })
            }
            14 => {
                let schedule = self.dice.chance(70).then(crate::core::examples::backup_schedule);
                Command::ScheduleBackups(ScheduleBackups { schedule })
            }
            12 => Command::AcceptTime(AcceptTime { ahead_ms: self.dice.below(3) * HOUR }),
            13 if self.machine.index > 5_000 && self.machine.index.is_multiple_of(2) => {
                Command::ConfirmRestore(ConfirmRestore::default())
            }
            13 => Command::SettleTime(SettleTime),
            0..=2 => Command::AddMember(AddMember { member, replaces: None }),
            3..=5 => {
                let all = [MemberChange::Voter, MemberChange::Removed, MemberChange::Leader];
                let was_to = self.dice.chance(75).then(|| *self.dice.pick(&all));
                let leaving = self.machine.state().members().leaving.pop();
                let (member, was_to) = match leaving.filter(|_| self.dice.chance(70)) {
                    Some(left) => (left.member, Some(MemberChange::Removed)),
                    None => (number, was_to),
                };
                Command::SettleMember(SettleMember { member, was_to })
            }
            6 => Command::InviteMember(InviteMember { node_id: member.node_id, hash }),
            7 => Command::AdmitMember(AdmitMember { member, hash, replaces: None }),
            8..=9 => {
                let all = [MemberChange::Voter, MemberChange::Removed, MemberChange::Leader];
                Command::ChangeMember(ChangeMember::new(member, *self.dice.pick(&all)))
            }
            10 => {
                let over_ms = self.now_ms + self.dice.below(3) * DAY;
                let certificate = RevokedCertificate { sha256: hash, over_ms };
                Command::RevokeCertificate(RevokeCertificate { certificate })
            }
            _ => {
                Command::ReadmitMember(ReadmitMember {
                    member: MemberId(number),
                    start: self.machine.index - self.dice.below(3_000).min(self.machine.index),
                    by: MemberId(1),
                    seal_generation: self.machine.state().seal().map_or(0, |seal| {
                        seal.generation - self.dice.below(2).min(seal.generation)
                    }),
                    key: [0x48; 32],
                    per_day: 3,
                })
            }
        }
    }

    /// Returns a random command about usage reports, subscriptions or delivery progress.
    fn notice_command(&mut self) -> Command {
        let (name, number) = (self.person(), self.machine.index / 2);
        let id = RecipientId(principal_id(&name).0);
        match self.dice.below(8) {
            0..=1 => {
                let count = KeyUseCount {
                    key: key_id(&self.key()),
                    version: 1,
                    operation: *self.dice.pick(&data_plane_operations()),
                    principal: principal_id(&name),
                    count: self.dice.below(1_000),
                    last_ms: self.now_ms - self.dice.below(2 * DAY),
                    details: None,
                };
                let process = self::id("process", &self.dice.below(2).to_string());
                let (report, counts) = (UsageReportId { process, number }, vec![count]);
                let (member, status, credentials) = (MemberId(self.dice.below(100)), None, None);
                Command::CountUses(CountUses {
                    member,
                    report,
                    counts,
                    status,
                    credentials,
                    keep_days: None,
                })
            }
            2 => {
                let mail = self.dice.chance(70).then(|| format!("{name}@shop.example"));
                Command::SetMail(SetMail { principal: principal_id(&name), mail })
            }
            3..=4 => {
                let to = NotificationDestination::Mail(format!("{name}@shop.example"));
                // Only the topics of feature level 8: adding more would change the log and its pinned digest.
                let topics = [*self.dice.pick(&Topic::ALL[..12])].into();
                Command::AddSubscription(AddSubscription { id, name, to, topics, instance: None })
            }
            5 => Command::RemoveSubscription(RemoveSubscription { name, id }),
            6 => {
                let next = self.dice.below(self.machine.counters().next_event + 1);
                let told = DeliveryRecord::from(next);
                Command::NoteDeliveries(NoteDeliveries { told: vec![(id, told)] })
            }
            _ => {
                let standing = self.dice.chance(50).then(crate::core::examples::standing_alarm);
                Command::TellAlarms(TellAlarms { standing: standing.into_iter().collect() })
            }
        }
    }

    fn instance_command(&mut self) -> Command {
        let (instance, ring) = (self.instance(), self.named(&RINGS));
        let id = instance_id(&instance);
        match self.dice.below(16) {
            15 => Command::SetQuota(SetQuota {
                instance: id,
                keys: Some(self.dice.below(5)),
                calls_per_second: None,
            }),
            0..=2 => create_instance(&instance, self.policy()),
            3..=4 => Command::SetInstancePolicy(SetInstancePolicy {
                instance: id,
                policy: self.policy(),
                extras: None,
                name: None,
                rules: None,
            }),
            5 => Command::DeleteInstance(DeleteInstance { instance: id }),
            6 => {
                Command::SetDeletionFloor(SetDeletionFloor { floor_ms: self.dice.below(2) * HOUR })
            }
            7..=9 => {
                // Key ring ids are unique across instances, as they are when nodes generate them.
                let own = ring_id(&format!("{instance} {ring}"));
                Command::CreateRing(CreateRing { id: own, instance: id, name: ring })
            }
            10 => Command::CloseInstance(CloseInstance { instance: id, only_destroyed: None }),
            11 => Command::ReopenInstance(ReopenInstance { instance: id }),
            12 => {
                let params = self.machine.state().import_params_of(id).pop();
                match params.filter(|_| self.dice.chance(50)) {
                    Some(params) => {
                        let id = params.id;
                        Command::TakeImportParams(TakeImportParams {
                            instance: instance_id(&instance),
                            id,
                            scope: None,
                        })
                    }
                    None => create_import_params(&instance, &self.machine.index.to_string()),
                }
            }
            _ => {
                let force = self.dice.chance(50);
                Command::DeleteRing(DeleteRing {
                    instance: id,
                    ring: self.ring_in(&instance),
                    force,
                })
            }
        }
    }

    fn instance(&mut self) -> String {
        match self.dice.chance(40) {
            true => "default".to_owned(),
            false => self.named(&INSTANCES),
        }
    }

    fn ring_in(&mut self, instance: &str) -> RingId {
        match self.dice.chance(30) {
            true => instance_id(instance).default_ring(),
            false => ring_id(&format!("{instance} {}", self.named(&RINGS))),
        }
    }

    fn ring(&mut self) -> (InstanceId, RingId) {
        let instance = self.instance();
        (instance_id(&instance), self.ring_in(&instance))
    }

    pub(super) fn scope(&mut self) -> Scope {
        match self.dice.below(10) {
            0 => Scope::Instance(instance_id(&self.instance())),
            1 => {
                let (instance, ring) = self.ring();
                Scope::Ring(instance, ring)
            }
            2 => Scope::Key(key_id(&self.named(&KEYS))),
            _ => Scope::Cluster,
        }
    }

    fn access_command(&mut self) -> Command {
        let who = self.person();
        match self.dice.below(26) {
            24 => sign_in(&self.token(), self.dice.below(6 * DAY)),
            25 => Command::SignOut(SignOut {
                token: token_id(&self.token()),
                revokes_own_token: None,
            }),
            20 => self.issuer_command(),
            21 => {
                let subject = subject("okta", &self.person());
                add_credential(&who, subject)
            }
            22 => revoke_credential(&subject("okta", &who).id()),
            23 => Command::RenewToken(RenewToken {
                shown: SECRET_HASH,
                hash: if self.dice.chance(80) { SECRET_HASH } else { [9; 32] },
                ttl_ms: self.dice.below(6 * DAY),
                keeps_secret: None,
                signed: None,
            }),
            0..=3 => create_principal_with_certificate(&who, &certificate(&who)),
            4 => create_principal_with_certificate(&who, &certificate(&self.person())),
            5 if self.dice.chance(20) => disable_principal(&who),
            6..=9 => {
                let token = if self.dice.chance(70) { who.clone() } else { self.token() };
                create_token(&who, &token, self.dice.below(6 * DAY))
            }
            10 => revoke(&self.token()),
            11..=12 => join(&self.group(), &who),
            13 => leave(&self.group(), &who),
            14 => unbind(self.grant()),
            _ => {
                let until = self.dice.chance(30).then(|| self.now_ms + self.dice.below(DAY));
                bind(self.grant(), until)
            }
        }
    }

    fn issuer_command(&mut self) -> Command {
        let name = self.dice.pick(&["okta", "keycloak", "a:b"]).to_string();
        match self.dice.below(4) {
            0 => Command::RemoveIssuer(RemoveIssuer { name }),
            _ => Command::AddIssuer(AddIssuer {
                issuer: IssuerRecord {
                    url: format!("https://{name}.example"),
                    name,
                    ..crate::core::examples::issuer_record()
                },
            }),
        }
    }
}
