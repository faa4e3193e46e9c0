//! The dates with which a client limits the use of an object. They have no timers: the status follows from the time of a call.
//! None of them stops an export, because old data must stay readable.

use minicbor::{Decode, Encode};

use super::ObjectStatus;
use crate::machine::outcome::{KeyKindProblem, Refusal};

/// The last second of the year 9999. Clients use it for "never", and the API has no later time.
pub const LAST_DATE_MS: u64 = 253_402_300_799_000;

/// The dates of an object besides its activation, in cluster time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ObjectDates {
    /// When the object starts to decrypt.
    #[n(0)]
    pub process_from_ms: Option<u64>,
    /// When the object stops encrypting, although it stays active.
    #[n(1)]
    pub protect_until_ms: Option<u64>,
    /// When the object stops being active, as if it were revoked.
    #[n(2)]
    pub active_until_ms: Option<u64>,
}

/// Selects one of the [`ObjectDates`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum DateKind {
    /// The start of decryption.
    #[n(0)]
    ProcessStart,
    /// The end of encryption.
    #[n(1)]
    ProtectStop,
    /// The end of the active status.
    #[n(2)]
    Deactivation,
}

impl DateKind {
    /// The name of the date in KMIP.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ProcessStart => "Process Start Date",
            Self::ProtectStop => "Protect Stop Date",
            Self::Deactivation => "Deactivation Date",
        }
    }
}

impl ObjectDates {
    /// Returns `None` if no date is set, so that such an object keeps the encoding of earlier releases.
    pub fn if_any(self) -> Option<Self> {
        (self != Self::default()).then_some(self)
    }

    /// When the object stops encrypting, by either of its end dates.
    pub fn first_end_ms(self) -> Option<u64> {
        self.protect_until_ms.into_iter().chain(self.active_until_ms).min()
    }

    /// Whether one of the end dates has been reached.
    pub fn has_ended(self, now_ms: u64) -> bool {
        self.first_end_ms().is_some_and(|end_ms| end_ms <= now_ms)
    }

    /// Checks the order that KMIP prescribes, in the whole seconds that clients see.
    ///
    /// # Errors
    /// Two dates are out of order.
    pub fn check_order(self, active_from_ms: Option<u64>) -> Result<(), Refusal> {
        check_pair(active_from_ms, self.process_from_ms)?;
        check_pair(active_from_ms, self.active_until_ms)?;
        self.check_ends()
    }

    pub(super) fn check_ends(self) -> Result<(), Refusal> {
        check_pair(self.protect_until_ms, self.active_until_ms)
    }

    /// Whether the new value of a date allows a use that the present one forbids.
    pub(crate) fn is_widened_by(mut self, kind: DateKind, at_ms: u64) -> bool {
        self.date_mut(kind).is_some_and(|present_ms| match kind {
            DateKind::ProcessStart => at_ms < present_ms,
            DateKind::ProtectStop | DateKind::Deactivation => at_ms > present_ms,
        })
    }

    /// Returns the dates that are set.
    pub(crate) fn each(mut self) -> impl Iterator<Item = (DateKind, u64)> {
        let kinds = [DateKind::ProcessStart, DateKind::ProtectStop, DateKind::Deactivation];
        kinds.into_iter().filter_map(move |kind| self.date_mut(kind).map(|at_ms| (kind, at_ms)))
    }

    pub(crate) fn date_mut(&mut self, kind: DateKind) -> &mut Option<u64> {
        match kind {
            DateKind::ProcessStart => &mut self.process_from_ms,
            DateKind::ProtectStop => &mut self.protect_until_ms,
            DateKind::Deactivation => &mut self.active_until_ms,
        }
    }
}

impl ObjectStatus {
    /// The dates, none of which need be set.
    pub fn dates(&self) -> ObjectDates {
        self.dates.unwrap_or_default()
    }

    /// Whether the object is revoked, or has reached its Deactivation Date.
    pub fn is_deactivated(&self, now_ms: u64) -> bool {
        self.revoked.is_some()
            || self.dates().active_until_ms.is_some_and(|until_ms| until_ms <= now_ms)
    }

    /// Sets a date that has not been reached. Repeating the change is harmless.
    pub(crate) fn set_date(
        &mut self,
        kind: DateKind,
        at_ms: u64,
        now_ms: u64,
    ) -> Result<(), Refusal> {
        let mut dates = self.dates();
        let previous = dates.date_mut(kind).replace(at_ms);
        if previous == Some(at_ms) {
            return Ok(());
        }

        if self.is_deactivated(now_ms) || previous.is_some_and(|ms| ms <= now_ms) {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::ObjectDateFinal });
        }
        match kind {
            DateKind::ProcessStart => check_pair(self.active_from_ms, dates.process_from_ms)?,
            DateKind::ProtectStop => dates.check_ends()?,
            // Like a revocation, a deactivation can cut the other dates short.
            DateKind::Deactivation => {}
        }

        self.dates = Some(dates);
        Ok(())
    }

    /// Activates the object at a date, or else now. A Process Start Date that has passed does not prevent the latter.
    pub(crate) fn activate(&mut self, at_ms: Option<u64>, now_ms: u64) -> Result<(), Refusal> {
        ObjectDates { protect_until_ms: None, ..self.dates() }.check_order(at_ms)?;
        self.active_from_ms = Some(at_ms.unwrap_or(now_ms));
        Ok(())
    }

    /// Removes the end dates that have been reached.
    pub(crate) fn remove_past_ends(&mut self, now_ms: u64) {
        let mut dates = self.dates();
        dates.protect_until_ms.take_if(|until_ms| *until_ms <= now_ms);
        dates.active_until_ms.take_if(|until_ms| *until_ms <= now_ms);
        self.dates = dates.if_any();
    }
}

fn check_pair(first_ms: Option<u64>, second_ms: Option<u64>) -> Result<(), Refusal> {
    match first_ms.zip(second_ms) {
        Some((first_ms, second_ms)) if first_ms / 1_000 > second_ms / 1_000 => {
            Err(Refusal::KeyKind { problem: KeyKindProblem::ObjectDateOrder })
        }
        _ => Ok(()),
    }
}
