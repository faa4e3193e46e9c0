//! Renders events as prose for mail and as JSON for webhooks.

use super::approval_summary::ApprovalRequestSummary;
use crate::request::read_point::ViewAndTime;
use conclave_core::approvals::ApprovalRecord;
use conclave_core::events::model::StandingAlarm;
use conclave_core::ids::{KeyId, PrincipalId};
use conclave_core::instances::DEFAULT;
use conclave_core::keys::history::{CustodianRecoveryStatus, EventKind, EventRecord};
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::timers::DeletionTimes;
use conclave_core::limits::VERSIONS_PER_KEY;
use conclave_core::seal::recovery_model::RecoveryGoal;
use conclave_core::state::State;
use conclave_formats::values::time::UtcTime;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Maximum line length in a mail, so that terminals and quoted replies do not rewrap it.
const LINE: usize = 76;

/// Maximum number of events about one subject, such as a key, in one mail.
const MAX_EVENTS_PER_SUBJECT: usize = 5;
/// Maximum number of events in one mail.
const MAX_EVENTS_PER_MAIL: usize = 500;

/// A human-readable description of an event, with its structured fields.
pub(super) struct EventDescription {
    topic: &'static str,
    at_ms: u64,
    /// A one-clause summary of the event, without an initial capital or a full stop.
    headline: String,
    /// The consequences of the event in whole sentences; may be empty.
    meaning: String,
    /// Lines that a mail shows below the sentences, already wrapped.
    details: String,
    /// CLI commands that the reader may want to run.
    commands: Vec<String>,
    /// The path of the console's page about the event, below the console's URL.
    page: Option<String>,
    /// The machine-readable fields for the webhook payload.
    facts: Map<String, Value>,
}

impl EventDescription {
    fn new(topic: &'static str, at_ms: u64, headline: impl Into<String>) -> Self {
        let (meaning, commands, facts) = (String::new(), Vec::new(), Map::new());
        Self {
            topic,
            at_ms,
            headline: headline.into(),
            meaning,
            details: String::new(),
            commands,
            page: None,
            facts,
        }
    }

    fn meaning(mut self, meaning: impl Into<String>) -> Self {
        self.meaning = meaning.into();
        self
    }

    fn command(mut self, command: impl Into<String>) -> Self {
        self.commands.push(command.into());
        self
    }

    fn fact(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.facts.insert(name.to_owned(), value.into());
        self
    }

    fn sentences(&self) -> String {
        let mut text = capital(&self.headline);
        text.push('.');
        if !self.meaning.is_empty() {
            text.push(' ');
            text.push_str(&self.meaning);
        }
        text
    }

    /// Builds the JSON payload for a webhook.
    pub(super) fn json(mut self, cluster: &str, has_missed: bool) -> Value {
        let text = self.sentences();
        self = self.fact("cluster", cluster).fact("text", text);
        if has_missed {
            self = self.fact("missed_some", true);
        }
        json!({"type": self.topic, "timestamp": time(self.at_ms), "data": self.facts})
    }
}

/// Builds the description of an event.
pub(super) fn say(state: &State<'_>, point: &ViewAndTime, event: &EventRecord) -> EventDescription {
    let by = event.by.map(|id| name_of(state, id));
    let said = match event.key.filter(|_| event.kind.topic().is_about_a_key()) {
        Some(id) => {
            let name = KeyDisplayNames::of(state, event, id);
            let said = of_key(state, event, &name, &by_whom(by.as_deref()));
            let said = said.fact("key_id", id.to_string()).fact("instance", name.instance);
            said.fact("alias", name.alias)
        }
        None => of_cluster(state, event, &by_whom(by.as_deref())),
    };
    let mut said = said.fact("by", by);
    said.page = match (&event.kind, event.key) {
        (EventKind::ApprovalWaits { approval }, _) => Some(format!("approvals/{approval}")),
        (_, key) => key.map(|key| format!("keys/{key}")),
    };
    // Only principals who can approve the request receive this event, and they may see the details of its key.
    if let EventKind::ApprovalWaits { approval } = event.kind
        && let Some(record) = state.approval(approval)
    {
        let summary = ApprovalRequestSummary::of(state, point, &record);
        said.details = summary.text();
        said.facts.extend(summary.facts());
    }
    said
}

