//! Cluster time. It takes a majority of the voters' wall clocks *and* the elapsed clock of this member to move it, so no
//! single clock can.
//!
//! The leader stamps with it. The others keep it as well, so that each can go on where a leader has died; and it is
//! noted in the log, so that a process goes on where the one before it has ended.

use crate::clocks::LEADER_ASKS;
use crate::config::ClockRate;
use crate::node::Inner;
use crate::types::{LogEntry, Payload, io_error};
use conclave_core::alarms::CLOCK_DIFFERENCE;
use conclave_core::codec::{self, Stored};
use conclave_core::entry::Stamp;
use conclave_core::features::WALL_CLOCKS;
use conclave_core::limits::TIME_STEP_MS;
use conclave_core::model::{HeldTime, MachineRecord};
use conclave_core::mutants::Mutant;
use conclave_core::replica::{Barrier, KnownTime};
use conclave_core::seams::Clock;
use conclave_storage::{LogFile, MetaKey};
use minicbor::{Decode, Encode};
use openraft::EntryPayload;
use parking_lot::{Mutex, MutexGuard};
use std::io;
use std::sync::Arc;
use uuid::Uuid;

/// So often in a row most clocks must be far behind before that is believed.
const DOUBTS: u32 = 3;
/// So much later than this member thinks it may be for a leader, whose clock readings are others.
const SLACK_MS: u64 = CLOCK_DIFFERENCE.as_millis() as u64;
/// The clocks are not asked again for the sake of a leader that is ahead after less than this.
const ASKED_AGAIN_MS: u64 = 1_000;
/// Where the time is noted.
const TIME: MetaKey = MetaKey::new("time");

/// What the next process needs to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
struct Note {
    #[n(0)]
    known: KnownTime,
    /// What the elapsed clock showed then …
    #[n(1)]
    elapsed_ms: u64,
    /// … since this start of the machine.
    #[cbor(n(2), with = "conclave_core::codec::uuid")]
    boot: Uuid,
}

impl Stored for Note {}

/// What a member knows of cluster time.
#[derive(Debug, Default)]
pub(crate) struct ClusterTime(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    /// Never goes back: a key that was gone stays gone when the leader changes.
    latest: Stamp,
    /// The newest time that this machine knew when it was started; 0: none.
    started_after_ms: u64,
    /// What the elapsed clock showed at the latest time; `None`: nobody knows how much has passed since.
    since_ms: Option<u64>,
    /// How far ahead of the elapsed clock the time is that a majority of the wall clocks has reached.
    ahead_ms: Option<i128>,
    /// What the elapsed clock showed when a majority has shown its clocks the last time.
    asked_ms: u64,
    /// How often in a row they were far behind what they had shown before.
    doubts: u32,
    /// What the clocks show at first is believed.
    is_first: bool,
    /// Whether all voters have shown their clocks the last time.
    all_answered: bool,
    /// How far ahead of the elapsed clock any wall clock was that this member believes.
    furthest_ms: i128,
    /// Up to here most voters have said that the log is committed.
    committed_by_most: u64,
}

impl ClusterTime {
    /// Goes on from what was noted in the log. `newest_ms`: the newest time in the log and the state. `machine`: that of
    /// the state.
    pub(crate) fn open(
        log: &LogFile,
        clock: &dyn Clock,
        newest_ms: u64,
        machine: &MachineRecord,
    ) -> io::Result<ClusterTime> {
        if clock.boot().is_none() {
            tracing::warn!(
                "the system does not say when it was started: after each restart of this node, cluster time may stay behind"
            );
        }
        let note = log.meta(TIME).map(|bytes| codec::decode::<Note>(&bytes)).transpose();
        // A release that notes no time has run here, or a cluster with such members.
        let is_first = newest_ms > 0 && machine.feature_level() < WALL_CLOCKS;
        let furthest_ms = i128::from(newest_ms) - i128::from(clock.elapsed_ms());
        let mut known =
            Known { started_after_ms: newest_ms, is_first, furthest_ms, ..Known::default() };
        if let Some(note) = note.map_err(io_error)? {
            known.latest = note.known.latest;
            let before_ms = note.known.started_after_ms;
            // Started once more while the clocks are not believed yet: it was off when it mattered.
            let was_off = |held: HeldTime| (held.last_ms..held.since_ms).contains(&before_ms);
            if Some(note.boot) == clock.boot() {
                (known.since_ms, known.started_after_ms) = (Some(note.elapsed_ms), before_ms);
                known.is_first = false;
            } else if machine.held.is_some_and(was_off) {
                known.started_after_ms = before_ms;
            } else {
                known.started_after_ms = newest_ms.max(known.latest.unscaled_ms);
            }
        }
        Ok(ClusterTime(Mutex::new(known)))
    }

