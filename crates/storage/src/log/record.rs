//! Encodes log operations as records within a frame, and replays those records at startup.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::retained_entries::{EntryLocation, after};
use super::shared_state::{LogOperation, NamedMetaChanges, RecoveredLog};

/// Record type tags as stored on disk.
const ENTRIES: u8 = 1;
const MARK: u8 = 2;
const NO_MARK: u8 = 3;
const TRUNCATE: u8 = 4;
const PURGE: u8 = 5;
const CLOSED: u8 = 6;

/// The current metadata records (`marks`) and purged index. Every segment starts with a copy of them, so that earlier
/// segments can be deleted.
#[derive(Debug, Default)]
pub(super) struct LogMetadata {
    pub(super) marks: BTreeMap<String, Vec<u8>>,
    pub(super) purged: Option<u64>,
}

impl LogMetadata {
    /// Encodes the purged index and all metadata records into `frame`.
    pub(super) fn put(&self, frame: &mut Vec<u8>) {
        if let Some(last) = self.purged {
            put_purge(frame, last);
        }
        for (name, value) in &self.marks {
            put_change(frame, name, Some(value));
        }
    }

    /// Encodes an operation into `frame` and applies it to `self`. Calls `placed` with each entry and its offset.
    pub(super) fn put_operation(
        &mut self,
        frame: &mut Vec<u8>,
        operation: &LogOperation,
        mut placed: impl FnMut(&[u8], usize),
    ) {
        match operation {
            LogOperation::Append { entries, .. } => {
                let Some((first, _)) = entries.first() else { return };
                frame.push(ENTRIES);
                put_number(frame, *first);
                put_number(frame, entries.len() as u64);
                for (_, bytes) in entries {
                    put_bytes(frame, bytes);
                    placed(bytes, frame.len() - bytes.len());
                }
            }
            LogOperation::Meta { changes, .. } => self.change(frame, changes),
            LogOperation::Truncate { last, .. } => {
                frame.push(TRUNCATE);
                put_number(frame, after(*last));
            }
            LogOperation::Purge { last, changes, .. } => {
                self.purged = self.purged.max(Some(*last));
                put_purge(frame, *last);
                self.change(frame, changes);
            }
            // A frame cannot be empty, so this removes a mark that never exists.
            LogOperation::Rotate { .. } => put_change(frame, "#", None),
            // Marks a clean shutdown, so that a damaged frame before this one is not mistaken for a torn write.
            LogOperation::Close { .. } => frame.push(CLOSED),
        }
    }

    fn change(&mut self, frame: &mut Vec<u8>, changes: &NamedMetaChanges) {
        for (name, value) in changes {
            put_change(frame, name, value.as_deref());
            match value {
                Some(value) => self.marks.insert(name.clone(), value.clone()),
                None => self.marks.remove(name),
            };
        }
    }
}

fn put_change(frame: &mut Vec<u8>, name: &str, value: Option<&[u8]>) {
    frame.push(if value.is_some() { MARK } else { NO_MARK });
    put_bytes(frame, name.as_bytes());
    if let Some(value) = value {
        put_bytes(frame, value);
    }
}

fn put_purge(frame: &mut Vec<u8>, last: u64) {
    frame.push(PURGE);
    put_number(frame, last);
}

fn put_number(frame: &mut Vec<u8>, number: u64) {
    frame.extend_from_slice(&number.to_le_bytes());
}

fn put_bytes(frame: &mut Vec<u8>, bytes: &[u8]) {
    put_number(frame, bytes.len() as u64);
    frame.extend_from_slice(bytes);
}

impl RecoveredLog {
    /// Applies the records of a frame whose payload starts at offset `at` of `segment`. Returns the highest entry index
    /// in the frame, if any; the outer `None` means that the frame cannot be decoded.
    pub(super) fn replay(&mut self, frame: &[u8], segment: u64, at: usize) -> Option<Option<u64>> {
        let (mut rest, mut newest) = (FrameCursor(frame), None);
        while !rest.0.is_empty() {
            match rest.take(1)?[0] {
                ENTRIES => {
                    let (first, count) = (rest.number()?, rest.number()?);
                    for index in first..first.checked_add(count)? {
                        let bytes = rest.bytes()?;
                        let begins = at + frame.len() - rest.0.len() - bytes.len();
                        let place = EntryLocation::of(bytes, segment, begins as u64);
                        self.entries.insert(index, Arc::from(bytes), Some(place));
                        newest = newest.max(Some(index));
                    }
                }
                MARK => {
                    let name = rest.name()?;
                    self.meta.insert(name, rest.bytes()?.to_vec());
                }
                NO_MARK => drop(self.meta.remove(&rest.name()?)),
                TRUNCATE => self.entries.truncate(rest.number()?),
                PURGE => {
                    let last = rest.number()?;
                    self.entries.purge(last);
                    self.purged = self.purged.max(Some(last));
                }
                CLOSED => {}
                _ => return None,
            }
        }
        Some(newest)
    }
}

/// A cursor over the unread bytes of a frame.
struct FrameCursor<'a>(&'a [u8]);

impl<'a> FrameCursor<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn number(&mut self) -> Option<u64> {
        Some(u64::from_le_bytes(self.take(8)?.try_into().ok()?))
    }

    fn bytes(&mut self) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number()?).ok()?;
        self.take(length)
    }

    fn name(&mut self) -> Option<String> {
        String::from_utf8(self.bytes()?.to_vec()).ok()
    }
}
