//! Access to the unacknowledged deletions of objects.

use std::ops::Bound;

use uuid::Uuid;

use super::record_store::Table;
use super::{State, StateMut};
use crate::keys::object::deleted::DeletedObject;

/// Start of the key of a [`DeletedObject`] in [`Table::Meta`]. Its ID follows.
pub(super) const DELETED_OBJECT: &[u8] = b"deleted-object/";

fn table_key(id: Uuid) -> Vec<u8> {
    [DELETED_OBJECT, id.as_bytes()].concat()
}

impl State<'_> {
    /// Returns up to `limit` unacknowledged deletions whose IDs follow `after`, ordered by ID.
    pub fn deleted_objects(&self, after: Option<Uuid>, limit: usize) -> Vec<DeletedObject> {
        let from = after.map_or_else(|| DELETED_OBJECT.to_vec(), table_key);
        let to = table_key(Uuid::max());
        self.page(Table::Meta, Bound::Excluded(&from), Bound::Included(&to), limit)
    }

    /// Whether the key or instance with this ID has an unacknowledged deletion.
    pub fn has_deleted_object(&self, id: Uuid) -> bool {
        self.0.get(Table::Meta, &table_key(id)).is_some()
    }
}

impl StateMut<'_> {
    /// Records an unacknowledged deletion.
    pub(crate) fn put_deleted_object(&mut self, deleted: &DeletedObject) {
        self.put(Table::Meta, &table_key(deleted.id()), deleted);
    }

    /// Removes the unacknowledged deletion of a key or an instance, if it has one.
    pub(crate) fn clear_deleted_object(&mut self, id: Uuid) {
        if self.read().has_deleted_object(id) {
            self.0.delete(Table::Meta, &table_key(id));
        }
    }
}
