//! Formats times, durations, key states and API messages for display.

use askama::filters::{Html, HtmlSafe};
use conclave_formats::advice::{Advice, Remedy, Step};
use conclave_formats::names::{escape_hidden_chars, qualified};
pub(crate) use conclave_formats::values::counted;
use conclave_formats::values::time::UtcTime;
use conclave_proto::v1::{ApprovalPolicy, Key, KeyState};
use prost_types::Timestamp;
use std::fmt;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

/// A timestamp rendered in UTC. A script in the page converts it to the user's time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HtmlTime(UtcTime);

impl HtmlTime {
    pub(crate) fn ms(at_ms: u64) -> Option<HtmlTime> {
        UtcTime::from_unix_ms(at_ms).map(HtmlTime)
    }

    /// Formats the time relative to `now_ms`, such as "in 3 days" or "2 hours ago".
    pub(crate) fn from(self, now_ms: u64) -> String {
        let now_s = i64::try_from(now_ms / 1_000).unwrap_or(i64::MAX);
        let far_s = self.0.unix().0.saturating_sub(now_s);
        let rough = rough(far_s.unsigned_abs());
        match far_s {
            60.. => format!("in {rough}"),
            ..=-60 => format!("{rough} ago"),
            _ => "now".to_owned(),
        }
    }

    pub(crate) fn day(self) -> String {
        self.0.format("%Y-%m-%d")
    }
}

impl fmt::Display for HtmlTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exact = self.0.format("%Y-%m-%dT%H:%M:%SZ");
        write!(f, r#"<time datetime="{exact}">{} UTC</time>"#, self.0.format("%Y-%m-%d %H:%M:%S"))
    }
}

/// Safe without escaping: the output is fixed markup and digits.
impl HtmlSafe for HtmlTime {}

pub(crate) fn time(at: Option<&Timestamp>) -> Option<HtmlTime> {
    UtcTime::from_unix(at?.seconds, at?.nanos).map(HtmlTime)
}

/// A description from the API, rendered as HTML with its timestamps shown in the user's time zone.
#[derive(Clone, Debug)]
pub(crate) struct HtmlDescription(String);

impl HtmlDescription {
    pub(crate) fn new(text: &str) -> HtmlDescription {
        HtmlDescription(sentence(text))
    }

    /// Like `new`, for text that must not become a sentence, such as a value or a command.
    pub(crate) fn verbatim(text: &str) -> HtmlDescription {
        HtmlDescription(conclave_formats::names::escape_hidden_chars(text))
    }
}

impl fmt::Display for HtmlDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, word) in self.0.split(' ').enumerate() {
            if at > 0 {
                f.write_str(" ")?;
            }
            let bare = word.trim_end_matches([',', '.', ';', ':']);
            match UtcTime::from_rfc3339(bare) {
                Some(instant) => write!(f, "{}{}", HtmlTime(instant), &word[bare.len()..])?,
                None => {
                    write!(f, "{}", askama::filters::escape(word, Html).map_err(|_| fmt::Error)?)?
                }
            }
        }
        Ok(())
    }
}

/// Safe without further escaping: `fmt` escapes every word.
impl HtmlSafe for HtmlDescription {}

/// Rounds a duration. A few days keep their hours, because a grace period of 72 hours must not read as 2 days.
fn rough(seconds: u64) -> String {
    let hours = (seconds + HOUR / 2) / HOUR;
    match (hours / 24, hours % 24) {
        _ if seconds < HOUR => counted(seconds.div_ceil(MINUTE), "minute"),
        (0, hours) => counted(hours, "hour"),
        (days @ 1..7, hours @ 1..) => {
            format!("{} {}", counted(days, "day"), counted(hours, "hour"))
        }
        _ => counted((hours + 12) / 24, "day"),
    }
}

/// Formats a configured duration exactly, such as "72 hours" or "30 days".
pub(crate) fn span(seconds: u64) -> String {
    match seconds {
        0 => "none".to_owned(),
        _ if seconds.is_multiple_of(DAY) && seconds > 3 * DAY => counted(seconds / DAY, "day"),
        _ if seconds.is_multiple_of(HOUR) => counted(seconds / HOUR, "hour"),
        _ if seconds.is_multiple_of(MINUTE) => counted(seconds / MINUTE, "minute"),
        _ => counted(seconds, "second"),
    }
}