    /// Notes it for the next process.
    pub(crate) fn note(&self, log: &LogFile, clock: &dyn Clock) {
        let known = self.known();
        if let (Some(elapsed_ms), Some(boot)) = (known.since_ms, clock.boot()) {
            let (latest, started_after_ms) = (known.latest, known.started_after_ms);
            let known = KnownTime { latest, started_after_ms };
            // A log that fails ends the node.
            let _ = log.note_meta(TIME, codec::encode(&Note { known, elapsed_ms, boot }));
        }
    }

    /// The time now; `None` until a majority of the voters has shown its clocks. `newest`: that of the newest entry.
    /// `has_keys`: something rests on the time already.
    fn now(&self, newest: Stamp, has_keys: bool, elapsed_ms: u64, rate: u32) -> Option<Stamp> {
        let mut known = self.known();
        if !has_keys {
            // The clocks of a new cluster may not be right yet.
            return Some(newest.later(known.observed(elapsed_ms)?, rate));
        }
        if known.since_ms.is_none() {
            known.latest = known.latest.max(newest);
        }
        // What has passed until now is counted before an entry that may be old, or from a time that has it in it.
        let observed_ms = known.pass(elapsed_ms, rate)?;
        known.latest = known.latest.max(newest);
        Some(known.latest.seen_at(observed_ms))
    }

    /// A majority has shown its clocks: so far are they ahead of the elapsed clock.
    pub(crate) fn observed(&self, ahead_ms: i128, all_answered: bool, elapsed_ms: u64) {
        let mut known = self.known();
        known.all_answered = all_answered;
        let is_back =
            known.ahead_ms.is_some_and(|before| ahead_ms < before - i128::from(TIME_STEP_MS));
        known.doubts = if is_back { known.doubts + 1 } else { 0 };
        // One answer that was late is no reason to think that all clocks were put back.
        if !is_back || known.doubts >= DOUBTS {
            (known.ahead_ms, known.asked_ms) = (Some(ahead_ms), elapsed_ms);
        }
    }

    /// What the wall clocks of a majority show; `None`: it has not answered yet.
    pub(crate) fn wall_ms(&self, elapsed_ms: u64) -> Option<u64> {
        self.known().observed(elapsed_ms)
    }

    /// The latest time that it can be, by the wall clock of this member and those of a majority. Entries say nothing of it:
    /// else each could be a little further ahead than the last one. Clocks that are put back do not take back what they
    /// have shown.
    fn latest(&self, wall_ms: u64, elapsed_ms: u64) -> u64 {
        let mut known = self.known();
        let own = i128::from(wall_ms) - i128::from(elapsed_ms);
        let furthest = known.furthest_ms.max(own).max(known.ahead_ms.unwrap_or(own));
        known.furthest_ms = furthest;
        // A voter that is silent may have come further than this member, whose clock may be the one that is wrong.
        let slack_ms = if known.all_answered { SLACK_MS } else { TIME_STEP_MS };
        let latest = furthest + i128::from(elapsed_ms) + i128::from(slack_ms);
        u64::try_from(latest.max(0)).unwrap_or(u64::MAX)
    }

    /// Up to here most voters say that the log is committed.
    pub(crate) fn committed_by_most(&self, index: u64) {
        let mut known = self.known();
        known.committed_by_most = known.committed_by_most.max(index);
    }

