//! Compares the history of a random workload with what the state showed after each command.

use super::*;
use crate::core::workload::{self, Workload};
use conclave_core::approvals::policy::ApprovalPolicy;
use conclave_core::feature_levels::SUPPORTED;
use conclave_testkit::SeededRng;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The quorum of the policy of the cluster and of each instance.
type Quorums = BTreeMap<Option<Uuid>, Option<u8>>;

struct Run {
    workload: Workload,
    quorums: BTreeMap<Time, Quorums>,
    /// The instance of each key that ever existed.
    owners: BTreeMap<Uuid, Uuid>,
    approvals: BTreeSet<Uuid>,
    completed: BTreeMap<CeremonyKind, usize>,
}

#[test]
fn the_history_of_a_random_log_agrees_with_the_state() {
    for seed in workload::seeds(2) {
        let run = Run::new(seed, 2_000);
        let history = History::of(&run.workload.cluster);

        for kind in [
            ExceptionKind::ContradictoryOpeningState,
            ExceptionKind::UnreadableRecords,
            ExceptionKind::EarlierRelease,
            ExceptionKind::NoOpeningState,
        ] {
            assert_eq!(history.flagged(kind).first(), None, "seed {seed}");
        }
        run.check_timeline(&history);
        run.check_rows(&history);
        run.check_instances(&history);
        run.check_periods(&history, seed);
    }
}

#[test]
fn garbled_records_cause_no_panic() {
    let original = Run::new(1, 300).workload.cluster.audit();
    let facts = original.iter().flat_map(|record| &record.about).flat_map(|about| &about.0);
    let facts: Vec<_> = facts.collect();
    let actions: Vec<_> = conclave_core::audit::actions::names().collect();
    let values = ["", "0", "255", "18446744073709551615", "-1", "é=é; 1=", "1,1,,é", "key:", "::"];

    for seed in workload::seeds(20) {
        let mut rng = SeededRng::new(seed);
        let mut records = original.clone();
        for record in &mut records {
            let about = &mut record.about.get_or_insert_default().0;
            let (name, value) = *rng.pick(&facts);
            about.insert(name.clone(), value.clone());
            about.retain(|_, _| rng.chance(90));
            for value in about.values_mut() {
                if rng.chance(15) {
                    *value = (*rng.pick(&values)).to_owned();
                }
            }

            match rng.below(6) {
                0 | 1 => record.action = (*rng.pick(&actions)).to_owned(),
                2 => record.at_ms = *rng.pick(&[0, u64::MAX - 1]),
                3 => record.index = rng.roll(),
                _ => {}
            }
        }
        relink(&mut records);
        records[100].seq = u64::MAX;

        let history = History::folded(&records, period(1, u64::MAX));
        assert_eq!(history.flagged(ExceptionKind::UnreadableRecords).len(), 1, "seed {seed}");
        let json = serde_json::to_string(&history.exceptions).unwrap();
        assert_eq!(serde_json::from_str::<Vec<Exception>>(&json).unwrap(), history.exceptions);
    }
}

impl Run {
    fn new(seed: u64, steps: usize) -> Self {
        let mut run = Self {
            workload: Workload::new(seed, SUPPORTED),
            quorums: BTreeMap::new(),
            owners: BTreeMap::new(),
            approvals: BTreeSet::new(),
            completed: [
                (CeremonyKind::Unseal, 1),
                (CeremonyKind::Rekey, 0),
                (CeremonyKind::WrappingKeyRotation, 0),
            ]
            .into(),
        };
        (0..steps).for_each(|_| run.step());
        run
    }

