//! Invariant: on every node, a grantee may do what the key's present grants and access policy allow, and nothing else.
//!
//! From docs/design/access.md#aws-grants-and-key-policies: a document and its bindings change only together, a replaced policy
//! shares no binding with its successor, and the bindings of several documents exist beside each other.
//!
//! Not detected: a wrong text in a document, and a retirement by somebody whom the grant does not name.

use conclave_checker::violation::Violation;

use super::{Model, check_history, narrowed_bindings};
use crate::evidence::RunEvidence;
use crate::feature_history::{DocumentChange, KeyCall, ProbeRecord, Rights};

/// Name of the invariant.
pub const NAME: &str = "grants and policies permit exactly their rights";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    check_history::<Documents>(NAME, &evidence.features.grants, evidence)
}

#[derive(Clone, Default)]
struct Documents {
    grants: Vec<Rights>,
    policy: Option<Rights>,
}

impl Model for Documents {
    type Change = DocumentChange;
    type Probe = KeyCall;

    fn apply(&mut self, change: DocumentChange) {
        match change {
            DocumentChange::CreateGrant(rights) => self.grants.push(rights),
            DocumentChange::EndOldestGrant => {
                self.grants.remove(0);
            }
            DocumentChange::SetPolicy(rights) => self.policy = rights,
        }
    }

    fn outcomes(&self, probe: &ProbeRecord<KeyCall>, _: &RunEvidence) -> Vec<&'static str> {
        let held = [&self.grants, self.policy.as_slice()].concat();
        vec![narrowed_bindings::outcome(&held, probe.what)]
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{ACME, DENIED, ENCRYPT_ACME, accepted};
    use super::DocumentChange::{CreateGrant, EndOldestGrant, SetPolicy};
    use super::*;
    use crate::feature_history::{KeyAction, OK};

    const GLOBEX: Rights = Rights { tenant: Some("globex"), ..ACME };

    #[test]
    fn a_document_must_work_whatever_happens_to_the_others() {
        for changes in [
            [CreateGrant(ACME), CreateGrant(ACME), EndOldestGrant],
            [CreateGrant(ACME), SetPolicy(Some(ACME)), EndOldestGrant],
            [CreateGrant(ACME), SetPolicy(Some(ACME)), SetPolicy(None)],
        ] {
            assert_eq!(accepted::<Documents>(&changes, ENCRYPT_ACME), [OK], "{changes:?}");
        }
    }

    #[test]
    fn an_ended_or_replaced_document_must_permit_nothing() {
        for changes in [
            [CreateGrant(ACME), EndOldestGrant],
            [SetPolicy(Some(ACME)), SetPolicy(None)],
            [SetPolicy(Some(ACME)), SetPolicy(Some(GLOBEX))],
        ] {
            assert_eq!(accepted::<Documents>(&changes, ENCRYPT_ACME), [DENIED], "{changes:?}");
        }
    }

    #[test]
    fn the_action_of_one_grant_must_not_combine_with_the_context_of_another() {
        let decrypt_acme = Rights { actions: &[KeyAction::Decrypt], ..ACME };
        let changes = [CreateGrant(GLOBEX), CreateGrant(decrypt_acme)];
        assert_eq!(accepted::<Documents>(&changes, ENCRYPT_ACME), [DENIED]);
    }
}
