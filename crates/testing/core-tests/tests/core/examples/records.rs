//! Examples of the records stored in the tables.

use super::commands::{jwt, member};
use crate::core::random_ceremonies::{next_epoch, next_key, plan};
use crate::core::script::*;
use conclave_core::access::credentials::{Credential, CredentialRecord};
use conclave_core::access::issuers::{IssuerRecord, JwtAlgorithm};
use conclave_core::access::model::{
    AccessKey, BindingRecord, PreviousTokenSecret, PrincipalRecord, SessionConstraints, TokenRecord,
};
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalQuorum, CoveredActions};
use conclave_core::approvals::signing::{ApproverSignature, SigningKey};
use conclave_core::approvals::{Approval, ApprovalRecord, ApprovalState, PrivilegeImpact};
use conclave_core::audit::attributes::AuditFacts;
use conclave_core::audit::journal::Operation;
use conclave_core::audit::model::{AuditRecord, WorkerAuditLogHead};
use conclave_core::events::model::{
    DeliveryRecord, NotificationDestination, NotifiedAlarm, NotifiedAlarms, OngoingDeliveryFailure,
    StandingAlarm, SubscriptionRecord,
};
use conclave_core::events::topic::Topic;
use conclave_core::ids::{ApprovalId, MemberId, PrincipalId, RecipientId, RequestId};
use conclave_core::instances::model::{
    ImportParams, ImportParamsFetchLimit, InstanceClosure, InstanceRecord, KeyPolicySweepCursor,
    KeyStateCounts, Quota, RingRecord,
};
use conclave_core::keys::fetches::Fetch;
use conclave_core::keys::history::{
    CustodianRecoveryStatus, EventKind, EventRecord, HistoryRecord, Tombstone,
};
use conclave_core::keys::lifecycle::{DeletionPreset, KeyState};
use conclave_core::keys::model::{
    Deletion, DeletionTimerHold, ImportExportFlags, KeyRecord, RegistrationRecord, Rotation,
    UsageLimit, VersionRecord,
};
use conclave_core::keys::object::deleted::DeletedObject;
use conclave_core::keys::usage_counts::{
    LastUsageReportIds, LastUse, PrincipalOperationCount, UsageRecord, UsageReportId,
};
use conclave_core::machine::command::*;
use conclave_core::machine::entry::*;
use conclave_core::machine::model::{
    BackupSchedule, IdempotencySummary, MachineRecord, RetainedAuditRange, UnconfirmedClockJump,
};
use conclave_core::membership::{
    JoinTokenRecord, MembersRecord, PastMembershipChange, ReadmissionHistory, RevokedCertificate,
};
use conclave_core::seal::auto_unseal::{AutoUnsealRecord, AutoUnsealVote, UnsealDevice};
use conclave_core::seal::command_signing_key::CommandKey;
use conclave_core::seal::model::{CeremonyRecord, SealRecord, ShareDrillRecord};
use conclave_core::seal::recovery_model::{Recovery, RecoveryGoal};
use conclave_core::seal::renewal_model::{Renewal, RenewalPhase};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

pub fn key_record() -> KeyRecord {
    KeyRecord {
        aliases: vec!["orders".into(), "bills".into()],
        state: KeyState::Destroyed,
        description: "for orders".into(),
        labels: BTreeMap::from([("env".into(), "prod".into())]),
        primary_version: 2,
        expires_at_ms: Some(START_MS + 365 * DAY),
        rotation: Some(Rotation { every_ms: 90 * DAY, next_at_ms: START_MS + DAY, on: true }),
        rotated_at_ms: Some(START_MS + 1),
        disabled_at_ms: Some(START_MS + 2),
        deletion: Some(Deletion {
            requested_at_ms: START_MS + 3,
            requested_by: principal_id("bob"),
            asked_from: KeyState::Disabled,
            force: true,
            destroyed_at_ms: Some(START_MS + 4),
            erased: true,
            hold: Some(DeletionTimerHold::ReleasedAt(START_MS + 6)),
            min_grace_ms: Some(7 * DAY),
            awaits_acknowledgement: None,
        }),
        registrations: 2,
        protecting: 1,
        history: 5,
        revision: 3,
        changed_at: 300,
        approvals: Some(approval_policy()),
        turned_at: Some(200),
        origin: Some(ImportExportFlags { imported: true, exportable: true }),
        updated_at_ms: Some(START_MS + 5),
        told_end_ms: Some(START_MS + 365 * DAY),
        usage_limit: Some(UsageLimit { uses: 10_000, rotates: true, set_at: 300 }),
        skipped_versions: Some(vec![(3, 4)]),
        awaits_import: Some(true),
        ..KeyRecord::new(
            key_id("orders"),
            instance_id("shop"),
            ring_id("shop"),
            Algorithm::Aes256GcmSiv,
            START_MS,
            principal_id("bob"),
        )
    }
}