    fn step(&mut self) {
        let before = self.workload.cluster.seal();
        let step = self.workload.step();
        let after = self.workload.cluster.seal();
        let state = self.workload.state();

        let quorum = |policy: Option<ApprovalPolicy>| policy.map(|policy| policy.quorum.get());
        let mut quorums = Quorums::from([(None, quorum(state.machine().approvals))]);
        quorums.extend(
            state
                .instances()
                .into_iter()
                .map(|instance| (Some(instance.id.0), quorum(instance.approvals))),
        );
        self.quorums.insert(Time(state.machine().cluster_time_ms), quorums);

        let Some(executed) = step.executed else { return };
        let parts = if let Command::ApplyManifest(it) = &executed { &it.parts[..] } else { &[] };
        for command in parts.iter().chain([&executed]) {
            if let Command::CreateKey(created) = command
                && state.key(created.key).is_some()
            {
                self.owners.insert(created.key.0, created.instance.0);
            }
        }
        // A purge can drop the records of a command on a key.
        if let outcome::Outcome::Done(Effect::Approval { approval, complete: true }) = step.outcome
            && state
                .approval(approval)
                .is_some_and(|request| !matches!(request.scope, Scope::Key(_)))
            && executed.key().is_none()
        {
            self.approvals.insert(approval.0);
        }

        let is_rotation = before.renewal.as_ref().is_some_and(|renewal| renewal.shares.is_none());
        let kind = match executed {
            Command::CompleteUnseal(_) => CeremonyKind::Unseal,
            _ if after.epoch != before.epoch => CeremonyKind::Rekey,
            _ if is_rotation && after.wrapping_generation() != before.wrapping_generation() => {
                CeremonyKind::WrappingKeyRotation
            }
            _ => return,
        };
        *self.completed.entry(kind).or_default() += 1;
    }

    fn check_timeline(&self, history: &History) {
        let quorum = |span: &PolicySpan| match span.policy {
            PolicyState::InForce { quorum, .. } => (span.instance, Some(quorum)),
            PolicyState::None => (span.instance, None),
            PolicyState::Unknown => panic!("{span:?}"),
        };

        for (time, expected) in &self.quorums {
            let current =
                history.policies.iter().filter(|span| (span.from..span.until).contains(time));
            assert_eq!(current.map(quorum).collect::<Quorums>(), *expected, "at {time}");
        }
    }

    fn check_rows(&self, history: &History) {
        let state = self.workload.state();
        let purged: Vec<_> =
            self.owners.keys().filter(|key| state.tombstone(**key).is_some()).collect();
        let mut listed: Vec<_> = history.purges.iter().map(|purge| &purge.key).collect();
        listed.sort_unstable();
        assert_eq!(listed, purged);

        let actions = [
            &history.deletions,
            &history.grants,
            &history.approved,
            &history.key_changes,
            &history.revocations,
            &history.node_changes,
        ];
        let approvals = actions.into_iter().flatten().filter_map(|row| row.approval).collect();
        assert_eq!(self.approvals.difference(&approvals).next(), None);

        for (kind, count) in &self.completed {
            let is_counted =
                |row: &&Ceremony| row.kind == *kind && row.outcome == Outcome::Completed;
            assert_eq!(history.ceremonies.iter().filter(is_counted).count(), *count, "{kind:?}");
        }
    }

    fn check_instances(&self, whole: &History) {
        let instances: BTreeSet<_> = self.owners.values().collect();

        for &instance in instances.iter().take(3) {
            let history = History::of_instance(&self.workload.cluster, InstanceId(*instance));
            let own = whole.deletions.iter().filter(|row| row.instance == Some(*instance));
            assert!(history.deletions.iter().eq(own));

            let text = format!("{history:?}");
            let foreign = self.owners.iter().filter(|(_, owner)| *owner != instance);
            for id in foreign.flat_map(|(key, owner)| [key, owner]) {
                assert!(!text.contains(&id.to_string()), "{id} in {text}");
            }
        }
    }

    /// Splits the log at random times. Each period needs only the records that it covers, and together they list everything.
    fn check_periods(&self, whole: &History, seed: u64) {
        let records = self.workload.cluster.audit();
        let mut rng = SeededRng::new(seed);
        let mut ends: BTreeSet<_> =
            (0..8).map(|_| rng.pick(&records).at_ms + rng.below(2)).collect();
        ends.insert(self.workload.cluster.now_ms + 1);

        let mut since_ms = 0;
        let mut grants = Vec::new();
        let mut ceremonies = BTreeSet::new();
        for until_ms in ends {
            let history = History::checked(&records, period(since_ms, until_ms));
            grants.extend(history.grants);
            ceremonies.extend(history.ceremonies.iter().map(|row| row.record));
            since_ms = until_ms;
        }

        assert_eq!(grants, whole.grants);
        assert_eq!(ceremonies, whole.ceremonies.iter().map(|row| row.record).collect());
    }
}
