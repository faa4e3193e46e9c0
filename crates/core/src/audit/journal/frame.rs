//! Data-plane audit record encoding: length, fixed fields, optional fields, reason, chain hash. Little endian.

use super::optional_fields::{self, OptionalAuditFields};
use super::{AuditOutcome, DataPlaneRecord, HashChainPosition, LINK_BYTES, Operation, link};
use crate::audit::model::REMOVED;
use crate::ids::{KeyId, PrincipalId, RequestId};
use std::ops::Range;
use uuid::Uuid;

/// The size of the length prefix, in bytes.
const LENGTH_BYTES: usize = 2;
/// The size of the fixed fields, in bytes.
const FIELDS_BYTES: usize = 86;
/// The maximum size of a reason; longer ones are truncated. Conclave's reason codes are under half of this.
const MAX_REASON_BYTES: usize = 64;

/// The end of the fields that a placeholder keeps: length, sequence number and time. It keeps the chain hash too.
const KEPT_END: usize = LENGTH_BYTES + 16;
/// The offset of the operation's number.
const OPERATION_AT: usize = LENGTH_BYTES + 36;
/// The operation number that marks a placeholder.
const REMOVED_OPERATION: u8 = 0xff;
/// Where a placeholder has its checksum, in place of the principal.
const CHECKSUM: Range<usize> = OPERATION_AT + 2..OPERATION_AT + 18;

/// The maximum number of bytes between the length prefix and the chain hash.
const MAX_BODY_BYTES: usize = FIELDS_BYTES + optional_fields::MAX_OPTIONAL_BYTES + MAX_REASON_BYTES;

/// The size of a record without a reason and without optional fields, in bytes.
pub const MIN_JOURNAL_FRAME_BYTES: usize = LENGTH_BYTES + FIELDS_BYTES + LINK_BYTES;
/// The maximum size of a record, in bytes.
pub const MAX_JOURNAL_FRAME_BYTES: usize = LENGTH_BYTES + MAX_BODY_BYTES + LINK_BYTES;

/// A decoded data-plane audit record with its position in the hash chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DecodedDataAuditRecord {
    /// Number of the record in its chain, from 0.
    pub seq: u64,
    /// The recorded operation.
    pub recorded: DataPlaneRecord,
    /// The record's chain hash.
    pub link: [u8; LINK_BYTES],
    /// The size of the record in the file, in bytes.
    pub bytes: usize,
    /// Whether this is the placeholder of a removed record, in which only the time is set.
    pub is_removed: bool,
}

impl DecodedDataAuditRecord {
    /// The action by which searches select the record.
    pub fn action(&self) -> &str {
        if self.is_removed { REMOVED } else { self.recorded.names().0 }
    }
}

/// An error in decoding a data-plane audit record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JournalFrameError {
    /// The input ends in the middle of the record.
    #[error("the file ends in the middle of a record")]
    Short,
    /// The length prefix is out of range.
    #[error("a record has an invalid length")]
    Length,
    /// The chain hash does not match the record and the previous chain hash.
    #[error("a record does not match the hash chain")]
    Link,
    /// A field has a value that this release does not know.
    #[error("a record has an unknown field")]
    Field,
}

/// Appends a record to `chained`, which must end with the previous chain hash, and advances `position`. Does not
/// allocate if the caller reuses a buffer with spare capacity.
pub fn append_frame(
    chained: &mut Vec<u8>,
    position: &mut HashChainPosition,
    recorded: &DataPlaneRecord,
) {
    let before = chained.len() - LINK_BYTES;
    let reason = recorded.reason.as_deref().unwrap_or_default().as_bytes();
    let reason = &reason[..reason.len().min(MAX_REASON_BYTES)];
    let uuid = |id: Option<Uuid>| *id.unwrap_or_default().as_bytes();
    let length_at = chained.len();
    chained.extend_from_slice(&[0; LENGTH_BYTES]);
    for number in [position.next_seq, recorded.at_ms, recorded.index, recorded.bytes] {
        chained.extend_from_slice(&number.to_le_bytes());
    }
    chained.extend_from_slice(&recorded.version.unwrap_or_default().to_le_bytes());
    chained.push(recorded.operation as u8);
    let verdict_at = chained.len();
    chained.push(verdict_number(recorded.verdict));
    chained.extend_from_slice(recorded.principal.bytes());
    chained.extend_from_slice(&uuid(recorded.key.map(|key| key.0)));
    chained.extend_from_slice(&uuid(recorded.request.map(|request| request.0)));
    let [more_flags, flags] = recorded.details.append(chained);
    chained[length_at + OPERATION_AT] |= more_flags;
    chained[verdict_at] |= flags;
    chained.extend_from_slice(reason);
    // The length is at most `MAX_BODY_BYTES`, so it fits in a `u16`.
    let length = (chained.len() - length_at - LENGTH_BYTES) as u16;
    chained[length_at..][..LENGTH_BYTES].copy_from_slice(&length.to_le_bytes());
    let head = link(&chained[before..]);
    chained.extend_from_slice(&head);
    *position = HashChainPosition { next_seq: position.next_seq + 1, head };
}

