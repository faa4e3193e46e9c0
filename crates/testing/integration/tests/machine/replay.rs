//! Tests determinism: the same log produces identical bytes in two implementations of the record store.

use crate::machine::examples::entry;
use crate::machine::layered_records::LayeredRecords;
use crate::machine::random_log::RandomLogGenerator;
use crate::machine::script::*;
use crate::machine::test_state_machine::TestStateMachine;
use conclave_core::access::roles::Role;
use conclave_core::feature_levels;
use conclave_core::ids::RequestId;
use conclave_core::machine::command::Command;
use conclave_core::machine::entry::{Caller, CredentialRef, Entry};
use conclave_core::machine::outcome::{Applied, Outcome};
use conclave_core::state::record_store::{MemoryRecords, Record, Records, RecordsRead, Table};
use proptest::prelude::*;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use uuid::Uuid;

/// The number of entries between full comparisons and recomputations of the state.
const COMPARE_INTERVAL: usize = 200;

pub fn log_of(seed: u64, length: usize) -> Vec<Entry> {
    let mut author = RandomLogGenerator::new(seed);
    (0..length).map(|_| author.entry()).collect()
}

pub fn replay<R: Records + Default>(log: &[Entry]) -> (TestStateMachine<R>, Vec<Applied>) {
    let mut machine = TestStateMachine::<R>::default();
    let answers = log.iter().map(|entry| machine.step(entry).0).collect();
    (machine, answers)
}

fn assert_both_agree(seed: u64, length: usize) {
    let mut author = RandomLogGenerator::new(seed);
    let mut memory = TestStateMachine::<MemoryRecords>::default();
    let mut layered = TestStateMachine::<LayeredRecords>::default();
    for n in 1..=length {
        let entry = author.entry();
        let decoded: Entry = minicbor::decode(&bytes_of(&entry)).unwrap();
        assert_eq!(memory.step(&entry), layered.step(&decoded), "entry {n}: {entry:?}");
        assert_eq!(memory.digest, layered.digest, "digest after entry {n}: {entry:?}");
        assert_eq!(memory.counters(), layered.counters(), "audit chain after entry {n}");
        if n % COMPARE_INTERVAL == 0 || n == length {
            assert_eq!(memory.dump(), layered.dump(), "records after entry {n}");
            memory.assert_recomputable();
            layered.assert_recomputable();
        }
    }
}

#[allow(clippy::disallowed_methods, reason = "tests read their scale from the environment")]
fn cases() -> u32 {
    let scale = std::env::var("CONCLAVE_TEST_SCALE");
    if scale.as_deref() == Ok("full") { 200 } else { 6 }
}

