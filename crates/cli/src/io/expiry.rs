//! Parses `--expires`, which every command takes as a time or as a duration from now.

use std::time::Duration;

use conclave_formats::values::duration::{self, DurationError};
use prost_types::Timestamp;

use super::output;
use super::value_formats::{counted, parse_duration, parse_time};

/// The longest validity of a certificate.
pub(crate) const MAX_CERTIFICATE_DAYS: u32 = 3_650;
const DAY_S: u64 = 86_400;

/// How long a credential is valid, counted from its creation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lifetime {
    pub(crate) duration: Duration,
    /// Whether the user gave a time, so that the same command line yields a shorter duration later.
    is_until_time: bool,
}

impl Lifetime {
    pub(crate) fn as_secs(self) -> u64 {
        self.duration.as_secs()
    }

    /// Whether an earlier run of the same command line can have asked for `earlier_ms`.
    pub(crate) fn repeats(self, earlier_ms: u64) -> bool {
        let earlier = Duration::from_millis(earlier_ms);
        earlier == self.duration || (self.is_until_time && earlier > self.duration)
    }
}

/// Whether `text` is meant as a time rather than as a duration. `7d ago` and eight digits are times.
pub(crate) fn is_time(text: &str) -> bool {
    matches!(
        duration::parse(text),
        Err(DurationError::NoUnit(10_000_000..)
            | DurationError::Negative
            | DurationError::Syntax
            | DurationError::Comma)
    )
}

/// Parses the option for a call that takes a time.
pub(crate) fn parse_end(text: &str) -> Result<Timestamp, String> {
    match parse_time(text) {
        Err(_) if !is_time(text) => {
            let ahead_s = i64::try_from(parse_duration(text)?.as_secs()).unwrap_or(i64::MAX);
            let seconds = jiff::Timestamp::now().as_second().saturating_add(ahead_s);
            Ok(Timestamp { seconds, nanos: 0 })
        }
        time => time,
    }
}

/// Parses the option for a call that takes a duration.
pub(crate) fn parse_lifetime(text: &str) -> Result<Lifetime, String> {
    if !is_time(text) {
        return Ok(Lifetime { duration: parse_duration(text)?, is_until_time: false });
    }

    let now_s = jiff::Timestamp::now().as_second();
    let end =
        parse_time(text).map_err(|error| format!("{error}; or give a duration, such as 30d"))?;
    let left_s = u64::try_from(end.seconds - now_s).ok().filter(|seconds| *seconds > 0);
    let left_s =
        left_s.ok_or("this time has passed; give a later one, or a duration such as 30d")?;
    Ok(Lifetime { duration: Duration::from_secs(left_s), is_until_time: true })
}

/// Parses the option for a certificate, which is valid for whole days. A plain number counts days.
pub(crate) fn parse_days(text: &str) -> Result<u32, String> {
    let seconds = match text.parse::<u32>() {
        Ok(days) => u64::from(days) * DAY_S,
        Err(_) => parse_lifetime(text)?.as_secs(),
    };

    let days = u32::try_from(seconds / DAY_S).unwrap_or(u32::MAX);
    if !(1..=MAX_CERTIFICATE_DAYS).contains(&days) {
        return Err(format!("a certificate must be valid for 1 to {MAX_CERTIFICATE_DAYS} days"));
    }
    if !seconds.is_multiple_of(DAY_S) {
        let validity = counted(u64::from(days), "day");
        output::note(&format!("note: the validity was rounded down to {validity}"));
    }
    Ok(days)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_certificate_lasts_whole_days() {
        for text in ["20", "20d", "20 days", "in 20d", "490h"] {
            assert_eq!(parse_days(text), Ok(20), "{text}");
        }
        for text in ["0", "12h", "3651", "3651d", "2020-01-01", "soon"] {
            assert!(parse_days(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_lifetime_needs_a_unit_or_a_future_time() {
        for text in ["30", "0s", "2020-01-01", "1d ago", ""] {
            assert!(parse_lifetime(text).is_err(), "{text}");
        }
    }
}
