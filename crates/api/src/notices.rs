//! Delivers event notifications: one request per event to a webhook, or one mail with all events since the last.
//!
//! One node delivers for the whole cluster: the leader, or another node if the leader is sealed. It commits each
//! recipient's position only after delivery, so a node that takes over may send duplicates but skips nothing.
//! Recipients are served concurrently, and no other work waits for them.

mod approval;
mod outgoing;
mod words;

pub(crate) use outgoing::{Desk, Outgoing, webhook_at};

use crate::gate::Gate;
use crate::key_use::KeyUse;
use crate::limits::REPORT_TIMEOUT;
use crate::mutate::Mutations;
use crate::reports::answers;
use crate::watch::Watch;
use conclave_core::command::{Command, NoteDeliveries, TellAlarms};
use conclave_core::entry::{Caller, Stamp};
use conclave_core::ids::{PrincipalId, RecipientId};
use conclave_core::limits::{EVENT_KEPT_MS, EVENTS, EVENTS_PASSED, PLACES_PER_ENTRY, WHY_BYTES};
use conclave_core::model::{DeliveryRecord, EventRecord, Failing, StandingAlarm};
use conclave_core::mutants::Mutant;
use conclave_core::notices::Recipient;
use conclave_core::outcome::Outcome;
use conclave_core::replica::{BoxFuture, NodeRole};
use conclave_core::state::State;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Interval between scans for new events.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// How long a node caches its decision on whether it is the one that delivers notifications.
const DUTY_LASTS: Duration = Duration::from_secs(5);
/// Maximum number of events sent to a webhook in one delivery attempt. Mail is not subject to this limit.
const AT_ONCE: usize = 50;
/// Minimum interval between mails to one recipient. Events that occur in between are combined in one mail.
const MAIL_PAUSE: Duration = Duration::from_secs(10);
/// The delay before the first retry of a failed delivery. It doubles with each further failure.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
/// The maximum delay between delivery retries.
const LONGEST_PAUSE: Duration = Duration::from_secs(300);
/// Timeout for committing delivery progress or alarm events to the log.
const NOTE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an alarm must be active before it is announced, and absent before it is announced as cleared.
const ALARM_STANDS: Duration = Duration::from_secs(30);
/// Time budget for one scan over the recipients. The next scan handles the remaining ones.
const LOOK_TAKES: Duration = Duration::from_millis(200);
/// Maximum number of concurrent deliveries.
const MOST_AT_WORK: usize = 64;
/// Maximum concurrent deliveries per principal, so that one principal's slow receivers cannot block the others.
const MOST_OF_ONE: usize = 4;
/// Maximum number of concurrent mail deliveries. A mail server may take minutes for each.
const MOST_MAILS: usize = 16;
/// Number of events read from the state per batch.
const PAGE: usize = 1_000;

/// The background task that delivers event notifications by mail and webhook.
pub(crate) struct Teller {
    pub(crate) gate: Arc<Gate>,
    pub(crate) key_use: Arc<KeyUse>,
    pub(crate) mutations: Arc<Mutations>,
    pub(crate) watch: Arc<Watch>,
}

/// The delivery progress and retry state of one recipient.
struct Told {
    owner: PrincipalId,
    name: String,
    by_mail: bool,
    /// The number of the scan that last started a delivery. The recipient that has waited longest goes first.
    turn: u64,
    place: DeliveryRecord,
    /// The delivery position that is committed in the replicated state.
    noted: DeliveryRecord,
    /// Whether events have been delivered beyond the committed position.
    is_ahead: bool,
    is_at_work: bool,
    rests_until: Instant,
    failures: u32,
}

/// The result of one delivery attempt.
struct Ended {
    id: RecipientId,
    /// The sequence number of the first event after those that were delivered.
    next: u64,
    result: Result<(), String>,
    pause: Duration,
}

struct Book {
    since: Instant,
    recipients: BTreeMap<RecipientId, Told>,
    /// A local copy of the event queue, as far as it has been read.
    events: VecDeque<EventRecord>,
    /// When to scan again even without new events; `None` if no recipient is waiting.
    again: Option<Instant>,
    /// The number of scans so far.
    look: u64,
    /// Recently active alarms, with the time at which each was last seen.
    alarms: BTreeMap<StandingAlarm, Instant>,
}

