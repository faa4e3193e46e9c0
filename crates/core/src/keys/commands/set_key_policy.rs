//! Changing a key's rotation schedule, usage limit and deletion windows.

use super::{RotationChange, SetKeyPolicy, UsageLimitChange};
use crate::approvals::PrivilegeImpact;
use crate::feature_levels;
use crate::keys::lifecycle::{DeletionPolicy, DeletionPolicyError, KeyAction};
use crate::keys::model::UsageLimit;
use crate::keys::{decide, on_key, rotation};
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;

impl CommandRules for SetKeyPolicy {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("SetKeyPolicy", Action::SetKeyPolicy, self.key)
    }

    fn since(&self) -> u32 {
        self.usage_limit.map_or(1, |_| feature_levels::CEREMONIES).max(self.windows.since())
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let shortens = step
            .key
            .as_ref()
            .is_some_and(|key| check_longer(&key.policy, &self.windows.of(&key.policy)).is_err());
        if shortens { PrivilegeImpact::Promise } else { PrivilegeImpact::Nothing }
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let floor_ms = step.machine.deletion_floor_ms;
        on_key(step, self, |step, key| {
            let next = decide(key, KeyAction::SetPolicy, step.now_ms)?;
            let policy = self.windows.of(&key.policy);
            if policy != key.policy {
                if step.approved_by.is_empty() {
                    check_longer(&key.policy, &policy).map_err(Refusal::PolicyInvalid)?;
                }
                policy.check(floor_ms).map_err(Refusal::PolicyInvalid)?;
                key.policy = policy;
            }
            match self.rotation {
                None => {}
                Some(RotationChange::Off) => key.rotation = None,
                Some(RotationChange::Every(_)) if key.origin().imported => {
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
                    (uses > 0).then_some(UsageLimit { uses, rotates, set_at: step.index });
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
