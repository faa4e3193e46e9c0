//! The commands that a `ConfigureKey` consists of.

use super::{
    ConfigureKey, LockKeyExport, NewExpiry, SetCacheAge, SetKeyExpiry, SetKeyPolicy,
    SetMessageFormat, SetPublication, SetVersionLimit, TrimKey, UpdateKey, VersionTrim,
};
use crate::access::roles::Action;
use crate::approvals::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
use crate::ids::KeyId;
use crate::keys::lifecycle::DeletionPolicyChange;
use crate::keys::model::KeyRecord;
use crate::keys::transit::TransitChange;
use crate::machine::command::{Command, Scope, SetApprovalPolicy};
use std::collections::BTreeMap;

impl VersionTrim {
    /// Returns the trim of the versions of `key` below `below`. It never lowers a minimum version.
    pub fn of(key: &KeyRecord, below: u32) -> Self {
        let present = key.transit();
        let minimum = below.max(present.min_decryption_version);

        Self {
            below,
            min_encryption: (present.min_encryption_version < below).then_some(minimum),
            min_decryption: (present.min_decryption_version < below).then_some(minimum),
        }
    }
}

impl ConfigureKey {
    /// Returns the command that changes nothing.
    pub fn unchanged(key: KeyId) -> Self {
        Self {
            key,
            trim: None,
            max_versions: None,
            rotation: None,
            windows: Box::default(),
            usage_limit: None,
            min_version: None,
            expiry: None,
            max_cache_age_s: None,
            message_format: None,
            publish_ahead_ms: None,
            public_jwks: None,
            jwt_algorithm: None,
            lock_export: false,
            description: None,
            set_labels: BTreeMap::new(),
            remove_labels: Vec::new(),
            ring: None,
            dual_auth: false,
        }
    }

    /// Returns the commands that run, in their order. That order is part of the replicated rules.
    pub fn parts(&self) -> Vec<Command> {
        let key = self.key;
        let version_limit = |max_versions| SetVersionLimit { key, max_versions };
        let cache_age = |max_age_s| SetCacheAge { key, max_age_s };
        let message_format = |format| SetMessageFormat { key, format };
        let trim =
            |trim: VersionTrim| TrimKey { key, min_available_version: trim.below, cancels: None };

        let parts = [
            // A trim precedes new deletion windows, so that it erases no sooner than its approvers have read.
            self.minimums_for_trim().map(Command::SetKeyPolicy),
            self.trim.map(trim).map(Command::TrimKey),
            self.max_versions.map(version_limit).map(Command::SetVersionLimit),
            // A usage limit must be removed before caching can be allowed.
            self.policy().map(Command::SetKeyPolicy),
            self.new_expiry().map(Command::SetKeyExpiry),
            self.max_cache_age_s.map(cache_age).map(Command::SetCacheAge),
            self.message_format.map(message_format).map(Command::SetMessageFormat),
            self.publication().map(Command::SetPublication),
            self.lock_export.then_some(Command::LockKeyExport(LockKeyExport { key })),
            // The policy needs enough approvers in the key ring that the key ends up in.
            self.metadata().map(Command::UpdateKey),
            self.dual_auth.then(|| Command::SetApprovalPolicy(self.dual_delete())),
        ];
        parts.into_iter().flatten().collect()
    }

    /// Returns the action of one part, by which the whole command is first authorized. It does not depend on the key.
    pub fn main_action(&self) -> Action {
        if self.trim.is_some() {
            return Action::DeleteKey;
        }
        self.parts().first().and_then(Command::action).unwrap_or(Action::UpdateKey)
    }

    pub(crate) fn metadata(&self) -> Option<UpdateKey> {
        let has_labels = !self.set_labels.is_empty() || !self.remove_labels.is_empty();

        (has_labels || self.description.is_some() || self.ring.is_some()).then(|| UpdateKey {
            key: self.key,
            description: self.description.clone(),
            set_labels: self.set_labels.clone(),
            remove_labels: self.remove_labels.clone(),
            ring: self.ring,
        })
    }

    fn minimums_for_trim(&self) -> Option<SetKeyPolicy> {
        let trim = self.trim?;
        let transit = minimums(trim.min_encryption, trim.min_decryption)?;

        Some(SetKeyPolicy { transit: Some(transit), ..self.unchanged_policy() })
    }

    fn policy(&self) -> Option<SetKeyPolicy> {
        let policy = SetKeyPolicy {
            rotation: self.rotation,
            windows: (*self.windows).clone(),
            usage_limit: self.usage_limit,
            transit: minimums(self.min_version, self.min_version),
            ..self.unchanged_policy()
        };
        (policy != self.unchanged_policy()).then_some(policy)
    }

    fn unchanged_policy(&self) -> SetKeyPolicy {
        SetKeyPolicy {
            key: self.key,
            rotation: None,
            windows: DeletionPolicyChange::default(),
            usage_limit: None,
            extras: None,
            transit: None,
        }
    }

    fn new_expiry(&self) -> Option<SetKeyExpiry> {
        let expires_at_ms = match self.expiry? {
            NewExpiry::At(at_ms) => Some(at_ms),
            NewExpiry::Never => None,
        };
        Some(SetKeyExpiry { key: self.key, expires_at_ms })
    }

    fn publication(&self) -> Option<SetPublication> {
        let Self { key, publish_ahead_ms: ahead_ms, public_jwks, .. } = *self;
        let jwt_algorithm = self.jwt_algorithm.clone();

        let is_given = ahead_ms.is_some() || public_jwks.is_some() || jwt_algorithm.is_some();
        is_given.then_some(SetPublication { key, ahead_ms, public_jwks, jwt_algorithm })
    }

    fn dual_delete(&self) -> SetApprovalPolicy {
        let policy = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete));
        SetApprovalPolicy {
            scope: Scope::Key(self.key),
            policy: Some(policy),
            existing_keys: None,
            exclusive: None,
        }
    }
}

fn minimums(encryption: Option<u32>, decryption: Option<u32>) -> Option<TransitChange> {
    (encryption.is_some() || decryption.is_some()).then(|| TransitChange {
        min_encryption_version: encryption,
        min_decryption_version: decryption,
        ..TransitChange::default()
    })
}
