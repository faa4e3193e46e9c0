//! openraft's type parameters, and the encoding of its types.

pub mod codec;
pub mod encoded_entry;
pub mod types;
