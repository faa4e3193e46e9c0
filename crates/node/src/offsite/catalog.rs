//! The names of the objects in a bucket.
//!
//! ```text
//! clusters/CLUSTER/TIME-node-N/NUMBER-INDEX.full.age        a part of the full backup
//! clusters/CLUSTER/TIME-node-N/NUMBER-INDEX.increment.age   the log entries up to INDEX
//! clusters/CLUSTER/TIME-node-N/NUMBER-INDEX.ledger.age      the ledger, written after part NUMBER
//! promotions/CLUSTER                                        the member that was promoted
//! ```

use super::bucket::Bucket;
use super::error::BucketError;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The folder of all backups.
pub const CLUSTERS: &str = "clusters/";
/// The folder of the promotion claims.
pub const PROMOTIONS: &str = "promotions/";
const TIME_FORMAT: &str = "%Y%m%dT%H%M%S%.3fZ";

/// Identifies one full backup with its increments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupId {
    /// The cluster that it is of.
    pub cluster: Uuid,
    /// The cluster time at which it was begun.
    pub begun_ms: u64,
    /// The node that writes it.
    pub node: u32,
}

/// What an object holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the module describes them")]
pub enum ObjectKind {
    Full,
    Increment,
    Ledger,
}

/// One object of a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BackupObject {
    /// The position among the parts, from 1.
    pub number: u32,
    /// The log index that the backup has reached with this object.
    pub index: u64,
    /// What it holds.
    pub kind: ObjectKind,
}

/// A backup as a listing shows it.
#[derive(Clone, Debug)]
pub struct ListedBackup {
    /// Its folder.
    pub id: BackupId,
    /// Its objects, in the order of their upload.
    pub objects: Vec<BackupObject>,
}

impl BackupId {
    /// The name of the folder, with its final slash.
    pub fn folder(&self) -> String {
        let time = Timestamp::from_millisecond(self.begun_ms.cast_signed()).unwrap_or_default();
        format!("{CLUSTERS}{}/{}-node-{}/", self.cluster, time.strftime(TIME_FORMAT), self.node)
    }

    /// The name of an object in the folder.
    pub fn name(&self, BackupObject { number, index, kind }: BackupObject) -> String {
        let kind = match kind {
            ObjectKind::Full => "full",
            ObjectKind::Increment => "increment",
            ObjectKind::Ledger => "ledger",
        };
        format!("{}{number:08}-{index}.{kind}.age", self.folder())
    }
}

impl ListedBackup {
    /// Whether the upload of the full backup has ended. Only then does a node write anything else.
    pub fn is_finished(&self) -> bool {
        self.objects.iter().any(|it| it.kind != ObjectKind::Full)
    }

    /// The highest log index in a name.
    pub fn index(&self) -> u64 {
        self.objects.last().map_or(0, |it| it.index)
    }

    /// The newest ledger.
    pub fn ledger(&self) -> Option<BackupObject> {
        self.objects.iter().rfind(|it| it.kind == ObjectKind::Ledger).copied()
    }
}

/// Lists the backups whose objects begin with `start`. Objects with other names are left alone.
pub async fn list(bucket: &Bucket, start: &str) -> Result<Vec<ListedBackup>, BucketError> {
    let mut found = BTreeMap::<BackupId, std::collections::BTreeSet<BackupObject>>::new();
    for (id, object) in bucket.list(start).await?.iter().filter_map(|name| parse(name)) {
        found.entry(id).or_default().insert(object);
    }
    Ok(found
        .into_iter()
        .map(|(id, objects)| ListedBackup { id, objects: Vec::from_iter(objects) })
        .collect())
}

fn parse(name: &str) -> Option<(BackupId, BackupObject)> {
    let [_, cluster, folder, file] = name.split('/').collect::<Vec<_>>()[..] else { return None };
    let ((time, node), (number, index)) =
        (folder.split_once("-node-")?, file.split('.').next()?.split_once('-')?);
    let time = DateTime::strptime(TIME_FORMAT, time).ok()?.to_zoned_datetime(TimeZone::UTC).ok()?;
    let id = BackupId {
        cluster: cluster.parse().ok()?,
        begun_ms: time.timestamp().as_millisecond().try_into().ok()?,
        node: node.parse().ok()?,
    };
    let (number, index) = (number.parse().ok()?, index.parse().ok()?);
    let objects = [ObjectKind::Full, ObjectKind::Increment, ObjectKind::Ledger]
        .map(|kind| BackupObject { number, index, kind });
    Some((id, objects.into_iter().find(|it| id.name(*it) == name)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_our_own_names_are_recognized() {
        let id = BackupId { cluster: Uuid::nil(), begun_ms: 1_800_000_000_000, node: 2 };
        let object = BackupObject { number: 3, index: 41, kind: ObjectKind::Increment };
        let name = "clusters/00000000-0000-0000-0000-000000000000/20270115T080000.000Z-node-2/00000003-41.increment.age";
        assert_eq!(parse(name), Some((id, object)));
        assert_eq!(parse(&format!("{name}.copy")), None);
    }
}
