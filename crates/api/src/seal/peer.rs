//! Handles the seal ceremony and audit requests of other members.

use super::Ceremonies;
use super::message::{Ask, Reply, unexpected};
use crate::audit;
use crate::error::ApiError;
use conclave_core::entry::Proposal;
use conclave_core::replica::{BoxFuture, PeerSeal, Started};
use conclave_crypto::handover::HandoverOffer;
use std::sync::Arc;

/// Serves the seal protocol to other members. It is created before the replica is attached.
pub(crate) struct PeerSide(pub(crate) Arc<Ceremonies>);

impl PeerSeal for PeerSide {
    fn answer(&self, from: Started, message: Vec<u8>) -> BoxFuture<'_, Vec<u8>> {
        Box::pin(async move {
            let reply = match Ask::decode(&message) {
                Some(ask) => self.reply(from, ask).await,
                None => Err(unexpected()),
            };
            reply.unwrap_or_else(|error| Reply::refused(&error)).encode()
        })
    }

    fn is_sealed(&self) -> bool {
        !self.0.key_use.seal.is_open()
    }

    fn prove(&self, proposal: Proposal) -> BoxFuture<'_, Option<Proposal>> {
        Box::pin(self.0.mutations.prover.prove(proposal))
    }

    fn refuses(&self, node_id: u32, key: &[u8; 32]) -> bool {
        let gate = &self.0.gate;
        gate.config.refused.load().contains(&node_id)
            || gate.view.load().members().refuses(node_id, key)
    }
}

impl PeerSide {
    async fn reply(&self, from: Started, ask: Ask) -> Result<Reply, ApiError> {
        let ceremonies = &self.0;
        let Started { member, start } = from;
        if ceremonies.gate.attached().is_none() {
            return Err(ApiError::no_quorum("this node is starting"));
        }
        match ask {
            Ask::CeremonyKey { ceremony, seal_generation } => {
                Ok(ceremonies.offer_ceremony_key(ceremony, seal_generation))
            }
            Ask::Share { ceremony, seal_generation, sealed, timeout_ms, reply_key, source } => {
                ceremonies
                    .take_forwarded(
                        ceremony,
                        seal_generation,
                        &sealed,
                        timeout_ms,
                        reply_key,
                        source,
                    )
                    .await
            }
            Ask::HandoverKey { ceremony, seal_generation } => {
                ceremonies.offer_handover_key(member, ceremony, seal_generation).await
            }
            Ask::WrappingKeys { ceremony, seal_generation, sealed } => {
                ceremonies.take_wrapping_keys(member, ceremony, seal_generation, &sealed)
            }
            Ask::Collects(ceremony) => Ok(Reply::Whether(ceremonies.is_collecting(ceremony))),
            Ask::NextKey { public_key, signature, proof } => {
                ceremonies
                    .give_next_key(member, &HandoverOffer { public_key, signature }, &proof)
                    .await
            }
            Ask::LacksNextKey => Ok(Reply::Whether(ceremonies.lacks_next_key().await?)),
            Ask::Uses(search) => Ok(Reply::Uses(audit::uses(&ceremonies.gate, search).await?)),
            Ask::ReadUses(reading) => {
                Ok(Reply::ReadUses(audit::read_uses(&ceremonies.gate, reading).await?))
            }
            Ask::Readmit { seal_generation, public_key, signature } => {
                let signature = signature.try_into().map_err(|_| unexpected())?;
                let offer = HandoverOffer { public_key, signature };
                ceremonies.readmit(Started { member, start }, seal_generation, &offer).await
            }
        }
    }
}
