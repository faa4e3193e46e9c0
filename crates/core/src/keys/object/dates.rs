//! The dates with which a client limits the use of an object. They have no timers: the status follows from the time of a call.
//! None of them stops an export, because old data must stay readable.

use minicbor::{Decode, Encode};

use super::ObjectStatus;
use crate::machine::outcome::{KeyKindProblem, Refusal};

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

        let is_final = self.is_deactivated(now_ms) || previous.is_some_and(|ms| ms <= now_ms);
        if is_final && previous != Some(at_ms) {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::ObjectDateFinal });
        }

        self.dates = Some(dates);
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