pub fn import_params() -> ImportParams {
    ImportParams {
        id: import_id("a"),
        public: vec![0x4a; 5],
        private: material(1),
        nonce: [0x4b; 12],
        created_at_ms: START_MS,
        created_by: principal_id("bob"),
        expires_at_ms: START_MS + DAY,
        retrievals: Some(ImportParamsFetchLimit { most: 5, left: 4 }),
        scope: Some(Scope::Ring(instance_id("shop"), ring_id("till"))),
    }
}

pub fn version_record() -> VersionRecord {
    VersionRecord {
        version: 2,
        enabled: true,
        created_at_ms: START_MS,
        material: Some(material(1)),
        changed_at: 300,
        reserved: Some(625),
        public_only: None,
        certificate: None,
    }
}

pub fn instance_record() -> InstanceRecord {
    InstanceRecord {
        id: instance_id("shop"),
        name: "shop".into(),
        policy: DeletionPreset::SoftDelete.policy(),
        created_at_ms: START_MS,
        created_by: principal_id("bob"),
        rings: 2,
        approvals: Some(approval_policy()),
        key_approvals: Some(vec![approval_policy()]),
        closing: Some(InstanceClosure {
            closed_at_ms: START_MS,
            closed_by: principal_id("ann"),
            ends_at_ms: START_MS + DAY,
            held: Some(true),
            awaits_acknowledgement: None,
        }),
        turned_at: Some(400),
        quota: Some(Quota { keys: 100, calls_per_second: 50 }),
        sweep: Some(KeyPolicySweepCursor { after: Some(key_id("orders")), covers: true }),
        annotations: None,
        rules: None,
        exclusive_since: None,
        login_prefixes: None,
    }
}

pub fn ring_record() -> RingRecord {
    RingRecord {
        id: ring_id("shop"),
        instance: instance_id("shop"),
        name: "shop".into(),
        created_at_ms: START_MS,
        created_by: principal_id("bob"),
        keys: 3,
        migration: None,
        defaults: None,
    }
}

pub fn counts() -> KeyStateCounts {
    KeyStateCounts {
        keys: [1, 2, 3, 4, 5],
        versions: [10, 20, 30, 40, 50],
        protected: Some(6),
        purged: None,
    }
}

pub fn registration_record() -> RegistrationRecord {
    RegistrationRecord {
        resource: "urn:bucket".into(),
        description: "the bucket".into(),
        prevent_deletion: true,
        version: 2,
        registered_at_ms: START_MS,
        registered_by: principal_id("bob"),
    }
}

pub fn history_record() -> HistoryRecord {
    HistoryRecord {
        at_ms: START_MS,
        principal: principal_id("bob"),
        action: "DisableKey".into(),
        refused: Some("KEY_STATE".into()),
        from: Some(KeyState::Enabled),
        to: Some(KeyState::Disabled),
        version: 2,
        request: RequestId(Uuid::from_u128(0x1234)),
        index: 300,
        approved_by: Some(vec![principal_id("ann")]),
    }
}

pub fn tombstone() -> Tombstone {
    Tombstone::new(instance_id("shop"), 300, START_MS)
}

pub fn event_records() -> Vec<EventRecord> {
    let (from, to) = (Some(KeyState::Enabled), Some(KeyState::Disabled));
    let kinds = [
        EventKind::StateChanged { from, to },
        EventKind::VersionsNearLimit { versions: 90, limit: None },
        EventKind::RotationStopped,
        EventKind::MaterialErased,
        EventKind::DeletionHeld,
        EventKind::VersionDisabled { version: 2 },
        EventKind::ExpiresSoon { at_ms: START_MS + DAY },
        EventKind::ApprovalWaits { approval: approval_id("a") },
        EventKind::Sealed,
        EventKind::Unsealed,
        EventKind::AutoUnseal { enabled: true },
        EventKind::AlarmRaised { alarm: standing_alarm() },
        EventKind::AlarmOver { alarm: standing_alarm() },
        EventKind::UsageLimit { version: 2, limit: 100, left: 10, rotates: true },
        EventKind::Recovery {
            goal: RecoveryGoal::Approval(approval_id("a")),
            news: CustodianRecoveryStatus::Begun { due_at_ms: START_MS },
        },
        EventKind::Rekey { epoch: Some(2) },
        EventKind::MinVersionRaised { encryption: 3, decryption: 2 },
        EventKind::TrimScheduled { below: 2, erases_at_ms: START_MS + DAY },
        EventKind::TrimCancelled { oldest: 1 },
        EventKind::VersionsErased { below: 2 },
        EventKind::MadeExportable,
        EventKind::Revoked { is_compromised: true },
        EventKind::DeadlineNear { deadline: Box::new(super::commands::deadlines().remove(1)) },
    ];
    let (key, instance) = (Some(key_id("orders")), Some(instance_id("shop")));
    let (ring, by) = (Some(ring_id("shop")), Some(principal_id("bob")));
    let (at_ms, queued_at_ms) = (START_MS, Some(START_MS + 1));
    let event =
        |(seq, kind)| EventRecord { seq, at_ms, key, instance, kind, ring, by, queued_at_ms };
    (300..).zip(kinds).map(event).collect()
}

