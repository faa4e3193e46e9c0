//! The encodings of key pairs. Private keys are stored and exported in PKCS #8, whichever format they were imported in.

pub(crate) mod der;
pub(crate) mod generate;
pub mod import;
mod openssh;
pub mod public_key;
