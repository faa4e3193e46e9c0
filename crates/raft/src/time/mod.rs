//! Cluster time. It advances only when both a majority of the voters' wall clocks *and* this member's monotonic clock
//! advance, so no single clock can move it.
//!
//! The leader stamps entries with cluster time. Followers track it too, so that any of them can take over, and it is
//! saved in the log metadata, so that a restarted process continues from where the previous one stopped.

pub(crate) mod clock;

use crate::adapter::codec::decode;
use crate::adapter::types::{LogEntry, LogPayload, io_error};
use conclave_core::codec::{self, Encodable};
use conclave_core::health::alarms::CLOCK_DIFFERENCE;
use conclave_core::limits::TIME_STEP_MS;
use conclave_core::machine::entry::EntryTime;
use conclave_core::machine::model::{MachineRecord, UnconfirmedClockJump};
use conclave_core::mutants::Mutant;
use conclave_core::ports::platform::Clock;
use conclave_core::ports::replica::ClusterTimeReport;
use conclave_storage::{LogFile, MetaKey};
use minicbor::{Decode, Encode};
use openraft::EntryPayload;
use parking_lot::{Mutex, MutexGuard};
use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Number of consecutive polls that must show the majority's clocks far behind before the step back is accepted.
const POLLS_TO_ACCEPT_STEP_BACK: u32 = 3;
/// How far a leader's timestamp may be ahead of this member's estimate, since their clock readings differ.
const SLACK_MS: u64 = CLOCK_DIFFERENCE.as_millis() as u64;
/// How often the leader polls the voters' clocks.
pub(crate) const LEADER_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Log metadata key under which cluster time is saved.
const TIME: MetaKey = MetaKey::new("time");

/// The saved cluster time, from which a restarted process continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct SavedClusterTime {
    #[n(0)]
    known: ClusterTimeReport,
    /// The monotonic clock reading that corresponds to the saved time.
    #[n(1)]
    elapsed_ms: u64,
    /// Boot id of the machine. `elapsed_ms` is only meaningful within the same boot.
    #[cbor(n(2), with = "conclave_core::codec::uuid")]
    boot: Uuid,
}

impl Encodable for SavedClusterTime {}

/// When cluster time refuses to follow a jump of the wall clocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JumpLimit {
    /// No key has ever depended on cluster time, and a new cluster's clocks may still need correcting.
    Never,
    /// The data is of the first release, which saved no time, so nothing has measured the time since its last entry.
    AfterFirstReading,
    Always,
}

/// A member's local estimate of cluster time.
#[derive(Debug, Default)]
pub(crate) struct ClusterTimeEstimator(Mutex<ClusterTimeState>);

#[derive(Debug, Default)]
struct ClusterTimeState {
    /// The latest cluster time. Never decreases, so that an expired key stays expired after a leader change.
    latest: EntryTime,
    /// The latest cluster time that this node knew when its machine booted, or 0 if none.
    started_after_ms: u64,
    /// The monotonic clock reading at `latest`, or `None` if the time elapsed since then is unknown.
    since_ms: Option<u64>,
    /// Offset from the monotonic clock of the latest time that a majority of the wall clocks has reached.
    ahead_ms: Option<i128>,
    /// The monotonic clock reading at the last accepted poll of a majority's clocks.
    asked_ms: u64,
    /// Number of consecutive polls in which the majority's clocks were far behind their earlier reading.
    doubts: u32,
    /// Whether this member started without a saved time, and has not caught up with the wall clocks since.
    is_first: bool,
    /// Whether every voter responded to the last clock poll.
    all_answered: bool,
    /// The largest offset from the monotonic clock ever seen on the local wall clock or the majority's clocks.
    furthest_ms: i128,
    /// The highest commit index reported by a majority of the voters.
    committed_by_most: u64,
}

