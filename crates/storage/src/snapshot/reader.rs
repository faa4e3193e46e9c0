//! Reading and verifying the bytes of a snapshot.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use redb::{BackendError, StorageBackend};

use super::SnapshotError;
use super::format::{self, SnapshotFramePayload, SnapshotItem};
use crate::limits::{MAX_FRAME_BYTES, SNAPSHOT_CHUNK_BYTES};
use crate::tables::{file_key, file_number};

/// An iterator that reads and verifies a snapshot's items in order. The snapshot is only known to be complete and
/// intact once iteration finishes without an error, so callers must do nothing irreversible before then.
pub struct SnapshotReader {
    source: SnapshotFileReader,
    hasher: blake3::Hasher,
    records: u64,
    last: Option<SnapshotItemSortKey>,
    ended: bool,
    digest: Option<[u8; 32]>,
}

impl SnapshotReader {
    /// Reads a snapshot embedded in the byte range `at` of another file. `name` is used in error messages.
    pub fn inside(name: &str, file: Arc<File>, at: Range<u64>) -> Result<Self, SnapshotError> {
        Self::new(name, Arc::new(FileSlice { file, at }))
    }

    /// Returns the verified BLAKE3 digest of the snapshot's contents, once iteration has finished without an error.
    pub fn digest(&self) -> Option<[u8; 32]> {
        self.digest
    }

    pub(super) fn new(name: &str, file: Arc<dyn StorageBackend>) -> Result<Self, SnapshotError> {
        let length = file.len().map_err(SnapshotError::file(name))?;
        let source = SnapshotFileReader {
            name: name.to_owned(),
            file,
            length,
            offset: 0,
            buffer: Vec::new(),
            used: 0,
        };
        let hasher = blake3::Hasher::new();
        let mut reader =
            Self { source, hasher, records: 0, last: None, ended: false, digest: None };
        reader.header()?;
        Ok(reader)
    }

    fn header(&mut self) -> Result<(), SnapshotError> {
        let header = self.source.take(format::HEADER_BYTES)?;
        let (magic, version) = header.split_at(format::MAGIC.len());
        if magic != format::MAGIC {
            return Err(self.source.damaged("the file has no valid snapshot header"));
        }
        let found = u32::from_le_bytes(version.try_into().expect("the header has 4 bytes left"));
        if found > format::VERSION {
            let file = self.source.name.clone();
            return Err(SnapshotError::NewerFormat { file, found, known: format::VERSION });
        }
        self.hasher.update(&header);
        Ok(())
    }

    fn next_item(&mut self) -> Result<Option<SnapshotItem>, SnapshotError> {
        let head = self.source.take(format::FRAME_HEAD_BYTES)?;
        let (length, crc) = head.split_at(4);
        let length = u32::from_le_bytes(length.try_into().expect("half of 8 bytes")) as usize;
        let crc = u32::from_le_bytes(crc.try_into().expect("half of 8 bytes"));
        if length > MAX_FRAME_BYTES {
            return Err(self.source.damaged("a frame that exceeds the size limit"));
        }
        let payload = self.source.take(length)?;
        if crc32fast::hash(&payload) != crc {
            return Err(self.source.damaged("a frame whose CRC does not match"));
        }
        match format::parse(&payload).map_err(|what| self.source.damaged(what))? {
            SnapshotFramePayload::Trailer { records, digest } => {
                self.trailer(records, digest).map(|()| None)
            }
            SnapshotFramePayload::Item(item) => {
                self.hasher.update(&head).update(&payload);
                self.in_order(&item)?;
                self.records += u64::from(matches!(item, SnapshotItem::Record { .. }));
                Ok(Some(item))
            }
        }
    }

    fn in_order(&mut self, item: &SnapshotItem) -> Result<(), SnapshotError> {
        let place = place_of(item);
        let follows = match &self.last {
            None => true,
            Some(last) if matches!(item, SnapshotItem::Extra { .. }) => *last <= place,
            Some(last) => *last < place,
        };
        self.last = Some(place);
        if follows { Ok(()) } else { Err(self.source.damaged("an item out of order")) }
    }

    fn trailer(&mut self, records: u64, digest: [u8; 32]) -> Result<(), SnapshotError> {
        if records != self.records {
            return Err(self.source.damaged("a trailer whose record count does not match"));
        }
        if self.hasher.finalize() != digest {
            return Err(self.source.damaged("a trailer whose digest does not match"));
        }
        if !self.source.is_at_end() {
            return Err(self.source.damaged("bytes after the trailer"));
        }
        self.digest = Some(digest);
        Ok(())
    }
}

impl Iterator for SnapshotReader {
    type Item = Result<SnapshotItem, SnapshotError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        let next = self.next_item().transpose();
        self.ended = !matches!(next, Some(Ok(_)));
        next
    }
}

/// Sort key of a snapshot item: its kind, its redb table number, and its name or redb key.
type SnapshotItemSortKey = (u8, u8, Vec<u8>);

fn place_of(item: &SnapshotItem) -> SnapshotItemSortKey {
    match item {
        SnapshotItem::Applied { name, .. } => (0, 0, name.as_bytes().to_vec()),
        SnapshotItem::Extra { .. } => (1, 0, Vec::new()),
        SnapshotItem::Record { table, key, .. } => (2, file_number(*table), file_key(*table, key)),
    }
}

/// A read-only view of the byte range of a file that holds a snapshot.
#[derive(Debug)]
struct FileSlice {
    file: Arc<File>,
    at: Range<u64>,
}

impl StorageBackend for FileSlice {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.metadata()?.len().min(self.at.end).saturating_sub(self.at.start))
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.file.read_exact_at(out, self.at.start + offset)?)
    }

    fn set_len(&self, _: u64) -> Result<(), BackendError> {
        Err(io::Error::from(io::ErrorKind::ReadOnlyFilesystem).into())
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        Err(io::Error::from(io::ErrorKind::ReadOnlyFilesystem).into())
    }

    fn write(&self, _: u64, _: &[u8]) -> Result<(), BackendError> {
        Err(io::Error::from(io::ErrorKind::ReadOnlyFilesystem).into())
    }
}

/// A buffered sequential reader over a snapshot file.
struct SnapshotFileReader {
    name: String,
    file: Arc<dyn StorageBackend>,
    length: u64,
    /// File offset of the next byte to consume.
    offset: u64,
    buffer: Vec<u8>,
    /// Number of bytes of `buffer` already consumed.
    used: usize,
}

impl SnapshotFileReader {
    fn take(&mut self, count: usize) -> Result<Vec<u8>, SnapshotError> {
        let left = self.length - self.offset;
        if (count as u64) > left {
            return Err(self.damaged("unexpected end of file"));
        }
        if self.buffer.len() - self.used < count {
            self.refill(count.max(SNAPSHOT_CHUNK_BYTES).min(left as usize))?;
        }
        let taken = self.buffer[self.used..self.used + count].to_vec();
        self.used += count;
        self.offset += count as u64;
        Ok(taken)
    }

    fn refill(&mut self, size: usize) -> Result<(), SnapshotError> {
        self.buffer.resize(size, 0);
        self.used = 0;
        self.file.read(self.offset, &mut self.buffer).map_err(SnapshotError::file(&self.name))
    }

    fn is_at_end(&self) -> bool {
        self.offset == self.length
    }

    fn damaged(&self, what: &'static str) -> SnapshotError {
        SnapshotError::Damaged { file: self.name.clone(), offset: self.offset, what }
    }
}