/// Describes the events that fit into one mail, noting how many were omitted.
pub(super) fn describe_for_mail(
    state: &State<'_>,
    point: &ViewAndTime,
    events: &[EventRecord],
) -> Vec<(u64, EventDescription)> {
    let said = selected(events).into_iter().map(|(event, left_out)| {
        let mut said = say(state, point, event);
        if left_out > 0 {
            let events = if left_out == 1 { "event was" } else { "events were" };
            let more = format!("{left_out} earlier {events} omitted.");
            said.meaning = format!("{} {more}", said.meaning).trim_start().to_owned();
        }
        (event.seq, said)
    });
    said.collect()
}

/// Selects the events for one mail: the last few per subject, the first of them with the count omitted before it. This
/// keeps one busy key from hiding events about others. Events that do not fit go into the next mail.
fn selected(events: &[EventRecord]) -> Vec<(&EventRecord, usize)> {
    let mut counts = BTreeMap::<Option<Uuid>, usize>::new();
    let mut told = 0;
    let fits = |event: &&EventRecord| {
        let count = counts.entry(thing(event)).or_default();
        told += usize::from(*count < MAX_EVENTS_PER_SUBJECT);
        *count += usize::from(told <= MAX_EVENTS_PER_MAIL);
        told <= MAX_EVENTS_PER_MAIL
    };
    let events: Vec<_> = events.iter().take_while(fits).collect();
    let mut passed = BTreeMap::<Option<Uuid>, usize>::new();
    let with_what_was_before = |event| {
        let left_out = counts[&thing(event)].saturating_sub(MAX_EVENTS_PER_SUBJECT);
        let place = passed.entry(thing(event)).or_default();
        *place += 1;
        let is_first = *place == left_out + 1;
        (*place > left_out).then_some((event, if is_first { left_out } else { 0 }))
    };
    events.into_iter().filter_map(with_what_was_before).collect()
}

/// Returns the subject by which events are grouped: an approval request, a recovery or a key.
fn thing(event: &EventRecord) -> Option<Uuid> {
    match &event.kind {
        EventKind::ApprovalWaits { approval } => Some(approval.0),
        EventKind::Recovery { goal, .. } => Some(goal.id().0),
        _ => event.key.map(|key| key.0),
    }
}

/// Builds the description for a test notification.
pub(super) fn test(name: &str, now_ms: u64) -> EventDescription {
    EventDescription::new("test", now_ms, format!("this is a test of the subscription {name}"))
        .meaning("No action is required.")
}

fn by_whom(name: Option<&str>) -> String {
    name.map_or_else(String::new, |name| format!(" by {name}"))
}

fn name_of(state: &State<'_>, id: PrincipalId) -> String {
    state.principal(id).map_or_else(|| id.to_string(), |record| record.name)
}

/// The names by which a notification refers to a key.
struct KeyDisplayNames {
    present: Option<KeyRecord>,
    alias: Option<String>,
    instance: Option<String>,
    /// The form used in sentences, such as "the key orders".
    full: String,
    /// The form used in CLI commands: an alias or the key id.
    short: String,
}

impl KeyDisplayNames {
    fn of(state: &State<'_>, event: &EventRecord, id: KeyId) -> Self {
        let present = state.key(id);
        let alias = present.as_ref().and_then(|key| key.aliases.first().cloned());
        let instance = event.instance.and_then(|id| state.instance(id)).map(|found| found.name);
        let is_default = instance.as_deref() == Some(DEFAULT);
        let (full, short) = match &alias {
            Some(alias) if is_default => (format!("the key {alias}"), alias.clone()),
            Some(alias) => {
                let place = instance.as_deref().unwrap_or_default();
                (format!("the key {alias} in instance {place}"), id.to_string())
            }
            None => (format!("the key {id}"), id.to_string()),
        };
        Self { present, alias, instance, full, short }
    }
}

