//! Recording the progress of notification delivery.

use super::NoteDeliveries;
use crate::events::model::DeliveryRecord;
use crate::limits;
use crate::machine::prelude::*;

impl CommandRules for NoteDeliveries {
    fn about(&self) -> CommandSpec {
        let acts_on = CommandTarget::Place(Scope::Cluster);
        CommandSpec {
            name: CommandName::NoteDeliveries,
            given_by: RequiredCaller::Cluster,
            acts_on,
        }
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        for (id, told) in self.told.iter().take(limits::DELIVERIES_PER_ENTRY) {
            // The recipient may have been removed, or another member may have delivered further.
            let before = step.read().delivery(*id);
            let next = told.next.min(step.machine.next_event);
            if before.is_some_and(|before| before.next <= next) {
                step.state.put_delivery(*id, &DeliveryRecord { next, ..told.clone() });
            }
        }
        Ok(Effect::Ticked { keys: 0, lapsed: 0 })
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self { told: record.exempt(told, "the progress of deliveries leaves no record") } =
                self
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
