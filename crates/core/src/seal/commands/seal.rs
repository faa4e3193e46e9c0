//! Sealing the cluster.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::keys::history::EventKind;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Seals the cluster by incrementing the seal generation. Every node that applies this command discards the keys that
/// it unwrapped in an older generation.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Seal;

impl CommandRules for Seal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("Seal", Action::Seal, Scope::Cluster)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = step.read().seal().ok_or(Refusal::NotInitialized)?;
        seal.generation += 1;
        seal.ceremony = None;
        step.state.put_seal(&seal);
        step.announce(None, EventKind::Sealed);
        Ok(Effect::Sealed { generation: seal.generation })
    }
}