fn of_key(
    state: &State<'_>,
    event: &EventRecord,
    name: &KeyDisplayNames,
    by: &str,
) -> EventDescription {
    let KeyDisplayNames { full, short, .. } = name;
    let said =
        |headline: String| EventDescription::new(event.kind.topic().name(), event.at_ms, headline);
    match &event.kind {
        EventKind::StateChanged { from, to } => {
            let names = |state: Option<KeyState>| state.map(|state| state.to_string());
            let said = changed(event, name, (*from, *to), by);
            said.fact("from", names(*from)).fact("to", names(*to))
        }
        EventKind::VersionDisabled { version } => {
            said(format!("version {version} of {full} was disabled{by}"))
                .meaning("Nothing can be decrypted or verified with this version until it is enabled again.")
                .command(format!("conclave key version-enable {short} {version}"))
                .fact("version", *version)
        }
        EventKind::MaterialErased => said(format!("the material of {full} was erased"))
            .meaning("The key can no longer be restored."),
        EventKind::DeletionHeld => said(format!("{full} was not destroyed"))
            .meaning("The deletion was cancelled because a registered resource still needs the key.")
            .command(format!("conclave key impact {short}")),
        EventKind::VersionsNearLimit { versions } => {
            said(format!("{full} has {versions} of {VERSIONS_PER_KEY} versions"))
                .meaning("At the limit, the key can no longer be rotated. Create a new key for new data.")
                .command("conclave key create")
                .fact("versions", *versions)
        }
        EventKind::RotationStopped => said(format!("scheduled rotation of {full} has stopped"))
            .meaning("The key has reached the maximum number of versions. Create a new key for new data.")
            .command("conclave key create"),
        EventKind::ExpiresSoon { at_ms } => said(format!("{full} will expire on {}", day(*at_ms)))
            .meaning("After that, the key will only decrypt or verify. Create a new key before then.")
            .command("conclave key create")
            .fact("expires_at", time(*at_ms)),
        EventKind::UsageLimit { version, limit, left, rotates } => {
            let part = if *left == 0 { "" } else { "90 % of " };
            let said = said(format!("version {version} of {full} has reached {part}its limit of {limit} uses"));
            let said = said.fact("version", *version).fact("limit", *limit).fact("left", *left);
            match rotates {
                true => said.meaning("The key is rotated automatically at the limit."),
                false => said
                    .meaning("At the limit, the key can only decrypt or verify until it is rotated or the limit is raised.")
                    .command(format!("conclave key show {short}")),
            }
        }
        _ => of_cluster(state, event, by),
    }
}

