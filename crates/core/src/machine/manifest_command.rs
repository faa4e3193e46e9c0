//! The one command that holds other commands. Its rules are in `approvals/commands`.

use super::command::{Command, CommandKind};
use crate::access::grant::Scope;
use minicbor::{Decode, Encode};

/// Makes the changes of a [manifest](crate::approvals::manifest): all of them, or none.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ApplyManifest {
    /// The instance within which all parts stay, or else the cluster.
    #[n(0)]
    pub scope: Scope,
    /// The commands, in the order in which they run.
    #[cbor(n(1), decode_with = "decode_parts")]
    pub parts: Vec<Command>,
    /// Whether the caller only proposes the parts.
    #[n(2)]
    pub proposes: bool,
    /// The hash of the manifest, with which approvers compare their own copy.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub digest: [u8; 32],
}

/// Refuses a manifest among the parts before decoding it, because deep nesting would overflow the stack.
fn decode_parts<C>(
    from: &mut minicbor::Decoder<'_>,
    context: &mut C,
) -> Result<Vec<Command>, minicbor::decode::Error> {
    let mut parts = Vec::new();
    for _ in 0..from.array()?.unwrap_or(u64::MAX) {
        let mut ahead = from.probe();
        let is_variant = matches!(ahead.array()?, Some(2) | None);
        if is_variant && ahead.u32()? == CommandKind::ApplyManifest.number() {
            return Err(minicbor::decode::Error::message("a manifest cannot contain a manifest"));
        }
        parts.push(from.decode_with(context)?);
    }
    Ok(parts)
}
