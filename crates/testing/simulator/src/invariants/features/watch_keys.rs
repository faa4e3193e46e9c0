//! Invariant: each check of a `WatchKeys` stream confirms the uses that are allowed when it begins, and withdraws all others.
//!
//! From docs/clients/local-encryption.md#when-a-client-stops and docs/design/local-encryption.md: disabling the key, unbinding the
//! role, forbidding caching and sealing the cluster withdraw every use, and a rotation withdraws encryption. A withdrawal is
//! permanent. A node that has restarted or has no quorum must neither confirm nor withdraw.
//!
//! Not detected: a needless withdrawal after a seal whose outcome is unknown, and bugs in the caches of the SDKs.

use conclave_checker::history::Action;
use conclave_checker::violation::Violation;

use super::{Model, check_history};
use crate::evidence::RunEvidence;
use crate::feature_history::{OK, ProbeRecord, WITHDRAWN, WatchedChange, WatchedUse};

/// Name of the invariant.
pub const NAME: &str = "a watch confirms exactly the allowed uses";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    check_history::<WatchedKey>(NAME, &evidence.features.watches, evidence)
}

#[derive(Clone)]
struct WatchedKey {
    is_enabled: bool,
    is_bound: bool,
    allows_caching: bool,
    primary_version: u32,
}

impl Default for WatchedKey {
    fn default() -> Self {
        WatchedKey { is_enabled: true, is_bound: true, allows_caching: true, primary_version: 1 }
    }
}

impl Model for WatchedKey {
    type Change = WatchedChange;
    type Probe = WatchedUse;

    fn apply(&mut self, change: WatchedChange) {
        match change {
            WatchedChange::SetEnabled(is_enabled) => self.is_enabled = is_enabled,
            WatchedChange::SetBound(is_bound) => self.is_bound = is_bound,
            WatchedChange::SetCaching(allows_caching) => self.allows_caching = allows_caching,
            WatchedChange::Rotate => self.primary_version += 1,
        }
    }

    fn outcomes(&self, probe: &ProbeRecord<WatchedUse>, run: &RunEvidence) -> Vec<&'static str> {
        let WatchedUse { branch_key, encrypts, was_withdrawn } = probe.what;
        let is_allowed = self.is_enabled && self.is_bound && self.allows_caching;
        let is_outdated = encrypts && branch_key.version != self.primary_version;
        if was_withdrawn || !is_allowed || is_outdated {
            return vec![WITHDRAWN];
        }

        unless_sealed(vec![OK], branch_key.seal_generation, probe, run)
    }
}

/// Returns the correct outcomes of a check, given those that it would have if no seal had ended `generation`.
pub(super) fn unless_sealed<P>(
    mut outcomes: Vec<&'static str>,
    generation: u64,
    probe: &ProbeRecord<P>,
    run: &RunEvidence,
) -> Vec<&'static str> {
    // The initialization starts generation 1, so the nth seal ends generation n.
    let mut certain_seals = 0;
    let mut possible_seals = 0;
    for seal in run.history.operations.iter().filter(|op| matches!(op.action, Action::Seal)) {
        certain_seals += u64::from(seal.done().is_some() && seal.returned < probe.invoked);
        possible_seals += u64::from(seal.invoked <= probe.returned);
    }

    if certain_seals >= generation {
        return vec![WITHDRAWN];
    }
    if possible_seals >= generation {
        outcomes.push(WITHDRAWN);
    }
    outcomes
}

#[cfg(test)]
mod tests {
    use super::super::tests::{accepted, accepted_in};
    use super::WatchedChange::{Rotate, SetBound, SetCaching, SetEnabled};
    use super::*;
    use crate::feature_history::BranchKey;
    use crate::invariants::testing::ScriptedRun;
    use conclave_checker::history::Outcome;

    fn item(version: u32, seal_generation: u64, encrypts: bool) -> WatchedUse {
        let branch_key = BranchKey { version, seal_generation };
        WatchedUse { branch_key, encrypts, was_withdrawn: false }
    }

    #[test]
    fn a_use_must_be_withdrawn_while_it_is_forbidden_and_confirmed_otherwise() {
        for set in [SetEnabled, SetBound, SetCaching] {
            for item in [item(1, 1, true), item(1, 1, false)] {
                assert_eq!(accepted::<WatchedKey>(&[set(false)], item), [WITHDRAWN]);
                assert_eq!(accepted::<WatchedKey>(&[set(false), set(true)], item), [OK]);
            }
        }
    }

    #[test]
    fn a_rotation_must_withdraw_only_encryption_with_the_old_version() {
        assert_eq!(accepted::<WatchedKey>(&[Rotate], item(1, 1, true)), [WITHDRAWN]);
        assert_eq!(accepted::<WatchedKey>(&[Rotate], item(1, 1, false)), [OK]);
        assert_eq!(accepted::<WatchedKey>(&[Rotate], item(2, 1, true)), [OK]);
    }

    #[test]
    fn a_withdrawal_must_be_permanent() {
        let withdrawn = WatchedUse { was_withdrawn: true, ..item(1, 1, true) };
        assert_eq!(accepted::<WatchedKey>(&[], withdrawn), [WITHDRAWN]);
    }

    #[test]
    fn a_seal_must_withdraw_only_older_branch_keys_and_an_unknown_one_may() {
        for (outcome, of_older) in [
            (Outcome::Done(Default::default()), &[WITHDRAWN][..]),
            (Outcome::Unknown, &[OK, WITHDRAWN]),
        ] {
            let mut script = ScriptedRun::unsealed();
            script.pretend(Action::Seal, outcome);
            let run = script.evidence();

            assert_eq!(accepted_in::<WatchedKey>(&run, &[], item(1, 1, true)), of_older);
            assert_eq!(accepted_in::<WatchedKey>(&run, &[], item(1, 2, true)), [OK]);
        }
    }
}
