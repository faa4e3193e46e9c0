//! Invariant: an object keeps its bytes, and every node finds and uses it as its attributes, its status and its key's state say.
//!
//! From docs/design/kmip.md#objects and docs/clients/kmip.md: an object never rotates, and encrypts only while it is active. A
//! revoked one can still be fetched and still decrypts. A disabled one is only located, and a destroyed one is hidden until it is
//! enabled again.
//!
//! Not detected: bugs in the KMIP front end, which is not simulated.

use conclave_checker::violation::Violation;

use super::{Model, check_history};
use crate::evidence::RunEvidence;
use crate::feature_history::{NO_MATCH, OK, ObjectCall, ObjectChange, ProbeRecord};

/// Name of the invariant.
pub const NAME: &str = "an object keeps its bytes and follows its status";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    check_history::<Objects>(NAME, &evidence.features.objects, evidence)
}

#[derive(Clone, Default)]
struct Objects(Vec<Object>);

#[derive(Clone, Default)]
struct Object {
    name: u32,
    is_active: bool,
    is_disabled: bool,
    is_hidden: bool,
}

impl Model for Objects {
    type Change = (usize, ObjectChange);
    type Probe = (usize, ObjectCall);

    fn apply(&mut self, (number, change): Self::Change) {
        match change {
            ObjectChange::Create => self.0.push(Object::default()),
            ObjectChange::Rename(name) => self.0[number].name = name,
            ObjectChange::SetActive(is_active) => self.0[number].is_active = is_active,
            ObjectChange::Destroy => self.0[number].is_hidden = true,
            ObjectChange::SetEnabled(false) | ObjectChange::CancelDeletion => {
                self.0[number].is_disabled = true;
            }
            ObjectChange::SetEnabled(true) => {
                self.0[number].is_disabled = false;
                self.0[number].is_hidden = false;
            }
        }
    }

    fn outcomes(&self, probe: &ProbeRecord<Self::Probe>, _: &RunEvidence) -> Vec<&'static str> {
        let (number, call) = probe.what;
        let object = &self.0[number];
        vec![match call {
            ObjectCall::Locate(name) if name == object.name && !object.is_hidden => OK,
            ObjectCall::Locate(_) => NO_MATCH,
            ObjectCall::Rotate => "KEY_KIND",
            _ if object.is_disabled || object.is_hidden => "KEY_STATE",
            ObjectCall::Encrypt if !object.is_active => "KEY_KIND",
            ObjectCall::Export | ObjectCall::Encrypt | ObjectCall::Decrypt => OK,
        }]
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::accepted;
    use super::ObjectCall::{Decrypt, Encrypt, Export, Locate, Rotate};
    use super::ObjectChange::{CancelDeletion, Create, Destroy, Rename, SetActive, SetEnabled};
    use super::*;

    const KIND: &str = "KEY_KIND";
    const STATE: &str = "KEY_STATE";

    #[test]
    fn each_call_has_one_correct_outcome_at_each_stage_of_an_object() {
        let calls = [Export, Encrypt, Decrypt, Locate(0), Locate(1), Rotate];
        let stages = [
            (Create, [OK, KIND, OK, OK, NO_MATCH, KIND]),
            (Rename(1), [OK, KIND, OK, NO_MATCH, OK, KIND]),
            (SetActive(true), [OK, OK, OK, NO_MATCH, OK, KIND]),
            (SetEnabled(false), [STATE, STATE, STATE, NO_MATCH, OK, KIND]),
            (SetEnabled(true), [OK, OK, OK, NO_MATCH, OK, KIND]),
            (SetActive(false), [OK, KIND, OK, NO_MATCH, OK, KIND]),
            (Destroy, [STATE, STATE, STATE, NO_MATCH, NO_MATCH, KIND]),
            (CancelDeletion, [STATE, STATE, STATE, NO_MATCH, NO_MATCH, KIND]),
            (SetEnabled(true), [OK, KIND, OK, NO_MATCH, OK, KIND]),
        ];

        let mut changes = Vec::new();
        for (change, outcomes) in stages {
            changes.push((0, change));
            for (call, outcome) in calls.into_iter().zip(outcomes) {
                let found = accepted::<Objects>(&changes, (0, call));
                assert_eq!(found, [outcome], "{call:?} after {changes:?}");
            }
        }
    }

    #[test]
    fn an_object_must_survive_the_destruction_of_another() {
        let changes = [(0, Create), (1, Create), (1, Destroy)];
        assert_eq!(accepted::<Objects>(&changes, (0, Export)), [OK]);
    }
}