pub fn standing_alarm() -> StandingAlarm {
    StandingAlarm { node: 2, kind: "disk_slow".into() }
}

pub fn told_alarms() -> NotifiedAlarms {
    let told = NotifiedAlarm { at_ms: START_MS, over: true };
    NotifiedAlarms([(standing_alarm(), told)].into())
}

pub fn recipient_id(name: &str) -> RecipientId {
    RecipientId(id("recipient", name))
}

pub fn subscription_record() -> SubscriptionRecord {
    SubscriptionRecord {
        id: recipient_id("hook"),
        name: "hook".into(),
        owner: principal_id("bob"),
        to: NotificationDestination::Webhook {
            host: "hooks.example".into(),
            wrapped: material(1),
            is_chat: None,
        },
        topics: BTreeSet::from([Topic::StateChanged, Topic::ApprovalWaits]),
        created_at_ms: START_MS,
        instance: None,
    }
}

pub fn delivery_record() -> DeliveryRecord {
    let failing = Some(OngoingDeliveryFailure { since_ms: START_MS, why: "it answers 500".into() });
    DeliveryRecord { next: 300, missed_ms: Some(START_MS), failing, owes_gap: true }
}

pub fn usage_record() -> UsageRecord {
    let used = PrincipalOperationCount {
        principal: principal_id("bob"),
        operation: Operation::Encrypt,
        count: 1_000,
        last_ms: START_MS,
    };
    UsageRecord { day: 20_833, version: 2, uses: vec![used] }
}

pub fn last_use() -> LastUse {
    LastUse { at_ms: START_MS, data_keys: BTreeMap::from([(500_000, 7)]), old_fetches: None }
}

pub fn last_use_with_fetch() -> LastUse {
    let PrincipalOperationCount { principal, operation, last_ms, .. } = usage_record().uses[0];
    let fetch =
        Fetch { principal, operation, at_ms: last_ms, oldest_version: 1, newest_version: 2 };
    LastUse { old_fetches: Some(vec![fetch]), ..last_use() }
}

pub fn deleted_object() -> DeletedObject {
    DeletedObject {
        instance: home(),
        key: Some((ring_id("kmip"), key_id("disk"))),
        at_ms: START_MS,
    }
}

pub fn report() -> UsageReportId {
    UsageReportId { process: id("process", "a"), number: 300 }
}

pub fn reports_record() -> LastUsageReportIds {
    LastUsageReportIds([(7, report())].into())
}

pub fn principal_record() -> PrincipalRecord {
    PrincipalRecord {
        id: principal_id("bob"),
        name: "bob".into(),
        disabled: false,
        disabled_at: None,
        suspended_at: None,
        groups: BTreeSet::from(["shop".into()]),
        certificate: Some("conclave://test/principal/bob".into()),
        tokens: 1,
        since: Some(300),
        credentials: Some(vec![
            CredentialRecord {
                credential: subject("okta", "bob@shop"),
                since: 300,
                inherited: Some([200].into()),
                pin: None,
            },
            CredentialRecord {
                credential: Credential::SigningKey(SigningKey::ed25519([0x22; 32])),
                since: 301,
                inherited: None,
                pin: None,
            },
        ]),
        mail: Some("bob@shop.example".into()),
        until_ms: Some(START_MS),
        joined: Some([("shop".into(), 302)].into()),
        home_rings: Some([(instance_id("shop"), ring_id("till"))].into()),
        home_instance: Some(instance_id("shop")),
        suspended: None,
        instance: None,
    }
}