impl ClusterTimeEstimator {
    /// Resumes from the cluster time saved in the log metadata. `newest_ms` is the latest timestamp in the log and the
    /// state, and `machine` is the state's machine record.
    pub(crate) fn open(
        log: &LogFile,
        clock: &dyn Clock,
        newest_ms: u64,
        machine: &MachineRecord,
    ) -> io::Result<Self> {
        if clock.boot().is_none() {
            tracing::warn!(
                "the operating system does not identify the current boot: cluster time may fall behind after each \
                 restart of this node"
            );
        }
        let note =
            log.meta(TIME).map(|bytes| codec::decode::<SavedClusterTime>(&bytes)).transpose();
        let is_first = newest_ms > 0;
        let furthest_ms = i128::from(newest_ms) - i128::from(clock.elapsed_ms());
        let mut known = ClusterTimeState {
            started_after_ms: newest_ms,
            is_first,
            furthest_ms,
            ..ClusterTimeState::default()
        };
        if let Some(note) = note.map_err(io_error)? {
            known.latest = note.known.latest;
            let before_ms = note.known.started_after_ms;
            // On another reboot during an unconfirmed clock jump, keep the boot time that falls within the jump.
            let was_off =
                |held: UnconfirmedClockJump| (held.last_ms..held.since_ms).contains(&before_ms);
            if Some(note.boot) == clock.boot() {
                (known.since_ms, known.started_after_ms) = (Some(note.elapsed_ms), before_ms);
                known.is_first = false;
            } else if machine.held.is_some_and(was_off) {
                known.started_after_ms = before_ms;
            } else {
                known.started_after_ms = newest_ms.max(known.latest.unscaled_ms);
            }
        }
        Ok(Self(Mutex::new(known)))
    }

    /// Saves the current cluster time in the log metadata for the next process.
    pub(crate) fn note(&self, log: &LogFile, clock: &dyn Clock) {
        let known = self.known();
        if let (Some(elapsed_ms), Some(boot)) = (known.since_ms, clock.boot()) {
            let (latest, started_after_ms) = (known.latest, known.started_after_ms);
            let known = ClusterTimeReport { latest, started_after_ms };
            // Ignore the error: a log write failure already stops the node.
            let _ =
                log.note_meta(TIME, codec::encode(&SavedClusterTime { known, elapsed_ms, boot }));
        }
    }

    /// Returns the current cluster time, or `None` until a majority's clocks have been polled. `newest` is the last
    /// applied entry's time.
    fn now(
        &self,
        newest: EntryTime,
        limit: JumpLimit,
        elapsed_ms: u64,
        rate: u32,
    ) -> Option<EntryTime> {
        let mut known = self.known();
        if limit == JumpLimit::Never {
            return Some(newest.later(known.observed(elapsed_ms)?, rate));
        }
        if known.since_ms.is_none() {
            known.latest = known.latest.max(newest);
        }
        // Add the elapsed time before merging `newest`, whose timestamp may be old or already include it.
        let observed_ms = known.pass(limit, elapsed_ms, rate)?;
        known.latest = known.latest.max(newest);
        Some(known.latest.seen_at(observed_ms))
    }

    /// Records a clock poll in which the majority's wall clocks were `ahead_ms` ahead of the monotonic clock.
    pub(crate) fn observed(&self, ahead_ms: i128, all_answered: bool, elapsed_ms: u64) {
        let mut known = self.known();
        known.all_answered = all_answered;
        let is_back =
            known.ahead_ms.is_some_and(|before| ahead_ms < before - i128::from(TIME_STEP_MS));
        known.doubts = if is_back { known.doubts + 1 } else { 0 };
        // A single delayed response is not evidence that the clocks were set back.
        if !is_back || known.doubts >= POLLS_TO_ACCEPT_STEP_BACK {
            (known.ahead_ms, known.asked_ms) = (Some(ahead_ms), elapsed_ms);
        }
    }

    /// Returns the wall-clock time that a majority of voters has reached, or `None` before the first poll.
    pub(crate) fn wall_ms(&self, elapsed_ms: u64) -> Option<u64> {
        self.known().observed(elapsed_ms)
    }

