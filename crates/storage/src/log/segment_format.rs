//! Format of a Raft log segment: a header, then frames.
//!
//! Each frame starts on a block boundary, so writing a frame never touches the blocks of an earlier one. The file is
//! zero-filled after the last frame. Frame checksums use a per-segment key that clients do not know, so the contents of
//! an entry can never be mistaken for a frame.

use std::ops::Range;

use conclave_core::mutants::Mutant;

/// The disk's write unit. Frames start at multiples of this size.
pub(super) const BLOCK: usize = 4096;

const MAGIC: &[u8; 8] = b"CNCLRAFT";

/// The only segment format that this release writes and reads. The first [`HEADER_BYTES`] have the same layout in every
/// format.
pub(super) const FORMAT: u32 = 1;

const CHECK_BYTES: usize = 16;
const HEADER_BYTES: usize = 8 + 4 + 8 + 16 + CHECK_BYTES;
const FRAME_HEAD_BYTES: usize = 4 + CHECK_BYTES;

/// The key for a segment's frame checksums, derived from its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentChecksumKey([u8; 32]);

/// Why a log segment's header was rejected.
#[derive(Debug)]
pub(super) enum LogHeaderError {
    /// The checksum matches, but the header has a different format version.
    Format(u32),
    /// The header is corrupt or was never written.
    Broken,
}

/// Builds the header block of segment `number` and derives its checksum key. `salt` must be random.
pub(super) fn header(number: u64, salt: u128) -> (Vec<u8>, SegmentChecksumKey) {
    let mut bytes = Vec::with_capacity(BLOCK);
    bytes.extend_from_slice(MAGIC);
    bytes.extend_from_slice(&FORMAT.to_le_bytes());
    bytes.extend_from_slice(&number.to_le_bytes());
    bytes.extend_from_slice(&salt.to_le_bytes());
    let digest = digest_of(&bytes);
    bytes.extend_from_slice(&digest[..CHECK_BYTES]);
    bytes.resize(BLOCK, 0);
    (bytes, SegmentChecksumKey(digest))
}

/// Validates the header of segment `number`. Verifies the checksum first, so corruption is not taken for a new format.
pub(super) fn read_header(bytes: &[u8], number: u64) -> Result<SegmentChecksumKey, LogHeaderError> {
    let header = bytes.get(..HEADER_BYTES).ok_or(LogHeaderError::Broken)?;
    let (fields, check) = header.split_at(HEADER_BYTES - CHECK_BYTES);
    let digest = digest_of(fields);
    if digest[..CHECK_BYTES] != *check || !fields.starts_with(MAGIC) {
        return Err(LogHeaderError::Broken);
    }
    let format = u32::from_le_bytes(array(&fields[8..12]));
    if format != FORMAT {
        return Err(LogHeaderError::Format(format));
    }
    let is_this = fields[12..20] == number.to_le_bytes();
    if is_this { Ok(SegmentChecksumKey(digest)) } else { Err(LogHeaderError::Broken) }
}

fn digest_of(header: &[u8]) -> [u8; 32] {
    *blake3::Hasher::new_derive_key("conclave raft log segment v1")
        .update(header)
        .finalize()
        .as_bytes()
}

/// Resets `buffer` for a new frame, reserving space for the frame header. The caller appends the payload.
pub(super) fn begin(buffer: &mut Vec<u8>) {
    buffer.clear();
    buffer.resize(FRAME_HEAD_BYTES, 0);
}

/// Completes the frame in `buffer` for file offset `at`: fills in length and checksum, and pads the last block.
///
/// # Panics
/// If the payload exceeds 4 GiB, which is far beyond any entry size limit.
pub(super) fn finish(buffer: &mut Vec<u8>, at: u64, key: SegmentChecksumKey) {
    let payload = buffer.len() - FRAME_HEAD_BYTES;
    let length = u32::try_from(payload).expect("an entry is shorter than four gigabytes");
    let check = check(key, at, &buffer[FRAME_HEAD_BYTES..]);
    buffer[..4].copy_from_slice(&length.to_le_bytes());
    buffer[4..FRAME_HEAD_BYTES].copy_from_slice(&check);
    buffer.resize(buffer.len().next_multiple_of(BLOCK), 0);
}

fn check(key: SegmentChecksumKey, at: u64, payload: &[u8]) -> [u8; CHECK_BYTES] {
    let mut hasher = blake3::Hasher::new_keyed(&key.0);
    hasher.update(&at.to_le_bytes()).update(payload);
    array(&hasher.finalize().as_bytes()[..CHECK_BYTES])
}

/// The frames of a segment.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct ScannedFrames {
    /// Byte ranges of the frames' payloads, in order.
    pub(super) payloads: Vec<Range<usize>>,
    /// Offset at which the next frame would start.
    pub(super) end: usize,
    /// Classification of the bytes from `end` onwards.
    pub(super) rest: LogSegmentTail,
}

/// Classification of the bytes after a log segment's last valid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogSegmentTail {
    /// Only zeros, or the end of the file.
    Blank,
    /// A partial frame: a torn write, provided that nothing was written after it.
    Torn,
    /// Corruption: invalid data followed by a valid frame at this offset.
    Damaged(usize),
}

/// Scans a segment for the valid frames after its header.
pub(super) fn frames(bytes: &[u8], key: SegmentChecksumKey) -> ScannedFrames {
    let (mut payloads, mut end) = (Vec::new(), BLOCK);
    while let Some(payload) = frame_at(bytes, end, key) {
        end = payload.end.next_multiple_of(BLOCK);
        payloads.push(payload);
    }
    let left = bytes.get(end..).unwrap_or_default();
    let rest = match (end + BLOCK..bytes.len())
        .step_by(BLOCK)
        .find(|at| frame_at(bytes, *at, key).is_some())
    {
        Some(behind) => LogSegmentTail::Damaged(behind),
        None if is_blank(left) => LogSegmentTail::Blank,
        None => LogSegmentTail::Torn,
    };
    ScannedFrames { payloads, end, rest }
}

fn frame_at(bytes: &[u8], at: usize, key: SegmentChecksumKey) -> Option<Range<usize>> {
    let head = bytes.get(at..at + FRAME_HEAD_BYTES)?;
    let length = u32::from_le_bytes(array(&head[..4])) as usize;
    let payload = at + FRAME_HEAD_BYTES..(at + FRAME_HEAD_BYTES).checked_add(length)?;
    let content = bytes.get(payload.clone())?;
    let is_whole = check(key, at as u64, content) == head[4..] || Mutant::TornFrame.active();
    (length > 0 && is_whole).then_some(payload)
}

/// Returns whether `bytes` are all zero, as preallocated space is.
pub(super) fn is_blank(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}

fn array<const N: usize>(bytes: &[u8]) -> [u8; N] {
    bytes.try_into().expect("the caller has cut it to this length")
}
