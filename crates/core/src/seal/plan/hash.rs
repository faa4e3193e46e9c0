//! The values that people compare: the hash of a plan, and the fingerprint of a key in it.

use crate::audit::fact_value::sha256;
use crate::codec;
use minicbor::{Decode, Encode};
use std::fmt;
use std::str::FromStr;

/// 128 bits, so that nobody can search for another key with the same fingerprint.
const FINGERPRINT_DIGITS: usize = 32;
const DIGITS_PER_GROUP: usize = 4;

/// The hash of everything in a plan. Its text form has 64 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct PlanHash(#[cbor(n(0), with = "minicbor::bytes")] pub [u8; 32]);

/// A text is not the hash of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the hash of a plan has 64 hexadecimal digits")]
pub struct InvalidPlanHash;

impl fmt::Display for PlanHash {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&codec::hex(&self.0))
    }
}

impl FromStr for PlanHash {
    type Err = InvalidPlanHash;

    fn from_str(text: &str) -> Result<Self, InvalidPlanHash> {
        let digits = text.replace(|c: char| c.is_whitespace() || c == '-', "");
        if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(InvalidPlanHash);
        }

        let bytes = codec::unhex(&digits.to_ascii_lowercase()).ok_or(InvalidPlanHash)?;
        bytes.try_into().map(Self).map_err(|_| InvalidPlanHash)
    }
}

/// Returns the fingerprint of an age recipient: the start of the SHA-256 of its text in lower case.
pub fn fingerprint(recipient: &str) -> String {
    let digits = sha256(recipient.trim().to_ascii_lowercase().as_bytes());
    let starts = (0..FINGERPRINT_DIGITS).step_by(DIGITS_PER_GROUP);

    starts.map(|start| &digits[start..start + DIGITS_PER_GROUP]).collect::<Vec<_>>().join("-")
}
