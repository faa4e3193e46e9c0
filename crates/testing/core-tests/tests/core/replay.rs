//! Tests determinism: the same log produces identical bytes in two implementations of the record store.

use crate::core::approvals::ask_for;
use crate::core::approver_removal::authenticated;
use crate::core::layered_records::LayeredRecords;
use crate::core::script::*;
use crate::core::test_log::{TestLog, executed_commands};
use crate::core::test_state_machine::TestStateMachine;
use crate::core::{access_documents, bulk_requests, erasure, examples, late_approvals};
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::lockout::{self, Lockout};
use conclave_core::approvals::policy::ApprovalPreset;
use conclave_core::machine::command::{
    Command, CommandKind, CreateKey, DocumentKind, Grant, ObjectChange, RemoveAccessDocument, Scope,
};
use conclave_core::machine::entry::Entry;
use conclave_core::machine::outcome::{Applied, Outcome};
use conclave_core::state::State;
use conclave_core::state::record_store::{MemoryRecords, Record, Records, RecordsRead, Table};
use conclave_testkit::scale;
use proptest::prelude::*;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::LazyLock;

/// The number of entries between full comparisons and recomputations of the state.
const COMPARE_INTERVAL: usize = 200;

/// The generators that the properties draw from. Each takes a seed and a length.
const GENERATORS: [fn(u64, usize) -> TestLog; 3] =
    [TestLog::workload, TestLog::random, TestLog::random_from_level_1];

/// The first property: both record stores give the same results and hold the same bytes. Results, digests and counters are
/// compared after every entry, and all records every `interval` entries and at the end. Returns the final state.
fn assert_stores_agree(
    log: &TestLog,
    interval: usize,
    seen: &mut OutcomeCoverage,
) -> TestStateMachine<MemoryRecords> {
    log.announce();
    let mut memory = log.start.clone();
    let mut layered = log.start.copy::<LayeredRecords>();

    for (n, entry) in (1_usize..).zip(&log.entries) {
        let decoded: Entry = minicbor::decode(&bytes_of(entry)).unwrap();
        let result = memory.step(entry);
        assert_eq!(result, layered.step(&decoded), "entry {n}: {entry:?}");
        assert_eq!(memory.digest, layered.digest, "digest after entry {n}: {entry:?}");
        assert_eq!(memory.counters(), layered.counters(), "audit chain after entry {n}");
        seen.note(&memory.state(), entry, &result.0);

        if n.is_multiple_of(interval) || n == log.entries.len() {
            assert_eq!(memory.dump(), layered.dump(), "records after entry {n}");
            memory.assert_recomputable();
            layered.assert_recomputable();
        }
    }
    memory
}

/// The second property: after every entry, the digest, the indexes and the view that authorizes requests match the records.
fn assert_view_matches_state(log: &TestLog, seen: &mut OutcomeCoverage) {
    log.announce();
    let mut machine = log.start.copy::<LayeredRecords>();
    for entry in &log.entries {
        let applied = machine.checked_step(entry);
        seen.note(&machine.state(), entry, &applied);
    }
}

/// Short logs in which every command both succeeds and is refused.
static EVERY_COMMAND: LazyLock<Vec<TestLog>> = LazyLock::new(logs_with_every_command);

fn logs_with_every_command() -> Vec<TestLog> {
    let mut due = ScriptedCluster::unsealed();
    let daily = CreateKey { rotate_every_ms: Some(DAY), ..create_of("k") };
    due.admin().send(Command::CreateKey(daily)).unwrap();
    due.wait_ms(DAY);

    // These commands need a state that a short workload does not reach.
    let (special, mut logs): (Vec<_>, Vec<_>) = [
        (CommandKind::InitializeSeal, TestLog::random(1, 100)),
        (CommandKind::InitializeSeal, crate::core::setup_plan::log()),
        (CommandKind::DropHistory, erasure::log()),
        (CommandKind::ChangeKeys, bulk_requests::log()),
        (CommandKind::ContinueKeyChanges, bulk_requests::log()),
        (CommandKind::ConfigureKey, crate::core::key_configuration::log()),
        (CommandKind::SetMessageFormat, crate::core::client_caches::log()),
        (
            CommandKind::ScheduledRotation,
            TestLog::scripted("schedule", due, vec![scheduled_rotation("k", 2)]),
        ),
    ]
    .into_iter()
    .unzip();
    let others = CommandKind::ALL.iter().copied().filter(|kind| !special.contains(kind));
    logs.extend(TestLog::workloads_with(others.collect()));
    for (cluster, commands) in crate::core::approver_removal::outcomes() {
        logs.push(TestLog::scripted("suspensions", cluster, commands));
    }

    for commands in examples::commands().chunks(20) {
        let mut cluster = ScriptedCluster::unsealed();
        cluster.add("root", &[Role::Administrator]);
        cluster.by("root").send(bind(grant(Role::Operator, "admin"), None)).unwrap();
        logs.push(TestLog::scripted("examples", cluster, commands.to_vec()));
    }
    logs
}

