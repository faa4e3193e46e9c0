//! Invariant: restoring a backup loses no usable key and revives nothing that was revoked.
//!
//! From docs/operations/restore.md. The restore uses the revocation log of a node that has applied the whole Raft log,
//! so that node's final state defines the expected result, independently of the revocation log:
//!
//! * A usable version that is in the backup can be made to decrypt. It decrypts immediately if its key has not changed
//!   since the backup.
//! * A version that was not usable does not decrypt until it is enabled.
//! * A purged or erased key never decrypts, and a revoked token is rejected.
//!
//! The same holds for a restore from the bucket alone, once the uploads have caught up with the healed cluster.
//!
//! Not detected: versions that never encrypted, revocations that no client performs (roles, principals, certificates,
//! policies), and the effects of timers after the restore.

use conclave_core::keys::lifecycle::KeyState;
use conclave_core::state::State;

use super::member_state::MemberAuditLog;
use crate::evidence::{DecryptProbeResults, MemberFinalState, RestoreCheckResults, RunEvidence};
use conclave_checker::history::Action;
use conclave_checker::violation::Violation;

/// Name of the invariant.
pub const NAME: &str = "a restore loses and revives nothing";

/// The commands that create a version.
const NEW_VERSION: [&str; 4] = ["CreateKey", "RotateKey", "RotateAtLimit", "ScheduledRotation"];

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let restores = evidence.restored.iter().chain(&evidence.restored_from_bucket);
    restores.flat_map(|restored| check_restore(evidence, restored)).collect()
}

fn check_restore(
    evidence: &RunEvidence,
    restored: &Result<RestoreCheckResults, String>,
) -> Vec<Violation> {
    let restored = match restored {
        Err(error) => return vec![Violation::new(NAME, format!("it failed: {error}"))],
        Ok(restored) => restored,
    };
    let end = evidence.ends.iter().find(|end| end.node == restored.ledger_of);
    let keys = end.into_iter().flat_map(|end| keys(end, restored));
    let tokens = evidence.history.operations.iter().filter_map(|operation| {
        let Action::Revoke(token) = operation.action else { return None };
        let is_revived = operation.done().is_some() && restored.working_tokens.contains(&token);
        is_revived.then(|| format!("the revoked token {token} works again"))
    });
    keys.chain(tokens).map(|text| Violation::new(NAME, text)).collect()
}

fn keys(end: &MemberFinalState, restored: &RestoreCheckResults) -> Vec<String> {
    let (state, chain) = (State(&end.records), MemberAuditLog::of(end));
    let changes = chain.changes_by_key();
    let judge = |tried: &DecryptProbeResults| {
        let DecryptProbeResults { key, version, at_once, after_enabling } = tried;
        let changes = changes.get(key).map_or(&[][..], Vec::as_slice);
        let (saved, later) =
            changes.split_at(changes.partition_point(|it| it.index <= restored.backup_index));
        let saved_versions = saved.iter().filter(|it| NEW_VERSION.contains(&&*it.action)).count();
        let record = state.version(*key, *version).filter(|record| record.material.is_some());
        let is_enabled = state.key(*key).is_some_and(|key| key.state == KeyState::Enabled);
        let problem = match record {
            None => after_enabling.is_ok().then(|| "was purged or erased, and decrypts".to_owned()),
            Some(record) if !is_enabled || !record.enabled => {
                at_once.is_ok().then(|| "was not usable, and decrypts".to_owned())
            }
            Some(_) if *version as usize > saved_versions => None,
            Some(_) => {
                let result = if later.is_empty() { at_once } else { after_enabling };
                result.as_ref().err().map(|reason| format!("was usable, and gives {reason}"))
            }
        };
        problem.map(|problem| format!("version {version} of key {key} {problem}"))
    };
    restored.decryptions.iter().filter_map(judge).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::testing::{ScriptedRun, key_id};

    /// Whether the invariant holds when key 0 is backed up, the `later` actions run, and decrypting with `version`
    /// after the restore succeeds or fails as given.
    fn holds(later: &[Action], version: u32, [at_once, after_enabling]: [bool; 2]) -> bool {
        let mut script = ScriptedRun::unsealed();
        script.mutate(Action::Create(0));
        let backup_index = script.index();
        for action in later {
            script.mutate(*action);
        }
        let result = |works: bool| if works { Ok(()) } else { Err("KEY_STATE".to_owned()) };
        let (at_once, after_enabling) = (result(at_once), result(after_enabling));
        let mut evidence = script.evidence();
        evidence.restored = Some(Ok(RestoreCheckResults {
            backup_index,
            ledger_of: 1,
            decryptions: vec![DecryptProbeResults {
                key: key_id(0),
                version,
                at_once,
                after_enabling,
            }],
            working_tokens: [0].into(),
        }));
        check(&evidence).is_empty()
    }

    #[test]
    fn each_version_is_judged_by_the_final_state_and_the_backup() {
        let (never, after_enabling, at_once) = ([false, false], [false, true], [true, true]);
        let cases: [(&[Action], u32, [bool; 3]); 6] = [
            (&[], 1, [false, false, true]),
            (&[Action::Disable(0), Action::Enable(0)], 1, [false, true, true]),
            (&[Action::Disable(0)], 1, [true, true, false]),
            (&[Action::Rotate(0), Action::Switch(0, 1, false)], 1, [true, true, false]),
            // Version 2 was created after the backup.
            (&[Action::Rotate(0)], 2, [true, true, true]),
            // Version 2 is absent from the final state, like a version of a purged key.
            (&[], 2, [true, false, false]),
        ];
        for (later, version, expected) in cases {
            let seen = [never, after_enabling, at_once].map(|it| holds(later, version, it));
            assert_eq!(seen, expected, "version {version} after {later:?}");
        }
    }

    #[test]
    fn a_revoked_token_must_not_work() {
        assert!(holds(&[Action::Revoke(1)], 1, [true, true]));
        assert!(!holds(&[Action::Revoke(0)], 1, [true, true]));
    }
}
