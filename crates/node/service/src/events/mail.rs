//! Selects the events for a mail, and lays it out.

use super::description::{EventDescription, capital, minute, say};
use crate::request::read_point::ViewAndTime;
use conclave_core::keys::history::{EventKind, EventRecord};
use conclave_core::state::State;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Maximum line length in a mail, so that terminals and quoted replies do not rewrap it.
const LINE: usize = 76;

/// Maximum number of events about one subject, such as a key, in one mail.
const MAX_EVENTS_PER_SUBJECT: usize = 5;

/// Maximum number of events in one mail.
const MAX_EVENTS_PER_MAIL: usize = 500;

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

/// Returns the subject by which events are grouped: an approval request, a recovery, a deadline or a key.
fn thing(event: &EventRecord) -> Option<Uuid> {
    match &event.kind {
        EventKind::ApprovalWaits { approval } | EventKind::ApprovalDecided { approval } => {
            Some(approval.0)
        }
        // No change of access may hide another, or an alarm.
        EventKind::AccessChanged { .. } => Some(Uuid::from_u64_pair(1, event.seq)),
        EventKind::Recovery { goal, .. } => Some(goal.id().0),
        EventKind::DeadlineNear { deadline } if event.key.is_none() => {
            Some(Uuid::from_u64_pair(0, deadline.fingerprint()))
        }
        _ => event.key.map(|key| key.0),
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

#[cfg(test)]
mod tests {
    use super::*;
    use conclave_core::ids::KeyId;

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