impl Teller {
    /// Runs the notification delivery loop. Never returns.
    pub(crate) async fn keep_telling(&self) {
        let (mut book, mut at_work) = (Book::new(), FuturesUnordered::new());
        let mut duty = (Instant::now(), false);
        loop {
            let next_look = Instant::now() + LOOK_EVERY;
            while let Ok(Some(ended)) = tokio::time::timeout_at(next_look, at_work.next()).await {
                book.end(ended, self.gate.clock.wall_ms());
            }
            sleep_until(next_look).await;
            if Instant::now() >= duty.0 {
                duty = (Instant::now() + DUTY_LASTS, self.is_on_duty().await);
            }
            if !duty.1 {
                at_work = FuturesUnordered::new();
                book = Book::new();
                continue;
            }
            self.tell_alarms(&mut book).await;
            self.note(&mut book).await;
            for work in self.begin(&mut book).await {
                at_work.push(self.tell(work));
            }
        }
    }

    /// Returns whether this node should deliver: it is the unsealed leader, or else the unsealed node with the lowest
    /// id. The leader is taken from local Raft state, not from what members report about themselves.
    async fn is_on_duty(&self) -> bool {
        if self.gate.attached().is_none() || !self.key_use.seal.is_open() {
            return false;
        }
        let me = self.gate.replica().report(None, REPORT_TIMEOUT).await;
        if me.role == NodeRole::Leader {
            return true;
        }
        let Some(leader) = me.leader else { return false };
        let reports = self.watch.reports(REPORT_TIMEOUT).await;
        let open = answers(&reports).filter(|(_, report)| !report.sealed).map(|(it, _)| it.node_id);
        let open: Vec<u32> = open.collect();
        !open.contains(&leader) && open.iter().min() == Some(&self.gate.config.node_id)
    }

    /// Proposes events for alarms that have been raised or cleared.
    async fn tell_alarms(&self, book: &mut Book) {
        let now_ms = self.gate.clock.wall_ms();
        let mut standing = Vec::new();
        for (node, alarm) in self.watch.lookout.last() {
            let seen = StandingAlarm { node, kind: alarm.kind.as_str().to_owned() };
            book.alarms.insert(seen.clone(), Instant::now());
            if u128::from(now_ms.saturating_sub(alarm.since_ms)) >= ALARM_STANDS.as_millis() {
                standing.push(seen);
            }
        }
        let told = State(&*self.gate.replica().state()).told_alarms();
        // A briefly unreachable node reports no alarms, so keep its alarms active for a while.
        book.alarms.retain(|_, seen| seen.elapsed() < ALARM_STANDS);
        let is_new_here = book.since.elapsed() < ALARM_STANDS;
        let still = told.0.iter().filter(|(alarm, told)| {
            let may_stand = is_new_here || book.alarms.contains_key(alarm);
            !told.over && may_stand && !standing.contains(alarm)
        });
        let still: Vec<_> = still.map(|(alarm, _)| alarm.clone()).collect();
        standing.extend(still);
        if !told.news(&standing, self.gate.local().now.at_ms).is_empty() {
            self.give(Command::TellAlarms(TellAlarms { standing })).await;
        }
    }

    async fn give(&self, command: Command) -> bool {
        let answer = self.mutations.propose_own(Caller::Cluster, command, NOTE_TIMEOUT).await;
        answer.is_ok_and(|applied| matches!(applied.outcome, Outcome::Done(_)))
    }

    /// Commits the recipients' delivery positions to the replicated state.
    async fn note(&self, book: &mut Book) {
        let changed = book.recipients.iter().filter(|(_, told)| told.is_worth_noting());
        let told: Vec<_> =
            changed.map(|(id, told)| (*id, told.place.clone())).take(PLACES_PER_ENTRY).collect();
        if told.is_empty() || !self.give(note_of(&told)).await {
            return;
        }
        for (id, place) in told {
            if let Some(told) = book.recipients.get_mut(&id) {
                (told.noted, told.is_ahead) = (place, false);
            }
        }
    }

