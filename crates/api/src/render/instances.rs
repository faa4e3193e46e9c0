//! Instances and key rings.

use super::keys::{key_state, name_of, policy};
use super::timestamp;
use conclave_core::lifecycle::KeyState;
use conclave_core::model::{InstanceRecord, Quota, RingRecord};
use conclave_core::state::State;
use conclave_core::view::View;
use conclave_proto::v1;

/// An instance with how many keys and versions it has in each state.
pub(crate) fn instance(state: &State<'_>, view: &View, record: &InstanceRecord) -> v1::Instance {
    let counts = state.counts(record.id);
    let each = KeyState::ALL.into_iter().zip(counts.keys.into_iter().zip(counts.versions));
    v1::Instance {
        id: record.id.to_string(),
        name: record.name.clone(),
        deletion_policy: Some(policy(&record.policy)),
        counts: each
            .map(|(state, (keys, versions))| v1::StateCount {
                state: key_state(state).into(),
                keys,
                versions,
            })
            .collect(),
        created_at: Some(timestamp(record.created_at_ms)),
        created_by: name_of(view, record.created_by),
        closing: record.closing.map(|closing| v1::Closing {
            closed_at: Some(timestamp(closing.closed_at_ms)),
            closed_by: name_of(view, closing.closed_by),
            ends_at: Some(timestamp(closing.ends_at_ms)),
            held: closing.is_held(),
        }),
        quota: record
            .quota
            .map(|Quota { keys, calls_per_second }| v1::Quota { keys, calls_per_second }),
    }
}

/// An instance for a caller who sees only a part of it: its id and name, and nothing else.
pub(crate) fn instance_of_a_part(record: &InstanceRecord) -> v1::Instance {
    v1::Instance { id: record.id.to_string(), name: record.name.clone(), ..v1::Instance::default() }
}

/// A key ring.
pub(crate) fn ring(view: &View, record: &RingRecord) -> v1::KeyRing {
    v1::KeyRing {
        id: record.id.to_string(),
        name: record.name.clone(),
        instance: view
            .instance(record.instance)
            .map_or_else(|| record.instance.to_string(), |instance| instance.name.clone()),
        keys: record.keys,
        created_at: Some(timestamp(record.created_at_ms)),
        created_by: name_of(view, record.created_by),
    }
}
