//! Looks up erasures, and which members have attested them.

use super::model::{ErasureLog, ErasureRecord, ErasureSubject};
use super::receipt::SignedErasureReceipt;
use crate::access::Resource;
use crate::ids::KeyId;
use crate::limits;
use crate::membership::Member;
use crate::state::State;

/// An erasure, with what is needed to authorize a reader and to tell which nodes have held the data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// What was removed.
    pub subject: ErasureSubject,
    /// The log index of the removal.
    pub index: u64,
    /// When the removal took effect, in cluster time.
    pub at_ms: u64,
    /// The resource on which a reader needs a role.
    pub resource: Resource,
    /// When the data was created, in cluster time; 0 if unknown.
    created_at_ms: u64,
}

/// Which nodes have attested an erasure.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErasureStatus {
    /// Each node's earliest receipt that covers the erasure, ascending by node id.
    pub receipts: Vec<SignedErasureReceipt>,
    /// The nodes that may hold the data and have no receipt, ascending.
    pub open: Vec<u32>,
    /// The open nodes that were removed from the cluster, and so will never attest.
    pub removed: Vec<u32>,
}

impl Erasure {
    /// Returns the latest erasure of a key: its purge, or else the end of its restore window.
    pub fn of_key(state: &State<'_>, id: KeyId) -> Option<Self> {
        if let Some(tombstone) = state.tombstone(id.0).filter(|it| it.instance.0 != id.0) {
            let ring = tombstone.ring.unwrap_or_else(|| tombstone.instance.default_ring());
            return Some(Self {
                subject: ErasureSubject::PurgedKey(id),
                index: tombstone.index,
                at_ms: tombstone.purged_at_ms,
                resource: Resource::Key(tombstone.instance, ring, id),
                created_at_ms: tombstone.created_at_ms.unwrap_or_default(),
            });
        }
        let key = state.key(id).filter(|key| key.is_erased())?;
        let deletion = key.deletion.as_ref()?;
        let from_ms = deletion.windows_from_ms().or(deletion.destroyed_at_ms)?;
        Some(Self {
            subject: ErasureSubject::KeyMaterial(id),
            // Nothing changes a version after its material is erased.
            index: state.version(id, key.primary_version)?.changed_at,
            at_ms: from_ms.saturating_add(key.policy.restore_window_ms),
            resource: Resource::of_key(&key),
            created_at_ms: key.created_at_ms,
        })
    }

    /// Returns the erasure of a retired wrapping key. One that an earlier release retired is dated at the upgrade.
    pub fn of_wrapping_key(state: &State<'_>, generation: u32) -> Option<Self> {
        let oldest = state.seal()?.wrapping_keys.iter().map(|key| key.generation).min()?;
        let log = state.erasure_log().filter(|_| (1..oldest).contains(&generation))?;
        let record = log.wrapping_keys.get(&generation).or(log.wrapping_keys.get(&0))?;
        let subject = ErasureSubject::WrappingKey(generation);
        Self::of_record(state, &ErasureRecord { subject, ..*record })
    }

    /// Completes an entry of the list of erasures.
    pub fn of_record(state: &State<'_>, record: &ErasureRecord) -> Option<Self> {
        let ErasureRecord { subject, index, at_ms, .. } = *record;
        let (resource, created_at_ms) = match subject.key() {
            Some(id) => match state.key(id) {
                Some(key) => (Resource::of_key(&key), key.created_at_ms),
                None => Self::of_key(state, id).map(|it| (it.resource, it.created_at_ms))?,
            },
            None => (Resource::Cluster, 0),
        };
        Some(Self { subject, index, at_ms, resource, created_at_ms })
    }

    /// Returns which of `members`, and of the nodes removed since the data was created, have attested this erasure.
    pub fn status(&self, state: &State<'_>, members: &[Member]) -> ErasureStatus {
        let (log, mut status) = (state.erasure_log().unwrap_or_default(), ErasureStatus::default());
        for member in members {
            let receipt = state.erasure_receipt(member.member, self.index);
            match receipt.filter(|signed| signed.node_key == member.node_key) {
                Some(signed) => status.receipts.push(signed),
                None => status.open.push(member.node_id),
            }
        }
        for node in state.members().removed {
            let was_gone = log.removed_at_ms.get(&node).is_some_and(|at| *at < self.created_at_ms);
            if was_gone || members.iter().any(|member| member.node_id == node) {
                continue;
            }
            let mut former = log.members.iter().filter(|(_, progress)| progress.node == node);
            match former.find_map(|(member, _)| state.erasure_receipt(*member, self.index)) {
                Some(signed) => status.receipts.push(signed),
                None => status.removed.push(node),
            }
        }
        status.receipts.sort_by_key(|signed| signed.receipt.node);
        status.open.extend(&status.removed);
        status.open.sort_unstable();
        status
    }
}

impl ErasureLog {
    /// Returns since when a pass has been due from `member`, in unscaled cluster time; `None` if none is.
    pub fn pending_since_ms(&self, state: &State<'_>, member: u64) -> Option<u64> {
        let progress = self.members.get(&member).copied().unwrap_or_default();
        // Binary search for the first erasure that the member's latest receipt does not cover.
        let (mut first, mut end) = (self.next.saturating_sub(limits::LISTED_ERASURES), self.next);
        while first < end {
            let middle = first + (end - first) / 2;
            match state.erasure(middle)?.index <= progress.covers {
                true => first = middle + 1,
                false => end = middle,
            }
        }
        Some(state.erasure(first)?.applied_ms.max(progress.joined_ms))
    }
}
