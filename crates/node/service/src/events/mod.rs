//! Delivers event notifications: one request per event to a webhook, or one mail with all events since the last.
//!
//! One node delivers for the whole cluster: the leader, or another node if the leader is sealed. It commits each
//! recipient's position only after delivery, so a node that takes over may send duplicates but skips nothing.
//! Recipients are served concurrently, and no other work waits for them.

mod access;
mod approval_summary;
mod chat;
mod deadlines;
mod description;
mod mail;
pub mod notification_test_limit;
mod outgoing;

pub use outgoing::{NotificationBuilder, OutgoingNotification, webhook_context};

use crate::health::ClusterHealth;
use crate::health::member_reports::answers;
use crate::keyring::KeyUseAuthorizer;
use crate::limits::{ALARM_CHECK_INTERVAL, REPORT_TIMEOUT};
use crate::ports::{DeliveryError, Retry};
use crate::request::mutation::MutationPipeline;
use crate::request::node_context::NodeContext;
use conclave_core::codec::canonical_hash::CanonicalHasher;
use conclave_core::events::NotificationRecipient;
use conclave_core::events::model::{DeliveryRecord, OngoingDeliveryFailure, StandingAlarm};
use conclave_core::ids::{PrincipalId, RecipientId};
use conclave_core::keys::history::EventRecord;
use conclave_core::limits::{
    DELIVERIES_PER_ENTRY, ERROR_MESSAGE_BYTES, EVENT_KEPT_MS, EVENTS, SKIPPED_EVENTS_PER_CHECKPOINT,
};
use conclave_core::machine::command::{Command, NoteDeliveries, TellAlarms};
use conclave_core::machine::entry::{Caller, EntryTime};
use conclave_core::machine::outcome::Outcome;
use conclave_core::mutants::Mutant;
use conclave_core::ports::BoxFuture;
use conclave_core::ports::replica::NodeRole;
use conclave_core::state::State;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Interval between scans for new events.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node caches its decision on whether it is the one that delivers notifications.
const NOTIFIER_ROLE_TTL: Duration = Duration::from_secs(5);
/// Maximum number of events sent to a webhook in one delivery attempt. Mail is not subject to this limit.
const MAX_WEBHOOK_BATCH: usize = 50;
/// Minimum interval between mails to one recipient. Events that occur in between are combined in one mail.
const MIN_MAIL_INTERVAL: Duration = Duration::from_secs(10);
/// The delay before the first retry of a failed delivery. It doubles with each further failure.
const INITIAL_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The maximum delay between delivery retries.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(300);
/// The longest delay that a receiver can ask for.
const MAX_REQUESTED_DELAY: Duration = Duration::from_secs(3_600);
/// The stored failure of a webhook that is gone. It disables the subscription on whichever node delivers.
const GONE: &str =
    "the webhook returned HTTP 410 Gone; to resume, remove the subscription and add it again";
/// Timeout for committing delivery progress or alarm events to the log.
const PROGRESS_COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an alarm must be active before it is announced, and absent before it is announced as cleared.
const ALARM_DEBOUNCE: Duration = Duration::from_secs(30);
/// Time budget for one scan over the recipients. The next scan handles the remaining ones.
const SCAN_TIME_BUDGET: Duration = Duration::from_millis(200);
/// Maximum number of concurrent deliveries.
const MAX_CONCURRENT_DELIVERIES: usize = 64;
/// Maximum concurrent deliveries per principal, so that one principal's slow receivers cannot block the others.
const MAX_DELIVERIES_PER_PRINCIPAL: usize = 4;
/// Maximum number of concurrent mail deliveries. A mail server may take minutes for each.
const MAX_CONCURRENT_MAILS: usize = 16;
/// Number of events read from the state per batch.
const PAGE: usize = 1_000;

/// The background task that delivers event notifications by mail and webhook.
pub struct Notifier {
    pub(crate) ctx: Arc<NodeContext>,
    pub(crate) key_use: Arc<KeyUseAuthorizer>,
    pub(crate) mutations: Arc<MutationPipeline>,
    /// Reports alarms, readiness and status.
    pub watch: Arc<ClusterHealth>,
}