/// A key state, with its label and explanation for display.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyStateLabel(pub(crate) KeyState);

impl KeyStateLabel {
    /// All key states that users can filter by.
    pub(crate) const ALL: [KeyStateLabel; 5] = [
        KeyStateLabel(KeyState::Enabled),
        KeyStateLabel(KeyState::Disabled),
        KeyStateLabel(KeyState::Deactivated),
        KeyStateLabel(KeyState::PendingDeletion),
        KeyStateLabel(KeyState::Destroyed),
    ];

    pub(crate) fn of(key: &Key) -> KeyStateLabel {
        KeyStateLabel(key.state())
    }

    /// Returns the state's identifier for URLs and CSS classes.
    pub(crate) fn code(self) -> &'static str {
        match self.0 {
            KeyState::Unspecified => "unknown",
            KeyState::Enabled => "enabled",
            KeyState::Disabled => "disabled",
            KeyState::Deactivated => "deactivated",
            KeyState::PendingDeletion => "pending",
            KeyState::Destroyed => "destroyed",
        }
    }

    pub(crate) fn meaning(self) -> &'static str {
        match self.0 {
            KeyState::Unspecified => "",
            KeyState::Enabled => "This key can be used.",
            KeyState::Disabled => "This key cannot be used until it is enabled.",
            KeyState::Deactivated => {
                "This key has expired. It can decrypt or verify, but not encrypt or sign."
            }
            KeyState::PendingDeletion => {
                "This key cannot be used. It will be destroyed at the end of its grace \
                 period unless the deletion is cancelled."
            }
            KeyState::Destroyed => {
                "This key has been destroyed. It cannot decrypt unless it is restored."
            }
        }
    }
}

impl fmt::Display for KeyStateLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            KeyState::Unspecified => "Unknown",
            KeyState::Enabled => "Enabled",
            KeyState::Disabled => "Disabled",
            KeyState::Deactivated => "Deactivated",
            KeyState::PendingDeletion => "Pending deletion",
            KeyState::Destroyed => "Destroyed",
        })
    }
}

/// Returns a key's display name: its first alias, or its id if it has none.
pub(crate) fn name_of(key: &Key) -> &str {
    key.aliases.first().unwrap_or(&key.id)
}

/// Returns a key's name with its instance, because other instances can have the same alias.
pub(crate) fn full_name_of(key: &Key) -> String {
    qualified::key(&key.instance, &key.aliases, &key.id)
}

/// Returns a key's description with its line breaks. Other hidden characters are escaped.
pub(crate) fn description_of(key: &Key) -> String {
    key.description.trim().lines().map(escape_hidden_chars).collect::<Vec<_>>().join("\n")
}

/// Returns the start of a key's description, for a row of a list.
pub(crate) fn summary_of(key: &Key) -> String {
    start_of(&key.description)
}

/// Returns the start of a text's first line.
pub(crate) fn start_of(text: &str) -> String {
    const CHARACTERS: usize = 240;
    let description = text.trim();
    let start: String = description.lines().take(1).flat_map(str::chars).take(CHARACTERS).collect();
    escape_hidden_chars(&start) + if start.len() < description.len() { "…" } else { "" }
}

/// Returns a key's labels as `name=value`.
pub(crate) fn labels_of(key: &Key) -> Vec<String> {
    key.labels.iter().map(|(name, value)| format!("{name}={value}")).collect()
}

/// Says what an approval policy covers, such as "deleting keys".
pub(crate) fn covered_by(policy: &ApprovalPolicy) -> String {
    match policy.preset.as_str() {
        "" => policy.actions.join(", "),
        "dual-control" => "giving access, destroying, and undoing a stop".to_owned(),
        "dual-delete" => "deleting keys".to_owned(),
        "dual-destructive" => "destroying or exporting keys and changing their settings".to_owned(),
        other => other.to_owned(),
    }
}

/// Says for how long a request under an approval policy stays open.
pub(crate) fn life_of(policy: &ApprovalPolicy) -> String {
    span(policy.life_s)
}

/// Lists the first few names, such as "default, shop and 3 more".
pub(crate) fn some_names(names: &[&str]) -> String {
    const SHOWN: usize = 5;
    match names.split_at_checked(SHOWN) {
        Some((shown, rest @ [_, ..])) => format!("{} and {} more", shown.join(", "), rest.len()),
        _ => names.join(", "),
    }
}

