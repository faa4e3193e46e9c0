//! Deleting a key ring.

use crate::access::Authenticated;
use crate::approvals::Stake;
use crate::bindings;
use crate::facts::Facts;
use crate::grant::Scope;
use crate::ids::{InstanceId, RingId};
use crate::instances;
use crate::keys;
use crate::limits;
use crate::outcome::{Bounded, Effect, ObjectKind, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// Deletes a key ring without live keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeleteRing {
    /// The instance that contains the key ring.
    #[n(0)]
    pub instance: InstanceId,
    /// The key ring to delete.
    #[n(1)]
    pub ring: RingId,
    /// Whether to move the ring's destroyed keys to the ring `default` instead of refusing.
    #[n(2)]
    pub force: bool,
}

impl Rules for DeleteRing {
    fn about(&self) -> About {
        About::of_place("DeleteRing", Action::ManageRings, Scope::Ring(self.instance, self.ring))
    }

    fn stake(&self, _: &Step<'_, '_>) -> Stake {
        match self.force {
            true => Stake::Keys(Scope::Ring(self.instance, self.ring)),
            false => Stake::Nothing,
        }
    }

    fn facts(&self) -> Facts {
        Facts::one("ring", self.ring)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        let (instance, id) = (self.instance, self.ring);
        let mut record = instances::find_open(step, instance)?;
        let ring =
            step.read().ring(instance, id).ok_or(Refusal::NotFound { what: ObjectKind::Ring })?;
        if id == instance.default_ring() {
            return Err(Refusal::Permanent { what: ObjectKind::Ring });
        }
        let keys = step.read().keys_in(id, None, limits::KEYS_PER_BULK + 1);
        let keys = instances::all_destroyed(step, keys);
        let keys = keys.filter(|keys| self.force || keys.is_empty());
        let keys = keys.ok_or(Refusal::NotEmpty { what: ObjectKind::Ring })?;
        Bounded::KeysAtOnce.check(keys.len(), limits::KEYS_PER_BULK)?;
        for key in keys {
            keys::move_to(step, &key, instance.default_ring());
        }
        step.state.delete_ring(&ring);
        bindings::orphan(step, id.0);
        record.rings = record.rings.saturating_sub(1);
        step.state.put_instance(&record);
        Ok(Effect::Ring { instance, ring: id })
    }
}
