//! Invariant: an object keeps its bytes, and every node finds and uses it as its attributes, its status and its key's state say.
//!
//! From docs/design/kmip.md#objects and docs/clients/kmip.md: an object never rotates, and encrypts only while it is active. A
//! revoked one can still be fetched and still decrypts. A disabled one is only located, and a destroyed one is hidden until it is
//! enabled again. A name leads to at most one object: a replacement takes it over, and a returning object loses it if it is taken.
//! An earlier identifier stays taken, dates never stop an export, and a recorded fetch is not forgotten. Deleting an active object
//! raises an alarm until the object is enabled or the deletion is acknowledged.
//!
//! Not detected: bugs in the KMIP front end, which is not simulated.

use conclave_checker::violation::Violation;
use conclave_core::keys::object::dates::DateKind;

use super::{Model, check_history};
use crate::evidence::RunEvidence;
use crate::feature_history::{NO_MATCH, OK, OTHER_OBJECT, ObjectCall, ObjectChange, ProbeRecord};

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
    /// The number of the first object that had this one's names.
    round: usize,
    name: Option<u32>,
    is_active: bool,
    is_disabled: bool,
    is_hidden: bool,
    /// The date that limits the object's use at present.
    limit: Option<DateKind>,
    is_fetched: bool,
    has_alarm: bool,
}

impl Objects {
    /// Returns the visible object that has a name.
    fn holder(&self, round: usize, name: u32) -> Option<usize> {
        self.0.iter().position(|object| {
            !object.is_hidden && object.round == round && object.name == Some(name)
        })
    }

    fn enable(&mut self, number: usize) {
        let Object { round, name, .. } = self.0[number];
        let name =
            name.filter(|name| self.holder(round, *name).is_none_or(|holder| holder == number));

        self.0[number] = Object {
            name,
            is_disabled: false,
            is_hidden: false,
            has_alarm: false,
            ..self.0[number]
        };
    }
}

impl Model for Objects {
    type Change = (usize, ObjectChange);
    type Probe = (usize, ObjectCall);

    fn apply(&mut self, (number, change): Self::Change) {
        match change {
            ObjectChange::Create => {
                self.0.push(Object { round: number, name: Some(0), ..Object::default() })
            }
            ObjectChange::ReuseName(old) => {
                let Object { round, name, .. } = self.0[old];
                self.0.push(Object { round, name, ..Object::default() });
            }
            ObjectChange::Replace(old) => {
                let name = self.0[old].name.take();
                self.0.push(Object { name, is_fetched: false, ..self.0[old] });
            }
            ObjectChange::Rename(name) => self.0[number].name = Some(name),
            ObjectChange::SetActive(is_active) => self.0[number].is_active = is_active,
            ObjectChange::LimitUse(kind) => self.0[number].limit = Some(kind),
            ObjectChange::RemoveDates => self.0[number].limit = None,
            ObjectChange::Fetch => self.0[number].is_fetched = true,
            ObjectChange::Destroy => {
                self.0[number].is_hidden = true;
                // The client destroys only active and revoked objects.
                self.0[number].has_alarm = self.0[number].is_active;
            }
            ObjectChange::Acknowledge => self.0[number].has_alarm = false,
            ObjectChange::SetEnabled(false) | ObjectChange::CancelDeletion => {
                self.0[number].is_disabled = true;
            }
            ObjectChange::SetEnabled(true) => self.enable(number),
        }
    }

    fn outcomes(&self, probe: &ProbeRecord<Self::Probe>, _: &RunEvidence) -> Vec<&'static str> {
        let (number, call) = probe.what;
        let object = &self.0[number];
        let has_ended =
            matches!(object.limit, Some(DateKind::ProtectStop | DateKind::Deactivation));

        vec![match call {
            ObjectCall::Locate(name) => match self.holder(object.round, name) {
                Some(holder) if holder == number => OK,
                Some(_) => OTHER_OBJECT,
                None => NO_MATCH,
            },
            ObjectCall::Rotate => "KEY_KIND",
            ObjectCall::TakeName | ObjectCall::TakeIdentifier => "ALREADY_EXISTS",
            ObjectCall::LastFetch if object.is_fetched => OK,
            ObjectCall::Alarm if object.has_alarm => OK,
            ObjectCall::LastFetch | ObjectCall::Alarm => NO_MATCH,
            _ if object.is_disabled || object.is_hidden => "KEY_STATE",
            ObjectCall::Encrypt if !object.is_active || has_ended => "KEY_KIND",
            ObjectCall::Decrypt if object.limit == Some(DateKind::ProcessStart) => "KEY_KIND",
            ObjectCall::Export | ObjectCall::Encrypt | ObjectCall::Decrypt => OK,
        }]
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::accepted;
    use super::ObjectCall::{
        Alarm, Decrypt, Encrypt, Export, LastFetch, Locate, Rotate, TakeIdentifier, TakeName,
    };
    use super::ObjectChange::{
        Acknowledge, CancelDeletion, Create, Destroy, Fetch, LimitUse, RemoveDates, Rename,
        Replace, ReuseName, SetActive, SetEnabled,
    };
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
            (LimitUse(DateKind::ProcessStart), [OK, OK, KIND, NO_MATCH, OK, KIND]),
            (RemoveDates, [OK, OK, OK, NO_MATCH, OK, KIND]),
            (LimitUse(DateKind::ProtectStop), [OK, KIND, OK, NO_MATCH, OK, KIND]),
            (LimitUse(DateKind::Deactivation), [OK, KIND, OK, NO_MATCH, OK, KIND]),
            (RemoveDates, [OK, OK, OK, NO_MATCH, OK, KIND]),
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
    fn names_fetches_and_alarms_have_one_correct_outcome_after_each_change() {
        let mut changes = vec![(0, Create)];
        for (change, probe, outcome) in [
            ((0, Rename(1)), (0, TakeName), "ALREADY_EXISTS"),
            ((0, SetActive(true)), (0, Alarm), NO_MATCH),
            ((0, Destroy), (0, TakeIdentifier), "ALREADY_EXISTS"),
            ((1, ReuseName(0)), (1, Locate(1)), OK),
            ((0, CancelDeletion), (0, Alarm), OK),
            ((0, SetEnabled(true)), (0, Locate(1)), OTHER_OBJECT),
            ((1, Fetch), (0, Alarm), NO_MATCH),
            ((2, Replace(1)), (2, Locate(1)), OK),
            ((0, Destroy), (2, LastFetch), NO_MATCH),
            ((0, Acknowledge), (0, Alarm), NO_MATCH),
            ((2, Fetch), (2, LastFetch), OK),
        ] {
            changes.push(change);
            assert_eq!(
                accepted::<Objects>(&changes, probe),
                [outcome],
                "{probe:?} after {changes:?}"
            );
        }
    }

    #[test]
    fn an_object_must_survive_the_destruction_of_another() {
        let changes = [(0, Create), (1, Create), (1, Destroy)];
        assert_eq!(accepted::<Objects>(&changes, (0, Export)), [OK]);
    }
}