/// Decodes a record and verifies its chain hash. `chained` must start with the previous chain hash, followed by the record.
///
/// # Errors
/// The record is truncated, corrupt or has an unknown field.
pub fn read_frame(chained: &[u8]) -> Result<DecodedDataAuditRecord, JournalFrameError> {
    let (covered, stored) = cut(chained.get(LINK_BYTES..).ok_or(JournalFrameError::Short)?)?;
    let is_intact = match covered[OPERATION_AT] {
        REMOVED_OPERATION => {
            let mut expected = chained[..LINK_BYTES + covered.len() + LINK_BYTES].to_vec();
            empty_frame(&mut expected);
            chained.starts_with(&expected)
        }
        _ => link(&chained[..LINK_BYTES + covered.len()]) == *stored,
    };
    if is_intact { frame(covered, stored) } else { Err(JournalFrameError::Link) }
}

/// Turns a record into its placeholder, which has the same size so that readers' positions stay valid. `chained` is the
/// previous chain hash followed by exactly one record. The checksum only detects corruption; see
/// [`crate::audit::removal`] for tampering.
pub fn empty_frame(chained: &mut [u8]) {
    let end = chained.len() - LINK_BYTES;
    chained[LINK_BYTES + KEPT_END..end].fill(0);
    chained[LINK_BYTES + OPERATION_AT] = REMOVED_OPERATION;
    let checksum = link(chained);
    chained[LINK_BYTES..][CHECKSUM].copy_from_slice(&checksum[..CHECKSUM.len()]);
}

/// Decodes a record without verifying its chain hash, for searching data that this node wrote or has verified.
///
/// # Errors
/// The record is truncated or malformed.
pub fn parse_frame(bytes: &[u8]) -> Result<DecodedDataAuditRecord, JournalFrameError> {
    cut(bytes).and_then(|(covered, stored)| frame(covered, stored))
}

/// Splits the first record in `bytes` into its contents and its chain hash.
fn cut(bytes: &[u8]) -> Result<(&[u8], &[u8; LINK_BYTES]), JournalFrameError> {
    let length = bytes.first_chunk().map(|length| u16::from_le_bytes(*length));
    let length = usize::from(length.ok_or(JournalFrameError::Short)?);
    if !(FIELDS_BYTES..=MAX_BODY_BYTES).contains(&length) {
        return Err(JournalFrameError::Length);
    }
    let frame = bytes.get(..LENGTH_BYTES + length + LINK_BYTES).ok_or(JournalFrameError::Short)?;
    frame.split_last_chunk().ok_or(JournalFrameError::Short)
}

fn frame(
    covered: &[u8],
    stored: &[u8; LINK_BYTES],
) -> Result<DecodedDataAuditRecord, JournalFrameError> {
    let is_removed = covered[OPERATION_AT] == REMOVED_OPERATION;
    let decode = if is_removed { placeholder_fields } else { fields };
    let (seq, recorded) = decode(&covered[LENGTH_BYTES..])
        .filter(|(seq, _)| crate::codec::is_counter(*seq))
        .ok_or(JournalFrameError::Field)?;
    let bytes = covered.len() + LINK_BYTES;
    Ok(DecodedDataAuditRecord { seq, recorded, link: *stored, bytes, is_removed })
}

fn placeholder_fields(mut rest: &[u8]) -> Option<(u64, DataPlaneRecord)> {
    let (seq, at_ms) = (number(&mut rest)?, number(&mut rest)?);
    Some((seq, DataPlaneRecord::of_copy(Operation::Call, at_ms, 0, 0)))
}

fn fields(mut rest: &[u8]) -> Option<(u64, DataPlaneRecord)> {
    let seq = number(&mut rest)?;
    let at_ms = number(&mut rest)?;
    let index = number(&mut rest)?;
    let bytes = number(&mut rest)?;
    let version = u32::from_le_bytes(take(&mut rest)?);
    let [operation, verdict] = take(&mut rest)?;
    let flags = [operation & optional_fields::CLIENT_OPERATION, verdict & optional_fields::FLAGS];
    let (operation, verdict) = (operation & !flags[0], verdict & !flags[1]);
    let principal = PrincipalId(Uuid::from_bytes(take(&mut rest)?));
    let key = id(&mut rest)?;
    let request = id(&mut rest)?;
    let details = OptionalAuditFields::read(flags, &mut rest)?;
    let reason = str::from_utf8(rest).ok()?;
    let recorded = DataPlaneRecord {
        at_ms,
        index,
        principal,
        operation: Operation::ALL.into_iter().find(|it| *it as u8 == operation)?,
        key: key.map(KeyId),
        version: (version != 0).then_some(version),
        verdict: AuditOutcome::ALL.into_iter().find(|it| verdict_number(*it) == verdict)?,
        reason: (!reason.is_empty()).then(|| reason.to_owned().into()),
        request: request.map(RequestId),
        bytes,
        details,
    };
    Some((seq, recorded))
}

fn number(rest: &mut &[u8]) -> Option<u64> {
    take(rest).map(u64::from_le_bytes)
}

/// Reads an optional id. All zeros means `None`, since real ids are never nil.
fn id(rest: &mut &[u8]) -> Option<Option<Uuid>> {
    let id = Uuid::from_bytes(take(rest)?);
    Some((!id.is_nil()).then_some(id))
}

pub(super) fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
    let (taken, left) = rest.split_first_chunk()?;
    *rest = left;
    Some(*taken)
}

/// The verdict's number in the file format. Existing numbers must never change.
const fn verdict_number(verdict: AuditOutcome) -> u8 {
    match verdict {
        AuditOutcome::Ok => 1,
        AuditOutcome::Refused => 2,
        AuditOutcome::Failed => 3,
    }
}