#[test]
fn both_record_stores_agree_on_every_command() {
    let mut seen = OutcomeCoverage::default();
    for log in &*EVERY_COMMAND {
        assert_stores_agree(log, COMPARE_INTERVAL, &mut seen);
    }
    assert_eq!(seen.missing_commands(), []);
}

#[test]
fn the_view_matches_the_state_after_every_command() {
    let mut seen = OutcomeCoverage::default();
    for log in &*EVERY_COMMAND {
        assert_view_matches_state(log, &mut seen);
    }
    assert_eq!(seen.missing_commands(), []);
}

#[test]
fn a_command_is_missing_from_the_coverage_until_it_has_succeeded_and_been_refused() {
    let commands = vec![create_key("orders"), lock_export("unknown")];
    let log = TestLog::scripted("two commands", ScriptedCluster::unsealed(), commands);
    let mut seen = OutcomeCoverage::default();
    assert_view_matches_state(&log, &mut seen);

    let mut expected = CommandKind::ALL.to_vec();
    expected.retain(|kind| *kind != CommandKind::CreateKey);
    assert_eq!(seen.missing_commands(), expected);
}

proptest! {
    // A failure prints its generator, its seed and the shortest log of that seed that fails.
    #![proptest_config(ProptestConfig { cases: scale::count(2, 6, 300), failure_persistence: None, ..Default::default() })]

    #[test]
    fn both_record_stores_agree_on_random_logs(
        (generator, seed) in (0..GENERATORS.len(), any::<u64>()).no_shrink(),
        length in 1usize..4_000,
    ) {
        let log = GENERATORS[generator](seed, length);
        assert_stores_agree(&log, COMPARE_INTERVAL, &mut OutcomeCoverage::default());
    }

    #[test]
    fn the_view_matches_the_state_in_random_logs(
        (generator, seed) in (0..GENERATORS.len(), any::<u64>()).no_shrink(),
        length in 1usize..300,
    ) {
        assert_view_matches_state(&GENERATORS[generator](seed, length), &mut OutcomeCoverage::default());
    }
}

/// The cost of updating the view does not depend on the number of access control records.
#[test]
fn the_view_reads_what_was_touched_and_no_more() {
    let reads = [1, 500].map(|count| {
        let mut s = ScriptedCluster::unsealed();
        s.unchecked = true;
        for n in 0..count {
            s.add(&format!("other-{n}"), &[Role::Reader]);
        }
        let changes = [
            create_principal_with_certificate("bob", "conclave://test/principal/bob"),
            create_token("bob", "bob", DAY),
            bind(grant(Role::Writer, "bob"), None),
            join("shop", "bob"),
            unbind(grant(Role::Writer, "bob")),
            revoke("bob"),
        ];
        changes.map(|command| {
            let before = s.machine.view.clone();
            let entry = Entry { stamp: s.time(), proposal: s.admin().proposal(command) };
            let (applied, changes) = s.machine.step(&entry);
            assert!(matches!(applied.outcome, Outcome::Done(_)), "{applied:?}");
            let counted = ReadCountingRecords { records: &s.machine.records, reads: Cell::new(0) };
            let view = before.advance(&counted, s.machine.index, &changes.touched);
            assert_eq!(view, s.machine.view);
            counted.reads.get()
        })
    });
    assert_eq!(reads[0], reads[1]);
}

#[test]
fn a_teams_lockout_is_predicted_without_reading_other_teams() {
    let (own, other) = (Scope::Instance(home()), Scope::Instance(instance_id("other")));
    let of_group = || Grant { scope: own, ..group_grant(Role::Manager, "shop") };

    let reads = [1, 50].map(|count| {
        let mut s = ScriptedCluster::unsealed();
        s.admin().send(create_instance("other", Default::default())).unwrap();
        for name in (0..count).map(|n| format!("other-{n}")) {
            s.add(&name, &[]);
            s.admin().send(bind(grant_in(other, Role::Manager, &name), None)).unwrap();
        }
        s.add("ann", &[]);
        s.admin().send(join("shop", "ann")).unwrap();
        s.admin().send(bind(of_group(), None)).unwrap();
        s.admin().send(ask_for(own, ApprovalPreset::DualDelete)).unwrap();

        let counted = ReadCountingRecords { records: &s.machine.records, reads: Cell::new(0) };
        let admin = authenticated(&s, "admin");
        let predicted = |command| {
            Vec::from_iter(lockout::caused_by(
                &State(&counted),
                &s.machine.view,
                s.time(),
                &admin,
                &command,
            ))
        };
        for removal in
            [unbind(of_group()), leave("shop", "ann"), revoke("ann"), disable_principal("ann")]
        {
            assert_eq!(predicted(removal), [Lockout::Approvers { place: own, needed: 2, left: 1 }]);
        }
        assert_eq!(predicted(create_token("admin", "second", DAY)), []);
        counted.reads.get()
    });
    assert_eq!(reads[0], reads[1]);
}