    /// Returns an upper bound on the current time, from the local wall clock and the majority's. Entry timestamps are
    /// not used, or a leader could creep ahead with each entry. Setting clocks back does not lower the bound.
    fn latest(&self, wall_ms: u64, elapsed_ms: u64) -> u64 {
        let mut known = self.known();
        let own = i128::from(wall_ms) - i128::from(elapsed_ms);
        let furthest = known.furthest_ms.max(own).max(known.ahead_ms.unwrap_or(own));
        known.furthest_ms = furthest;
        // Allow more slack if a voter did not respond: its clock may be ahead, and ours may be the wrong one.
        let slack_ms = if known.all_answered { SLACK_MS } else { TIME_STEP_MS };
        let latest = furthest + i128::from(elapsed_ms) + i128::from(slack_ms);
        u64::try_from(latest.max(0)).unwrap_or(u64::MAX)
    }

    /// Records that a majority of the voters reports the log as committed up to `index`.
    pub(crate) fn committed_by_most(&self, index: u64) {
        let mut known = self.known();
        known.committed_by_most = known.committed_by_most.max(index);
    }

    /// Returns the highest index that a majority of the voters has reported as committed.
    pub(crate) fn majority_commit(&self) -> u64 {
        self.known().committed_by_most
    }

    pub(crate) fn was_asked_within(&self, elapsed_ms: u64, ms: u64) -> bool {
        let known = self.known();
        known.ahead_ms.is_some() && elapsed_ms.saturating_sub(known.asked_ms) < ms
    }

    /// Returns whether the last poll showed the majority's clocks far behind their earlier reading.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.known().doubts > 0
    }

    /// Returns whether the last clock poll is older than three of the leader's polling intervals.
    fn is_old(&self, elapsed_ms: u64) -> bool {
        let age_ms = elapsed_ms.saturating_sub(self.known().asked_ms);
        u128::from(age_ms) > 3 * LEADER_POLL_INTERVAL.as_millis()
    }

    /// Advances the latest known cluster time to `time`, which another member reported.
    fn saw(&self, time: EntryTime) {
        let mut known = self.known();
        // Skip until the first clock poll has counted the time elapsed since the saved reading.
        if known.ahead_ms.is_some() || known.since_ms.is_none() {
            known.latest = EntryTime { ahead_ms: None, ..known.latest.max(time) };
        }
    }

    fn known(&self) -> MutexGuard<'_, ClusterTimeState> {
        self.0.lock()
    }
}

impl ClusterTimeState {
    /// Returns the wall-clock time that a majority of voters has reached, extrapolated to `elapsed_ms`.
    fn observed(&self, elapsed_ms: u64) -> Option<u64> {
        let observed = (self.ahead_ms? + i128::from(elapsed_ms)).max(0);
        Some(u64::try_from(observed).unwrap_or(u64::MAX))
    }

    /// Follows the wall clocks at up to double speed, or at normal speed if they lead by over [`TIME_STEP_MS`].
    fn pass(&mut self, limit: JumpLimit, elapsed_ms: u64, rate: u32) -> Option<u64> {
        let observed_ms = self.observed(elapsed_ms)?;
        let passed = self.since_ms.map_or(0, |since_ms| elapsed_ms.saturating_sub(since_ms));
        let explained = self.latest.unscaled_ms.saturating_add(passed);
        let is_jump = observed_ms > explained.saturating_add(TIME_STEP_MS);
        let is_unlimited = self.is_first && limit == JumpLimit::AfterFirstReading;

        let most = match is_jump {
            _ if is_unlimited || Mutant::OwnClock.active() => u64::MAX,
            true => explained,
            false => explained.saturating_add(passed),
        };
        self.latest = self.latest.later(observed_ms.min(most), rate);
        self.since_ms = self.since_ms.max(Some(elapsed_ms));
        self.is_first &= is_jump && !is_unlimited;
        Some(observed_ms)
    }
}

