//! The index of the objects that an earlier release has stored under a duplicate name. With it, the alarm costs one read.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::names::{self, TOO_MANY_HOLDERS};
use crate::feature_levels;
use crate::ids::KeyId;
use crate::keys::model::KeyRecord;
use crate::limits::KEYS_PLANNED_PER_TICK;
use crate::machine::context::ApplyContext;
use crate::state::StateMut;
use crate::state::record_store::Table;

/// Starts filling the index from the stored objects.
pub(crate) fn start_scan(step: &mut ApplyContext) {
    step.machine.names_scanned_to = step.read().has_objects(None).then_some(KeyId(Uuid::nil()));
}

/// Scans a bounded number of keys, if any are left.
pub(crate) fn continue_scan(step: &mut ApplyContext) {
    let Some(after) = step.machine.names_scanned_to else { return };
    let keys = step.read().keys(Some(after), KEYS_PLANNED_PER_TICK);

    for key in keys.iter().filter(|key| key.object.is_some()) {
        refresh(step.state, key);
    }
    step.machine.names_scanned_to =
        keys.last().map(|key| key.id).filter(|_| keys.len() == KEYS_PLANNED_PER_TICK);
}

/// Updates the index for an object that was created, changed or purged. The index of attributes must be current.
pub(crate) fn update(
    state: &mut StateMut<'_>,
    before: Option<&KeyRecord>,
    after: Option<&KeyRecord>,
) {
    // The first holders suffice: if a name has more, they are all duplicates both before and after the change.
    let mut affected = BTreeSet::new();
    for (with_name, without_name) in [(before, after), (after, before)] {
        let Some(key) = with_name else { continue };
        for name in names::gained(without_name, key) {
            affected.insert(key.id);
            affected.extend(state.read().objects_named(key.ring, name, TOO_MANY_HOLDERS));
        }
    }
    if affected.is_empty() || state.read().machine().feature_level() < feature_levels::UNIQUE_NAMES
    {
        return;
    }

    for id in affected {
        if let Some(key) = state.read().key(id) {
            refresh(state, &key);
        }
    }
    if let (Some(purged), None) = (before, after) {
        set(state, purged, false);
    }
}

fn refresh(state: &mut StateMut<'_>, key: &KeyRecord) {
    let is_duplicate =
        names::visible(key).any(|name| names::holder(&state.read(), key, name).is_some());
    set(state, key, is_duplicate);
}

fn set(state: &mut StateMut<'_>, key: &KeyRecord, is_duplicate: bool) {
    if state.read().is_listed_as_duplicate(key) != is_duplicate {
        state.set_member(Table::DuplicateNames, key.instance.bytes(), key.id, is_duplicate);
    }
}
