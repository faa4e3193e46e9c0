//! Access to the index of per-key approval policies and to the records of accepted approvers.

use super::record_store::Table;
use super::table_keys::{pair_key, prefix_end};
use super::{State, StateMut, decode_record, key_id_of};
use crate::access::roles::Action;
use crate::approvals::entitlement::AcceptedEntitlementsRecord;
use crate::approvals::policy::ApprovalPolicy;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::ids::{InstanceId, KeyId, PrincipalId};
use crate::keys::model::KeyRecord;
use std::ops::Bound;
use uuid::Uuid;

/// An index key has the instance id, the policy's class, the log index at which the policy was set, and the key id. These
/// are the lengths of its last part, and of its last two.
const KEY_BYTES: usize = 16;
const SET_AT_AND_KEY_BYTES: usize = 8 + KEY_BYTES;

/// An entry in the index of per-key approval policies.
pub struct KeyApprovalIndexEntry {
    /// The entry's table key in the index.
    pub position: Vec<u8>,
    /// The key.
    pub key: KeyId,
    /// The key's policy.
    pub policy: ApprovalPolicy,
}

impl KeyApprovalIndexEntry {
    /// Returns an index position past all keys that are known to have received this policy from the same command.
    pub fn after_copies(&self) -> Vec<u8> {
        if self.policy.set_at.is_some() { self.after(KEY_BYTES) } else { self.position.clone() }
    }

    fn after(&self, differing_bytes: usize) -> Vec<u8> {
        let mut position = self.position.clone();
        position[self.position.len() - differing_bytes..].fill(0xff);
        position
    }
}

impl State<'_> {
    /// Returns up to `limit` policy entries of an instance after position `after`, or from the start if that is empty.
    pub fn key_policies(
        &self,
        instance: InstanceId,
        after: &[u8],
        limit: usize,
    ) -> Vec<KeyApprovalIndexEntry> {
        let (first, last) = (&instance.bytes()[..], pair_key(instance.bytes(), &[0xff; 16]));
        if after >= &last[..] {
            return Vec::new();
        }
        let (from, to) = (Bound::Excluded(after.max(first)), Bound::Excluded(&last[..]));
        let found = self.0.range(Table::KeyPolicies, from, to, limit).into_iter();
        let entries = found.filter_map(|(position, value)| {
            let key = key_id_of(position.last_chunk::<KEY_BYTES>()?)?;
            Some(KeyApprovalIndexEntry { position, key, policy: decode_record(&value) })
        });
        entries.collect()
    }

    /// Returns the oldest key policy of each class in an instance. Policies of one class require the same approvers and
    /// the oldest accepts the fewest of them, so votes that satisfy these policies satisfy those of all keys.
    pub(crate) fn key_policy_classes(&self, instance: InstanceId) -> Vec<KeyApprovalIndexEntry> {
        let next = |after: &[u8]| self.key_policies(instance, after, 1).pop();
        std::iter::successors(next(&[]), |entry| next(&entry.after(SET_AT_AND_KEY_BYTES))).collect()
    }

    /// How many keys of an instance have no policy for some action that `policy` covers.
    pub fn keys_not_covered(&self, instance: InstanceId, policy: &ApprovalPolicy) -> u64 {
        const PAGE: usize = 1_000;
        let (mut left, mut after) = (self.counts(instance).keys.iter().sum::<u64>(), Vec::new());
        loop {
            let mut page = self.key_policies(instance, &after, PAGE);
            let covered = page.iter().filter(|entry| entry.policy.covers_all_of(policy)).count();
            left = left.saturating_sub(covered as u64);
            let Some(last) = page.pop() else { return left };
            after = last.position;
        }
    }

    /// Returns the entitlements of `principal` that were accepted for approving in the instance or key `id`.
    pub(crate) fn accepted(&self, id: Uuid, principal: PrincipalId) -> AcceptedEntitlementsRecord {
        self.read(Table::Accepted, &pair_key(id.as_bytes(), principal.bytes())).unwrap_or_default()
    }
}

impl StateMut<'_> {
    /// Updates the index of per-key approval policies for a key that changes from `before` to `after`.
    pub(crate) fn index_key_policy(
        &mut self,
        before: Option<&KeyRecord>,
        after: Option<&KeyRecord>,
    ) {
        if let Some((position, _)) = before.and_then(indexed) {
            self.0.delete(Table::KeyPolicies, &position);
        }
        if let Some((position, policy)) = after.and_then(indexed) {
            self.put(Table::KeyPolicies, &position, policy);
        }
    }

    pub(crate) fn put_accepted(
        &mut self,
        id: Uuid,
        principal: PrincipalId,
        record: &AcceptedEntitlementsRecord,
    ) {
        self.put(Table::Accepted, &pair_key(id.as_bytes(), principal.bytes()), record);
    }

    /// Removes all records of accepted approvers for an instance or a key.
    pub(crate) fn delete_accepted(&mut self, id: Uuid) {
        let end = prefix_end(id.as_bytes());
        let to = end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        for (place, _) in
            self.0.range(Table::Accepted, Bound::Included(id.as_bytes()), to, usize::MAX)
        {
            self.0.delete(Table::Accepted, &place);
        }
    }
}

/// The stored bit of each action that uses a key, in the order of [`Action::ALL`].
const USE_BITS: [u8; 8] = [3, 2, 1, 0, 4, 5, 6, 7];

fn indexed(key: &KeyRecord) -> Option<(Vec<u8>, &ApprovalPolicy)> {
    let policy = key.approvals.as_ref()?;
    // The covered uses decide whether Reader and ReaderPlus count, see `ApprovalPolicy::counts`.
    let uses = Action::ALL.into_iter().filter(|it| it.is_use()).zip(USE_BITS);
    let uses = uses.fold(0, |bits, (action, bit)| bits | u8::from(policy.covers(action)) << bit);
    // The flag keeps a class without groups from being the start of one with groups.
    let signing = policy.signing.number() | u8::from(policy.groups.is_some()) << 7;
    let mut class = vec![policy.role as u8, policy.quorum.get(), signing, uses];
    if let Some(groups) = &policy.groups {
        let mut form = CanonicalHasher::new("conclave policy groups v1");
        for group in groups {
            form.text(group);
        }
        class.extend(form.finish());
    }
    let set_at = policy.set_at.unwrap_or_default().to_be_bytes();
    Some(([&key.instance.bytes()[..], &class, &set_at, key.id.bytes()].concat(), policy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_use_keeps_its_own_bit_in_the_index() {
        let uses: Vec<_> = Action::ALL.into_iter().filter(|it| it.is_use()).collect();
        assert!(uses.len() <= USE_BITS.len(), "a wider index needs a feature level");
        let is_in_preset = uses[4..].iter().any(|it| it.is_destructive());
        assert!(
            !is_in_preset,
            "it changes the index of existing policies, which needs a feature level"
        );
        assert_eq!(
            uses[..4],
            [Action::Encrypt, Action::Decrypt, Action::Rewrap, Action::ExportKey]
        );
    }
}