    fn was_asked_within(&self, elapsed_ms: u64, ms: u64) -> bool {
        let known = self.known();
        known.ahead_ms.is_some() && elapsed_ms.saturating_sub(known.asked_ms) < ms
    }

    /// Whether the last answers were hard to believe.
    pub(crate) fn is_in_doubt(&self) -> bool {
        self.known().doubts > 0
    }

    /// Whether the clocks were asked longer ago than a leader leaves them.
    fn is_old(&self, elapsed_ms: u64) -> bool {
        let age_ms = elapsed_ms.saturating_sub(self.known().asked_ms);
        u128::from(age_ms) > 3 * LEADER_ASKS.as_millis()
    }

    /// Another member knows this time.
    fn saw(&self, time: Stamp) {
        let mut known = self.known();
        // Until this member has its own time, what has passed is not counted yet.
        if known.ahead_ms.is_some() || known.since_ms.is_none() {
            known.latest = Stamp { ahead_ms: None, ..known.latest.max(time) };
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.0.lock()
    }
}

impl Known {
    /// What the wall clocks of a majority show.
    fn observed(&self, elapsed_ms: u64) -> Option<u64> {
        let observed = (self.ahead_ms? + i128::from(elapsed_ms)).max(0);
        Some(u64::try_from(observed).unwrap_or(u64::MAX))
    }

    /// Follows them at up to twice the normal speed; at the normal speed if they are more than [`TIME_STEP_MS`] ahead.
    fn pass(&mut self, elapsed_ms: u64, rate: u32) -> Option<u64> {
        let observed_ms = self.observed(elapsed_ms)?;
        let passed = self.since_ms.map_or(0, |since_ms| elapsed_ms.saturating_sub(since_ms));
        let explained = self.latest.unscaled_ms.saturating_add(passed);
        let most = match observed_ms > explained.saturating_add(TIME_STEP_MS) {
            _ if self.is_first || Mutant::OwnClock.active() => u64::MAX,
            true => explained,
            false => explained.saturating_add(passed),
        };
        self.latest = self.latest.later(observed_ms.min(most), rate);
        self.since_ms = self.since_ms.max(Some(elapsed_ms));
        self.is_first = false;
        Some(observed_ms)
    }
}

/// The newest time of an entry in the log, whether or not it is applied, or of the state.
pub(crate) async fn newest_time(log: &LogFile, applied: Option<u64>, of_state_ms: u64) -> u64 {
    let stamp =
        |(_, bytes): (u64, Arc<[u8]>)| match crate::codec::decode::<LogEntry>(&bytes).ok()?.payload
        {
            EntryPayload::Normal(Payload::Command(entry)) => Some(entry.stamp.unscaled_ms),
            _ => None,
        };
    let waiting = log.read(applied.map_or(0, |index| index + 1).., usize::MAX).await;
    waiting.into_iter().filter_map(stamp).fold(of_state_ms, u64::max)
}

impl Inner {
    /// The time with which this member stamps, and judges. `None`: it cannot tell yet.
    ///
    /// This is the one place where a development clock rate speeds anything up, and the rate can be another after a
    /// restart.
    pub(crate) fn now(&self) -> Option<Stamp> {
        let (newest, rate) = (self.applier.newest(), self.config.clock_rate.number());
        let elapsed_ms = self.seams.clock.elapsed_ms();
        let mut now = self.time.now(newest.time(), newest.has_had_keys(), elapsed_ms, rate)?;
        // What the last leader has seen of the clocks holds until this member has asked anew.
        if let Some(held) = newest.held().filter(|_| self.time.is_old(elapsed_ms)) {
            now = now.seen_at(now.rights_ms().max(now.unscaled_ms.saturating_add(held.ahead_ms)));
        }
        let has_all = newest.feature_level() >= WALL_CLOCKS;
        Some(if has_all { now } else { Stamp { ahead_ms: None, ..now } })
    }

