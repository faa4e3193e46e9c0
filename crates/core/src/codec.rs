//! How everything is written that is stored or sent between members: the version of its type, then CBOR in
//! which each field and each variant has a number of its own, `#[n(…)]`.
//!
//! A number is never used again. A new field is an `Option`, and the last one: old bytes do not have it. Older
//! members skip it in records, and refuse log entries that have it. Bytes change with the order of nothing. A change that numbers cannot carry
//! raises the version of the type.

use minicbor::{Decode, Decoder, Encode, Encoder};

/// A type that is stored or sent by itself.
pub trait Stored: Encode<()> + for<'b> Decode<'b, ()> {
    /// Rises with a change that older releases would misread.
    const VERSION: u8 = 1;
}

impl Stored for u64 {}

/// Why bytes could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The version is missing or of another release.
    #[error(
        "version {} is not known here (this release reads version {known}); use the release that wrote it",
        found.map_or_else(|| "none".to_owned(), |found| found.to_string())
    )]
    Version {
        /// What the bytes say.
        found: Option<u8>,
        /// What can be read.
        known: u8,
    },
    /// The bytes do not hold what they should.
    #[error("the bytes cannot be read: {0}")]
    Damaged(String),
}

/// Room for nearly all records.
const USUAL_BYTES: usize = 256;

/// Encodes a value with its version.
pub fn encode<T: Stored>(value: &T) -> Vec<u8> {
    // Most records fit: a vector that grows costs more than what is written into it.
    let mut bytes = Vec::with_capacity(USUAL_BYTES);
    bytes.push(T::VERSION);
    append(value, bytes)
}

/// Appends a value without its version.
pub fn append(value: &impl Encode<()>, bytes: Vec<u8>) -> Vec<u8> {
    let mut bytes = Appending(bytes);
    minicbor::encode(value, &mut bytes).expect("encoding to memory of plain data cannot fail");
    bytes.0
}

/// The library's writer for vectors is not inlined, and most of what is written is a byte or two.
struct Appending(Vec<u8>);

impl minicbor::encode::Write for Appending {
    type Error = std::convert::Infallible;

    #[inline]
    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Self::Error> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

/// Decodes what [`encode`] wrote; every byte must be used.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode<T: Stored>(bytes: &[u8]) -> Result<T, DecodeError> {
    let body = body::<T>(bytes)?;
    let damaged = |error: minicbor::decode::Error| DecodeError::Damaged(error.to_string());
    let mut decoder = Decoder::new(body);
    let value = decoder.decode().map_err(damaged)?;
    if decoder.position() != body.len() {
        return Err(DecodeError::Damaged("something follows its end".to_owned()));
    }
    Ok(value)
}

/// Decodes a type of many parts that other types contain. What the derive makes is generic: each crate that reads
/// any of them would compile all of it again. This is compiled once.
macro_rules! decoded_here {
    ($name:ident -> $type:ty) => {
        /// See [`crate::codec`].
        pub(crate) fn $name<C>(
            from: &mut minicbor::Decoder<'_>,
            _: &mut C,
        ) -> Result<$type, minicbor::decode::Error> {
            #[inline(never)]
            fn read(from: &mut minicbor::Decoder<'_>) -> Result<$type, minicbor::decode::Error> {
                from.decode()
            }
            read(from)
        }
    };
}
pub(crate) use decoded_here;

/// What follows the version.
///
/// # Errors
/// [`DecodeError::Version`].
pub fn body<T: Stored>(bytes: &[u8]) -> Result<&[u8], DecodeError> {
    match bytes.split_first() {
        Some((version, body)) if *version == T::VERSION => Ok(body),
        first => {
            let found = first.map(|(version, _)| *version);
            Err(DecodeError::Version { found, known: T::VERSION })
        }
    }
}

type Encoded<W> = Result<(), minicbor::encode::Error<<W as minicbor::encode::Write>::Error>>;
type Decoded<T> = Result<T, minicbor::decode::Error>;

/// UUIDs, as 16 bytes.
pub mod uuid {
    use super::{Decoded, Decoder, Encoded, Encoder};
    use ::uuid::Uuid;
    use minicbor::encode::Write;

    /// Writes one.
    ///
    /// # Errors
    /// Those of the writer.
    pub fn encode<C, W: Write>(id: &Uuid, to: &mut Encoder<W>, _: &mut C) -> Encoded<W> {
        to.bytes(id.as_bytes())?;
        Ok(())
    }

    /// Reads one.
    ///
    /// # Errors
    /// Other bytes.
    pub fn decode<C>(from: &mut Decoder<'_>, _: &mut C) -> Decoded<Uuid> {
        Uuid::from_slice(from.bytes()?).map_err(minicbor::decode::Error::custom)
    }
}

/// UUIDs that may be missing.
pub mod optional_uuid {
    use super::{Decoded, Decoder, Encoded, Encoder};
    use ::uuid::Uuid;
    use minicbor::data::Type;
    use minicbor::encode::Write;

    /// Writes one.
    ///
    /// # Errors
    /// Those of the writer.
    pub fn encode<C, W: Write>(id: &Option<Uuid>, to: &mut Encoder<W>, ctx: &mut C) -> Encoded<W> {
        match id {
            Some(id) => super::uuid::encode(id, to, ctx),
            None => to.null().map(|_| ()),
        }
    }

    /// Reads one.
    ///
    /// # Errors
    /// Other bytes.
    pub fn decode<C>(from: &mut Decoder<'_>, ctx: &mut C) -> Decoded<Option<Uuid>> {
        if from.datatype()? == Type::Null {
            return from.null().map(|()| None);
        }
        super::uuid::decode(from, ctx).map(Some)
    }

    /// What a missing field stands for.
    pub fn nil() -> Option<Option<Uuid>> {
        Some(None)
    }
}

/// Algorithms, as the number that stands for them everywhere.
pub mod algorithm {
    use super::{Decoded, Decoder, Encoded, Encoder};
    use conclave_formats::Algorithm;
    use minicbor::encode::Write;

    /// Writes one.
    ///
    /// # Errors
    /// Those of the writer.
    pub fn encode<C, W: Write>(
        algorithm: &Algorithm,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> Encoded<W> {
        to.u8(algorithm.number()).map(|_| ())
    }

    /// Reads one.
    ///
    /// # Errors
    /// A number that stands for none.
    pub fn decode<C>(from: &mut Decoder<'_>, _: &mut C) -> Decoded<Algorithm> {
        let number = from.u8()?;
        Algorithm::from_number(number)
            .ok_or_else(|| minicbor::decode::Error::message(format!("no algorithm {number}")))
    }
}

/// Lists of 32 bytes each.
pub mod hashes {
    use super::{Decoded, Decoder, Encoded, Encoder};
    use minicbor::bytes::ByteArray;
    use minicbor::encode::Write;

    /// Writes one.
    ///
    /// # Errors
    /// Those of the writer.
    pub fn encode<C, W: Write>(hashes: &[[u8; 32]], to: &mut Encoder<W>, _: &mut C) -> Encoded<W> {
        to.array(hashes.len() as u64)?;
        for hash in hashes {
            to.bytes(hash)?;
        }
        Ok(())
    }

    /// Reads one.
    ///
    /// # Errors
    /// Other bytes.
    pub fn decode<C>(from: &mut Decoder<'_>, _: &mut C) -> Decoded<Vec<[u8; 32]>> {
        from.array_iter::<ByteArray<32>>()?.map(|hash| hash.map(Into::into)).collect()
    }
}
