//! Imported material that expires, as in AWS KMS.
//!
//! Such a key keeps the date in [`KeyRecord::expires_at_ms`], so it has the timers and warnings of any other expiry. It
//! differs in two ways: after the date it does not even decrypt, and a later date makes it usable again.

use super::lifecycle::{KeyState, TransitionTarget};
use super::model::KeyRecord;
use crate::access::roles::Action;
use crate::machine::outcome::Refusal;
use minicbor::{Decode, Encode};

/// What an import says about the lifetime of its material. A front end attaches this to its call of `ImportKey`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ImportTerms {
    /// When the material expires, in milliseconds since the Unix epoch. `None` means never.
    #[n(0)]
    pub expires_at_ms: Option<u64>,
    /// Whether the material is that of an existing version, so that the import changes only the expiry.
    #[n(1)]
    pub is_renewal: bool,
}

impl KeyRecord {
    /// Whether the key is unusable at `now_ms` until its material is imported again or its expiry is changed.
    pub fn has_expired_material(&self, now_ms: u64) -> bool {
        self.material_expires.is_some()
            && (self.state == KeyState::Deactivated || self.situation(now_ms).expired)
    }
}

impl ImportTerms {
    /// Returns the actions whose effect the import has by changing the expiry. Like `CreateKey`, the first import of a key
    /// can set an expiry without `SetKeyPolicy`.
    pub(crate) fn implied_actions(self, key: &KeyRecord) -> Vec<Action> {
        if !self.changes(key) {
            return Vec::new();
        }
        if key.awaits_import.is_some() && key.expires_at_ms.is_none() {
            return vec![Action::DisableKey];
        }
        let [old, new] = [key.expires_at_ms, self.expiry_of(key)].map(|it| it.unwrap_or(u64::MAX));
        vec![Action::SetKeyPolicy, if new > old { Action::EnableKey } else { Action::DisableKey }]
    }

    /// Sets the key's expiry, and returns its next state.
    pub(crate) fn apply_to(
        self,
        key: &mut KeyRecord,
        now_ms: u64,
    ) -> Result<TransitionTarget, Refusal> {
        if self.expires_at_ms.is_some_and(|end| end <= now_ms) {
            return Err(Refusal::ExpiryInThePast);
        }
        if !self.changes(key) {
            return Ok(TransitionTarget::State(key.state));
        }
        let has_expired = key.state == KeyState::Deactivated || key.situation(now_ms).expired;
        if has_expired && key.material_expires.is_none() {
            // An ordinary expiry is permanent.
            return Err(Refusal::Expired);
        }
        key.expires_at_ms = self.expiry_of(key);
        key.material_expires = key.expires_at_ms.map(|_| true);
        let is_renewed = key.state == KeyState::Deactivated && !key.situation(now_ms).expired;
        Ok(TransitionTarget::State(if is_renewed { KeyState::Enabled } else { key.state }))
    }

    fn changes(self, key: &KeyRecord) -> bool {
        self.expiry_of(key) != key.expires_at_ms
            || (self.expires_at_ms.is_some() && key.material_expires.is_none())
    }

    /// Returns the key's expiry after the import. All versions share it, so a further version can only make it earlier.
    /// An import never removes an ordinary expiry.
    fn expiry_of(self, key: &KeyRecord) -> Option<u64> {
        let replaces = self.is_renewal || key.awaits_import.is_some();
        match replaces && key.material_expires.is_some() {
            true => self.expires_at_ms,
            false if replaces => self.expires_at_ms.or(key.expires_at_ms),
            false => self.expires_at_ms.into_iter().chain(key.expires_at_ms).min(),
        }
    }
}
