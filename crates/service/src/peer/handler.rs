//! Handles the seal ceremony and audit requests of other members.

use super::messages::{SealPeerReply, SealRequest_, unexpected};
use crate::audit::search;
use crate::error::ApiError;
use crate::seal::CeremonyCoordinator;
use conclave_core::machine::entry::Proposal;
use conclave_core::ports::BoxFuture;
use conclave_core::ports::replica::{MemberIncarnation, PeerSealHandler};
use conclave_crypto::seal::handover::HandoverOffer;
use std::sync::Arc;

/// Serves the seal protocol to other members. It is created before the replica is attached.
pub(crate) struct SealPeerHandler(pub(crate) Arc<CeremonyCoordinator>);

impl PeerSealHandler for SealPeerHandler {
    fn answer(&self, from: MemberIncarnation, message: Vec<u8>) -> BoxFuture<'_, Vec<u8>> {
        Box::pin(async move {
            let reply = match SealRequest_::decode(&message) {
                Some(ask) => self.reply(from, ask).await,
                None => Err(unexpected()),
            };
            reply.unwrap_or_else(|error| SealPeerReply::refused(&error)).encode()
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

impl SealPeerHandler {
    async fn reply(
        &self,
        from: MemberIncarnation,
        ask: SealRequest_,
    ) -> Result<SealPeerReply, ApiError> {
        let ceremonies = &self.0;
        let MemberIncarnation { member, start } = from;
        if ceremonies.gate.attached().is_none() {
            return Err(ApiError::no_quorum("this node is starting"));
        }
        match ask {
            SealRequest_::CeremonyKey { ceremony, seal_generation } => {
                Ok(ceremonies.offer_ceremony_key(ceremony, seal_generation))
            }
            SealRequest_::Share {
                ceremony,
                seal_generation,
                sealed,
                timeout_ms,
                reply_key,
                source,
            } => {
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
            SealRequest_::HandoverKey { ceremony, seal_generation } => {
                ceremonies.offer_handover_key(member, ceremony, seal_generation).await
            }
            SealRequest_::WrappingKeys { ceremony, seal_generation, sealed } => {
                ceremonies.take_wrapping_keys(member, ceremony, seal_generation, &sealed)
            }
            SealRequest_::Collects(ceremony) => {
                Ok(SealPeerReply::Whether(ceremonies.is_collecting(ceremony)))
            }
            SealRequest_::NextKey { public_key, signature, proof } => {
                ceremonies
                    .give_next_key(member, &HandoverOffer { public_key, signature }, &proof)
                    .await
            }
            SealRequest_::LacksNextKey => {
                Ok(SealPeerReply::Whether(ceremonies.lacks_next_key().await?))
            }
            SealRequest_::Uses(search) => {
                Ok(SealPeerReply::Uses(search::uses(&ceremonies.gate, search).await?))
            }
            SealRequest_::ReadUses(reading) => {
                Ok(SealPeerReply::ReadUses(search::read_uses(&ceremonies.gate, reading).await?))
            }
            SealRequest_::Readmit { seal_generation, public_key, signature } => {
                let signature = signature.try_into().map_err(|_| unexpected())?;
                let offer = HandoverOffer { public_key, signature };
                ceremonies
                    .readmit(MemberIncarnation { member, start }, seal_generation, &offer)
                    .await
            }
        }
    }
}
