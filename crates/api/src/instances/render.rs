//! Converts instances and key rings to API messages.

use conclave_core::instances::model::{InstanceRecord, Quota, RingRecord};
use conclave_core::keys::lifecycle::KeyState;
use conclave_core::state::State;
use conclave_core::state::view::StateView;
use conclave_proto::v1;
use conclave_service::keys::render::{annotations, key_state, name_of, policy};
use conclave_service::time::timestamp;

/// Renders an instance with its number of keys and versions in each state.
pub(crate) fn instance(
    state: &State<'_>,
    view: &StateView,
    record: &InstanceRecord,
) -> v1::Instance {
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
        rules: record.rules.as_ref().map(super::rules::render),
        annotations: annotations(view, record.annotations.as_ref()),
        closing: record.closing.map(|closing| v1::Closing {
            closed_at: Some(timestamp(closing.closed_at_ms)),
            closed_by: name_of(view, closing.closed_by),
            ends_at: Some(timestamp(closing.ends_at_ms)),
            held: closing.is_held(),
        }),
        closing_warning: String::new(),
        login_prefixes: record.login_prefixes.iter().flatten().cloned().collect(),
        quota: record
            .quota
            .map(|Quota { keys, calls_per_second }| v1::Quota { keys, calls_per_second }),
    }
}

/// Renders only the id and name of an instance, for a caller who can see only part of it.
pub(crate) fn partly_visible_instance(record: &InstanceRecord) -> v1::Instance {
    v1::Instance { id: record.id.to_string(), name: record.name.clone(), ..v1::Instance::default() }
}

/// Renders the id and name of an instance, and its settings as a mount of the transit front end.
pub(crate) fn mount(record: &InstanceRecord) -> v1::Instance {
    let of_transit =
        record.annotations.iter().flatten().filter(|(name, _)| name.starts_with("transit."));
    let values = of_transit.map(|(name, it)| {
        (name.clone(), v1::Annotation { value: it.value.clone(), ..Default::default() })
    });
    v1::Instance { annotations: values.collect(), ..partly_visible_instance(record) }
}

/// Renders a key ring.
pub(crate) fn ring(view: &StateView, record: &RingRecord) -> v1::KeyRing {
    v1::KeyRing {
        id: record.id.to_string(),
        name: record.name.clone(),
        instance: view
            .instance(record.instance)
            .map_or_else(|| record.instance.to_string(), |instance| instance.name.clone()),
        keys: record.keys,
        defaults: record.defaults.map(super::defaults::render),
        created_at: Some(timestamp(record.created_at_ms)),
        created_by: name_of(view, record.created_by),
    }
}
