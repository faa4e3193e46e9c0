//! Invariant: on every node, a narrowed binding permits its actions on its key with its encryption context, and nothing else.
//!
//! From docs/guide/least-privilege.md: binding the role again replaces the restriction, a context may have further pairs, and
//! the condition does not affect actions without a context. The errors are those of docs/design/access.md#visibility.
//!
//! Not detected: a holder that grants more than it has. The tests of `core` cover that.

use conclave_checker::violation::Violation;

use super::{Model, check_history};
use crate::evidence::RunEvidence;
use crate::feature_history::{KeyAction, KeyCall, OK, ProbeRecord, Rights};

/// Name of the invariant.
pub const NAME: &str = "a narrowed binding permits exactly its rights";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    check_history::<Binding>(NAME, &evidence.features.bindings, evidence)
}

#[derive(Clone, Default)]
pub(super) struct Binding(Option<Rights>);

impl Model for Binding {
    type Change = Option<Rights>;
    type Probe = KeyCall;

    fn apply(&mut self, rights: Option<Rights>) {
        self.0 = rights;
    }

    fn outcomes(&self, probe: &ProbeRecord<KeyCall>, _: &RunEvidence) -> Vec<&'static str> {
        vec![outcome(self.0.as_slice(), probe.what)]
    }
}

/// Returns the outcome of a call by a principal that holds only these rights.
pub(super) fn outcome(held: &[Rights], call: KeyCall) -> &'static str {
    let permits = |rights: &Rights| {
        let has_condition = rights.tenant.is_some() && call.action != KeyAction::UpdateKey;
        rights.actions.contains(&call.action) && (!has_condition || rights.tenant == call.tenant)
    };

    if call.on_other_key && !held.is_empty() {
        "NOT_FOUND"
    } else if held.iter().any(permits) {
        OK
    } else {
        "PERMISSION_DENIED"
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{ACME, DENIED, ENCRYPT_ACME, accepted};
    use super::*;

    #[test]
    fn a_call_within_the_restriction_must_succeed() {
        assert_eq!(accepted::<Binding>(&[Some(ACME)], ENCRYPT_ACME), [OK]);
        assert_eq!(
            accepted::<Binding>(&[Some(Rights { tenant: None, ..ACME })], ENCRYPT_ACME),
            [OK]
        );

        let update = KeyCall { action: KeyAction::UpdateKey, tenant: None, ..ENCRYPT_ACME };
        assert_eq!(accepted::<Binding>(&[Some(ACME)], update), [OK]);
    }

    #[test]
    fn another_action_context_or_key_must_be_refused() {
        for (call, reason) in [
            (KeyCall { action: KeyAction::Decrypt, ..ENCRYPT_ACME }, DENIED),
            (KeyCall { tenant: Some("globex"), ..ENCRYPT_ACME }, DENIED),
            (KeyCall { tenant: None, ..ENCRYPT_ACME }, DENIED),
            (KeyCall { on_other_key: true, ..ENCRYPT_ACME }, "NOT_FOUND"),
        ] {
            assert_eq!(accepted::<Binding>(&[Some(ACME)], call), [reason], "{call:?}");
        }
    }

    #[test]
    fn a_replaced_or_removed_binding_must_permit_nothing() {
        for change in [Some(Rights { tenant: Some("globex"), ..ACME }), None] {
            assert_eq!(accepted::<Binding>(&[Some(ACME), change], ENCRYPT_ACME), [DENIED]);
        }
    }
}
