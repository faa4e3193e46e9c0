//! Invariant: members at the same applied index have the same state, and each member's reported digest matches its records.
//!
//! From docs/ARCHITECTURE.md, invariant 6 (equal logs give equal bytes), and the Raft paper, figure 3, State Machine Safety. The check compares the digests that members reported
//! during the run and at its end. It also recomputes each final digest from all records, as a node's scrub does
//! (`STATE_DAMAGED`).
//!
//! Not detected: a divergence at an index where no two members were sampled, if it has disappeared by the end; and
//! records that were changed in the same way on all members.

use std::collections::{BTreeMap, BTreeSet};

use conclave_core::state::digest::StateDigest;

use crate::evidence::{MemberFinalState, RunEvidence};
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "equal log, equal state";

/// Reported state digests, as log index to digest to reporting nodes.
type DigestsByIndex = BTreeMap<u64, BTreeMap<String, BTreeSet<u32>>>;

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let mut digests = evidence.digests.clone();
    let mut found = Vec::new();
    let reached_by_all = evidence.ends.iter().map(|end| end.applied).min();
    for end in &evidence.ends {
        let computed = StateDigest::of(&end.records).to_string();
        // A member that is further ahead may have reported the digest of an older state than its records.
        if Some(end.applied) == reached_by_all {
            found.extend(damage(end, &computed));
        }
        digests.entry(end.applied).or_default().entry(computed).or_default().insert(end.node);
    }
    if evidence.ends.iter().all(|end| end.digest.is_none()) {
        found.push(Violation::new(NAME, "no member gave a digest at the end"));
    }
    found.extend(differences(&digests));
    found
}

/// Reports a violation if the digest computed from a member's records differs from the one it reported.
fn damage(end: &MemberFinalState, computed: &str) -> Option<Violation> {
    let given = end.digest.as_deref().filter(|given| *given != computed)?;
    let text = format!(
        "the records of node {} add up to {computed}, not to {given}, after log index {}",
        end.node, end.applied
    );
    Some(Violation::new(NAME, text))
}

fn differences(digests: &DigestsByIndex) -> impl Iterator<Item = Violation> {
    digests.iter().filter(|(_, given)| given.len() > 1).map(|(index, given)| {
        let said: Vec<_> =
            given.iter().map(|(digest, nodes)| format!("{digest} by nodes {nodes:?}")).collect();
        Violation::new(NAME, format!("after log index {index}: {}", said.join(", ")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::{ScriptedRun, change_key, key_id};
    use conclave_checker::history::Action;

    fn script() -> ScriptedRun {
        let mut script = ScriptedRun::unsealed();
        script.mutate(Action::Create(0));
        script
    }

    #[test]
    fn members_agree_and_their_records_fit() {
        let mut evidence = script().evidence();
        let given = evidence.ends[0].digest.clone().unwrap();
        evidence.digests.insert(evidence.ends[0].applied, [(given, [1, 2].into())].into());
        evidence.digests.insert(3, [("ab".to_owned(), [1].into())].into());
        assert_eq!(check(&evidence), []);
    }

    #[test]
    fn a_difference_during_the_run_is_detected() {
        let mut evidence = script().evidence();
        let (a, b) = (("ab".to_owned(), [1, 3].into()), ("cd".to_owned(), [2].into()));
        evidence.digests.insert(3, [a, b].into());
        let text = "after log index 3: ab by nodes {1, 3}, cd by nodes {2}";
        assert_eq!(check(&evidence), [Violation::new(NAME, text)]);
    }

    #[test]
    fn a_member_that_says_something_else_at_the_end_is_detected() {
        let mut evidence = script().evidence();
        evidence.ends[2].digest = Some("00".to_owned());
        let found = check(&evidence);
        assert_eq!(found.len(), 1);
        assert!(found[0].text.contains("not to 00,"), "{}", found[0]);
    }

    #[test]
    fn a_record_that_was_changed_behind_the_digest_is_detected() {
        let mut evidence = script().evidence();
        change_key(&mut evidence.ends[1].records, key_id(0), |key| key.revision += 1);
        let found = check(&evidence);
        assert!(found[0].text.starts_with("the records of node 2 add up to"), "{}", found[0]);
    }

    /// Each member's digest matches its own records, so only the comparison can find the difference.
    #[test]
    fn members_with_other_records_and_digests_that_fit_them_are_detected() {
        let mut evidence = script().evidence();
        evidence.digests.clear();
        let other = &mut evidence.ends[1];
        change_key(&mut other.records, key_id(0), |key| key.revision += 1);
        other.digest = Some(StateDigest::of(&other.records).to_string());
        let found = check(&evidence);
        assert_eq!(found.len(), 1);
        assert!(found[0].text.contains("by nodes {1, 3}"), "{}", found[0]);
    }

    #[test]
    fn a_member_that_is_behind_is_compared_with_its_own_past_only() {
        let mut script = script();
        let behind = script.evidence().ends.remove(0);
        script.mutate(Action::Rotate(0));
        let mut evidence = script.evidence();
        let digest = behind.digest.clone();
        evidence.ends[0] = behind;
        // All members report their digest at the index that the first member has reached.
        evidence.ends.iter_mut().for_each(|end| end.digest.clone_from(&digest));
        assert_eq!(check(&evidence), []);
    }

    #[test]
    fn no_digest_and_no_member_are_detected() {
        let mut evidence = script().evidence();
        evidence.ends.iter_mut().for_each(|end| end.digest = None);
        assert_eq!(check(&evidence).len(), 1);
        evidence.ends.clear();
        assert_eq!(check(&evidence).len(), 1);
    }
}
