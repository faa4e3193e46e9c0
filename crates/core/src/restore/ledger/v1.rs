//! Ledgers of format 1, which release 54ea8e5 wrote. They list only the events that disabled or purged a key.

use super::LedgerError;
use super::line::{checked, with_checksum};
use crate::ids::KeyId;
use std::collections::BTreeMap;
use uuid::Uuid;

/// What happened to a key, according to a format 1 ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::restore) enum V1KeyOutcome {
    /// The key or one of its versions became unusable.
    Disabled,
    /// The key was purged, or its material erased.
    Purged,
}

/// One line of a format 1 ledger. A line with the nil key only states that nothing else happened until its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct V1LedgerEvent {
    pub(super) seq: u64,
    at_ms: u64,
    key: KeyId,
    fate: V1KeyOutcome,
}

impl V1LedgerEvent {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let [seq, at_ms, key, fate] = checked(text)?.split(' ').collect::<Vec<_>>()[..] else {
            return None;
        };
        let fate = match fate {
            "disabled" => V1KeyOutcome::Disabled,
            "gone" => V1KeyOutcome::Purged,
            _ => return None,
        };
        let key = KeyId(Uuid::parse_str(key).ok()?);
        Some(Self { seq: seq.parse().ok()?, at_ms: at_ms.parse().ok()?, key, fate })
    }
}

/// The events of all format 1 ledgers read so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::restore) struct V1LedgerEvents(Vec<V1LedgerEvent>);

impl V1LedgerEvents {
    /// Adds numbered lines, and returns their total size in bytes.
    pub(super) fn read<'a>(
        &mut self,
        lines: impl Iterator<Item = (usize, &'a str)>,
    ) -> Result<usize, LedgerError> {
        let mut bytes = 0;
        for (number, text) in lines {
            self.0.push(V1LedgerEvent::parse(text).ok_or(LedgerError::Damaged(number))?);
            bytes += text.len() + 1;
        }
        Ok(bytes)
    }

    pub(in crate::restore) fn until_ms(&self) -> Option<u64> {
        self.0.iter().map(|event| event.at_ms).max()
    }

    /// The most severe event for each key, from event number `from` on.
    pub(in crate::restore) fn fates(&self, from: u64) -> BTreeMap<KeyId, V1KeyOutcome> {
        let mut fates = BTreeMap::new();
        for event in self.0.iter().filter(|event| event.seq >= from) {
            let fate = fates.entry(event.key).or_insert(event.fate);
            *fate = event.fate.max(*fate);
        }
        fates
    }
}

/// The first line, without its newline.
pub(super) fn heading(cluster: Uuid) -> String {
    with_checksum(&format!("conclave-ledger-v1 {cluster}"))
}
