//! Invariant: after completed, cancelled and abandoned renewals (rekeys and wrapping-key rotations) and a power loss,
//! exactly one set of shares unseals the cluster and every ciphertext still decrypts.
//!
//! From docs/ARCHITECTURE.md, invariant 16, and docs/ceremonies/rekey.md: new shares become valid, and the old ones
//! invalid, when possession of the last new share is proven.
//!
//! Not detected: two valid sets earlier in the run, and sets that no custodian received. Short-lived keys are excluded,
//! because their timers keep running.

use std::collections::BTreeSet;

use crate::evidence::{RenewalCheckResults, RunEvidence, ShareProofSubmissions};
use crate::workload::custodians::SHARES;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "one set of shares opens everything";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let Some(after) = &evidence.after_renewals else { return Vec::new() };
    let short: BTreeSet<_> = evidence.short.values().collect();
    let lasting = after.decryptions.iter().filter(|tried| !short.contains(&tried.key));
    let lost = lasting.filter_map(|tried| {
        let reason = tried.after_enabling.as_ref().err()?;
        Some(format!("version {} of key {} does not decrypt: {reason}", tried.version, tried.key))
    });
    wrong_set(after).into_iter().chain(lost).map(|text| Violation::new(NAME, text)).collect()
}

fn wrong_set(after: &RenewalCheckResults) -> Option<String> {
    let [epoch] = after.unsealing[..] else {
        return Some(format!("the shares of the epochs {:?} unseal", after.unsealing));
    };
    let is_complete = |proofs: &BTreeSet<u8>| proofs.len() == SHARES as usize;
    let explain = |set: &ShareProofSubmissions| {
        // The initial share set (epoch 1) needs no proofs of possession.
        if set.epoch == epoch && epoch > 1 && !is_complete(&set.proofs_sent) {
            Some(format!("epoch {epoch} unseals after proofs of only {:?}", set.proofs_sent))
        } else if set.epoch > epoch && is_complete(&set.proofs_acknowledged) {
            Some(format!("epoch {epoch} unseals although all of epoch {} are proven", set.epoch))
        } else {
            None
        }
    };
    after.sets.iter().find_map(explain)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::DecryptProbeResults;
    use crate::invariants::testing::{ScriptedRun, key_id};

    /// Returns the violations after a rekey, where `proofs` is the number of proofs (sent, acknowledged).
    fn violations(proofs: (u8, u8), unsealing: &[u32], decrypts: bool) -> Vec<String> {
        let first = ShareProofSubmissions { epoch: 1, ..ShareProofSubmissions::default() };
        let second = ShareProofSubmissions {
            epoch: 2,
            shares_accepted: Vec::new(),
            proofs_sent: (1..=proofs.0).collect(),
            proofs_acknowledged: (1..=proofs.1).collect(),
        };
        let after_enabling = if decrypts { Ok(()) } else { Err("INTERNAL".to_owned()) };
        let at_once = Err("KEY_STATE".to_owned());
        let mut evidence = ScriptedRun::unsealed().evidence();
        evidence.after_renewals = Some(RenewalCheckResults {
            sets: vec![first, second],
            unsealing: unsealing.to_vec(),
            decryptions: vec![DecryptProbeResults {
                key: key_id(0),
                version: 1,
                at_once,
                after_enabling,
            }],
        });
        check(&evidence).into_iter().map(|violation| violation.text).collect()
    }

    #[test]
    fn the_last_proof_decides_which_set_is_valid() {
        // If the response to the last proof is lost, either share set may be the valid one.
        for (proofs, epoch) in [((4, 4), 1), ((5, 4), 1), ((5, 4), 2), ((5, 5), 2)] {
            assert_eq!(violations(proofs, &[epoch], true), [""; 0], "{proofs:?}");
        }
        assert!(violations((4, 4), &[2], true)[0].contains("after proofs of only"));
        assert!(violations((5, 5), &[1], true)[0].contains("although all of epoch 2"));
    }

    #[test]
    fn no_valid_set_two_valid_sets_and_a_lost_version_are_reported() {
        assert_eq!(violations((5, 5), &[], true), ["the shares of the epochs [] unseal"]);
        assert_eq!(violations((5, 5), &[1, 2], true), ["the shares of the epochs [1, 2] unseal"]);
        assert!(violations((5, 5), &[2], false)[0].ends_with("does not decrypt: INTERNAL"));
    }
}
