//! The grants and access policies of keys. The grants of an instance are adjacent, so that they can be listed together.

use super::record_store::Table;
use super::table_keys::prefix_end;
use super::{State, StateMut};
use crate::access::document::DocumentRecord;
use crate::access::grant::{DocumentId, DocumentKind};
use crate::ids::{InstanceId, KeyId};
use crate::keys::model::KeyRecord;
use std::ops::Bound;
use uuid::Uuid;

impl State<'_> {
    /// One of a key's grants, or its access policy.
    pub fn access_document(&self, key: &KeyRecord, id: DocumentId) -> Option<DocumentRecord> {
        self.read(Table::AccessDocuments, &document_key(key.instance, key.id, id))
    }

    /// The key's access policy, if it has one.
    pub fn access_policy(&self, key: &KeyRecord) -> Option<DocumentRecord> {
        self.access_documents(key.instance, DocumentKind::Policy, Some(key.id), None, 1).pop()
    }

    /// At most `limit` documents of an instance or of one of its keys, ascending by key id and id, and above `after`.
    pub fn access_documents(
        &self,
        instance: InstanceId,
        kind: DocumentKind,
        key: Option<KeyId>,
        after: Option<(KeyId, Uuid)>,
        limit: usize,
    ) -> Vec<DocumentRecord> {
        let first = prefix(instance, kind, key);
        let after = after.map(|(key, id)| document_key(instance, key, DocumentId { kind, id }));
        let from = after.as_ref().filter(|it| it.starts_with(&first)).unwrap_or(&first);
        let to = prefix_end(&first);
        let to = to.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        self.page(Table::AccessDocuments, Bound::Excluded(from), to, limit)
    }
}

impl StateMut<'_> {
    pub(crate) fn put_access_document(&mut self, record: &DocumentRecord) {
        let place = document_key(record.instance, record.key, record.document.id);
        self.put(Table::AccessDocuments, &place, record);
    }

    pub(crate) fn delete_access_document(&mut self, record: &DocumentRecord) {
        let place = document_key(record.instance, record.key, record.document.id);
        self.0.delete(Table::AccessDocuments, &place);
    }

    /// Removes the documents of a purged key. Their bindings are removed later, like all others on that key.
    pub(crate) fn delete_access_documents(&mut self, key: &KeyRecord) {
        for kind in [DocumentKind::Grant, DocumentKind::Policy] {
            let all =
                self.read().access_documents(key.instance, kind, Some(key.id), None, usize::MAX);
            all.iter().for_each(|record| self.delete_access_document(record));
        }
    }
}

fn prefix(instance: InstanceId, kind: DocumentKind, key: Option<KeyId>) -> Vec<u8> {
    let mut bytes = instance.bytes().to_vec();
    bytes.push(kind as u8);
    bytes.extend(key.iter().flat_map(KeyId::bytes));
    bytes
}

fn document_key(instance: InstanceId, key: KeyId, document: DocumentId) -> Vec<u8> {
    [&prefix(instance, document.kind, Some(key))[..], document.id.as_bytes()].concat()
}
