//! Checks that a test covers every variant of an enum, so that a new command or request is not forgotten.

use std::collections::BTreeSet;

use conclave_harness::{Result, require};
use minicbor::{Decode, Decoder, Encode};

/// Returns the variant number with which a CBOR-encoded enum value begins.
pub fn number(encoded: &[u8]) -> u32 {
    let mut parts = Decoder::new(encoded);
    parts.array().and_then(|_| parts.u32()).expect("a variant is a list that begins with a number")
}

/// Returns the CBOR variant number of an enum value.
pub fn number_of<T: Encode<()>>(value: &T) -> u32 {
    number(&minicbor::to_vec(value).expect("it fits into memory"))
}

/// Fails if `T` has a variant whose number is not in `tried`.
pub fn all_of<T: for<'b> Decode<'b, ()>>(tried: impl Iterator<Item = u32>) -> Result<()> {
    let tried: BTreeSet<u32> = tried.collect();
    // Decoding a variant without its fields may fail, but the error shows whether its number is known.
    let is_known = |number: &u32| {
        let bare = minicbor::to_vec((number, [0_u8; 0])).expect("it fits into memory");
        !minicbor::decode::<T>(&bare).is_err_and(|error| error.is_unknown_variant())
    };
    let missing: Vec<u32> = (0..).take_while(is_known).filter(|it| !tried.contains(it)).collect();
    let name = std::any::type_name::<T>();
    require(missing.is_empty() && !tried.is_empty(), || {
        format!("the thief does not try these variants of {name}, by number: {missing:?}")
    })
}