/// The delivery progress and retry state of one recipient.
struct RecipientProgress {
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
struct DeliveryAttemptResult {
    id: RecipientId,
    /// The sequence number of the first event after those that were delivered.
    next: u64,
    result: Result<(), DeliveryError>,
    pause: Duration,
}

struct NotifierState {
    since: Instant,
    recipients: BTreeMap<RecipientId, RecipientProgress>,
    /// A local copy of the event queue, as far as it has been read.
    events: VecDeque<EventRecord>,
    /// When to scan again even without new events; `None` if no recipient is waiting.
    again: Option<Instant>,
    /// The number of scans so far.
    look: u64,
    /// Recently active alarms, with the time at which each was last seen.
    alarms: BTreeMap<StandingAlarm, Instant>,
    /// When to look for deadlines to announce.
    announces_at: Instant,
}

impl Notifier {
    /// Runs the notification delivery loop. Never returns.
    pub async fn run_notifier(&self) -> Infallible {
        let (mut book, mut at_work) = (NotifierState::new(), FuturesUnordered::new());
        let mut duty = (Instant::now(), false);
        loop {
            let next_look = Instant::now() + POLL_INTERVAL;
            while let Ok(Some(ended)) = tokio::time::timeout_at(next_look, at_work.next()).await {
                book.end(ended, self.ctx.clock.wall_ms());
            }
            sleep_until(next_look).await;
            if Instant::now() >= duty.0 {
                duty = (Instant::now() + NOTIFIER_ROLE_TTL, self.is_active_notifier().await);
            }
            if !duty.1 {
                at_work = FuturesUnordered::new();
                book = NotifierState::new();
                continue;
            }
            self.tell_alarms(&mut book).await;
            if Instant::now() >= book.announces_at {
                book.announces_at = Instant::now() + ALARM_CHECK_INTERVAL;
                self.announce_deadlines().await;
            }
            self.note(&mut book).await;
            for work in self.begin(&mut book).await {
                at_work.push(self.tell(work));
            }
        }
    }

    /// Returns whether this node should deliver: it is the unsealed leader, or else the unsealed node with the lowest
    /// id. The leader is taken from local Raft state, not from what members report about themselves.
    async fn is_active_notifier(&self) -> bool {
        if self.ctx.config.is_rehearsal
            || self.ctx.attached().is_none()
            || !self.key_use.seal.is_open()
        {
            return false;
        }
        let me = self.ctx.replica().report(None, REPORT_TIMEOUT).await;
        if me.role == NodeRole::Leader {
            return true;
        }
        let Some(leader) = me.leader else { return false };
        let reports = self.watch.reports(REPORT_TIMEOUT).await;
        let open = answers(&reports).filter(|(_, report)| !report.sealed).map(|(it, _)| it.node_id);
        let open: Vec<u32> = open.collect();
        !open.contains(&leader) && open.iter().min() == Some(&self.ctx.config.node_id)
    }

    /// Proposes events for alarms that have been raised or cleared.
    async fn tell_alarms(&self, book: &mut NotifierState) {
        let now_ms = self.ctx.clock.wall_ms();
        let mut standing = Vec::new();
        for (node, alarm) in self.watch.alarm_monitor.last() {
            let seen = StandingAlarm { node, kind: alarm.kind.as_str().to_owned() };
            book.alarms.insert(seen.clone(), Instant::now());
            if u128::from(now_ms.saturating_sub(alarm.since_ms)) >= ALARM_DEBOUNCE.as_millis() {
                standing.push(seen);
            }
        }
        let told = State(&*self.ctx.replica().state()).told_alarms();
        // A briefly unreachable node reports no alarms, so keep its alarms active for a while.
        book.alarms.retain(|_, seen| seen.elapsed() < ALARM_DEBOUNCE);
        let is_new_here = book.since.elapsed() < ALARM_DEBOUNCE;
        let still = told.0.iter().filter(|(alarm, told)| {
            let may_stand = is_new_here || book.alarms.contains_key(alarm);
            !told.over && may_stand && !standing.contains(alarm)
        });
        let still: Vec<_> = still.map(|(alarm, _)| alarm.clone()).collect();
        standing.extend(still);
        if !told.news(&standing, self.ctx.local().now.at_ms).is_empty() {
            self.give(Command::TellAlarms(TellAlarms { standing })).await;
        }
    }

    async fn give(&self, command: Command) -> bool {
        let answer =
            self.mutations.propose_own(Caller::Cluster, command, PROGRESS_COMMIT_TIMEOUT).await;
        answer.is_ok_and(|applied| matches!(applied.outcome, Outcome::Done(_)))
    }

