//! Recording the progress of notification delivery.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::events::model::DeliveryRecord;
use crate::ids::RecipientId;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec, CommandTarget, RequiredCaller};
use minicbor::{Decode, Encode};

/// Records delivery progress after notifications are sent. Delivery is thus at least once across a failover.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NoteDeliveries {
    /// Each recipient's new position in the event queue.
    #[n(0)]
    pub told: Vec<(RecipientId, DeliveryRecord)>,
}

impl CommandRules for NoteDeliveries {
    fn about(&self) -> CommandSpec {
        let acts_on = CommandTarget::Place(Scope::Cluster);
        CommandSpec { name: "NoteDeliveries", given_by: RequiredCaller::Cluster, acts_on }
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
}