/// Describes a key's transition from one lifecycle state to another.
fn changed(
    event: &EventRecord,
    name: &KeyDisplayNames,
    change: (Option<KeyState>, Option<KeyState>),
    by: &str,
) -> EventDescription {
    use KeyState::{Deactivated, Destroyed, Disabled, Enabled, PendingDeletion};
    let KeyDisplayNames { full, short, present, .. } = name;
    let said =
        |headline: String| EventDescription::new(event.kind.topic().name(), event.at_ms, headline);
    let deletion = present.as_ref().and_then(|key| Some((key, key.deletion.as_ref()?)));
    let times =
        deletion.map(|(key, deletion)| DeletionTimes::of(key, deletion)).unwrap_or_default();
    match change {
        (None, _) => said(format!("{full} was created{by}")),
        (Some(from), Some(to)) if from == to => said(format!("{full} is still {to}"))
            .meaning(format!("This notification was requested{by}. The key has not changed.")),
        (_, None) => said(format!("{full} was purged{by}"))
            .meaning("Data encrypted with this key can never be decrypted again."),
        (Some(PendingDeletion), Some(to @ (Enabled | Disabled | Deactivated))) => {
            said(format!("the deletion of {full} was cancelled{by}"))
                .meaning(format!("The key is now {to}."))
        }
        (Some(Destroyed), Some(to @ (Enabled | Disabled | Deactivated))) => {
            said(format!("{full} was restored{by}")).meaning(format!("The key is now {to}."))
        }
        (_, Some(Enabled)) => {
            said(format!("{full} was enabled{by}")).meaning("The key can be used again.")
        }
        (_, Some(Disabled)) => said(format!("{full} was disabled{by}"))
            .meaning("The key cannot be used until it is enabled again.")
            .command(format!("conclave key enable {short}"))
            .command(format!("conclave key impact {short}")),
        (_, Some(Deactivated)) => said(format!("{full} has expired"))
            .meaning("The key can still decrypt or verify, but can no longer encrypt or sign."),
        (_, Some(PendingDeletion)) => {
            let until = times.destroys_at_ms.map(|at| format!(" on {}", minute(at)));
            let until = until.unwrap_or_default();
            said(format!("the deletion of {full} was requested{by}"))
                .meaning(format!("The key cannot be used, and will be destroyed{until} unless the deletion is cancelled."))
                .command(format!("conclave key cancel-deletion {short}"))
                .command(format!("conclave key impact {short}"))
        }
        (_, Some(Destroyed)) => {
            let said = said(format!("{full} was destroyed{by}"));
            match times.restore_until_ms.filter(|until| *until > event.at_ms) {
                Some(until) => said
                    .meaning(format!("The key can be restored until {}.", minute(until)))
                    .command(format!("conclave key restore {short}")),
                // The key has been restored or purged since, and its restore window is unknown.
                None if deletion.is_none() => said,
                None => said.meaning("The key cannot be restored."),
            }
        }
    }
}

fn of_cluster(state: &State<'_>, event: &EventRecord, by: &str) -> EventDescription {
    let said =
        |headline: String| EventDescription::new(event.kind.topic().name(), event.at_ms, headline);
    match &event.kind {
        EventKind::ApprovalWaits { approval } => {
            let record = state.approval(*approval);
            let (headline, meaning) = record.as_ref().map_or_else(
                || ("a request needs your approval".to_owned(), String::new()),
                |record| waiting(state, event, record),
            );
            said(headline)
                .meaning(meaning)
                .command(format!("conclave approval show {approval}"))
                .command(format!("conclave approval approve {approval}"))
                .command(format!("conclave approval reject {approval}"))
                .fact("approval_id", approval.to_string())
                .fact("command", record.map(|record| record.name))
        }
        EventKind::Sealed => said(format!("the cluster was sealed{by}"))
            .meaning("No keys can be used until the custodians unseal the cluster.")
            .command("conclave operator unseal"),
        EventKind::Unsealed => said("custodians have unsealed the cluster".to_owned()),
        EventKind::AutoUnseal { enabled: true } => {
            said("custodians have enabled auto-unseal".to_owned())
                .meaning("Each node's host can now open the keys without custodians.")
                .command("conclave operator auto-unseal status")
        }
        EventKind::AutoUnseal { enabled: false } => said("auto-unseal was disabled".to_owned())
            .meaning("Custodians must unseal the nodes after a restart."),
        EventKind::AlarmRaised { alarm } => said(format!("alarm raised for {}", about(alarm)))
            .meaning("The cluster status shows the cause and the next step.")
            .command("conclave status")
            .fact("node", alarm.node)
            .fact("alarm", alarm.kind.clone()),
        EventKind::AlarmOver { alarm } => said(format!("alarm cleared for {}", about(alarm)))
            .fact("node", alarm.node)
            .fact("alarm", alarm.kind.clone()),
        EventKind::Rekey { epoch: None } => said(format!("a rekey was started{by}"))
            .meaning(
                "Custodians will be asked for their shares. Check who will receive the new shares.",
            )
            .command("conclave operator rekey status"),
        EventKind::Rekey { epoch: Some(epoch) } => {
            said(format!("only the shares of epoch {epoch} are valid now")).fact("epoch", *epoch)
        }
        EventKind::Recovery { goal, news } => recovery(event, *goal, *news, by),
        // Key events always carry a key id and are handled by `of_key`, so this is only a fallback.
        _ => said(event.kind.topic().name().to_owned()),
    }
}

