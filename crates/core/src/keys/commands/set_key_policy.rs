//! Changing a key's rotation schedule, usage limit and deletion windows.

use super::{RotationChange, SetKeyPolicy, UsageLimitChange};
use crate::approvals::description::format_values::{self, list};
use crate::approvals::description::irreversible::{KEY_POLICY_STAYS, weakened_protections};
use crate::approvals::{ImpliedAction, PrivilegeImpact};
use crate::keys::change::{decide, on_key};
use crate::keys::lifecycle::deletion_policy::check_longer;
use crate::keys::lifecycle::{KeyAction, KeyState};
use crate::keys::model::{KeyRecord, UsageLimit};
use crate::keys::rotation;
use crate::keys::transit::TransitChange;
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;
use crate::{annotations, feature_levels};
use std::cmp::Ordering;

impl CommandRules for SetKeyPolicy {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(CommandName::SetKeyPolicy, Action::SetKeyPolicy, self.key)
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let key = step.key.as_ref();
        let present = key.and_then(|key| key.approvals.as_ref());
        if key.is_some_and(|key| self.shortens(key)) {
            PrivilegeImpact::Promise
        } else if self.extras.as_ref().is_some_and(|extras| extras.changes(present)) {
            PrivilegeImpact::Policy(Scope::Key(self.key))
        } else {
            let action = key.and_then(|key| self.of_min_version(key));
            action.map_or(PrivilegeImpact::Nothing, PrivilegeImpact::Like)
        }
    }

    fn implied_actions(&self, step: &ApplyContext) -> Vec<ImpliedAction> {
        let Some(key) = &step.key else { return Vec::new() };
        let mut actions = self.of_usage_limit(key);
        actions.extend(self.of_min_version(key));
        // Otherwise a deletion that its approvers take to be reversible could be made final beforehand.
        if self.shortens(key) {
            actions.extend([Action::DeleteKey, Action::PurgeKey]);
        }
        let present_ms = key.rotation.filter(|it| it.on).map_or(u64::MAX, |it| it.every_ms);
        if matches!(self.rotation, Some(RotationChange::Every(every_ms)) if every_ms < present_ms) {
            actions.push(Action::RotateKey);
        }
        ImpliedAction::on(key.id, actions)
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let floor_ms = step.machine.deletion_floor_ms;
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::SetPolicy, step.now_ms)?;
            let splits_rows = self.splits_rows(key);
            let policy = self.windows.of(&key.policy);
            if policy != key.policy {
                if step.approved_by.is_empty() {
                    check_longer(&key.policy, &policy).map_err(Refusal::PolicyInvalid)?;
                }
                // Approvals for shorter windows must not stand in for those of a new approval policy.
                if self.extras.as_ref().is_some_and(|it| it.changes(key.approvals.as_ref())) {
                    check_longer(&key.policy, &policy).map_err(Refusal::PolicyInvalid)?;
                }
                policy.check(floor_ms).map_err(Refusal::PolicyInvalid)?;
                if step.machine.feature_level() >= feature_levels::DATED_TRIMS {
                    key.fix_trim_date();
                }
                key.policy = policy;
            }
            match self.rotation {
                None => {}
                Some(RotationChange::Off) => key.rotation = None,
                Some(RotationChange::Every(_)) if key.object.is_some() => {
                    return Err(Refusal::KeyKind { problem: KeyKindProblem::ObjectBytes });
                }
                Some(RotationChange::Every(_)) if !key.generates_versions() => {
                    return Err(Refusal::KeyKind { problem: KeyKindProblem::Imported });
                }
                Some(RotationChange::Every(every_ms)) => {
                    let level = step.machine.feature_level();
                    let is_transit_key = key.transit().features.is_some();
                    let every_ms = rotation::check_key_period(every_ms, is_transit_key, level)?;
                    key.rotation = Some(rotation::schedule(every_ms, step.now_ms));
                }
            }
            if let Some(change) = self.usage_limit {
                crate::keys::use_permit::check_limit_applies(key)?;
                key.usage_limit = change.limit_of(key, step.index);
            }
            if let Some(change) = self.transit {
                if change.exportable || change.allow_plaintext_backup {
                    key.check_not_export_locked()?;
                }
                key.transit = Some(change.applied_to(key)?);
                // Lowering the minimum later must not bring an old signing version back.
                key.prune_outgoing_versions(step.now_ms);
                if change.exportable && !key.origin().exportable {
                    crate::keys::repeated_import::check_may_become_exportable(key)?;
                    let rules = step.read().instance(key.instance).and_then(|it| it.rules);
                    let admission = rules.and_then(|it| it.admission).unwrap_or_default();
                    admission.check(key.origin().imported, true)?;
                    key.origin.get_or_insert_default().exportable = true;
                }
            }
            step.accept(Consequence::MissedRows, splits_rows)?;
            if let Some(extras) = &self.extras {
                let scope = Scope::Key(key.id);
                let former = key.approvals.take();
                key.approvals = extras.approval_policy(step, who, scope, former.as_ref())?;
                extras.record_policy(step, scope, former.as_ref(), key.approvals.as_ref());
                key.annotations = annotations::update::write(
                    step,
                    key.annotations.as_ref(),
                    &extras.annotations,
                )?;
            }
            Ok(next)
        })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                key: record.key(key),
                rotation: if let Some(rotation) = rotation {
                    rotation.declare(record);
                },
                windows: windows.declare(record),
                usage_limit: if let Some(usage_limit) = usage_limit {
                    usage_limit.declare(record);
                },
                extras: if let Some(extras) = extras {
                    extras.declare(record, feature_levels::SETTINGS_AUDITED);
                },
                transit: if let Some(transit) = transit {
                    record.since(1, "transit", &transit.describe().join(", "));
                }
            } = self
        );

        record.text(&|words| {
            let mut changes = format_values::deletion_policy(windows);
            changes.extend(rotation.map(format_values::rotation));
            changes.extend(usage_limit.map(format_values::usage_limit));
            changes.extend(transit.iter().flat_map(|change| change.describe()));
            changes.extend(extras.iter().flat_map(format_values::extras));
            format!("change the policy of {}: {}", words.key(key), list(changes, "no change"))
        });
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let Self { key, rotation: _, windows, usage_limit: _, extras, transit } = self;
        let TransitChange {
            exportable,
            allow_plaintext_backup,
            deletion_allowed: _,
            min_encryption_version: _,
            min_decryption_version: _,
        } = transit.unwrap_or_default();
        let key = effects.key(*key)?;
        let changed = KeyRecord { policy: windows.of(&key.policy), ..key.clone() };

        let mut sentences = weakened_protections(&key.policy, &changed.policy);
        let moves_trims =
            effects.state.machine().feature_level() < crate::feature_levels::DATED_TRIMS;
        if let Some(due_ms) =
            changed.trim_due_ms().filter(|ms| moves_trims && Some(*ms) < key.trim_due_ms())
        {
            let at = effects.names.time(due_ms.max(effects.now_ms));
            sentences.push(format!("The trimmed versions will be erased earlier, at {at}."));
        }
        if exportable && !key.origin().exportable {
            sentences.push("The key will stay exportable permanently unless it is locked, and exported material cannot be recalled.".to_owned());
        }
        if allow_plaintext_backup && !key.transit().allow_plaintext_backup {
            sentences.push("Plaintext backups of the key can be forbidden again only by locking it against export.".to_owned());
        }
        if extras.as_ref().is_some_and(|extras| extras.changes(key.approvals.as_ref())) {
            sentences.push(KEY_POLICY_STAYS.to_owned());
        }

        (!sentences.is_empty()).then(|| sentences.join(" "))
    }

    fn on_restore(&self) -> RestoreRule {
        if self.extras.is_some() {
            RestoreRule::Holds(&[ReappliedChange::KeyPolicies, ReappliedChange::ApprovalPolicies])
        } else {
            RestoreRule::Holds(&[ReappliedChange::KeyPolicies])
        }
    }
}