    /// The same, or that of the newest entry: for what is judged again later.
    pub(crate) fn time_here(&self) -> Stamp {
        self.now().unwrap_or_else(|| self.applier.newest().time())
    }

    /// Whether these times have come: by the clock of this member, or by those of a majority, since its own may be slow. An
    /// entry is committed when a majority has taken it, so a leader can make no time pass that most clocks have not
    /// reached. Before this member says no it asks for the clocks once more: others may have been put right.
    pub(crate) async fn have_come(&self, entries: &[LogEntry]) -> bool {
        let stamps = entries.iter().filter_map(|entry| match &entry.payload {
            EntryPayload::Normal(Payload::Command(command)) => {
                Some((entry.log_id.index, command.stamp))
            }
            _ => None,
        });
        // What most have taken has come to pass, whatever the clocks showed then.
        let committed = || self.time.known().committed_by_most;
        let are_past =
            || stamps.clone().all(|(index, stamp)| self.has_come(stamp) || index <= committed());
        if are_past() || Mutant::AnyTimeCounts.active() {
            return true;
        }
        if !self.members().iter().any(|member| member.voter) {
            // It has just come, and knows nobody whom it could ask.
            return true;
        }
        self.ask_clocks_again().await;
        are_past()
    }

    /// Before this member says that a time has not come.
    async fn ask_clocks_again(&self) {
        if !self.time.was_asked_within(self.seams.clock.elapsed_ms(), ASKED_AGAIN_MS) {
            self.ask_clocks().await;
        }
    }

    /// A read point that the leader has given. If its time has not come, that of the log has to do: else readers would be
    /// told that rights have ended and keys are gone.
    pub(crate) async fn believed(&self, barrier: Barrier) -> Barrier {
        if self.saw_time(barrier.time) {
            return barrier;
        }
        self.ask_clocks_again().await;
        match self.saw_time(barrier.time) {
            true => barrier,
            false => Barrier { time: self.applier.newest().time(), ..barrier },
        }
    }

    fn has_come(&self, stamp: Stamp) -> bool {
        // Only a development clock rate lets the two differ.
        let is_real = self.config.clock_rate == ClockRate::Real;
        stamp.rights_ms() <= self.latest_ms() && (!is_real || stamp.at_ms <= stamp.unscaled_ms)
    }

    fn latest_ms(&self) -> u64 {
        let clock = &self.seams.clock;
        self.time.latest(clock.wall_ms(), clock.elapsed_ms())
    }

    /// Another member has given this time. False: it has not come.
    pub(crate) fn saw_time(&self, time: Stamp) -> bool {
        let _ = self.now();
        let has_come = self.has_come(time) || Mutant::AnyTimeCounts.active();
        if has_come {
            self.time.saw(time);
        }
        has_come
    }