pub fn token_record() -> TokenRecord {
    TokenRecord {
        id: token_id("bob"),
        principal: principal_id("bob"),
        hash: [0x17; 32],
        created_at_ms: START_MS,
        expires_at_ms: Some(START_MS + DAY),
        revoked: true,
        over_ms: Some(START_MS + HOUR),
        bound_certificate: Some([0x33; 32]),
        since: Some(300),
        former: Some(PreviousTokenSecret {
            hash: [0x18; 32],
            until_ms: START_MS + HOUR,
            replaced_ms: START_MS,
        }),
        session: Some(Box::new(SessionConstraints {
            begun_with: CredentialRef::Token(token_id("bob")),
            generation: 2,
            network: Some("192.0.2.7".into()),
        })),
        inherited: Some([200].into()),
        extended_from_ms: None,
        access_key: Some(Box::new(AccessKey {
            instance: key_record().instance,
            account: 123_456_789_012,
            secret: conclave_core::machine::command::WrappedMaterial {
                generation: 2,
                wrapped: vec![7; 8],
            },
        })),
        max_expires_at_ms: None,
        renewal: None,
    }
}

pub fn issuer_record() -> IssuerRecord {
    IssuerRecord {
        name: "okta".into(),
        url: "https://shop.okta.example".into(),
        audience: "conclave".into(),
        login_client: None,
        algorithms: BTreeSet::from([JwtAlgorithm::ES256]),
        keys: Some("{}".into()),
        removed: false,
        changed_at: None,
        added_again_at: None,
    }
}

pub fn signature() -> ApproverSignature {
    ApproverSignature::ed25519([0x22; 32], [0x23; 64])
}

pub fn approval_policy() -> ApprovalPolicy {
    ApprovalPolicy::dual(CoveredActions::Actions([Action::DeleteKey].into()))
}

pub fn approval_id(name: &str) -> ApprovalId {
    ApprovalId(id("approval", name))
}

pub fn approval_record() -> ApprovalRecord {
    ApprovalRecord {
        reason: Some("CHG-7".to_owned()),
        implied: None,
        takes_two: None,
        id: approval_id("a"),
        command: bytes_of(&create_key("orders")),
        name: "DeleteKey".into(),
        action: Action::DeleteKey,
        scope: Scope::Key(key_id("orders")),
        stake: PrivilegeImpact::As(Subject::Group("managers".into())),
        requested_by: principal_id("ann"),
        requested_at_ms: START_MS,
        requested_index: 300,
        quorum: ApprovalQuorum::TWO,
        expires_at_ms: START_MS + DAY,
        approvals: vec![Approval {
            principal: principal_id("bob"),
            at_ms: START_MS,
            signature: Some(signature()),
            credential: CredentialRef::Token(token_id("bob")),
        }],
        basis: [0x55; 32],
        state: ApprovalState::Failed { reason: "NOT_FOUND".into() },
        over_ms: Some(START_MS + HOUR),
        request: RequestId(Uuid::from_u128(0x1234)),
        credential: jwt(),
        recovered_at_ms: Some(START_MS),
        unmet: None,
        held_until_ms: Some(START_MS + 2 * DAY),
        bulk: None,
        collected_at_ms: None,
        archived: None,
        salted_basis: None,
        counts_people: None,
        rewrapped: Some(material(2)),
        accepted: None,
        uses: None,
        unmade: None,
        closing_reason: None,
    }
}

pub fn binding_record() -> BindingRecord {
    BindingRecord {
        id: id("binding", "example"),
        grant: group_grant(Role::Manager, "shop"),
        until_ms: Some(START_MS),
        since: Some(300),
        restriction: None,
    }
}

pub fn command_key() -> CommandKey {
    let wrapped = vec![WrappedMaterial { generation: 1, wrapped: vec![0x67; 48] }];
    CommandKey { public: [0x88; 32], wrapped }
}

