//! Reads the current wrapping key's generation without decoding the whole seal record, whose custodians and ceremonies
//! would slow down the creation of every key.

use super::model::SealRecord;
use crate::codec;
use crate::keys::wrapped::WrappedWrappingKey;
use crate::machine::outcome::Refusal;
use crate::state::record_store::Table;
use crate::state::{SEAL, State};
use minicbor::{Decoder, decode};

/// The CBOR number of [`SealRecord::wrapping_keys`], which [`SealRecord::confirmed`] follows.
const WRAPPING_KEYS: usize = 5;

/// Returns [`SealRecord::wrapping_generation`] if a first unseal has confirmed the seal.
pub(crate) fn confirmed(state: &State<'_>) -> Result<u32, Refusal> {
    let bytes = state.0.get(Table::Meta, SEAL).ok_or(Refusal::NotInitialized)?;
    read(&bytes).expect("stored records are valid").ok_or(Refusal::NotInitialized)
}

fn read(bytes: &[u8]) -> Result<Option<u32>, decode::Error> {
    let body = codec::body::<SealRecord>(bytes).map_err(decode::Error::message)?;
    let mut fields = Decoder::new(body);
    fields.array()?;
    for _ in 0..WRAPPING_KEYS {
        fields.skip()?;
    }

    let keys: Vec<WrappedWrappingKey> = fields.decode()?;
    let is_confirmed = fields.bool()?;
    Ok(is_confirmed.then(|| keys.last().map_or(0, |key| key.generation)))
}