    /// Prepares the deliveries that are due now, and marks their recipients as busy.
    async fn begin(&self, book: &mut Book) -> Vec<Outgoing> {
        let is_due = book.again.is_some_and(|at| at <= Instant::now());
        let is_new = State(&*self.gate.replica().state()).machine().next_event > book.next();
        if !(is_due || is_new) || self.gate.barrier(REPORT_TIMEOUT).await.is_err() {
            return Vec::new();
        }
        let point = self.gate.local();
        let snapshot = self.gate.replica().state();
        let state = State(&*snapshot);
        book.read(&state);
        let recipients = book.meet(&state, point.now);
        let desk = Desk { gate: &self.gate, key_use: &self.key_use, point: &point };
        let (mut places, mut begun) = (Places::of(book), Vec::new());
        let end = book.next();
        book.again = None;
        book.look += 1;
        let look_ends = Instant::now() + LOOK_TAKES;
        for recipient in recipients {
            let Some(told) = book.recipients.get_mut(&recipient.id) else { continue };
            if told.place.next >= end || told.is_at_work {
                continue;
            }
            let now = Instant::now();
            if told.rests_until > now {
                book.again =
                    Some(book.again.map_or(told.rests_until, |at| at.min(told.rests_until)));
                continue;
            }
            if now > look_ends {
                book.again = Some(now);
                break;
            }
            if places.are_taken(told) {
                continue;
            }
            let events = told.pick(&book.events, &state, &recipient, point.now);
            let (Some(first), Some(last)) = (events.first(), events.last()) else { continue };
            let (first, after) = (first.seq, last.seq + 1);
            told.turn = book.look;
            match desk.prepare(&state, &recipient, &events, told.place.owes_gap) {
                Ok(outgoing) => {
                    if Mutant::NotedBeforeTold.active() {
                        (told.place.next, told.is_ahead) = (after, true);
                    }
                    told.is_at_work = true;
                    places.take(told);
                    begun.push(outgoing);
                }
                // The notification cannot be prepared now; treat that as a failed delivery.
                Err(error) => {
                    let (id, result) = (recipient.id, Err(error.to_string()));
                    let ended = Ended { id, next: first, result, pause: Duration::ZERO };
                    book.end(ended, self.gate.clock.wall_ms());
                }
            }
        }
        begun
    }

    fn tell(&self, outgoing: Outgoing) -> BoxFuture<'_, Ended> {
        Box::pin(async move {
            let (id, mut next) = (outgoing.recipient, 0);
            let pause = if outgoing.is_mail() { MAIL_PAUSE } else { Duration::ZERO };
            let result = outgoing.send(&self.gate, &mut next).await;
            if result.is_err() {
                self.gate.metrics.notices_failed.inc();
            }
            Ended { id, next, result, pause }
        })
    }
}

fn note_of(told: &[(RecipientId, DeliveryRecord)]) -> Command {
    Command::NoteDeliveries(NoteDeliveries { told: told.to_vec() })
}