impl SetKeyPolicy {
    /// Whether a deterministic key would begin to rotate, or to have versions that decrypt but cannot encrypt for a search.
    fn splits_rows(&self, key: &KeyRecord) -> bool {
        let rotates = matches!(self.rotation, Some(RotationChange::Every(_)))
            && !key.rotation.is_some_and(|present| present.on);
        let is_limited =
            self.usage_limit.is_some_and(|limit| limit.uses > 0) && key.usage_limit.is_none();

        key.is_deterministic() && (rotates || is_limited)
    }

    fn shortens(&self, key: &KeyRecord) -> bool {
        check_longer(&key.policy, &self.windows.of(&key.policy)).is_err()
    }

    /// A minimum version disables the older ones.
    fn of_min_version(&self, key: &KeyRecord) -> Option<Action> {
        let new = self.transit?.min_decryption_version?.max(1);
        match new.cmp(&key.transit().min_decryption_version.max(1)) {
            Ordering::Greater => Some(Action::DisableKey),
            Ordering::Less => Some(Action::EnableKey),
            Ordering::Equal => None,
        }
    }

    fn of_usage_limit(&self, key: &KeyRecord) -> Vec<Action> {
        let Some(change) = self.usage_limit else { return Vec::new() };
        let changed = KeyRecord { usage_limit: change.limit_of(key, 0), ..key.clone() };
        actions_at_usage_limit(key, &changed)
    }
}

/// Returns the actions that a change from `old` to `new` implies. At its usage limit, a key either rotates or stops
/// protecting new data.
pub(super) fn actions_at_usage_limit(old: &KeyRecord, new: &KeyRecord) -> Vec<Action> {
    let uses_until = |key: &KeyRecord, rotates: bool| {
        let key = KeyRecord { state: KeyState::Enabled, ..key.clone() };
        key.usage_limit.filter(|_| key.rotates_at_limit() == rotates).map_or(u64::MAX, |it| it.uses)
    };
    let refusal = uses_until(new, false).cmp(&uses_until(old, false));
    let actions = [
        (Action::DisableKey, refusal.is_lt()),
        (Action::EnableKey, refusal.is_gt()),
        (Action::RotateKey, uses_until(new, true) < uses_until(old, true)),
    ];
    actions.into_iter().filter_map(|(action, applies)| applies.then_some(action)).collect()
}

impl UsageLimitChange {
    /// Returns the limit that `key` would get at the log index `set_at`.
    pub fn limit_of(self, key: &KeyRecord, set_at: u64) -> Option<UsageLimit> {
        UsageLimit::of(key.algorithm, self.uses, self.rotates || self.uses == 0, set_at)
    }
}
