//! Usage reservations: a node reserves a block of uses before it encrypts with a key that has a usage limit.

use super::ReserveUses;
use crate::keys::history::EventKind;
use crate::machine::prelude::*;
use crate::mutants::Mutant;

/// A block is the limit divided by this, but at least this many uses: one command costs as much as ten encryptions.
const BLOCK: u64 = 1_000;
/// A block is at most the remaining uses divided by this, so a crashed or idle node strands few of them.
const REMAINDER_DIVISOR: u64 = 16;
/// A growing block is at most this fraction of the uses that are reserved already.
const GROWTH_DIVISOR: u64 = 8;

impl CommandRules for ReserveUses {
    fn about(&self) -> CommandSpec {
        CommandSpec {
            name: CommandName::ReserveUses,
            given_by: RequiredCaller::Cluster,
            acts_on: CommandTarget::Key(self.key),
        }
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let key = step.key.take().filter(|key| key.primary_version == self.version);
        let key = key.ok_or(Refusal::Superseded)?;
        let limit = key.usage_limit.filter(|limit| limit.set_at == self.set_at);
        let found = limit.zip(step.read().version(key.id, self.version));
        let found = found
            .filter(|(limit, version)| self.left > 0 && version.uses_left(*limit) == self.left);
        let (limit, mut version) = found.ok_or(Refusal::Superseded)?;
        let before = self.left;
        let mut uses = limit.uses / BLOCK;
        // Under an algorithm's own limit, blocks grow with the use, so that they leave room for a lower limit later.
        if key.algorithm.spec().max_uses.is_some() {
            uses = uses.min((limit.uses - before) / GROWTH_DIVISOR);
        }
        let uses = uses.max(BLOCK).min(before.div_ceil(REMAINDER_DIVISOR));
        let left = before - if Mutant::BlocksCountOnce.active() { 1 } else { uses };
        (version.reserved, version.changed_at) = (Some(limit.uses - left), step.index);
        step.state.put_version(key.id, &version);
        if left == 0 || (left..before).contains(&(limit.uses / 10)) {
            let (version, rotates) = (self.version, key.rotates_at_limit());
            step.raise(
                &key,
                step.now_ms,
                EventKind::UsageLimit { version, limit: limit.uses, left, rotates },
            );
        }
        Ok(Effect::UsesReserved { uses })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                key: record.key(key),
                version: record.since(1, "version", version),
                set_at: record.fact("limit_index", set_at),
                left: record.fact("uses_left", left)
            } = self
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::UseCounts])
    }
}