/// Returns the latest timestamp among the state and the log entries that are not applied yet.
pub(crate) async fn newest_time(log: &LogFile, applied: Option<u64>, of_state_ms: u64) -> u64 {
    let stamp_ms = |(_, bytes): (u64, Arc<[u8]>)| match decode::<LogEntry>(&bytes).ok()?.payload {
        EntryPayload::Normal(LogPayload::Command(entry)) => Some(entry.stamp.unscaled_ms),
        _ => None,
    };
    let waiting = log.read(applied.map_or(0, |index| index + 1).., usize::MAX).await;
    waiting.into_iter().filter_map(stamp_ms).fold(of_state_ms, u64::max)
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_testkit::{FatalErrorRecorder, ManualClock, SMALL_LOG, SimDisk, TaskSpawner};

    const HOUR: u64 = 3_600_000;
    const WEEK: u64 = 7 * 24 * HOUR;
    /// Cluster time at the start of each test.
    const START_MS: u64 = 1_800_000_000_000;

    enum ClockTestStep {
        /// The majority's wall clocks are offset from true time by this many milliseconds.
        Observe(i64),
        /// This many milliseconds pass.
        Pass(u64),
        /// The newest entry is stamped this many milliseconds after the start of the test.
        See(u64),
        /// The process exits and restarts this many milliseconds later, without a reboot.
        Restart(u64),
        /// The machine is powered off for this many milliseconds.
        Off(u64),
    }
    use ClockTestStep::{Observe, Off, Pass, Restart, See};

    /// Test fixture: one member's cluster time, log and manual clock. The wall clock shows the true time.
    struct ClusterTimeFixture {
        log: LogFile,
        clock: ManualClock,
        newest: EntryTime,
        time: ClusterTimeEstimator,
    }

    impl ClusterTimeFixture {
        fn new() -> ClusterTimeFixture {
            let (disk, fatal) =
                (Arc::new(SimDisk::default()), FatalErrorRecorder::default().hook());
            let log = LogFile::open(disk, &TaskSpawner, fatal, SMALL_LOG).unwrap();
            let clock = ManualClock::default();
            clock.set_wall_ms(START_MS);
            let newest = EntryTime::at(START_MS);
            let time =
                ClusterTimeEstimator::open(&log, &clock, START_MS, &MachineRecord::default())
                    .unwrap();
            ClusterTimeFixture { log, clock, newest, time }
        }

        /// Sets the majority's wall clocks to `moved_ms` away from the true time.
        fn observe(&self, moved_ms: i64) {
            let ahead_ms = i128::from(self.clock.wall_ms()) - i128::from(self.clock.elapsed_ms());
            self.time.known().ahead_ms = Some(ahead_ms + i128::from(moved_ms));
        }

        fn now(&self) -> Option<EntryTime> {
            self.time.now(self.newest, JumpLimit::Always, self.clock.elapsed_ms(), 1)
        }

        fn step(&mut self, step: &ClockTestStep) {
            match *step {
                Observe(moved_ms) => self.observe(moved_ms),
                Pass(ms) => self.clock.advance_ms(ms),
                See(ms) => self.newest = EntryTime::at(START_MS + ms),
                Restart(ms) | Off(ms) => {
                    self.time.note(&self.log, &self.clock);
                    self.clock.advance_ms(ms);
                    if matches!(step, Off(_)) {
                        self.clock.restart();
                    }
                    let newest_ms = self.newest.unscaled_ms;
                    self.time = ClusterTimeEstimator::open(
                        &self.log,
                        &self.clock,
                        newest_ms,
                        &MachineRecord::default(),
                    )
                    .unwrap();
                    assert_eq!(self.now(), None, "no majority has answered yet");
                    self.observe(0);
                }
            }
        }
    }

    /// How much cluster time has passed after these steps.
    fn passed(steps: &[ClockTestStep]) -> u64 {
        let mut trial = ClusterTimeFixture::new();
        trial.observe(0);
        trial.now();
        for step in steps {
            trial.step(step);
            trial.now();
        }
        trial.now().unwrap().unscaled_ms - START_MS
    }

    #[tokio::test]
    async fn a_majority_of_clocks_and_the_elapsed_clock_move_the_time() {
        let hour = HOUR as i64;
        let cases: [(&str, &[ClockTestStep], u64); 12] = [
            ("time passes between two samples", &[Pass(HOUR)], HOUR),
            ("all clocks ahead: no step", &[Observe(hour)], 0),
            ("it follows twice as fast", &[Observe(hour), Pass(HOUR / 2)], HOUR),
            ("… until it is there", &[Observe(hour), Pass(HOUR), Pass(HOUR)], 3 * HOUR),
            ("nothing explains more than an hour", &[Observe(hour + 1), Pass(HOUR)], HOUR),
            ("all clocks back: it waits", &[Pass(HOUR), Observe(-hour), Pass(HOUR / 2)], HOUR),
            ("a machine that slept", &[Pass(WEEK)], WEEK),
            ("an old entry says nothing of the present", &[Pass(HOUR), See(5)], HOUR),
            ("a time that others have had does not come again", &[See(HOUR), Pass(5)], HOUR),
            ("a process that was down", &[Pass(HOUR), Restart(WEEK)], HOUR + WEEK),
            ("a machine that was off: nobody has counted", &[Off(WEEK), Pass(HOUR)], HOUR),
            ("… not for long: it follows", &[Off(HOUR / 2), Pass(HOUR / 2)], HOUR),
        ];
        for (name, steps, expected) in cases {
            assert_eq!(passed(steps), expected, "{name}");
        }
    }

    #[tokio::test]
    async fn a_machine_knows_since_when_it_runs() {
        let mut trial = ClusterTimeFixture::new();
        let started = |trial: &ClusterTimeFixture| trial.time.known().started_after_ms - START_MS;
        trial.observe(0);
        trial.now();
        for (step, expected) in
            [(Pass(HOUR), 0), (Restart(5), 0), (Off(WEEK), HOUR + 5), (Restart(HOUR), HOUR + 5)]
        {
            trial.step(&step);
            trial.now();
            assert_eq!(started(&trial), expected);
        }
    }

    #[tokio::test]
    async fn a_release_that_noted_no_time_is_made_up_for() {
        let trial = ClusterTimeFixture::new();
        let as_leader = || {
            let limit = JumpLimit::AfterFirstReading;
            trial.time.now(trial.newest, limit, trial.clock.elapsed_ms(), 1).unwrap()
        };

        trial.observe(WEEK as i64);
        assert_eq!(trial.now().unwrap().unscaled_ms, START_MS, "a follower waits");
        assert_eq!(as_leader(), EntryTime::at(START_MS + WEEK));

        trial.observe(2 * WEEK as i64);
        assert_eq!(as_leader().unscaled_ms, START_MS + WEEK, "only once");
    }

    #[tokio::test]
    async fn cluster_time_is_not_held_back_before_keys_exist() {
        let trial = ClusterTimeFixture::new();
        trial.observe(WEEK as i64);
        let now = trial.time.now(trial.newest, JumpLimit::Never, trial.clock.elapsed_ms(), 1);
        assert_eq!(now, Some(EntryTime::at(START_MS + WEEK)));
        assert!(trial.now().unwrap().is_held());
    }

    #[test]
    fn one_late_answer_puts_no_clock_back() {
        let time = ClusterTimeEstimator::default();
        let week = i128::from(WEEK);
        let seen = [week, 0, week, 0, 0, 0, 5].map(|ahead_ms| {
            time.observed(ahead_ms, true, 1);
            time.known().ahead_ms.unwrap()
        });
        assert_eq!(seen, [week, week, week, week, week, 0, 5]);
    }

    #[test]
    fn a_development_clock_rate_speeds_up_cluster_time_alone() {
        let time = ClusterTimeEstimator::default();
        time.known().ahead_ms = Some(1_000_000);
        let begun = EntryTime { rate: 60, ..EntryTime::at(1_000_000) };
        let first = time.now(begun, JumpLimit::Always, 0, 60).unwrap();
        let later = time.now(begun, JumpLimit::Always, HOUR, 60).unwrap();
        assert_eq!(later.at_ms - first.at_ms, 60 * HOUR);
        assert_eq!(later.unscaled_ms - first.unscaled_ms, HOUR);
    }
}
