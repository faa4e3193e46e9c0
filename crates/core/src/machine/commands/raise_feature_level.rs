//! Raising the cluster's feature level.

use super::RaiseFeatureLevel;
use crate::access::binding_limits_and_gc;
use crate::approvals::key_policy_sweep;
use crate::keys::object::duplicates;
use crate::keys::{usage_coverage, version_limit};
use crate::machine::prelude::*;
use crate::{erasure, feature_levels};

impl CommandRules for RaiseFeatureLevel {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster(CommandName::RaiseFeatureLevel)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let level = raise_level(step, self.level);
        // Not in `raise_level`, which a restore calls while it holds copies of keys.
        version_limit::continue_upgrade(step);
        duplicates::continue_scan(step);
        Ok(Effect::FeatureLevel { level })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { level: record.fact("level", level) } = self);
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}

/// Raises the feature level to at least `level`, starts any migrations for it, and returns the resulting level.
pub(crate) fn raise_level(step: &mut ApplyContext, level: u32) -> u32 {
    let level = step.machine.feature_level().max(level);
    if step.machine.feature_level() < feature_levels::TENANT_BOUNDS
        && level >= feature_levels::TENANT_BOUNDS
    {
        binding_limits_and_gc::build_index(step);
    }
    if step.machine.feature_level() < feature_levels::USAGE_COVERAGE
        && level >= feature_levels::USAGE_COVERAGE
    {
        usage_coverage::record_upgrade(step);
    }
    let had_binding_expiries = step.machine.feature_level() >= feature_levels::BINDING_EXPIRIES;
    if step.machine.feature_level() < feature_levels::VERSION_LIMITS
        && level >= feature_levels::VERSION_LIMITS
    {
        version_limit::start_upgrade(step);
    }
    if step.machine.feature_level() < feature_levels::UNIQUE_NAMES
        && level >= feature_levels::UNIQUE_NAMES
    {
        duplicates::start_scan(step);
    }
    step.machine.feature_level = Some(level);
    if !had_binding_expiries && level >= feature_levels::BINDING_EXPIRIES {
        binding_limits_and_gc::build_expiry_index(step);
    }
    if level >= feature_levels::ACCEPTED_APPROVERS && step.machine.acceptances_since.is_none() {
        step.machine.acceptances_since = Some(step.index);
        key_policy_sweep::start_index(step);
    }
    erasure::start(step);
    level
}
