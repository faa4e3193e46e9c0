//! What the audit record of a key use says about the operation that needs approval.

use crate::audit::key_facts::{DIGEST, OPERATION, PART, VERSION, VERSIONS};
use crate::codec::hex;
use crate::keys::result_form::{EncryptionTarget, VersionPart};
use crate::keys::use_purpose::KeyUsePurpose;
use crate::machine::declaration::{Declaration, decide};

impl KeyUsePurpose {
    /// Declares the operation, and the same digests that approvers see.
    pub(super) fn declare(&self, record: &mut Declaration) {
        record.fact(OPERATION, &self.operation().as_str());
        let is_wrapped =
            matches!(self, Self::WrappedDataKey { .. } | Self::WrappedDataKeyPair { .. });
        record.flag("without_plaintext", is_wrapped);

        match self {
            Self::Encrypt { bytes, context }
            | Self::DataKey { bytes, context }
            | Self::WrappedDataKey { bytes, context } => {
                record.fact("bytes", bytes);
                record.fact("context_sha256", context);
            }
            Self::DataKeyPair { algorithm, context }
            | Self::WrappedDataKeyPair { algorithm, context } => {
                record.fact("algorithm", algorithm);
                record.fact("context_sha256", context);
            }
            Self::Decrypt { ciphertext } | Self::Rewrap { ciphertext } => {
                record.fact(DIGEST, ciphertext)
            }
            Self::Export { version } | Self::PublicKey { version } => record.fact(VERSION, version),
            Self::Sign { version, scheme, digest } => {
                record.fact(VERSION, version);
                record.fact("scheme", scheme);
                record.fact(DIGEST, &hex(digest));
            }
            Self::Verify { signature, version, message } => {
                record.fact(VERSION, version);
                record.fact(DIGEST, message);
                record.fact("signature_sha256", signature);
            }
            Self::Mac { version, message: input }
            | Self::DecryptAsymmetric { version, ciphertext: input }
            | Self::SharedSecret { version, peer: input }
            | Self::Decapsulate { version, ciphertext: input } => {
                record.fact(VERSION, version);
                record.fact(DIGEST, input);
            }
            Self::Signatures { grant, is_mac: _ } => {
                record.fact("grant_uses", &grant.uses);
                record.fact("grant_ms", &grant.life_ms);
            }
            Self::Encapsulate => {}
            Self::DecryptMessage { header, branch_key } => {
                record.flag("local_message", true);
                record.fact(DIGEST, header);
                record.fact("wrapped_key_sha256", branch_key);
            }
            Self::Index { column, associated_data, context } => {
                record.fact("column", column);
                record.fact("associated_data_sha256", associated_data);
                record.fact("context_sha256", context);
            }
            Self::Versions { versions, part } => {
                record.list(VERSIONS, versions.ranges());
                part.declare(record);
            }
            Self::ReEncrypt { ciphertext, version, to } => {
                record.fact(VERSION, version);
                record.fact(DIGEST, ciphertext);
                decide!(
                    EncryptionTarget {
                        key: record.fact("destination", key),
                        associated_data: record.fact("destination_context_sha256", associated_data)
                    } = to
                );
            }
        }
    }
}

impl VersionPart {
    fn declare(&self, record: &mut Declaration) {
        let name = match self {
            Self::Material => "material",
            Self::HmacKey => "hmac_key",
            Self::PublicKey => "public_key",
            Self::Wrapped { destination, version, public_key } => {
                record.fact("destination", destination);
                record.fact("destination_version", version);
                record.fact("public_key_sha256", public_key);
                "wrapped_material"
            }
        };
        record.fact(PART, &name);
    }
}
