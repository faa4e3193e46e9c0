//! Recording a completed unseal.

use crate::access::Authenticated;
use crate::ids::CeremonyId;
use crate::keys::history::EventKind;
use crate::machine::command_signature::CommandKey;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::seal::model::{SealRecord, ShareDrillRecord};
use crate::{codec, feature_levels, seal};
use minicbor::bytes::ByteArray;
use minicbor::{Decode, Encode};

/// Records that the collecting node has reconstructed the root key. The first unseal confirms the initialization.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CompleteUnseal {
    /// The ceremony that is complete.
    #[n(0)]
    pub ceremony: CeremonyId,
    /// Epoch of the shares.
    #[n(1)]
    pub epoch: u32,
    /// Indexes of the shares that were recombined.
    #[cbor(n(2), with = "minicbor::bytes")]
    pub indexes: Vec<u8>,
    /// The command-signing key to install if the cluster has none yet.
    #[n(3)]
    pub command_key: Option<CommandKey>,
    /// One signature over [`CompleteUnseal::message`] per share, in the order of `indexes`.
    #[n(4)]
    pub signatures: Option<Vec<ByteArray<64>>>,
}

impl CompleteUnseal {
    /// The message that each share signs.
    pub fn message(&self, seal: &SealRecord) -> Vec<u8> {
        let mut form = seal::signed("conclave unseal v1", seal, self.ceremony);
        form.bytes(&self.indexes);
        form.optional(self.command_key.as_ref().map(codec::encode).as_deref());
        form.finish().to_vec()
    }
}

impl CommandRules for CompleteUnseal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_custodian("CompleteUnseal")
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut seal = seal::current(step.state, self.epoch)?;
        if seal.ceremony.as_ref().map(|running| running.id) != Some(self.ceremony) {
            return Err(Refusal::CeremonyOver);
        }
        if self.command_key.is_some() || seal::is_signed(step, &seal) {
            let signatures = self.signatures.as_deref().unwrap_or_default();
            seal::check_signatures(&seal, &self.indexes, &self.message(&seal), signatures)?;
        }
        seal::complete(&mut seal, &self.indexes, step.time.unscaled_ms)?;
        seal.confirmed = true;
        if seal.command_key.is_none() {
            step.machine.command_key = self.command_key.as_ref().map(|key| key.public);
            seal.command_key.clone_from(&self.command_key);
        }
        if step.machine.feature_level() >= feature_levels::DRILLS {
            seal.drills.get_or_insert(ShareDrillRecord::since(step.time.unscaled_ms));
        }
        step.state.put_seal(&seal);
        step.announce(None, EventKind::Unsealed);
        Ok(Effect::UnsealRecorded)
    }
}
