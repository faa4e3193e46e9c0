//! Changing a key's rotation schedule, usage limit and deletion windows.

use super::{RotationChange, SetKeyPolicy, UsageLimitChange};
use crate::approvals::PrivilegeImpact;
use crate::keys::lifecycle::{DeletionPolicy, DeletionPolicyError, KeyAction};
use crate::keys::model::UsageLimit;
use crate::keys::{decide, on_key, rotation};
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;
use crate::{annotations, feature_levels};
use std::cmp::Ordering;

impl CommandRules for SetKeyPolicy {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("SetKeyPolicy", Action::SetKeyPolicy, self.key)
    }

    fn since(&self) -> u32 {
        let of_extras = self.extras.as_ref().map_or(1, |_| feature_levels::INSTANCE_RULES);
        self.usage_limit
            .map_or(1, |_| feature_levels::CEREMONIES)
            .max(self.windows.since())
            .max(of_extras)
            .max(self.transit.map_or(1, |_| feature_levels::TRANSIT))
    }

    fn facts(&self) -> AuditFacts {
        match self.transit {
            Some(change) => AuditFacts::one("transit", change.describe().join(", ")),
            None => AuditFacts::default(),
        }
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let shortens = step
            .key
            .as_ref()
            .is_some_and(|key| check_longer(&key.policy, &self.windows.of(&key.policy)).is_err());
        let present = step.key.as_ref().and_then(|key| key.approvals.as_ref());
        if shortens {
            PrivilegeImpact::Promise
        } else if self.extras.as_ref().is_some_and(|extras| extras.changes(present)) {
            PrivilegeImpact::Policy(Scope::Key(self.key))
        } else {
            // A minimum version disables the older ones.
            let present = step.key.as_ref().map(|key| key.transit().min_decryption_version.max(1));
            match self.transit.and_then(|it| Some(it.min_decryption_version?.max(1).cmp(&present?)))
            {
                Some(Ordering::Greater) => PrivilegeImpact::Like(Action::DisableKey),
                Some(Ordering::Less) => PrivilegeImpact::Like(Action::EnableKey),
                _ => PrivilegeImpact::Nothing,
            }
        }
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let floor_ms = step.machine.deletion_floor_ms;
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::SetPolicy, step.now_ms)?;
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
                key.policy = policy;
            }
            match self.rotation {
                None => {}
                Some(RotationChange::Off) => key.rotation = None,
                Some(RotationChange::Every(_)) if !key.generates_versions() => {
                    return Err(Refusal::KeyKind { problem: KeyKindProblem::Imported });
                }
                Some(RotationChange::Every(every_ms)) => {
                    let every_ms = rotation::check_period(every_ms)?;
                    key.rotation = Some(rotation::schedule(every_ms, step.now_ms));
                }
            }
            if let Some(UsageLimitChange { uses, rotates }) = self.usage_limit {
                crate::keys::use_permit::check_limit_applies(key)?;
                key.usage_limit =
                    UsageLimit::of(key.algorithm, uses, rotates || uses == 0, step.index);
            }
            if let Some(change) = self.transit {
                key.transit = Some(change.applied_to(key)?);
                if change.exportable && !key.origin().exportable {
                    let rules = step.read().instance(key.instance).and_then(|it| it.rules);
                    let admission = rules.and_then(|it| it.admission).unwrap_or_default();
                    admission.check(key.origin().imported, true)?;
                    key.origin.get_or_insert_default().exportable = true;
                }
            }
            if let Some(extras) = &self.extras {
                key.approvals = extras.approval_policy(
                    step,
                    who,
                    Scope::Key(key.id),
                    key.approvals.as_ref(),
                )?;
                key.annotations = annotations::update::write(
                    step,
                    key.annotations.as_ref(),
                    &extras.annotations,
                )?;
            }
            Ok(next)
        })
    }
}

/// Checks that the new policy only lengthens the deletion windows or keeps the history. Anything else needs approval.
fn check_longer(present: &DeletionPolicy, new: &DeletionPolicy) -> Result<(), DeletionPolicyError> {
    let windows = |policy: &DeletionPolicy| {
        [policy.grace_ms, policy.restore_window_ms, policy.purge_floor_ms, policy.auto_purge_ms]
    };
    let [grace_ms, restore_window_ms, purge_floor_ms, auto_purge_ms] = windows(new);
    let lengthened = DeletionPolicy {
        grace_ms,
        restore_window_ms,
        purge_floor_ms,
        auto_purge_ms,
        drops_history: present.drops_history.and(new.drops_history),
        ..present.clone()
    };
    let longer = windows(present).iter().zip(windows(new)).all(|(old, new)| *old <= new);
    if longer && lengthened == *new { Ok(()) } else { Err(DeletionPolicyError::Shortened) }
}
