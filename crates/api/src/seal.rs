//! The node's side of the seal: init, unseal, hand-over of wrapping keys, seal, renewals, recoveries.
//!
//! Shares live only in [`Collection`], in the memory of the one node that collects them. Everything
//! here is lost at a restart by design: a custodian then submits again.

mod advance;
mod collect;
mod deal;
mod drill;
mod finish;
#[cfg(debug_assertions)]
mod forge;
mod forward;
mod handover;
mod init;
pub(crate) mod message;
mod next_key;
mod peer;
mod readmit;
mod renew;
mod seal_all;
mod share;
mod submit;

pub(crate) use peer::PeerSide;

use crate::error::ApiError;
use crate::gate::Gate;
use crate::key_use::KeyUse;
use crate::limits::{BAD_SHARES_BURST, BAD_SHARES_PER_SECOND};
use crate::mutate::Mutations;
use crate::rate_limit::RateLimiter;
use conclave_core::features;
use conclave_core::ids::{CeremonyId, KeyspaceId, MemberId};
use conclave_core::model::SealRecord;
use conclave_core::seams::Entropy;
use conclave_core::state::State;
use conclave_crypto::handover::{HandoverContext, HandoverKey, Purpose};
use conclave_crypto::node_key::NodeKey;
use conclave_crypto::share::Share;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// The ceremonies in which this node plays a part.
pub(crate) struct Ceremonies {
    pub(crate) gate: Arc<Gate>,
    entropy: Arc<dyn Entropy>,
    mutations: Arc<Mutations>,
    key_use: Arc<KeyUse>,
    node_key: NodeKey,
    bad_shares: RateLimiter<Option<IpAddr>>,
    /// By this the node knows its own challenges.
    challenges: [u8; 32],
    /// Held by whoever takes a share in, up to the end of the unseal: one share at a time.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// The ceremony that this node collects for. Locked for moments only, so that a seal can always
    /// wipe it.
    collection: Mutex<Option<Collection>>,
    /// The key that this node offered to a collector.
    offered: Mutex<Option<OfferedKey>>,
    /// Wakes the work in the background: a renewal or a recovery is under way.
    has_work: tokio::sync::Notify,
    /// Whether the collector of a ceremony was lost when it was last asked, and when that was by the elapsed clock.
    collector_lost: tokio::sync::Mutex<Option<(CeremonyId, bool, u64)>>,
    /// Whether it hands over foreign keys.
    #[cfg(debug_assertions)]
    lies: std::sync::atomic::AtomicBool,
}

/// Shares given so far, and the key to which other nodes encrypt theirs; wiped on drop.
struct Collection {
    ceremony: CeremonyId,
    seal_generation: u64,
    key: HandoverKey,
    shares: Vec<Share>,
}

/// What has come of a share that the collector took.
#[derive(Default)]
struct Taken {
    have: u8,
    needed: u8,
    /// After the last share of an unseal: why nodes were not unsealed, by their ids.
    left_sealed: BTreeMap<u32, String>,
    /// After the last share of a rekey: the new ones, as their custodians get them.
    dealt: Vec<conclave_proto::v1::DealtShare>,
}

/// A fresh key of a sealed member, good for one hand-over by one collector.
struct OfferedKey {
    context: HandoverContext,
    collector: MemberId,
    key: HandoverKey,
}

impl Ceremonies {
    pub(crate) fn new(
        gate: Arc<Gate>,
        entropy: Arc<dyn Entropy>,
        mutations: Arc<Mutations>,
        key_use: Arc<KeyUse>,
        node_key: NodeKey,
    ) -> Ceremonies {
        let mut challenges = [0; 32];
        entropy.fill(&mut challenges);
        Ceremonies {
            challenges,
            gate,
            entropy,
            mutations,
            key_use,
            node_key,
            bad_shares: RateLimiter::new(BAD_SHARES_PER_SECOND, BAD_SHARES_BURST),
            turn: Arc::default(),
            collection: Mutex::default(),
            offered: Mutex::default(),
            has_work: tokio::sync::Notify::new(),
            collector_lost: tokio::sync::Mutex::default(),
            #[cfg(debug_assertions)]
            lies: false.into(),
        }
    }

    /// The seal record has changed: what belongs to another ceremony or generation is wiped.
    pub(crate) fn follow(&self, seal: &SealRecord) {
        let running = seal.ceremony.as_ref().map(|ceremony| ceremony.id);
        let is_current = |ceremony: CeremonyId, generation: u64| {
            running == Some(ceremony) && seal.generation == generation
        };
        self.collection.lock().take_if(|mine| !is_current(mine.ceremony, mine.seal_generation));
        self.offered.lock().take_if(|mine| {
            !is_current(CeremonyId(mine.context.ceremony_id), mine.context.seal_generation)
        });
        if advance::has_work(seal) {
            self.has_work.notify_one();
        }
    }

    /// Whether this node holds the shares of a ceremony.
    fn collects(&self, ceremony: CeremonyId) -> bool {
        self.collection.lock().as_ref().is_some_and(|mine| mine.ceremony == ceremony)
    }

    /// Wipes the shares of a ceremony: it has expired or is over.
    fn drop_collection(&self, ceremony: CeremonyId) {
        self.collection.lock().take_if(|mine| mine.ceremony == ceremony);
    }

    /// Whether the cluster asks for signatures of the shares: all members can check them.
    fn are_shares_signed(&self, seal: &SealRecord) -> bool {
        let level = || State(&*self.gate.replica().state()).machine().feature_level();
        seal.command_key.is_some() || level() >= features::PROOFS
    }

    /// What each member says of its seal.
    async fn member_seals(
        &self,
        at_index: Option<u64>,
        timeout: Duration,
    ) -> Vec<conclave_proto::v1::MemberSeal> {
        let reports = self.gate.replica().report_all(at_index, timeout).await;
        let seal = |(member, report): (conclave_core::replica::Member, Result<_, _>)| {
            let report: Option<conclave_core::replica::NodeReport> = report.ok();
            conclave_proto::v1::MemberSeal {
                id: member.node_id,
                sealed: report.map(|report| report.sealed),
                why: String::new(),
            }
        };
        reports.into_iter().map(seal).collect()
    }
}

/// What a hand-over is bound to, as both sides compute it.
fn handover_context(
    purpose: Purpose,
    keyspace: KeyspaceId,
    ceremony: CeremonyId,
    receiver: MemberId,
    seal_generation: u64,
) -> HandoverContext {
    HandoverContext {
        purpose,
        keyspace_id: keyspace.0,
        ceremony_id: ceremony.0,
        member_id: receiver.0,
        seal_generation,
    }
}

/// The share may or may not have been recorded.
fn share_unknown(message: String) -> ApiError {
    ApiError::outcome_unknown(message)
        .with_next("submit the share again; a share that was recorded is named as repeated")
}

#[cfg(test)]
mod tests;
