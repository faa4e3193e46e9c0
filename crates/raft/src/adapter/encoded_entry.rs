//! A log command together with its encoding. A command is encoded once, when it is proposed, and those bytes are reused
//! for storage and replication.

use conclave_core::codec;
use conclave_core::machine::entry::Entry;
use minicbor::encode::Write;
use minicbor::{Decode, Decoder, Encode, Encoder};
use std::ops::Deref;
use std::sync::Arc;

/// Initial capacity of the encoding buffer, enough for nearly all commands.
const USUAL_BYTES: usize = 768;

/// An immutable command together with its encoded bytes. Clones share the same allocation.
#[derive(Clone)]
pub struct EncodedEntry(Arc<EntryWithBytes>);

struct EntryWithBytes {
    entry: Entry,
    bytes: Vec<u8>,
}

impl EncodedEntry {
    /// Encodes the entry once and caches the bytes.
    pub fn new(entry: Entry) -> Self {
        let bytes = codec::append(&entry, Vec::with_capacity(USUAL_BYTES));
        Self(Arc::new(EntryWithBytes { entry, bytes }))
    }

    /// Returns the encoded size in bytes.
    pub(crate) fn size(&self) -> usize {
        self.0.bytes.len()
    }
}

impl Deref for EncodedEntry {
    type Target = Entry;

    fn deref(&self) -> &Entry {
        &self.0.entry
    }
}

impl PartialEq for EncodedEntry {
    fn eq(&self, other: &Self) -> bool {
        self.0.bytes == other.0.bytes
    }
}

impl Eq for EncodedEntry {}

impl<C> Encode<C> for EncodedEntry {
    fn encode<W: Write>(
        &self,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        to.writer_mut().write_all(&self.0.bytes).map_err(minicbor::encode::Error::write)
    }
}

impl<'b, C> Decode<'b, C> for EncodedEntry {
    /// Rejects entries with fields or variants from a later release. Skipping them would make this member diverge from
    /// the others, so it makes no progress until it is upgraded.
    fn decode(from: &mut Decoder<'b>, ctx: &mut C) -> Result<Self, minicbor::decode::Error> {
        let begins = from.position();
        let entry = Entry::decode(from, ctx)?;
        let written = Self::new(entry);
        if from.input()[begins..from.position()] != written.0.bytes {
            let why =
                "a log entry contains data that this release does not support: upgrade this node";
            return Err(minicbor::decode::Error::message(why));
        }
        Ok(written)
    }
}