/// A record store wrapper that counts the records read.
struct ReadCountingRecords<'a> {
    records: &'a MemoryRecords,
    reads: Cell<usize>,
}

impl RecordsRead for ReadCountingRecords<'_> {
    fn get(&self, table: Table, key: &[u8]) -> Option<Vec<u8>> {
        self.reads.update(|reads| reads + 1);
        self.records.get(table, key)
    }

    fn range(
        &self,
        table: Table,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        limit: usize,
    ) -> Vec<Record> {
        let found = self.records.range(table, from, to, limit);
        self.reads.update(|reads| reads + found.len());
        found
    }
}

/// A write, delete or range read on a record store.
#[derive(Clone, Debug)]
enum RecordOperation {
    Put(u8, Vec<u8>, u8),
    Delete(u8, Vec<u8>),
    Range(u8, Bound<Vec<u8>>, Bound<Vec<u8>>, usize),
}

fn access() -> impl Strategy<Value = RecordOperation> {
    let key = || prop::collection::vec(0u8..4, 0..3);
    let bound = move || {
        prop_oneof![
            Just(Bound::Unbounded),
            key().prop_map(Bound::Included),
            key().prop_map(Bound::Excluded),
        ]
    };
    prop_oneof![
        (0u8..3, key(), any::<u8>())
            .prop_map(|(table, key, value)| RecordOperation::Put(table, key, value)),
        (0u8..3, key()).prop_map(|(table, key)| RecordOperation::Delete(table, key)),
        (0u8..3, bound(), bound(), 0usize..6)
            .prop_map(|(table, from, to, limit)| RecordOperation::Range(table, from, to, limit)),
    ]
}

proptest! {
    /// Both implementations return the same records for every range, including empty and inverted ranges.
    #[test]
    fn both_records_answer_alike(accesses in prop::collection::vec(access(), 1..300)) {
        let (mut memory, mut layered) = (MemoryRecords::default(), LayeredRecords::default());
        for access in accesses {
            match access {
                RecordOperation::Put(table, key, value) => {
                    memory.put(Table::ALL[usize::from(table)], &key, vec![value]);
                    layered.put(Table::ALL[usize::from(table)], &key, vec![value]);
                }
                RecordOperation::Delete(table, key) => {
                    memory.delete(Table::ALL[usize::from(table)], &key);
                    layered.delete(Table::ALL[usize::from(table)], &key);
                }
                RecordOperation::Range(table, from, to, limit) => {
                    let table = Table::ALL[usize::from(table)];
                    let (from, to) = (from.as_ref().map(Vec::as_slice), to.as_ref().map(Vec::as_slice));
                    let seen = layered.range(table, from, to, limit);
                    prop_assert_eq!(memory.range(table, from, to, limit), seen);
                    let one: &[u8] = &[1];
                    prop_assert_eq!(memory.get(table, one), layered.get(table, one));
                }
            }
        }
    }
}

