//! How the public keys of a signing key reach its verifiers, and which version signs until they have a new one.
//!
//! A rotation makes the new version primary at once, and notes until when its predecessor keeps signing. The signing
//! version is then a function of the record and the time, so all nodes switch together without a log entry.

use super::model::KeyRecord;
use super::operation::Operation;
use conclave_formats::signature::jws_algorithms;
use minicbor::{Decode, Encode};

/// Maximum number of [`OutgoingVersion`]s, which are part of the key's record. Further versions are skipped.
const MAX_OUTGOING_VERSIONS: usize = 32;

/// The settings that `SetPublication` changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Publication {
    /// For how long a new version is published before it signs by default, in milliseconds.
    #[n(0)]
    pub ahead_ms: u64,
    /// Whether nodes serve the key's JWK set without a credential.
    #[n(1)]
    pub public_jwks: bool,
    /// The JWS algorithm, if one was chosen. Read it with [`KeyRecord::jwt_algorithm`].
    #[n(2)]
    pub jwt_algorithm: Option<String>,
}

/// A version that keeps signing while its successor is published.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OutgoingVersion {
    /// The version number.
    #[n(0)]
    pub version: u32,
    /// When the next version takes over, in milliseconds since the Unix epoch.
    #[n(1)]
    pub signs_until_ms: u64,
}

impl KeyRecord {
    /// Returns the key's publication settings, or the defaults.
    pub fn publication(&self) -> Publication {
        self.publication.as_deref().cloned().unwrap_or_default()
    }

    /// Returns the `alg` of the key's JWTs and JWK set; `None` unless it is a signing key.
    pub fn jwt_algorithm(&self) -> Option<&str> {
        let chosen = self.publication.as_ref().and_then(|it| it.jwt_algorithm.as_deref());
        chosen.or_else(|| jws_algorithms(self.algorithm).first().copied())
    }

    /// Returns the version that signs by default at `now_ms`.
    pub fn signing_version(&self, now_ms: u64) -> u32 {
        self.outgoing_version(now_ms).map_or(self.primary_version, |it| it.version)
    }

    /// Returns the version that `operation` uses at `now_ms` if the caller names none.
    pub fn default_version(&self, operation: Operation, now_ms: u64) -> u32 {
        match operation {
            // A client that knows nothing of versions must get the public key that verifies its signatures.
            Operation::Sign | Operation::GetPublicKey => self.signing_version(now_ms),
            _ => self.primary_version,
        }
    }

    /// Returns the version that signs at `now_ms`, unless that is the primary version.
    pub fn outgoing_version(&self, now_ms: u64) -> Option<OutgoingVersion> {
        self.outgoing_at(now_ms).next()
    }

    /// Removes the outgoing versions that have stopped signing by `now_ms`.
    pub fn prune_outgoing_versions(&mut self, now_ms: u64) {
        self.edit_outgoing(now_ms, |_| {});
    }

    /// Keeps a successor of the primary version from signing until it has been published. Call this before the rotation.
    pub(super) fn delay_next_version(&mut self, primary_can_sign: bool, now_ms: u64) {
        let version = self.primary_version;
        let signs_until_ms = now_ms.saturating_add(self.publication().ahead_ms);
        self.edit_outgoing(now_ms, |all| {
            if primary_can_sign && all.len() < MAX_OUTGOING_VERSIONS {
                all.push(OutgoingVersion { version, signs_until_ms });
            } else if let Some(last) = all.last_mut() {
                last.signs_until_ms = signs_until_ms;
            }
        });
    }

    /// Keeps a disabled version from signing. If it was still waiting, its predecessor signs in its place.
    pub(crate) fn skip_outgoing_version(&mut self, version: u32, now_ms: u64) {
        self.edit_outgoing(now_ms, |all| {
            let Some(at) = all.iter().position(|it| it.version == version) else { return };
            let skipped = all.remove(at);
            if let Some(predecessor) = all[..at].last_mut() {
                predecessor.signs_until_ms = skipped.signs_until_ms;
            }
        });
    }

    /// Changes the settings. A longer time extends each wait, and no version waits for longer than a new one would.
    pub(crate) fn set_publication(&mut self, publication: Publication, now_ms: u64) {
        let latest_ms = now_ms.saturating_add(publication.ahead_ms);
        let added_ms = publication.ahead_ms.saturating_sub(self.publication().ahead_ms);
        self.publication = (publication != Publication::default()).then(|| Box::new(publication));
        self.edit_outgoing(now_ms, |all| {
            for outgoing in all {
                outgoing.signs_until_ms =
                    outgoing.signs_until_ms.saturating_add(added_ms).min(latest_ms);
            }
        });
    }

    fn outgoing_at(&self, now_ms: u64) -> impl Iterator<Item = OutgoingVersion> {
        self.outgoing_versions.iter().flatten().copied().filter(move |it| {
            now_ms < it.signs_until_ms
                && self.check_min_version(Operation::Sign, it.version).is_ok()
        })
    }

    fn edit_outgoing(&mut self, now_ms: u64, edit: impl FnOnce(&mut Vec<OutgoingVersion>)) {
        let mut all: Vec<_> = self.outgoing_at(now_ms).collect();
        edit(&mut all);
        all.retain(|it| now_ms < it.signs_until_ms);
        self.outgoing_versions = Some(all).filter(|all| !all.is_empty());
    }
}