/// Sanitizes an external error string for storage: replaces control characters and truncates it.
fn shortened(text: &str) -> String {
    let mut text: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    let end = (0..=WHY_BYTES.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    text.truncate(end.unwrap_or_default());
    text
}

impl Book {
    fn new() -> Book {
        Book {
            since: Instant::now(),
            recipients: BTreeMap::new(),
            events: VecDeque::new(),
            again: Some(Instant::now()),
            look: 0,
            alarms: BTreeMap::new(),
        }
    }

    /// Returns the sequence number of the first event that has not been read yet.
    fn next(&self) -> u64 {
        self.events.back().map_or(0, |last| last.seq + 1)
    }

    /// Appends new events from the state to the local queue, and drops the oldest beyond its capacity.
    fn read(&mut self, state: &State<'_>) {
        loop {
            let page = state.events(self.next(), PAGE);
            if page.is_empty() {
                break;
            }
            self.events.extend(page);
        }
        let surplus = self.events.len().saturating_sub(EVENTS as usize);
        self.events.drain(..surplus);
    }

    /// Synchronizes the tracked recipients with the state. Returns them with the longest-waiting first.
    fn meet(&mut self, state: &State<'_>, now: Stamp) -> Vec<Recipient> {
        let mut recipients = Recipient::all(state, now);
        let (mut before, end) = (std::mem::take(&mut self.recipients), self.next());
        for recipient in &recipients {
            let told = before.remove(&recipient.id).unwrap_or_else(|| {
                let place = state.delivery(recipient.id);
                Told::new(recipient, place.unwrap_or_else(|| DeliveryRecord::from(end)))
            });
            self.recipients.insert(recipient.id, told);
        }
        recipients.sort_by_key(|it| self.recipients.get(&it.id).map_or(0, |told| told.turn));
        recipients
    }

    fn end(&mut self, ended: Ended, now_ms: u64) {
        let Some(told) = self.recipients.get_mut(&ended.id) else { return };
        told.is_at_work = false;
        if ended.next > told.place.next {
            (told.place.next, told.place.owes_gap, told.is_ahead) = (ended.next, false, true);
        }
        match ended.result {
            Ok(()) => {
                (told.place.failing, told.failures) = (None, 0);
                told.rests_until = Instant::now() + ended.pause;
            }
            Err(why) => {
                let why = shortened(&why);
                let before = told.place.failing.take();
                if before.as_ref().is_none_or(|before| before.why != why) {
                    tracing::warn!(recipient = told.name, why, "cannot be told of events");
                }
                let since_ms = before.map_or(now_ms, |before| before.since_ms);
                told.place.failing = Some(Failing { since_ms, why });
                let pause = FIRST_PAUSE.saturating_mul(1 << told.failures.min(10));
                told.rests_until = Instant::now() + pause.min(LONGEST_PAUSE);
                told.failures += 1;
            }
        }
        // Scan again, because other recipients may be waiting for the freed delivery slot.
        self.again = Some(Instant::now());
    }
}

/// Counts the deliveries in flight, to enforce the total, mail and per-principal concurrency limits.
#[derive(Default)]
struct Places {
    all: usize,
    mails: usize,
    of_owner: BTreeMap<PrincipalId, usize>,
}

impl Places {
    fn of(book: &Book) -> Places {
        let mut places = Places::default();
        book.recipients.values().filter(|told| told.is_at_work).for_each(|told| places.take(told));
        places
    }

    fn take(&mut self, told: &Told) {
        self.all += 1;
        self.mails += usize::from(told.by_mail);
        *self.of_owner.entry(told.owner).or_default() += 1;
    }

    fn are_taken(&self, told: &Told) -> bool {
        self.all >= MOST_AT_WORK
            || told.by_mail && self.mails >= MOST_MAILS
            || self.of_owner.get(&told.owner).is_some_and(|count| *count >= MOST_OF_ONE)
    }
}

impl Told {
    fn new(recipient: &Recipient, place: DeliveryRecord) -> Told {
        Told {
            owner: recipient.owner(),
            name: recipient.name.clone(),
            by_mail: recipient.is_told_by_mail(),
            turn: 0,
            noted: place.clone(),
            place,
            is_ahead: false,
            is_at_work: false,
            rests_until: Instant::now(),
            failures: 0,
        }
    }

    /// Returns whether to commit the position. Merely skipping a few irrelevant events is not worth a log entry.
    fn is_worth_noting(&self) -> bool {
        let is_passed = self.place.next >= self.noted.next.saturating_add(EVENTS_PASSED);
        self.is_ahead || is_passed || self.place.failing != self.noted.failing
    }

    /// Returns the next events for this recipient, and advances its position past irrelevant or expired ones.
    fn pick(
        &mut self,
        events: &VecDeque<EventRecord>,
        state: &State<'_>,
        recipient: &Recipient,
        now: Stamp,
    ) -> Vec<EventRecord> {
        let (Some(first), Some(last)) = (events.front(), events.back()) else { return Vec::new() };
        // Events that were evicted from the queue may have been meant for this recipient.
        let mut has_missed = self.place.next < first.seq;
        let from = self.place.next.saturating_sub(first.seq);
        let from = usize::try_from(from).unwrap_or(usize::MAX).min(events.len());
        let most = if self.by_mail { usize::MAX } else { AT_ONCE };
        let is_old = |event: &EventRecord| event.waited_ms(now.at_ms) > EVENT_KEPT_MS;
        let told = events.range(from..).filter(|event| recipient.is_told(state, event, now));
        let mut picked = Vec::new();
        for event in told {
            if is_old(event) {
                has_missed = true;
            } else if picked.len() < most {
                picked.push(event.clone());
            } else {
                break;
            }
        }
        if has_missed && recipient.has_rights() {
            (self.place.missed_ms, self.place.owes_gap) = (Some(now.at_ms), true);
        }
        if picked.is_empty() {
            // No undelivered events remain, so clear the failure state.
            (self.place.failing, self.failures) = (None, 0);
        }
        self.place.next = picked.first().map_or(last.seq + 1, |first| first.seq);
        picked
    }
}

#[cfg(test)]
mod tests;