/// Long logs also reach each variant of a command, each refusal, retries and the eviction of idempotency records.
#[test]
fn both_record_stores_agree_on_every_outcome() {
    let mut seen = OutcomeCoverage::default();
    for seed in 0..scale::count(1, 20, 100) {
        let log = TestLog::random_from_level_1(seed, 6_000);
        let machine = assert_stores_agree(&log, usize::MAX, &mut seen);
        let admin = machine.state().seal().unwrap().first_admin.unwrap().0;
        assert!(machine.state().memory(admin).floor > 1_000, "requests were forgotten");
    }

    let at_the_limit = vec![
        create_key("k"),
        set_version_limit("k", 0),
        set_version_limit("k", 1),
        rotate("k", 2, 1),
    ];
    let grant = access_documents::document(DocumentKind::Grant, "one", &[Action::Decrypt]);
    let revoke = RemoveAccessDocument { key: key_id("orders"), document: grant.id };
    let revoked = vec![access_documents::put(&grant), Command::RemoveAccessDocument(revoke)];

    let mut logs: Vec<_> = (0..scale::count(1, 4, 20)).map(TestLog::ceremonies).collect();
    logs.push(TestLog::scripted("version limit", ScriptedCluster::unsealed(), at_the_limit));
    logs.push(TestLog::scripted("revoked grant", access_documents::shop(), revoked));
    logs.push(late_approvals::log());
    let same_name = ["one", "two"].map(|alias| super::object_names::create(alias, "disk")).to_vec();
    logs.push(TestLog::scripted("taken name", ScriptedCluster::unsealed(), same_name));
    let revocation = update_object("disk", ObjectChange::Revoke(Default::default(), String::new()));
    let revoked = vec![Command::CreateKey(create_object("disk", Default::default())), revocation];
    logs.push(TestLog::scripted("revoked object", ScriptedCluster::unsealed(), revoked));
    logs.extend([super::security_keys::log(), super::passkeys::log()]);
    for log in logs.iter().chain(&*EVERY_COMMAND) {
        assert_stores_agree(log, usize::MAX, &mut seen);
    }

    // One long log does not reach the rare outcomes.
    if scale::is_set() {
        assert_every_outcome_was_seen(&seen);
    }
}

fn assert_every_outcome_was_seen(seen: &OutcomeCoverage) {
    let mut names: BTreeSet<_> = examples::commands().iter().map(Command::name).collect();
    names.extend([
        "RemoveAlias",
        "PromoteMember",
        "TransferLeadership",
        "ImportKey",
        "ImportVersion",
        "ProveShare",
        "ProveNewShare",
        "StartRecovery",
        "SignRecovery",
        "ObjectToRecovery",
        "RotateWrappingKey",
        "CancelRenewal",
        "ExpireRenewal",
        "UseWrappingKey",
        "RetireWrappingKey",
    ]);
    names.retain(|name| !seen.done.contains_key(name) || !seen.refused.contains_key(name));
    assert_eq!(names, BTreeSet::new(), "never done, or never refused");
    assert!(seen.replayed > 500, "{} replays", seen.replayed);
    let missing: Vec<_> = examples::refusals()
        .into_iter()
        .filter(|refusal| !seen.refusals.contains(&examples::position_of_refusal(refusal)))
        .map(|refusal| format!("{refusal:?}"))
        .collect();
    // Applying never uses a key version. `lone_attacker` covers random votes by fake approvers,
    // `escalation` narrowed bindings, `shared_logins` issuers with one URL, `restore` the hold, and
    // `dual_control_people` certificates and groups.
    let expected = [
        "FeatureLevel { needed: 2, level: 1 }",
        "Restriction(NotHeld { action: Decrypt })",
        "NotAccepted { what: Role(Manager) }",
        "VoteAddsNothing",
        "UnpinnedCertificate",
        "VersionDisabled { version: 2 }",
        "VersionTooOld { version: 1, minimum: 2 }",
        "GroupLacksApprover",
        "Issuer(SharedKey { issuer: \"okta\" })",
        "ErasureHeld",
    ];
    assert_eq!(missing, expected);
}

/// The outcomes of the entries on which a property was checked.
#[derive(Debug, Default)]
struct OutcomeCoverage {
    done: BTreeMap<&'static str, u32>,
    refused: BTreeMap<&'static str, u32>,
    done_kinds: BTreeSet<CommandKind>,
    refused_kinds: BTreeSet<CommandKind>,
    refusals: BTreeSet<usize>,
    replayed: u32,
}

impl OutcomeCoverage {
    /// The commands that never succeeded or were never refused.
    fn missing_commands(&self) -> Vec<CommandKind> {
        let covered = &self.done_kinds & &self.refused_kinds;
        CommandKind::ALL.iter().copied().filter(|kind| !covered.contains(kind)).collect()
    }

    fn note(&mut self, after: &State<'_>, entry: &Entry, answer: &Applied) {
        let name = entry.proposal.command.name();
        let kind = entry.proposal.command.kind();
        match &answer.outcome {
            _ if answer.replayed => self.replayed += 1,
            Outcome::Done(_) => {
                *self.done.entry(name).or_default() += 1;
                self.done_kinds.extend(executed_commands(after, entry, &answer.outcome));
            }
            Outcome::Refused(refusal) => {
                *self.refused.entry(name).or_default() += 1;
                self.refused_kinds.insert(kind);
                self.refusals.insert(examples::position_of_refusal(refusal));
            }
        }
    }
}