proptest! {
    // A failure prints its seed and the shortest log of that seed that fails.
    #![proptest_config(ProptestConfig { cases: cases(), failure_persistence: None, ..Default::default() })]

    #[test]
    fn one_log_two_records_equal_bytes(seed in any::<u64>().no_shrink(), length in 1usize..4_000) {
        assert_both_agree(seed, length);
    }

    /// The view from which requests are authorized matches the state after every entry.
    #[test]
    fn the_view_is_the_state_after_every_entry(seed in any::<u64>().no_shrink(), length in 1usize..300) {
        let mut machine = TestStateMachine::<LayeredRecords>::default();
        for entry in log_of(seed, length) {
            machine.step(&entry);
            machine.assert_recomputable();
        }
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
        let credential = CredentialRef::Token(token_id("admin"));
        let admin = Caller::Principal { principal: principal_id("admin"), credential };
        let changes = [
            create_principal_with_certificate("bob", "conclave://test/principal/bob"),
            create_token("bob", "bob", DAY),
            bind(grant(Role::Writer, "bob"), None),
            join("shop", "bob"),
            unbind(grant(Role::Writer, "bob")),
            revoke("bob"),
        ];
        changes.map(|command| {
            let (before, mut entry) = (s.machine.view.clone(), entry(admin.clone(), command));
            entry.proposal.request = RequestId(Uuid::from_u64_pair(1, s.machine.index));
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

/// Checks the coverage of the random log, without which the property tests would prove little.
#[test]
fn the_random_log_reaches_what_can_be_reached() {
    let mut seen = OutcomeCoverage::default();
    for seed in 0..20 {
        let log = log_of(seed, 6_000);
        let (machine, answers) = replay::<MemoryRecords>(&log);
        log.iter().zip(&answers).for_each(|(entry, answer)| seen.note(entry, answer));
        let admin = machine.state().seal().unwrap().first_admin.0;
        assert!(machine.state().memory(admin).floor > 1_000, "requests were forgotten");
    }
    for seed in 0..4 {
        for (entry, answer) in crate::machine::random_ceremonies::log(seed) {
            seen.note(&entry, &answer);
        }
    }
    // These have no parameters that change their outcome, so they are submitted directly.
    let mut script = crate::machine::script::ScriptedCluster::unsealed();
    for command in crate::machine::examples::commands().into_iter().filter(|command| {
        ["NoteBackup", "DisableAutoUnseal", "RecordAutoUnseal", "AnnounceDeadlines"]
            .contains(&command.name())
    }) {
        for proposal in
            [script.cluster().proposal(command.clone()), script.admin().proposal(command)]
        {
            let answer = script.apply(proposal.clone());
            let stamp = script.machine.state().machine().time();
            seen.note(&Entry { stamp, proposal }, &answer);
        }
    }
    let mut script = crate::machine::approvals::current_company();
    script.admin().create_key("orders").unwrap();
    for command in ["orders", "unknown"].map(|key| crate::machine::expiry::expire(key, None)) {
        let proposal = script.admin().proposal(command);
        let answer = script.apply(proposal.clone());
        seen.note(&Entry { stamp: script.machine.counters().time(), proposal }, &answer);
    }
    for (entry, answer) in crate::machine::erasure::log() {
        seen.note(&entry, &answer);
    }
    // The random log is pinned, so the commands of later feature levels come from the workload.
    let mut later = crate::machine::examples::commands();
    later.retain(|command| {
        command.check_level(feature_levels::SEGMENTS).is_err()
            && !seen.done.contains_key(command.name())
    });
    for command in &later {
        for proposal in [
            script.cluster().proposal(command.clone()),
            script.custodian().proposal(command.clone()),
        ] {
            let answer = script.apply(proposal.clone());
            seen.note(&Entry { stamp: script.machine.counters().time(), proposal }, &answer);
        }
    }
    let mut full = crate::machine::approvals::current_company();
    for command in
        [create_key("k"), set_version_limit("k", 0), set_version_limit("k", 1), rotate("k", 2, 1)]
    {
        let proposal = full.admin().proposal(command);
        let answer = full.apply(proposal.clone());
        seen.note(&Entry { stamp: full.machine.counters().time(), proposal }, &answer);
    }
    let mut workload = crate::machine::workload::Workload::new(1, feature_levels::SUPPORTED);
    for command in later.iter().cycle().take(50 * later.len()) {
        workload.step();
        let step = workload.run(command.kind());
        if step.entry.proposal.command.name() == command.name() {
            seen.note(&step.entry, &Applied { index: 0, replayed: false, outcome: step.outcome });
        }
    }
    println!("{seen:#?}");
    let mut names: BTreeSet<_> =
        crate::machine::examples::commands().iter().map(Command::name).collect();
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
    assert_eq!(seen.done.keys().copied().collect::<BTreeSet<_>>(), names, "commands done");
    assert_eq!(seen.refused.keys().copied().collect::<BTreeSet<_>>(), names, "commands refused");
    assert!(seen.replayed > 500, "{} replays", seen.replayed);
    let missing: Vec<_> = crate::machine::examples::refusals()
        .into_iter()
        .filter(|refusal| {
            !seen.refusals.contains(&crate::machine::examples::position_of_refusal(refusal))
        })
        .map(|refusal| format!("{refusal:?}"))
        .collect();
    // Applying never uses a key version. `lone_attacker` covers random votes by fake approvers,
    // `escalation` narrowed bindings, and `shared_logins` issuers with one URL.
    let expected = [
        "FeatureLevel { needed: 2, level: 1 }",
        "Restriction(NotHeld { action: Decrypt })",
        "NotAccepted { what: Role(Manager) }",
        "VersionDisabled { version: 2 }",
        "VersionTooOld { version: 1, minimum: 2 }",
        "Issuer(SharedKey { issuer: \"okta\" })",
    ];
    assert_eq!(missing, expected);
}

/// The outcomes that the commands of random logs have produced.
#[derive(Debug, Default)]
struct OutcomeCoverage {
    done: BTreeMap<&'static str, u32>,
    refused: BTreeMap<&'static str, u32>,
    refusals: BTreeSet<usize>,
    replayed: u32,
}

impl OutcomeCoverage {
    fn note(&mut self, entry: &Entry, answer: &Applied) {
        let name = entry.proposal.command.name();
        match &answer.outcome {
            _ if answer.replayed => self.replayed += 1,
            Outcome::Done(_) => *self.done.entry(name).or_default() += 1,
            Outcome::Refused(refusal) => {
                *self.refused.entry(name).or_default() += 1;
                self.refusals.insert(crate::machine::examples::position_of_refusal(refusal));
            }
        }
    }
}
