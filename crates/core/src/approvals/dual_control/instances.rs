//! Finds the changes of instances and key rings that open their keys to others, or weaken their protection.

use crate::instances::model::KeyDefaults;
use crate::keys::lifecycle::deletion_policy::check_longer;
use crate::machine::command::{DeleteRing, SetInstancePolicy, SetRingDefaults};
use crate::machine::context::ApplyContext;
use conclave_formats::Algorithm;

/// Whether the command frees the instance's name, lifts one of its rules, or does more to its deletion policy than lengthen it.
pub(super) fn loosens(step: &ApplyContext, set: &SetInstancePolicy) -> bool {
    let Some(instance) = step.read().instance(set.instance) else { return false };
    let present_rules = instance.rules.unwrap_or_default();

    set.name.as_ref().is_some_and(|name| *name != instance.name)
        || set.rules.as_ref().is_some_and(|change| change.loosens(&present_rules))
        || check_longer(&instance.policy, &set.policy.of(&instance.policy)).is_err()
}

/// Whether destroyed keys move to the ring `default`, whose roles apply to them if they are restored.
pub(super) fn moves_keys(step: &ApplyContext, delete: &DeleteRing) -> bool {
    delete.force && !step.read().keys_in(delete.ring, None, 1).is_empty()
}

/// Whether the ring's new keys get a longer cache age, derived branch keys, or ciphertexts that show equal plaintexts.
pub(super) fn weakens_defaults(step: &ApplyContext, set: &SetRingDefaults) -> bool {
    let present =
        step.read().ring(set.instance, set.ring).and_then(|ring| ring.defaults).unwrap_or_default();
    let is_deterministic = |defaults: KeyDefaults| defaults.algorithm == Some(Algorithm::Aes256Siv);

    set.defaults != set.defaults.caching_within(present)
        || (is_deterministic(set.defaults) && !is_deterministic(present))
}
