//! Key versions that are a public key alone, and so verify signatures that others make.
//!
//! The public key is stored as wrapped material, like a private one. The wrapping authenticates it, so nobody can replace it
//! on disk, and rewrapping, backups and erasure need no special case.

use super::model::{KeyRecord, VersionRecord};
use super::operation::Operation;
use super::wrapped::WrappedMaterial;
use crate::ids::KeyId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{KeyKindProblem, Refusal};
use conclave_formats::KeyKind;

impl Operation {
    /// Whether a public key alone cannot perform this operation.
    pub fn needs_private_key(self) -> bool {
        use Operation::{Encrypt, GenerateDataKey, GetPublicKey, Mac, Verify};
        // A transit key encrypts with its RSA public key, and has a separate key for HMACs.
        !matches!(self, Verify | GetPublicKey | Encrypt | GenerateDataKey | Mac)
    }
}

/// Refuses a key that could not verify with a public key. A derived key computes its public keys from the private one.
pub(crate) fn check_key(key: &KeyRecord) -> Result<(), Refusal> {
    let is_derived = key.transit().features.is_some_and(|it| it.derived);
    match key.algorithm.spec().kind == KeyKind::Signing && !is_derived {
        true => Ok(()),
        false => Err(Refusal::KeyKind { problem: KeyKindProblem::NeedsPrivateKey }),
    }
}

/// Marks a version that this command has written as a public key alone.
pub(crate) fn mark(step: &mut ApplyContext, key: KeyId, version: u32) {
    let written = step.read().version(key, version);
    if let Some(written) = written {
        step.state.put_version(key, &VersionRecord { public_only: Some(true), ..written });
    }
}

/// Returns the record of `version` with `material`, which includes its private key, in place of the public key.
pub(crate) fn completed(
    step: &ApplyContext,
    key: KeyId,
    version: u32,
    material: &WrappedMaterial,
) -> Result<VersionRecord, Refusal> {
    let public = step.read().version(key, version);
    let public = public.filter(|it| it.public_only.is_some() && it.material.is_some());
    Ok(VersionRecord {
        material: Some(material.clone()),
        public_only: None,
        changed_at: step.index,
        ..public.ok_or(Refusal::Superseded)?
    })
}
