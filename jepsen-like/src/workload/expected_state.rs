//! Derives the expected state of each key from a history. Does no I/O, so that it can be unit tested.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::failure::{Result, ensure};
use crate::history::{ClientOperation, ObservedKey, Outcome, RecordedCall};

/// The acknowledged changes of one key, plus at most one change whose outcome is unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcknowledgedKeyChanges {
    /// Changes that were acknowledged: operation, request id and log index, in order.
    pub acknowledged: Vec<(ClientOperation, Uuid, u64)>,
    /// The last change, if its outcome is unknown.
    pub pending: Option<(ClientOperation, Uuid)>,
    /// The key as reported in the latest successful response.
    pub newest: Option<ObservedKey>,
}

/// The state that a key is expected to be in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExpectedKeyState {
    /// Whether the key is enabled.
    pub enabled: bool,
    /// The version that protects new data.
    pub primary_version: u32,
    /// Number of changes to the key, including its creation.
    pub changes: u64,
}

/// Derives each key's expectation from a history, keyed by alias. A refusal is a violation, because clients only
/// request changes that the key's state permits.
pub fn expectations(events: &[RecordedCall]) -> Result<BTreeMap<String, AcknowledgedKeyChanges>> {
    let mut keys: BTreeMap<String, AcknowledgedKeyChanges> = BTreeMap::new();
    for event in events {
        let Some(request_id) = event.request_id else { continue };
        let key = keys.entry(event.key.clone()).or_default();
        match &event.outcome {
            Outcome::Changed(seen) => {
                key.acknowledge(event.op, request_id, seen)?;
            }
            Outcome::Unknown(_) => key.pending = Some((event.op, request_id)),
            // This attempt had no effect, but an earlier attempt with the same request id may have.
            Outcome::Unavailable(_) => {}
            Outcome::Refused(_) | Outcome::Used => {
                return Err(crate::failure::Failure::violation(format!(
                    "a permitted change was refused: {event:?}"
                )));
            }
        }
    }
    Ok(keys)
}

impl AcknowledgedKeyChanges {
    /// Returns the key's state after the acknowledged changes, or `None` if its creation was not acknowledged.
    pub fn certain(&self) -> Option<ExpectedKeyState> {
        self.acknowledged.iter().fold(None, |shape, (op, _, _)| after(shape, *op))
    }

    /// Returns the key's state if the pending change has also taken effect.
    pub fn with_pending(&self) -> Option<ExpectedKeyState> {
        self.pending.map_or(self.certain(), |(op, _)| after(self.certain(), op))
    }

    fn acknowledge(
        &mut self,
        op: ClientOperation,
        request_id: Uuid,
        seen: &ObservedKey,
    ) -> Result<()> {
        self.acknowledged.push((op, request_id, seen.log_index));
        if self.pending.is_some_and(|(_, id)| id == request_id) {
            self.pending = None;
        }
        let before = self.newest.replace(seen.clone());
        if let Some(before) = before {
            ensure(before.id == seen.id && seen.log_index > before.log_index, || {
                format!("an answer goes back behind the one before: {before:?}, then {seen:?}")
            })?;
        }
        Ok(())
    }
}

/// Returns the expected key state after applying `op`.
fn after(shape: Option<ExpectedKeyState>, op: ClientOperation) -> Option<ExpectedKeyState> {
    let Some(shape) = shape else {
        return (op == ClientOperation::Create).then_some(ExpectedKeyState {
            enabled: true,
            primary_version: 1,
            changes: 1,
        });
    };
    let changes = shape.changes + 1;
    match op {
        ClientOperation::Rotate => {
            Some(ExpectedKeyState { primary_version: shape.primary_version + 1, changes, ..shape })
        }
        ClientOperation::Enable => Some(ExpectedKeyState { enabled: true, changes, ..shape }),
        ClientOperation::Disable => Some(ExpectedKeyState { enabled: false, changes, ..shape }),
        ClientOperation::Create
        | ClientOperation::Encrypt
        | ClientOperation::Decrypt
        | ClientOperation::Sign => Some(shape),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn event(at: u64, op: ClientOperation, id: u128, outcome: Outcome) -> RecordedCall {
        RecordedCall {
            client: 0,
            node: 1,
            op,
            key: "k".into(),
            request_id: Some(Uuid::from_u128(id)),
            invoked: Duration::from_millis(at),
            returned: Duration::from_millis(at + 1),
            outcome,
        }
    }

    fn changed(index: u64) -> Outcome {
        Outcome::Changed(ObservedKey {
            id: "i".into(),
            enabled: true,
            primary_version: 1,
            revision: index,
            versions: vec![1],
            log_index: index,
            replayed: false,
        })
    }

    fn unknown() -> Outcome {
        Outcome::Unknown("lost".into())
    }

    #[test]
    fn acknowledged_changes_add_up() {
        let events = [
            event(0, ClientOperation::Create, 1, changed(10)),
            event(2, ClientOperation::Rotate, 2, changed(11)),
            event(4, ClientOperation::Disable, 3, changed(12)),
        ];
        let key = &expectations(&events).unwrap()["k"];
        let shape = ExpectedKeyState { enabled: false, primary_version: 2, changes: 3 };
        assert_eq!((key.certain(), key.with_pending()), (Some(shape), Some(shape)));
    }

    #[test]
    fn an_unknown_change_may_be_there_or_not() {
        let events = [
            event(0, ClientOperation::Create, 1, changed(10)),
            event(2, ClientOperation::Rotate, 2, unknown()),
        ];
        let key = &expectations(&events).unwrap()["k"];
        assert_eq!(key.certain().unwrap().primary_version, 1);
        assert_eq!(key.with_pending().unwrap().primary_version, 2);
    }

    #[test]
    fn a_repeat_settles_an_unknown_change_once() {
        let events = [
            event(0, ClientOperation::Create, 1, unknown()),
            event(2, ClientOperation::Create, 1, Outcome::Unavailable("NO_QUORUM".into())),
            event(4, ClientOperation::Create, 1, changed(10)),
        ];
        let key = &expectations(&events).unwrap()["k"];
        assert_eq!((key.pending, key.certain().unwrap().changes), (None, 1));
    }

    #[test]
    fn unavailable_after_unknown_leaves_it_unknown() {
        let events = [
            event(0, ClientOperation::Create, 1, unknown()),
            event(2, ClientOperation::Create, 1, Outcome::Unavailable("UNREACHABLE".into())),
        ];
        let key = &expectations(&events).unwrap()["k"];
        assert_eq!((key.certain(), key.with_pending().unwrap().changes), (None, 1));
    }

    #[test]
    fn a_refusal_and_an_answer_from_the_past_are_violations() {
        let refused =
            [event(0, ClientOperation::Create, 1, Outcome::Refused("ALREADY_EXISTS".into()))];
        assert!(expectations(&refused).unwrap_err().is_violation());
        let past = [
            event(0, ClientOperation::Create, 1, changed(10)),
            event(2, ClientOperation::Rotate, 2, changed(10)),
        ];
        assert!(expectations(&past).unwrap_err().is_violation());
    }
}