/// Encodes the fields that are not empty as a URL query.
pub(crate) fn query_string(fields: &[(&str, &str)]) -> String {
    let given = fields.iter().filter(|(_, value)| !value.is_empty());
    form_urlencoded::Serializer::new(String::new()).extend_pairs(given).finish()
}

/// Like [`query_string`], for one field.
pub(crate) fn query_string_of(name: &str, value: &str) -> String {
    query_string(&[(name, value)])
}

/// Writes advice for the console: a step that it offers by its page and button, and any other by its command.
pub(crate) fn in_words(advice: &Advice) -> String {
    let of_step = |step: &Step| {
        let place = match step.remedy {
            Remedy::EnableKey => "Enable on the key's page",
            Remedy::CancelDeletion => "Cancel deletion on the key's page",
            Remedy::RestoreKey => "Restore on the key's page",
            Remedy::RotateKey => "Rotate on the key's page",
            Remedy::DeleteKey => "Request deletion on the key's page",
            Remedy::GetKey | Remedy::GetImpact => "the key's page",
            Remedy::Status => "the page Cluster",
            Remedy::Approve => "the page Approvals",
            Remedy::Force => "the checkbox beside Request deletion on the key's page",
            Remedy::ApprovalReason => "the field Reason",
            Remedy::Instance => "the field Instance",
            Remedy::BindRole => "Grant a role on the page Access",
            Remedy::Scope => "the field Scope",
            Remedy::Until => "the field Expires",
            Remedy::Signature => "a passkey, or the command line",
            _ => return step.command_line(),
        };
        match &step.ask {
            Some(whom) => format!("ask {whom} to use {place}"),
            None => place.to_owned(),
        }
    };
    advice.in_terms(of_step).to_string()
}

/// Converts an API name to a readable label: `DisableKey` becomes "Disable key".
pub(crate) fn words(name: &str) -> String {
    let mut words = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !words.is_empty() {
            words.push(' ');
            words.extend(letter.to_lowercase());
        } else {
            words.push(letter);
        }
    }
    words
}

/// Capitalizes an API message and adds a full stop, since API messages have neither.
pub(crate) fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    let Some(first) = letters.next() else { return String::new() };
    let mut text: String = first.to_uppercase().chain(letters).collect();
    if !text.ends_with(['.', '!', '?']) {
        text.push('.');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_near_or_far() {
        const NOW: u64 = 1_800_000_000_000;
        for (seconds, expected) in [
            (0, "now"),
            (-59, "now"),
            (61, "in 2 minutes"),
            (3_600, "in 1 hour"),
            (-7_300, "2 hours ago"),
            (3 * 86_400, "in 3 days"),
            (3 * 86_400 - 5, "in 3 days"),
            (71 * 3_600, "in 2 days 23 hours"),
            (90 * 86_400 - 5, "in 90 days"),
            (-86_400, "1 day ago"),
        ] {
            let at = HtmlTime::ms(NOW.saturating_add_signed(seconds * 1_000)).unwrap();
            assert_eq!(at.from(NOW), expected);
        }
    }

    #[test]
    fn descriptions_are_escaped_and_show_local_times() {
        let text = "delete <b>, destroyed 2030-01-02T03:04:05.678Z at the earliest";
        let time = r#"<time datetime="2030-01-02T03:04:05Z">2030-01-02 03:04:05 UTC</time>"#;
        let expected = format!("Delete &#60;b&#62;, destroyed {time} at the earliest.");
        assert_eq!(HtmlDescription::new(text).to_string(), expected);
    }

    #[test]
    fn spans_are_as_people_set_them() {
        for (seconds, expected) in [
            (0, "none"),
            (30, "30 seconds"),
            (3_600, "1 hour"),
            (72 * 3_600, "72 hours"),
            (30 * 86_400, "30 days"),
            (90, "90 seconds"),
        ] {
            assert_eq!(span(seconds), expected);
        }
    }

    #[test]
    fn messages_of_the_api_become_sentences() {
        use conclave_formats::advice;

        for (text, expected) in [
            (advice![""], ""),
            (advice!["enable it: ", EnableKey], "Enable it: Enable on the key's page."),
            (advice!["unseal it: ", SubmitShare], "Unseal it: conclave operator unseal."),
            (advice!["Is it?"], "Is it?"),
        ] {
            assert_eq!(sentence(&in_words(&text)), expected);
        }
    }
}
