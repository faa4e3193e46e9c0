//! The changes of the simulated bucket, and the backups that it holds after each.

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_service::offsite::catalog::{self, BackupId, BackupObject, ObjectKind};

use crate::plan::{RequestFailure, UploadStep};

/// Everything that has happened to a bucket.
#[derive(Clone, Debug, Default)]
pub struct BucketHistory {
    /// Whether a recovery has created the cluster that uploads.
    pub is_of_recovered_cluster: bool,
    /// The writes and deletions, in the order in which they took effect.
    pub changes: Vec<BucketChange>,
    /// The requests that a fault has hit.
    pub failed: Vec<(UploadStep, RequestFailure)>,
}

/// A write or a deletion.
#[derive(Clone, Debug)]
pub struct BucketChange {
    /// The name of the object.
    pub name: String,
    /// Its new contents, or `None` for a deletion.
    pub contents: Option<Arc<[u8]>>,
}

/// The backups in a bucket.
#[derive(Default)]
pub(crate) struct StoredBackups(pub(crate) BTreeMap<BackupId, StoredBackup>);

/// The parts and ledgers in one folder.
#[derive(Default)]
pub(crate) struct StoredBackup {
    pub(crate) objects: BTreeMap<BackupObject, Arc<[u8]>>,
    /// The number of parts of the full backup, including deleted ones.
    full_parts: u32,
}

impl StoredBackups {
    pub(crate) fn after<'a>(changes: impl IntoIterator<Item = &'a BucketChange>) -> Self {
        let mut backups = Self::default();
        changes.into_iter().for_each(|change| backups.apply(change));
        backups
    }

    pub(crate) fn apply(&mut self, change: &BucketChange) {
        let Some((id, object)) = catalog::parse_object(&change.name) else { return };
        let backup = self.0.entry(id).or_default();

        if object.kind == ObjectKind::Full {
            backup.full_parts = backup.full_parts.max(object.number);
        }
        match &change.contents {
            Some(bytes) => backup.objects.insert(object, bytes.clone()),
            None => backup.objects.remove(&object),
        };
    }

    /// Returns the backup from which a restore gets furthest, and the log index that it reaches.
    pub(crate) fn newest(&self) -> Option<(u64, &StoredBackup)> {
        let restorable = self.0.values().filter_map(|backup| Some((backup.index()?, backup)));
        restorable.max_by_key(|(index, _)| *index)
    }
}

impl StoredBackup {
    /// The log index that a restore reaches, if the folder has the whole full backup and a ledger.
    pub(crate) fn index(&self) -> Option<u64> {
        let (last, _) = self.parts().last()?;
        (last.number >= self.full_parts && self.ledger().is_some()).then_some(last.index)
    }

    /// The parts that precede the first missing one.
    pub(crate) fn parts(&self) -> impl Iterator<Item = (BackupObject, &[u8])> {
        let parts = self.objects.iter().filter(|(object, _)| object.kind != ObjectKind::Ledger);
        parts.zip(1..).map_while(|((part, bytes), number)| {
            (part.number == number).then_some((*part, &**bytes))
        })
    }

    /// The backup file that those parts form.
    pub(crate) fn file(&self) -> Vec<u8> {
        self.parts().map(|(_, bytes)| bytes).collect::<Vec<_>>().concat()
    }

    /// The newest ledger, with its signature.
    pub(crate) fn ledger(&self) -> Option<&[u8]> {
        let (_, bytes) =
            self.objects.iter().rfind(|(object, _)| object.kind == ObjectKind::Ledger)?;
        Some(bytes)
    }
}
