//! Builds a bulk command on the proposing node, so that no log entry has to read all its keys.

use super::model::{BulkAction, KeyList};
use crate::approvals::commands::ChangeKeys;
use crate::approvals::policy::{ApprovalPolicy, CoveredActions};
use crate::approvals::requirements::PolicyInForce;
use crate::approvals::roster::ApproverRoster;
use crate::ids::{InstanceId, KeyId, RingId};
use crate::keys::lifecycle::KeyAction;
use crate::keys::model::KeyRecord;
use crate::state::State;
use crate::state::view::StateView;
use std::collections::BTreeSet;

/// The keys of one instance that are to share a request.
pub struct BulkSelection {
    action: BulkAction,
    instance: InstanceId,
    keys: BTreeSet<KeyId>,
    rings: BTreeSet<RingId>,
    policies: Vec<ApprovalPolicy>,
    changed_at: u64,
}

impl BulkSelection {
    /// Starts an empty selection.
    pub fn new(action: BulkAction, instance: InstanceId) -> Self {
        Self {
            action,
            instance,
            keys: BTreeSet::new(),
            rings: BTreeSet::new(),
            policies: Vec::new(),
            changed_at: 0,
        }
    }

    /// Whether the key's state and kind allow the action at `now_ms`. Approvers are spared the other keys.
    pub fn can_change(&self, key: &KeyRecord, now_ms: u64) -> bool {
        let allows = |action| key.allowed(now_ms).actions().any(|allowed| allowed == action);
        match self.action {
            BulkAction::Enable => allows(KeyAction::Enable),
            BulkAction::Disable => allows(KeyAction::Disable),
            BulkAction::Rotate => {
                allows(KeyAction::Rotate) && key.generates_versions() && key.has_room_for_version()
            }
        }
    }

    /// Adds a key of the instance.
    pub fn add(&mut self, key: &KeyRecord) {
        self.keys.insert(key.id);
        self.rings.insert(key.ring);
        self.changed_at = self.changed_at.max(key.changed_at);

        let action = self.action.action();
        let Some(policy) = key.approvals.as_ref().filter(|policy| policy.covers(action)) else {
            return;
        };

        // Each key can have a policy of its own. Those that ask for the same votes are merged into the strictest.
        let votes = |policy: &ApprovalPolicy| {
            (policy.role, policy.quorum, policy.signing, policy.groups.clone())
        };
        match self.policies.iter_mut().find(|merged| votes(merged) == votes(policy)) {
            Some(merged) => {
                merged.life_ms = merged.life_ms.min(policy.life_ms);
                merged.set_at = merged.set_at.min(policy.set_at);
            }
            None => {
                let covered = CoveredActions::Actions([action].into());
                self.policies.push(ApprovalPolicy { covered, ..policy.clone() });
            }
        }
    }

    /// The keys that were added.
    pub fn keys(&self) -> &BTreeSet<KeyId> {
        &self.keys
    }

    /// Returns the command, which is the same for as long as none of the keys changes.
    pub fn command(&self) -> ChangeKeys {
        let mut policies = self.policies.clone();
        policies.sort();
        ChangeKeys {
            action: self.action,
            instance: self.instance,
            ring: self.rings.first().copied().filter(|_| self.rings.len() == 1),
            keys: KeyList::Ids(self.keys.iter().copied().collect()),
            unchanged_since: self.changed_at,
            policies,
        }
    }
}

impl ChangeKeys {
    /// Whether the keys' policies have enough approvers whose roles cover the whole scope at `now_ms`.
    pub fn has_approvers(&self, state: &State<'_>, view: &StateView, now_ms: u64) -> bool {
        let roster =
            std::cell::LazyCell::new(|| ApproverRoster::near(state, view, [self.instance], now_ms));
        let need = |policy: &ApprovalPolicy| PolicyInForce::of(self.scope(), policy.clone());
        self.policies.iter().all(|policy| roster.shortfall(&need(policy)) == 0)
    }
}
