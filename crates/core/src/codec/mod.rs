//! The encoding of everything that is stored or sent between members: a version byte for the type, then CBOR in which
//! each field and variant has an explicit number, `#[n(…)]`.
//!
//! Numbers are never reused. A new field must come last and be an `Option`, because old data lacks it. Older members
//! ignore such a field in records, but refuse log entries that contain it. Declaration order does not affect the
//! encoding. A change that numbering cannot express must raise the version of the type.

pub mod canonical_hash;

use minicbor::{Decode, Decoder, Encode, Encoder};

/// A top-level type that is stored or sent with its own version byte.
pub trait Encodable: Encode<()> + for<'b> Decode<'b, ()> {
    /// The encoding version. Raise it for any change that older releases would misread.
    const VERSION: u8 = 1;

    /// Appends the value without its version.
    fn append_to(&self, bytes: Vec<u8>) -> Vec<u8> {
        append(self, bytes)
    }

    /// Reads a value that has no version before it.
    ///
    /// # Errors
    /// The input is not a valid encoding of the type.
    fn read_from(from: &mut Decoder<'_>) -> DecodeResult<Self> {
        from.decode()
    }
}

/// Implements [`Encodable`] for a large type that other crates encode or decode. Derived CBOR code is generic, so each
/// of those crates would compile it again. These methods are not generic, and are compiled only here. A field of such a
/// type uses them through [`embedded`].
macro_rules! encodable_compiled_once {
    ($type:ty) => {
        impl $crate::codec::Encodable for $type {
            #[inline(never)]
            fn append_to(&self, bytes: Vec<u8>) -> Vec<u8> {
                $crate::codec::append(self, bytes)
            }

            #[inline(never)]
            fn read_from(
                from: &mut minicbor::Decoder<'_>,
            ) -> Result<Self, minicbor::decode::Error> {
                from.decode()
            }
        }
    };
}
pub(crate) use encodable_compiled_once;

impl<T: Encodable> Encodable for Box<T> {
    const VERSION: u8 = T::VERSION;

    fn append_to(&self, bytes: Vec<u8>) -> Vec<u8> {
        T::append_to(self, bytes)
    }

    fn read_from(from: &mut Decoder<'_>) -> DecodeResult<Self> {
        T::read_from(from).map(Box::new)
    }
}

impl Encodable for u64 {}

/// Why bytes could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The version byte is missing or unsupported.
    #[error(
        "unsupported format version {} (this release reads version {known}); use the release that wrote the data",
        found.map_or_else(|| "none".to_owned(), |found| found.to_string())
    )]
    Version {
        /// The version in the input.
        found: Option<u8>,
        /// The version that this release reads.
        known: u8,
    },
    /// The input is not a valid encoding of the type.
    #[error("cannot decode the data: {0}")]
    Damaged(String),
}

/// The initial buffer capacity, which fits nearly all records.
const USUAL_BYTES: usize = 256;

/// Encodes a value with its version.
pub fn encode<T: Encodable>(value: &T) -> Vec<u8> {
    // Preallocate: growing the vector would cost more than encoding the record.
    let mut bytes = Vec::with_capacity(USUAL_BYTES);
    bytes.push(T::VERSION);
    value.append_to(bytes)
}

/// Appends a value without its version.
pub fn append(value: &impl Encode<()>, bytes: Vec<u8>) -> Vec<u8> {
    let mut bytes = InlineVecWriter(bytes);
    minicbor::encode(value, &mut bytes).expect("encoding to memory of plain data cannot fail");
    bytes.0
}

/// An inlinable CBOR writer. The library's `Vec` writer is not inlined, and most writes are one or two bytes.
struct InlineVecWriter(Vec<u8>);

impl minicbor::encode::Write for InlineVecWriter {
    type Error = std::convert::Infallible;

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Self::Error> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Decodes what [`encode`] wrote; every byte must be used.
pub fn decode<T: Encodable>(bytes: &[u8]) -> Result<T, DecodeError> {
    let body = body::<T>(bytes)?;
    let damaged = |error: minicbor::decode::Error| DecodeError::Damaged(error.to_string());
    let mut decoder = Decoder::new(body);
    let value = T::read_from(&mut decoder).map_err(damaged)?;
    if decoder.position() != body.len() {
        return Err(DecodeError::Damaged("unexpected trailing bytes".to_owned()));
    }
    Ok(value)
}

/// Checks the version byte and returns the bytes after it.
///
/// # Errors
/// [`DecodeError::Version`].
pub fn body<T: Encodable>(bytes: &[u8]) -> Result<&[u8], DecodeError> {
    match bytes.split_first() {
        Some((version, body)) if *version == T::VERSION => Ok(body),
        first => {
            let found = first.map(|(version, _)| *version);
            Err(DecodeError::Version { found, known: T::VERSION })
        }
    }
}

type EncodeResult<W> = Result<(), minicbor::encode::Error<<W as minicbor::encode::Write>::Error>>;
type DecodeResult<T> = Result<T, minicbor::decode::Error>;

/// Returns whether a number from outside can be a log index, sequence number or generation. No cluster counts this far,
/// and adding to a number that passes cannot overflow.
pub const fn is_counter(number: u64) -> bool {
    number <= i64::MAX as u64
}

/// Encodes a field with the methods of [`Encodable`], without a version. The bytes are those of the derived code.
pub mod embedded {
    use super::{DecodeResult, Decoder, Encodable, EncodeResult, Encoder, USUAL_BYTES};
    use minicbor::encode::{Error, Write};

