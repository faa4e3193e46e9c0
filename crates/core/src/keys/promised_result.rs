//! What a front end gives its client if that differs from the result of its native calls, as in a wrapped export.
//!
//! Approvers are asked for what the client gets, so their approval does not permit the native call.

use super::result_form::{EncryptionTarget, VersionPart, VersionSet};
use super::use_permit::ApprovalClearance;
use super::use_purpose::KeyUsePurpose;
use crate::machine::command::UseKey;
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