fn recovery(
    event: &EventRecord,
    goal: RecoveryGoal,
    news: CustodianRecoveryStatus,
    by: &str,
) -> EventDescription {
    let said = |headline: &str, stage: &str| {
        let said = EventDescription::new(event.kind.topic().name(), event.at_ms, headline);
        said.fact("recovery_id", goal.id().to_string()).fact("stage", stage)
    };
    let what = match goal {
        RecoveryGoal::Admin { .. } => {
            "grant a principal the Administrator role for one hour".to_owned()
        }
        RecoveryGoal::Approval(id) => {
            format!("replace the missing approvals of request {id}")
        }
    };
    match news {
        CustodianRecoveryStatus::Begun { due_at_ms } => {
            said("custodians have started a recovery of authority", "begun")
                .meaning(format!(
                    "On {} the recovery will {what}, unless a Manager stops it.",
                    minute(due_at_ms)
                ))
                .command("conclave operator recover status")
                .command("conclave operator recover stop")
                .fact("due_at", time(due_at_ms))
        }
        CustodianRecoveryStatus::Stopped => {
            said(&format!("the recovery of authority was stopped{by}"), "stopped")
        }
        CustodianRecoveryStatus::Done => said("the recovery of authority has taken effect", "done")
            .meaning(format!("Its purpose was to {what}.")),
    }
}

fn waiting(state: &State<'_>, event: &EventRecord, record: &ApprovalRecord) -> (String, String) {
    let on = event.key.map(|id| format!(" for {}", KeyDisplayNames::of(state, event, id).full));
    let who = name_of(state, record.requested_by);
    let headline =
        format!("the {} request{} needs your approval", record.name, on.unwrap_or_default());
    let meaning = format!(
        "Requested by {who}. The request will expire on {} unless it is approved.",
        minute(record.expires_at_ms)
    );
    (headline, meaning)
}

/// Formats an alarm's subject and kind, for example `node 2: disk slow`.
fn about(alarm: &StandingAlarm) -> String {
    let what = alarm.kind.replace('_', " ");
    if alarm.node == 0 {
        format!("the cluster: {what}")
    } else {
        format!("node {}: {what}", alarm.node)
    }
}

