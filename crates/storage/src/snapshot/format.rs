//! Encodes and parses snapshot frames.

use conclave_core::state::record_store::Table;

/// First bytes of every snapshot.
pub(super) const MAGIC: &[u8; 8] = b"CNCLSNAP";

/// The format that this release writes, and the newest that it reads.
pub(super) const VERSION: u32 = 2;

/// Size of the header: magic and version.
pub(super) const HEADER_BYTES: usize = 12;

/// Size of a frame header: the payload's length and CRC.
pub(super) const FRAME_HEAD_BYTES: usize = 8;

const APPLIED: u8 = 1;
const EXTRA: u8 = 2;
const RECORD: u8 = 3;
const TRAILER: u8 = 4;

/// One item of a snapshot: a metadata record or a state machine record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotItem {
    /// A metadata record about the applied state, such as the applied log id or the membership.
    Applied {
        /// The record's name.
        name: String,
        /// The record's value.
        value: Vec<u8>,
    },
    /// Metadata about the snapshot, added by its creator. Not part of the state.
    Extra {
        /// The record's name.
        name: String,
        /// The record's value.
        value: Vec<u8>,
    },
    /// A record of the state machine.
    Record {
        /// The table that holds the record.
        table: Table,
        /// The record's key.
        key: Vec<u8>,
        /// The record's value.
        value: Vec<u8>,
    },
}

/// The decoded payload of a snapshot frame.
pub(super) enum SnapshotFramePayload {
    Item(SnapshotItem),
    Trailer { records: u64, digest: [u8; 32] },
}

/// Returns the encoded snapshot header.
pub(crate) fn header() -> [u8; HEADER_BYTES] {
    let mut header = [0; HEADER_BYTES];
    header[..8].copy_from_slice(MAGIC);
    header[8..].copy_from_slice(&VERSION.to_le_bytes());
    header
}

/// Encodes an item as a frame payload. Names are shorter than 64 KiB and keys shorter than 4 GiB, or they could not
/// have been stored. The caller rejects payloads above the frame size limit.
pub(crate) fn item_payload(item: &SnapshotItem) -> Vec<u8> {
    let named = |kind: u8, name: &str, value: &[u8]| {
        let length = u16::try_from(name.len()).expect("names are constants of the caller");
        [&[kind], &length.to_le_bytes()[..], name.as_bytes(), value].concat()
    };
    match item {
        SnapshotItem::Applied { name, value } => named(APPLIED, name, value),
        SnapshotItem::Extra { name, value } => named(EXTRA, name, value),
        SnapshotItem::Record { table, key, value } => {
            let length = u32::try_from(key.len()).expect("redb bounds a key far below 4 GiB");
            [&[RECORD, table.number()], &length.to_le_bytes()[..], key, value].concat()
        }
    }
}

/// The payload of the trailer.
pub(crate) fn trailer_payload(records: u64, digest: &[u8; 32]) -> Vec<u8> {
    [&[TRAILER], &records.to_le_bytes()[..], digest].concat()
}

/// Appends a frame around the payload.
pub(crate) fn put_frame(out: &mut Vec<u8>, payload: &[u8]) {
    let length = u32::try_from(payload.len()).expect("the caller keeps to MAX_FRAME_BYTES");
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(&crc32fast::hash(payload).to_le_bytes());
    out.extend_from_slice(payload);
}

/// Decodes a frame payload. The error describes why it is malformed.
pub(super) fn parse(payload: &[u8]) -> Result<SnapshotFramePayload, &'static str> {
    let (kind, rest) = payload.split_first().ok_or("an empty frame")?;
    match *kind {
        APPLIED => named(rest).map(|(name, value)| SnapshotItem::Applied { name, value }),
        EXTRA => named(rest).map(|(name, value)| SnapshotItem::Extra { name, value }),
        RECORD => record(rest),
        TRAILER => return trailer(rest),
        _ => Err("a frame of unknown kind"),
    }
    .map(SnapshotFramePayload::Item)
}

fn named(rest: &[u8]) -> Result<(String, Vec<u8>), &'static str> {
    let short = "a frame that is too short for its name";
    let (length, rest) = rest.split_first_chunk::<2>().ok_or(short)?;
    let (name, value) =
        rest.split_at_checked(usize::from(u16::from_le_bytes(*length))).ok_or(short)?;
    let name = str::from_utf8(name).map_err(|_| "a name that is not UTF-8")?;
    Ok((name.to_owned(), value.to_vec()))
}

fn record(rest: &[u8]) -> Result<SnapshotItem, &'static str> {
    let short = "a frame that is too short for its key";
    let (table, rest) = rest.split_first().ok_or(short)?;
    let table = Table::from_number(*table).ok_or("a record of an unknown table")?;
    let (length, rest) = rest.split_first_chunk::<4>().ok_or(short)?;
    let length = usize::try_from(u32::from_le_bytes(*length)).map_err(|_| short)?;
    let (key, value) = rest.split_at_checked(length).ok_or(short)?;
    Ok(SnapshotItem::Record { table, key: key.to_vec(), value: value.to_vec() })
}

fn trailer(rest: &[u8]) -> Result<SnapshotFramePayload, &'static str> {
    let wrong = "a trailer of the wrong length";
    let (records, digest) = rest.split_first_chunk::<8>().ok_or(wrong)?;
    let digest = digest.try_into().map_err(|_| wrong)?;
    Ok(SnapshotFramePayload::Trailer { records: u64::from_le_bytes(*records), digest })
}