pub fn seal_record() -> SealRecord {
    SealRecord {
        keyspace: init_of(1).keyspace,
        epoch: 1,
        threshold: 2,
        commitments: vec![[1; 32], [2; 32], [3; 32]],
        check_value: vec![0x55; 16],
        wrapping_keys: vec![WrappedWrappingKey { generation: 1, wrapped: vec![0x66; 48] }],
        confirmed: true,
        generation: 2,
        last_proven_ms: vec![Some(START_MS), None, None],
        ceremony: Some(CeremonyRecord {
            id: ceremony_id("a"),
            collector: MemberId(1),
            accepted: BTreeSet::from([2]),
            expires_at_ms: START_MS + HOUR,
            renewal: Some(ceremony_id("b")),
        }),
        first_admin: Some((principal_id("admin"), token_id("admin"))),
        command_key: Some(command_key()),
        lineage: Some([0x89; 16]),
        drills: Some(ShareDrillRecord {
            from_ms: START_MS,
            last_ms: BTreeMap::from([(2, START_MS)]),
            cancels: Some(vec![(2, START_MS)]),
        }),
        dealt_epoch: Some(3),
        auto_unseal: Some(AutoUnsealRecord {
            device: Some(UnsealDevice::Tpm { pcrs: [0, 7].into() }),
            votes: BTreeMap::from([(
                2,
                AutoUnsealVote {
                    device: UnsealDevice::Pkcs11 { token: "hsm".into(), key: "conclave".into() },
                    expires_at_ms: START_MS + HOUR,
                },
            )]),
            decided_at_index: Some(9),
        }),
        recoveries: Some(vec![Recovery {
            goal: RecoveryGoal::Admin { token: token_id("new"), hash: [0x53; 32] },
            started_by: 2,
            reason: None,
            signed: [1, 2].into(),
            against: [3].into(),
            appointment: None,
            expires_at_ms: START_MS,
            due_at_ms: Some(START_MS + DAY),
        }]),
        renewal: Some(Renewal {
            id: ceremony_id("b"),
            by: principal_id("admin"),
            shares: Some(plan()),
            expires_at_ms: START_MS + DAY,
            moved_ms: START_MS,
            reason: None,
            stage: RenewalPhase::Proving {
                epoch: next_epoch(3, 1),
                key: next_key(2),
                proven: [1].into(),
            },
        }),
        retired_login_keys: None,
        endorsements: None,
        holders: None,
        plan: None,
        last_unseal_ms: None,
        restored: None,
    }
}

pub fn memory_record() -> IdempotencySummary {
    IdempotencySummary { requests: 300, floor: 200, oldest_ms: START_MS, queue: None }
}

pub fn machine_record() -> MachineRecord {
    MachineRecord {
        cluster_time_ms: START_MS + HOUR,
        unscaled_ms: START_MS,
        clock_rate: 300,
        deletion_floor_ms: DAY,
        next_event: 500,
        remembered: 300,
        next_audit: 400,
        audit_head: [0x77; 32],
        feature_level: Some(2),
        approvals: Some(approval_policy()),
        closing: Some(1),
        held: Some(UnconfirmedClockJump {
            since_ms: START_MS,
            last_ms: START_MS - SECOND,
            ahead_ms: DAY,
            noted: true,
        }),
        command_key: Some([0x88; 32]),
        lineage: Some([0x89; 16]),
        backups: Some(backup_schedule()),
        kept_audit: Some(RetainedAuditRange { first: 10, floor: 350 }),
        warnings_planned: Some(key_id("orders")),
        acceptances_since: Some(250),
        sweeps_policies: Some(true),
        releases_holds: Some(true),
        backup_saved_ms: Some(START_MS),
        changes: None,
        version_limits_after: None,
        names_scanned_to: None,
        last_opening_ms: None,
        backups_changed_ms: None,
        earlier_counting: None,
        sealers: None,
    }
}

pub fn journal_end() -> WorkerAuditLogHead {
    WorkerAuditLogHead { member: 7, node: 3, worker: 1, records: 1_000, link: [0x99; 16] }
}

pub fn backup_schedule() -> BackupSchedule {
    BackupSchedule { every_ms: 6 * HOUR, keep: 28, folder: "/backups".into() }
}

pub fn members_record() -> MembersRecord {
    MembersRecord {
        coming: vec![member(3)],
        leaving: vec![member(4)],
        successor: Some(2),
        invited: vec![JoinTokenRecord {
            node_id: 5,
            hash: [0x46; 32],
            until_ms: START_MS + DAY,
            returns: None,
        }],
        removed: BTreeSet::from([6]),
        revoked: vec![RevokedCertificate { sha256: [0x47; 32], over_ms: START_MS + DAY }],
        readmitted: BTreeMap::from([(
            2,
            ReadmissionHistory { start: 7, key: [0x48; 32], at_ms: vec![START_MS] },
        )]),
        lately: Some(vec![PastMembershipChange { member: member(4), leaves: false, until: 300 }]),
        sites: None,
        demotions: None,
        clearances: None,
        unforced: None,
        returned: None,
        former_voters: None,
    }
}

pub fn audit_record() -> AuditRecord {
    AuditRecord {
        seq: 399,
        prev: [0x88; 32],
        at_ms: START_MS,
        index: 300,
        principal: PrincipalId::NOBODY,
        action: "DisableKey".into(),
        key: Some(key_id("orders")),
        refused: Some("KEY_STATE".into()),
        request: RequestId(Uuid::from_u128(0x1234)),
        journals: Some(vec![journal_end()]),
        about: Some(AuditFacts([("role".to_owned(), "Auditor".to_owned())].into())),
        removed: None,
    }
}