/// The principal or subscription that a mail is for. The footer uses its name to explain how to change delivery.
pub(super) enum MailRecipient<'a> {
    Principal(&'a str),
    Subscription(&'a str),
}

/// Returns the subject line of a mail about these events.
pub(super) fn subject(cluster: &str, said: &[EventDescription]) -> String {
    let first = said.first().map_or_else(String::new, |said| capital(&said.headline));
    match said.len() {
        0 | 1 => format!("[conclave {cluster}] {first}"),
        more => format!("[conclave {cluster}] {first}, and {} more", more - 1),
    }
}

/// Returns the body of a mail about these events.
pub(super) fn mail(
    cluster: &str,
    console_url: Option<&str>,
    to: &MailRecipient<'_>,
    said: &[EventDescription],
    has_missed: bool,
) -> String {
    let mut text = String::new();
    if has_missed {
        text.push_str(&wrapped(
            "Some earlier notifications were dropped because they could not be delivered in time. See the audit log for the missed events:",
        ));
        text.push_str("\n    conclave audit list\n\n");
    }
    for said in said {
        text.push_str(&format!("{}\n", minute(said.at_ms)));
        text.push_str(&wrapped(&said.sentences()));
        if !said.details.is_empty() {
            text.push_str(&format!("\n{}", said.details));
        }
        if let Some((console, page)) = console_url.zip(said.page.as_ref()) {
            text.push_str(&format!("\n    {console}/{page}\n"));
        }
        if !said.commands.is_empty() {
            text.push('\n');
        }
        for command in &said.commands {
            text.push_str(&format!("    {command}\n"));
        }
        text.push('\n');
    }
    // The standard signature separator: mail clients dim the text after it and omit it from replies.
    text.push_str("-- \n");
    let (why, command) = match to {
        MailRecipient::Principal(name) => (
            "because of your roles in this cluster. An Administrator can change your address"
                .to_owned(),
            format!("principal update {name} --email ADDRESS"),
        ),
        MailRecipient::Subscription(name) => (
            format!("because of the subscription {name}. To unsubscribe"),
            format!("notify remove {name}"),
        ),
    };
    text.push_str(&wrapped(&format!("Conclave, cluster {cluster}. You received this mail {why}:")));
    text.push_str(&format!("    conclave {command}\n"));
    text
}

/// Wraps `text` at the mail line length, without breaking words.
fn wrapped(text: &str) -> String {
    wrapped_at(text, LINE)
}

/// Wraps `text`, prefixing the first line with `first` and the others with `rest`, which has the same width.
pub(super) fn prefixed(first: &str, rest: &str, text: &str) -> String {
    let lines = wrapped_at(text, LINE - first.len());
    let prefixes = std::iter::once(first).chain(std::iter::repeat(rest));
    prefixes.zip(lines.lines()).flat_map(|(prefix, line)| [prefix, line, "\n"]).collect()
}

fn wrapped_at(text: &str, width: usize) -> String {
    let (mut lines, mut length) = (String::new(), 0);
    for word in text.split_whitespace() {
        let with_word = length + usize::from(length > 0) + word.chars().count();
        if length > 0 && with_word > width {
            lines.push('\n');
            length = 0;
        }
        if length > 0 {
            lines.push(' ');
            length += 1;
        }
        lines.push_str(word);
        length += word.chars().count();
    }
    lines.push('\n');
    lines
}

fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

fn time(at_ms: u64) -> Option<String> {
    crate::time::rfc3339(at_ms)
}

pub(super) fn minute(at_ms: u64) -> String {
    shown("%Y-%m-%d %H:%M UTC", at_ms)
}

fn day(at_ms: u64) -> String {
    shown("%Y-%m-%d", at_ms)
}

fn shown(form: &str, at_ms: u64) -> String {
    let at = UtcTime::from_unix_ms(at_ms);
    at.map_or_else(|| "(date out of range)".to_owned(), |at| at.format(form))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(seq: u64, key: u128) -> EventRecord {
        EventRecord {
            seq,
            at_ms: seq,
            key: Some(KeyId(Uuid::from_u128(key))),
            instance: None,
            kind: EventKind::MaterialErased,
            ring: None,
            by: None,
            queued_at_ms: None,
        }
    }

    #[test]
    fn a_mail_tells_the_last_events_of_each_key_and_counts_the_others() {
        // Key 1 changes eight times, and key 2 once in between.
        let events: Vec<_> = (0..9).map(|seq| event(seq, if seq == 1 { 2 } else { 1 })).collect();
        let told: Vec<_> =
            selected(&events).into_iter().map(|(event, before)| (event.seq, before)).collect();
        assert_eq!(told, [(1, 0), (4, 3), (5, 0), (6, 0), (7, 0), (8, 0)]);
    }

    #[test]
    fn what_does_not_fit_into_a_mail_comes_with_the_next_one() {
        let events: Vec<_> = (0..1_200).map(|seq| event(seq, seq.into())).collect();
        let mut told = Vec::new();
        while told.len() < events.len() {
            let mail = selected(&events[told.len()..]);
            assert!(mail.len() <= MAX_EVENTS_PER_MAIL);
            told.extend(mail.into_iter().map(|(event, _)| event.seq));
        }
        assert_eq!(told, (0..1_200).collect::<Vec<_>>());
    }
}