    /// Encodes a field.
    ///
    /// # Errors
    /// The writer fails.
    pub fn encode<C, W: Write, T: Encodable>(
        value: &T,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> EncodeResult<W> {
        let bytes = value.append_to(Vec::with_capacity(USUAL_BYTES));
        to.writer_mut().write_all(&bytes).map_err(Error::write)
    }

    /// Decodes a field.
    ///
    /// # Errors
    /// The input is not a valid encoding of the type.
    pub fn decode<C, T: Encodable>(from: &mut Decoder<'_>, _: &mut C) -> DecodeResult<T> {
        T::read_from(from)
    }
}

/// Encodes a UUID as 16 bytes.
pub mod uuid {
    use super::{DecodeResult, Decoder, EncodeResult, Encoder};
    use ::uuid::Uuid;
    use minicbor::encode::Write;

    /// Encodes a UUID.
    ///
    /// # Errors
    /// The writer fails.
    pub fn encode<C, W: Write>(id: &Uuid, to: &mut Encoder<W>, _: &mut C) -> EncodeResult<W> {
        to.bytes(id.as_bytes())?;
        Ok(())
    }

    /// Decodes a UUID.
    ///
    /// # Errors
    /// The input is not a 16-byte string.
    pub fn decode<C>(from: &mut Decoder<'_>, _: &mut C) -> DecodeResult<Uuid> {
        Uuid::from_slice(from.bytes()?).map_err(minicbor::decode::Error::custom)
    }
}

/// Encodes an optional UUID as 16 bytes or null.
pub mod optional_uuid {
    use super::{DecodeResult, Decoder, EncodeResult, Encoder};
    use ::uuid::Uuid;
    use minicbor::data::Type;
    use minicbor::encode::Write;

    /// Encodes an optional UUID.
    ///
    /// # Errors
    /// The writer fails.
    pub fn encode<C, W: Write>(
        id: &Option<Uuid>,
        to: &mut Encoder<W>,
        ctx: &mut C,
    ) -> EncodeResult<W> {
        match id {
            Some(id) => super::uuid::encode(id, to, ctx),
            None => to.null().map(|_| ()),
        }
    }

    /// Decodes an optional UUID.
    ///
    /// # Errors
    /// The input is neither null nor a 16-byte string.
    pub fn decode<C>(from: &mut Decoder<'_>, ctx: &mut C) -> DecodeResult<Option<Uuid>> {
        if from.datatype()? == Type::Null {
            return from.null().map(|()| None);
        }
        super::uuid::decode(from, ctx).map(Some)
    }

    /// The value to use when the field is absent.
    pub fn nil() -> Option<Option<Uuid>> {
        Some(None)
    }
}

/// Encodes a key algorithm as its stable number.
pub mod algorithm {
    use super::{DecodeResult, Decoder, EncodeResult, Encoder};
    use conclave_formats::Algorithm;
    use minicbor::encode::Write;

    /// Encodes an algorithm.
    ///
    /// # Errors
    /// The writer fails.
    pub fn encode<C, W: Write>(
        algorithm: &Algorithm,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> EncodeResult<W> {
        to.u8(algorithm.number()).map(|_| ())
    }

    /// Decodes an algorithm.
    ///
    /// # Errors
    /// The number is not that of a known algorithm.
    pub fn decode<C>(from: &mut Decoder<'_>, _: &mut C) -> DecodeResult<Algorithm> {
        let number = from.u8()?;
        Algorithm::from_number(number)
            .ok_or_else(|| minicbor::decode::Error::message(format!("unknown algorithm {number}")))
    }
}

/// Encodes an algorithm like [`algorithm`], or its absence as null.
pub(crate) mod optional_algorithm {
    use super::{DecodeResult, Decoder, EncodeResult, Encoder};
    use conclave_formats::Algorithm;
    use minicbor::data::Type;
    use minicbor::encode::Write;

    pub(crate) fn encode<C, W: Write>(
        algorithm: &Option<Algorithm>,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> EncodeResult<W> {
        to.encode(algorithm.map(Algorithm::number)).map(|_| ())
    }

    pub(crate) fn decode<C>(
        from: &mut Decoder<'_>,
        context: &mut C,
    ) -> DecodeResult<Option<Algorithm>> {
        match from.datatype()? {
            Type::Null => from.null().map(|()| None),
            _ => super::algorithm::decode(from, context).map(Some),
        }
    }
}

/// Encodes a list of 32-byte values.
pub mod hashes {
    use super::{DecodeResult, Decoder, EncodeResult, Encoder};
    use minicbor::bytes::ByteArray;
    use minicbor::encode::Write;

    /// Encodes a list of hashes.
    ///
    /// # Errors
    /// The writer fails.
    pub fn encode<C, W: Write>(
        hashes: &[[u8; 32]],
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> EncodeResult<W> {
        to.array(hashes.len() as u64)?;
        for hash in hashes {
            to.bytes(hash)?;
        }
        Ok(())
    }

    /// Decodes a list of hashes.
    ///
    /// # Errors
    /// The input is not an array of 32-byte strings.
    pub fn decode<C>(from: &mut Decoder<'_>, _: &mut C) -> DecodeResult<Vec<[u8; 32]>> {
        from.array_iter::<ByteArray<32>>()?.map(|hash| hash.map(Into::into)).collect()
    }
}

/// Returns `bytes` in lower-case hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    bytes.iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 15)]).collect()
}

/// Decodes hexadecimal text.
pub fn unhex(text: &str) -> Option<Vec<u8>> {
    let byte = |at: usize| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    (0..text.len()).step_by(2).map(byte).collect()
}