    /// Commits the recipients' delivery positions to the replicated state.
    async fn note(&self, book: &mut NotifierState) {
        let changed = book.recipients.iter().filter(|(_, told)| told.should_commit_position());
        let told: Vec<_> = changed
            .map(|(id, told)| (*id, told.place.clone()))
            .take(DELIVERIES_PER_ENTRY)
            .collect();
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
    async fn begin(&self, book: &mut NotifierState) -> Vec<OutgoingNotification> {
        let is_due = book.again.is_some_and(|at| at <= Instant::now());
        let is_new = State(&*self.ctx.replica().state()).machine().next_event > book.next();
        if !(is_due || is_new) || self.ctx.barrier(REPORT_TIMEOUT).await.is_err() {
            return Vec::new();
        }
        let point = self.ctx.local();
        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        book.read(&state);
        let recipients = book.meet(&state, point.now);
        let desk = NotificationBuilder { ctx: &self.ctx, key_use: &self.key_use, point: &point };
        let (mut places, mut begun) = (DeliverySlots::of(book), Vec::new());
        let end = book.next();
        book.again = None;
        book.look += 1;
        let look_ends = Instant::now() + SCAN_TIME_BUDGET;
        for recipient in recipients {
            let Some(told) = book.recipients.get_mut(&recipient.id) else { continue };
            if told.place.next >= end || told.is_at_work || told.is_gone() {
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
            if places.are_full_for(told) {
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
                    let (id, result) = (recipient.id, Err(error.to_string().into()));
                    let ended =
                        DeliveryAttemptResult { id, next: first, result, pause: Duration::ZERO };
                    book.end(ended, self.ctx.clock.wall_ms());
                }
            }
        }
        begun
    }

    fn tell(&self, outgoing: OutgoingNotification) -> BoxFuture<'_, DeliveryAttemptResult> {
        Box::pin(async move {
            let (id, mut next) = (outgoing.recipient, 0);
            let pause = if outgoing.is_mail() { MIN_MAIL_INTERVAL } else { Duration::ZERO };
            let result = outgoing.send(&self.ctx, &mut next).await;
            if result.is_err() {
                self.ctx.metrics.notices_failed.inc();
            }
            DeliveryAttemptResult { id, next, result, pause }
        })
    }
}

fn note_of(told: &[(RecipientId, DeliveryRecord)]) -> Command {
    Command::NoteDeliveries(NoteDeliveries { told: told.to_vec() })
}

/// Lengthens a delay by up to a quarter, so that deliveries that failed together are not retried together.
fn with_jitter(delay: Duration, id: RecipientId, now_ms: u64) -> Duration {
    let hash =
        CanonicalHasher::new("conclave retry jitter v1").bytes(id.bytes()).number(now_ms).finish();
    delay + delay * u32::from(hash[0]) / 1_024
}

/// Sanitizes an external error string for storage: replaces control characters and truncates it.
fn shortened(text: &str) -> String {
    let mut text: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect();
    let end =
        (0..=ERROR_MESSAGE_BYTES.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    text.truncate(end.unwrap_or_default());
    text
}

impl NotifierState {
    fn new() -> Self {
        Self {
            since: Instant::now(),
            recipients: BTreeMap::new(),
            events: VecDeque::new(),
            again: Some(Instant::now()),
            look: 0,
            alarms: BTreeMap::new(),
            announces_at: Instant::now(),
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
    fn meet(&mut self, state: &State<'_>, now: EntryTime) -> Vec<NotificationRecipient> {
        let mut recipients = NotificationRecipient::all(state, now);
        let (mut before, end) = (std::mem::take(&mut self.recipients), self.next());
        for recipient in &recipients {
            let told = before.remove(&recipient.id).unwrap_or_else(|| {
                let place = state.delivery(recipient.id);
                RecipientProgress::new(
                    recipient,
                    place.unwrap_or_else(|| DeliveryRecord::from(end)),
                )
            });
            self.recipients.insert(recipient.id, told);
        }
        recipients.sort_by_key(|it| self.recipients.get(&it.id).map_or(0, |told| told.turn));
        recipients
    }

    fn end(&mut self, ended: DeliveryAttemptResult, now_ms: u64) {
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
            Err(DeliveryError { why, retry }) => {
                let why = if retry == Retry::Gone { GONE.to_owned() } else { shortened(&why) };
                if retry == Retry::Never {
                    (told.place.missed_ms, told.place.owes_gap) = (Some(now_ms), true);
                }
                let before = told.place.failing.take();
                if before.as_ref().is_none_or(|before| before.why != why) {
                    tracing::warn!(recipient = told.name, why, "notification delivery failed");
                }
                let since_ms = before.map_or(now_ms, |before| before.since_ms);
                told.place.failing = Some(OngoingDeliveryFailure { since_ms, why });
                let pause = INITIAL_RETRY_DELAY.saturating_mul(1 << told.failures.min(10));
                let least = match retry {
                    Retry::After(delay) => delay.min(MAX_REQUESTED_DELAY),
                    Retry::Never | Retry::Gone => ended.pause,
                };
                let pause = pause.min(MAX_RETRY_DELAY).max(least);
                told.rests_until = Instant::now() + with_jitter(pause, ended.id, now_ms);
                told.failures += 1;
            }
        }
        // Scan again, because other recipients may be waiting for the freed delivery slot.
        self.again = Some(Instant::now());
    }
}

/// Counts the deliveries in flight, to enforce the total, mail and per-principal concurrency limits.
#[derive(Default)]
struct DeliverySlots {
    all: usize,
    mails: usize,
    of_owner: BTreeMap<PrincipalId, usize>,
}

impl DeliverySlots {
    fn of(book: &NotifierState) -> Self {
        let mut places = Self::default();
        book.recipients.values().filter(|told| told.is_at_work).for_each(|told| places.take(told));
        places
    }

    fn take(&mut self, told: &RecipientProgress) {
        self.all += 1;
        self.mails += usize::from(told.by_mail);
        *self.of_owner.entry(told.owner).or_default() += 1;
    }

    fn are_full_for(&self, told: &RecipientProgress) -> bool {
        self.all >= MAX_CONCURRENT_DELIVERIES
            || told.by_mail && self.mails >= MAX_CONCURRENT_MAILS
            || self
                .of_owner
                .get(&told.owner)
                .is_some_and(|count| *count >= MAX_DELIVERIES_PER_PRINCIPAL)
    }
}

impl RecipientProgress {
    fn new(recipient: &NotificationRecipient, place: DeliveryRecord) -> Self {
        Self {
            owner: recipient.owner(),
            name: recipient.name.clone(),
            by_mail: recipient.is_mail_recipient(),
            turn: 0,
            noted: place.clone(),
            place,
            is_ahead: false,
            is_at_work: false,
            rests_until: Instant::now(),
            failures: 0,
        }
    }

    fn is_gone(&self) -> bool {
        self.place.failing.as_ref().is_some_and(|failing| failing.why == GONE)
    }

    /// Returns whether to commit the position. Merely skipping a few irrelevant events is not worth a log entry.
    fn should_commit_position(&self) -> bool {
        let is_passed =
            self.place.next >= self.noted.next.saturating_add(SKIPPED_EVENTS_PER_CHECKPOINT);
        self.is_ahead || is_passed || self.place.failing != self.noted.failing
    }

    /// Returns the next events for this recipient, and advances its position past irrelevant or expired ones.
    fn pick(
        &mut self,
        events: &VecDeque<EventRecord>,
        state: &State<'_>,
        recipient: &NotificationRecipient,
        now: EntryTime,
    ) -> Vec<EventRecord> {
        let (Some(first), Some(last)) = (events.front(), events.back()) else { return Vec::new() };
        // Events that were evicted from the queue may have been meant for this recipient.
        let mut has_missed = self.place.next < first.seq;
        let from = self.place.next.saturating_sub(first.seq);
        let from = usize::try_from(from).unwrap_or(usize::MAX).min(events.len());
        let most = if self.by_mail { usize::MAX } else { MAX_WEBHOOK_BATCH };
        let is_old = |event: &EventRecord| event.waited_ms(now.at_ms) > EVENT_KEPT_MS;
        let told = events.range(from..).filter(|event| recipient.should_notify(state, event, now));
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
        // A permanent refusal stays visible for as long as its events would have been retried.
        let is_recent = |failing: &OngoingDeliveryFailure| {
            now.at_ms.saturating_sub(failing.since_ms) < EVENT_KEPT_MS
        };
        let was_refused = self.place.owes_gap && self.place.failing.as_ref().is_some_and(is_recent);
        if picked.is_empty() && (has_missed || !was_refused) {
            // No undelivered events remain, so clear the failure state.
            (self.place.failing, self.failures) = (None, 0);
        }
        self.place.next = picked.first().map_or(last.seq + 1, |first| first.seq);
        picked
    }
}
