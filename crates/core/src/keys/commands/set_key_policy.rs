//! Changing a key's rotation schedule, usage limit and deletion windows.

use crate::access::Authenticated;
use crate::access::roles::Action;
use crate::approvals::PrivilegeImpact;
use crate::feature_levels;
use crate::ids::KeyId;
use crate::keys::lifecycle::{
    DeletionPolicy, DeletionPolicyChange, DeletionPolicyError, KeyAction,
};
use crate::keys::model::UsageLimit;
use crate::keys::{decide, on_key, rotation};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, KeyKindProblem, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Changes a key's rotation schedule and usage limit, and lengthens its deletion windows.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetKeyPolicy {
    /// The key to change.
    #[n(0)]
    pub key: KeyId,
    /// The schedule, if it changes.
    #[n(1)]
    pub rotation: Option<RotationChange>,
    /// Changes to the key's deletion policy. Anything but lengthening a window needs approval.
    #[n(2)]
    pub windows: DeletionPolicyChange,
    /// The usage limit, if it changes.
    #[n(3)]
    pub usage_limit: Option<UsageLimitChange>,
}

impl CommandRules for SetKeyPolicy {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key("SetKeyPolicy", Action::SetKeyPolicy, self.key)
    }

    fn since(&self) -> u32 {
        self.usage_limit.map_or(1, |_| feature_levels::CEREMONIES)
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
                if !key.algorithm.is_cipher() {
                    return Err(Refusal::KeyKind { problem: KeyKindProblem::Secret });
                }
                key.usage_limit =
                    (uses > 0).then_some(UsageLimit { uses, rotates, set_at: step.index });
            }
            Ok(next)
        })
    }
}

/// A change of a rotation schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RotationChange {
    /// Rotate at this interval, in milliseconds, counted from now.
    #[n(0)]
    Every(#[n(0)] u64),
    /// Disable scheduled rotation.
    #[n(1)]
    Off,
}

/// A new [`UsageLimit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UsageLimitChange {
    /// The number of encryptions allowed per key version; 0 means no limit.
    #[n(0)]
    pub uses: u64,
    /// Whether the key rotates automatically when it reaches the limit.
    #[n(1)]
    pub rotates: bool,
}

/// Checks that the new policy only lengthens the four deletion windows. Any other change needs approval.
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
        ..present.clone()
    };
    let longer = windows(present).iter().zip(windows(new)).all(|(old, new)| *old <= new);
    if longer && lengthened == *new { Ok(()) } else { Err(DeletionPolicyError::Shortened) }
}
