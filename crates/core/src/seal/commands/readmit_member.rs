//! Readmission (peer-assisted unseal): a restarted member receives the wrapping keys from a peer.

use crate::access::Authenticated;
use crate::ids::MemberId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ReadmissionRefusal, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use crate::seal;
use minicbor::{Decode, Encode};

/// Authorizes an unsealed member to send the wrapping keys to a restarted member, once.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReadmitMember {
    /// The restarted member that receives the keys.
    #[n(0)]
    pub member: MemberId,
    /// The receiver's start count: how often a node has started on its data directory, including this start.
    #[n(1)]
    pub start: u64,
    /// The unsealed member that sends the keys.
    #[n(2)]
    pub by: MemberId,
    /// The seal generation in which the sender's keys were unwrapped.
    #[n(3)]
    pub seal_generation: u64,
    /// The receiver's public key, to which the wrapping keys are encrypted.
    #[cbor(n(5), with = "minicbor::bytes")]
    pub key: [u8; 32],
    /// The maximum number of readmissions per member and day, from the sender's configuration.
    #[n(4)]
    pub per_day: u32,
}

impl CommandRules for ReadmitMember {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_cluster("ReadmitMember")
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        if seal::confirmed(step.state)?.generation != self.seal_generation {
            return Err(Refusal::NotReadmitted { why: ReadmissionRefusal::SealedSince });
        }
        let mut members = step.read().members();
        members.readmit(self, step.time.unscaled_ms)?;
        step.state.put_members(&members);
        Ok(Effect::Readmitted { member: self.member })
    }
}
