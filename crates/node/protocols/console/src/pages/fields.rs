//! Parses the form fields for periods, times and labels.

use crate::error::PageError;
use conclave_formats::values::duration::{self, DurationError};
use conclave_formats::values::time::UtcTime;
use prost_types::Timestamp;
use std::collections::BTreeMap;

const DAY_S: u64 = 24 * 3_600;

/// Returns a period in seconds, or 0 for an empty field. `label` names the field in an error.
pub(super) fn period_s(label: &str, text: &str) -> Result<u64, PageError> {
    match duration::parse(text) {
        _ if text.is_empty() => Ok(0),
        Ok(period) => Ok(period.as_secs()),
        // The field's label names the unit.
        Err(DurationError::NoUnit(days)) => Ok(days.saturating_mul(DAY_S)),
        Err(error) => Err(PageError::field(&format!("{label}: {error}."))),
    }
}

/// The inverse of [`period_s`].
pub(super) fn period_text(every_s: u64) -> String {
    match every_s {
        0 => String::new(),
        _ if every_s.is_multiple_of(DAY_S) => (every_s / DAY_S).to_string(),
        _ => duration::format(every_s),
    }
}

/// Returns a time, or `None` for an empty field.
pub(super) fn time(label: &str, text: &str, now_ms: u64) -> Result<Option<Timestamp>, PageError> {
    let Some(now) = UtcTime::from_unix_ms(now_ms).filter(|_| !text.is_empty()) else {
        return Ok(None);
    };
    let time = UtcTime::parse(text, now);
    let (seconds, nanos) =
        time.map_err(|error| PageError::field(&format!("{label}: {error}.")))?.unix();
    Ok(Some(Timestamp { seconds, nanos }))
}

/// Parses the last day, minute or second of a range, and returns the first instant after it.
pub(super) fn end_of_range(
    label: &str,
    text: &str,
    now_ms: u64,
) -> Result<Option<Timestamp>, PageError> {
    // An offset has a colon too, but follows a sign.
    let clock = text.split_once(':').map(|(_, rest)| rest.split(['+', '-']).next().unwrap_or(rest));
    let unit_s = match clock {
        None => DAY_S.cast_signed(),
        Some(rest) if !rest.contains(':') => 60,
        Some(_) => 1,
    };

    Ok(time(label, text, now_ms)?.map(|last| {
        let length_s = if last.seconds % unit_s == 0 { unit_s } else { 1 };
        Timestamp { seconds: last.seconds + length_s, nanos: 0 }
    }))
}

/// Parses one `name=value` per line.
pub(super) fn labels(text: &str) -> Result<BTreeMap<String, String>, PageError> {
    let mut labels = BTreeMap::new();
    for line in text.lines().filter(|line| !line.trim().is_empty()) {
        let invalid = |why: &str| PageError::field(&format!("The label \"{line}\" {why}."));
        let (name, value) =
            line.split_once('=').ok_or_else(|| invalid("is not written as name=value"))?;
        if labels.insert(name.trim().to_owned(), value.trim().to_owned()).is_some() {
            return Err(invalid("repeats a name"));
        }
    }
    Ok(labels)
}