    /// What the others may need to know of it.
    pub(crate) fn known_time(&self) -> KnownTime {
        // The leader asks every second: so often this member looks at its clock, too.
        let (_, _) = (self.now(), self.latest_ms());
        let known = self.time.known();
        KnownTime { latest: known.latest, started_after_ms: known.started_after_ms }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_testkit::{FatalLog, ManualClock, SMALL_LOG, SimDisk, TaskSpawner};

    const HOUR: u64 = 3_600_000;
    const WEEK: u64 = 7 * 24 * HOUR;
    /// Cluster time when a trial begins.
    const START_MS: u64 = 1_800_000_000_000;

    enum Step {
        /// A majority's clocks are moved by this much against the true time.
        Observe(i64),
        /// So much passes.
        Pass(u64),
        /// The newest entry has this time, counted from the start.
        See(u64),
        /// The process ends and begins again so much later.
        Restart(u64),
        /// The machine is off for so long.
        Off(u64),
    }
    use Step::{Observe, Off, Pass, Restart, See};

    /// The state of a cluster whose members all know this.
    fn upgraded() -> MachineRecord {
        MachineRecord { feature_level: Some(WALL_CLOCKS), ..MachineRecord::default() }
    }

    /// A member with its log and its clock, in a world whose true time the wall clock shows.
    struct Trial {
        log: LogFile,
        clock: ManualClock,
        newest: Stamp,
        time: ClusterTime,
    }

    impl Trial {
        fn new() -> Trial {
            let (disk, fatal) = (Arc::new(SimDisk::default()), FatalLog::default().hook());
            let log = LogFile::open(disk, &TaskSpawner, fatal, SMALL_LOG).unwrap();
            let clock = ManualClock::default();
            clock.set_wall_ms(START_MS);
            let newest = Stamp::at(START_MS);
            let time = ClusterTime::open(&log, &clock, START_MS, &upgraded()).unwrap();
            Trial { log, clock, newest, time }
        }

        /// The wall clocks of a majority are as far from the true time.
        fn observe(&self, moved_ms: i64) {
            let ahead_ms = i128::from(self.clock.wall_ms()) - i128::from(self.clock.elapsed_ms());
            self.time.known().ahead_ms = Some(ahead_ms + i128::from(moved_ms));
        }

        fn now(&self) -> Option<Stamp> {
            self.time.now(self.newest, true, self.clock.elapsed_ms(), 1)
        }

        fn step(&mut self, step: &Step) {
            match *step {
                Observe(moved_ms) => self.observe(moved_ms),
                Pass(ms) => self.clock.advance_ms(ms),
                See(ms) => self.newest = Stamp::at(START_MS + ms),
                Restart(ms) | Off(ms) => {
                    self.time.note(&self.log, &self.clock);
                    self.clock.advance_ms(ms);
                    if matches!(step, Off(_)) {
                        self.clock.restart();
                    }
                    let newest_ms = self.newest.unscaled_ms;
                    self.time =
                        ClusterTime::open(&self.log, &self.clock, newest_ms, &upgraded()).unwrap();
                    assert_eq!(self.now(), None, "no majority has answered yet");
                    self.observe(0);
                }
            }
        }
    }

    /// How much cluster time has passed after these steps.
    fn passed(steps: &[Step]) -> u64 {
        let mut trial = Trial::new();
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
        let cases: [(&str, &[Step], u64); 12] = [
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
        let mut trial = Trial::new();
        let started = |trial: &Trial| trial.time.known().started_after_ms - START_MS;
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
        let mut trial = Trial::new();
        trial.time =
            ClusterTime::open(&trial.log, &trial.clock, START_MS, &MachineRecord::default())
                .unwrap();
        trial.clock.advance_ms(WEEK);
        trial.observe(0);
        assert_eq!(trial.now(), Some(Stamp::at(START_MS + WEEK)));
    }

    #[tokio::test]
    async fn nothing_is_held_before_there_are_keys() {
        let trial = Trial::new();
        trial.observe(WEEK as i64);
        let now = trial.time.now(trial.newest, false, trial.clock.elapsed_ms(), 1);
        assert_eq!(now, Some(Stamp::at(START_MS + WEEK)));
        assert!(trial.now().unwrap().is_held());
    }

    #[test]
    fn one_late_answer_puts_no_clock_back() {
        let time = ClusterTime::default();
        let week = i128::from(WEEK);
        let seen = [week, 0, week, 0, 0, 0, 5].map(|ahead_ms| {
            time.observed(ahead_ms, true, 1);
            time.known().ahead_ms.unwrap()
        });
        assert_eq!(seen, [week, week, week, week, week, 0, 5]);
    }

    #[test]
    fn a_development_clock_rate_speeds_up_cluster_time_alone() {
        let time = ClusterTime::default();
        time.known().ahead_ms = Some(1_000_000);
        let begun = Stamp { rate: 60, ..Stamp::at(1_000_000) };
        let first = time.now(begun, true, 0, 60).unwrap();
        let later = time.now(begun, true, HOUR, 60).unwrap();
        assert_eq!(later.at_ms - first.at_ms, 60 * HOUR);
        assert_eq!(later.unscaled_ms - first.unscaled_ms, HOUR);
    }
}
