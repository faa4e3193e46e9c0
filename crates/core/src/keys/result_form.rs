//! What a front end gives its client if that differs from the result of its native calls, as in a wrapped export.
//!
//! Approvers are asked for what the client gets, so their approval does not permit the native call.

use super::use_permit::ApprovalClearance;
use super::use_purpose::KeyUsePurpose;
use crate::ids::KeyId;
use crate::machine::command::UseKey;
use minicbor::{Decode, Encode};
use std::fmt;
use std::sync::{Arc, OnceLock};

/// A front end's promise about the results of the calls that carry it. Those calls share one approval, so make a new
/// promise for each request of a client. No request from the network can carry one.
#[derive(Clone, Debug)]
pub struct PromisedResult(Arc<Promise>);

#[derive(Debug)]
struct Promise {
    form: ResultForm,
    /// The use whose grant one of the calls has consumed.
    approved: OnceLock<(UseKey, ApprovalClearance)>,
}

/// What the client gets.
#[derive(Debug)]
pub enum ResultForm {
    /// One part of each of these versions.
    Versions(VersionSet, VersionPart),
    /// The plaintext encrypted with another key, or with other associated data.
    ReEncrypted(EncryptionTarget),
    /// A data key or a data key pair without its plaintext.
    WrappedDataKey,
}

/// The part of a key version that the requester gets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum VersionPart {
    /// The material in plaintext, with the HMAC key of a transit key.
    #[n(0)]
    Material,
    /// Only the HMAC key of a transit key, in plaintext.
    #[n(1)]
    HmacKey,
    /// The material, wrapped for an RSA key.
    #[n(2)]
    Wrapped {
        /// The RSA key.
        #[n(0)]
        destination: KeyId,
        /// Its version.
        #[n(1)]
        version: u32,
        /// The SHA-256 hash of that version's SubjectPublicKeyInfo.
        #[cbor(n(2), with = "minicbor::bytes")]
        public_key: [u8; 32],
    },
    /// The public key.
    #[n(3)]
    PublicKey,
}

/// The key and the associated data of a re-encryption, which together decide who can read its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EncryptionTarget {
    /// The key that encrypts.
    #[n(0)]
    pub key: KeyId,
    /// The SHA-256 hash of the associated data, if there is any.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub associated_data: Option<[u8; 32]>,
}

/// Version numbers, stored as inclusive ranges because a key can have thousands.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct VersionSet(#[n(0)] Vec<(u32, u32)>);

impl PromisedResult {
    /// Promises that the client gets nothing but `form`.
    pub fn new(form: ResultForm) -> Self {
        Self(Arc::new(Promise { form, approved: OnceLock::new() }))
    }

    /// Returns the purpose to approve instead of `native`; `None` if the promise does not concern that use.
    pub fn purpose(&self, native: &KeyUsePurpose) -> Option<KeyUsePurpose> {
        use KeyUsePurpose as Purpose;

        Some(match (&self.0.form, native.clone()) {
            (ResultForm::Versions(versions, part), _) => {
                // One version in its native form is the same request in every protocol and release.
                let is_native = matches!(part, VersionPart::Material | VersionPart::PublicKey)
                    && versions.is_single();
                let purpose = Purpose::Versions { versions: versions.clone(), part: *part };
                let is_included = purpose.native_uses().any(|included| included == *native);
                (is_included && !is_native).then_some(purpose)?
            }
            (ResultForm::ReEncrypted(to), Purpose::Decrypt { ciphertext }) => {
                Purpose::ReEncrypt { ciphertext, version: None, to: *to }
            }
            (ResultForm::ReEncrypted(to), Purpose::DecryptAsymmetric { version, ciphertext }) => {
                Purpose::ReEncrypt { ciphertext, version: Some(version), to: *to }
            }
            (ResultForm::WrappedDataKey, Purpose::DataKey { bytes, context }) => {
                Purpose::WrappedDataKey { bytes, context }
            }
            (ResultForm::WrappedDataKey, Purpose::DataKeyPair { algorithm, context }) => {
                Purpose::WrappedDataKeyPair { algorithm, context }
            }
            _ => return None,
        })
    }

    /// Records that a call has consumed the grant for `approved`.
    pub fn record(&self, approved: UseKey, clearance: ApprovalClearance) {
        self.0.approved.get_or_init(|| (approved, clearance));
    }

    /// Returns the clearance for `wanted` if the grant that an earlier call has consumed includes it.
    pub fn clearance(&self, wanted: &UseKey) -> Option<ApprovalClearance> {
        let (approved, clearance) = self.0.approved.get()?;

        match (&approved.purpose, &wanted.purpose) {
            (KeyUsePurpose::Versions { .. }, _) if approved == wanted => Some(*clearance),
            (KeyUsePurpose::ReEncrypt { to, .. }, KeyUsePurpose::Encrypt { .. })
                if to.key == wanted.key =>
            {
                Some(ApprovalClearance::implied_encryption(to.key))
            }
            _ => None,
        }
    }
}

impl VersionSet {
    pub(super) fn numbers(&self) -> impl Iterator<Item = u32> {
        self.0.iter().flat_map(|(first, last)| *first..=*last)
    }

    fn is_single(&self) -> bool {
        matches!(self.0[..], [(first, last)] if first == last)
    }
}

impl FromIterator<u32> for VersionSet {
    fn from_iter<I: IntoIterator<Item = u32>>(numbers: I) -> Self {
        let mut ranges: Vec<(u32, u32)> = Vec::new();
        for number in numbers {
            match ranges.last_mut() {
                Some((_, last)) if last.checked_add(1) == Some(number) => *last = number,
                _ => ranges.push((number, number)),
            }
        }
        Self(ranges)
    }
}

impl fmt::Display for VersionSet {
    /// Prints `version 2` or `versions 1 to 3, 7`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = |(first, last): &(u32, u32)| match first == last {
            true => first.to_string(),
            false => format!("{first} to {last}"),
        };
        let ranges: Vec<_> = self.0.iter().map(text).collect();
        let noun = if self.is_single() { "version" } else { "versions" };

        write!(f, "{noun} {}", ranges.join(", "))
    }
}
