//! Clearing a false promotion claim.

use super::ClearClaim;
use crate::limits::CLEARED_CLAIMS;
use crate::machine::prelude::*;
use crate::membership::claims::Clearance;

impl CommandRules for ClearClaim {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::ClearClaim, Action::ManageMembers, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut members = step.read().members();

        if members.clearance_of(self.claim).is_none() {
            let clearances = members.clearances.get_or_insert_default();
            clearances.push(Clearance {
                claim: self.claim,
                index: step.index,
                at_ms: step.time.unscaled_ms,
            });
            clearances.drain(..clearances.len().saturating_sub(CLEARED_CLAIMS));
            step.state.put_members(&members);
        }

        Ok(Effect::Member { node_id: 0 })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(Self { claim: record.fact("claim", &claim.to_string()) } = self);

        record.text(&|_| {
            format!("clear the claim {claim}, which says that a promotion replaced this cluster")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        Some(format!(
            "The cluster that was promoted under the claim {} will no longer count as the successor of this one.",
            self.claim
        ))
    }

    fn on_restore(&self) -> RestoreRule {
        // A claim concerns one cluster ID, and the bucket keeps the clearance.
        RestoreRule::Lost
    }
}
