//! Invariant: wherever an upload stops, the bucket restores at least what it did before, and its names are true.
//!
//! From docs/operations/backup.md#off-site-backups. The check replays the bucket's history, so it covers every moment of the run:
//!
//! * The newest log index that can be restored never decreases.
//! * The origin of a recovered cluster precedes its backups, and a term marker precedes the parts.
//! * A part never has two contents, and the parts of a finished backup form a file whose signatures verify.
//! * Each part ends at the index in its name. A ledger is signed, and has the index of the part that it follows.
//!
//! Not detected: a wrong term in a marker, wrong facts in any ledger but the restored one, and backups that are kept too long.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use conclave_checker::violation::Violation;
use conclave_core::backup::{BackupHeader, BackupIncrement};
use conclave_service::backup::signed_ledger;
use conclave_service::offsite::catalog::{self, ObjectKind};

use crate::bucket_history::{BucketHistory, StoredBackup, StoredBackups};
use crate::evidence::RunEvidence;
use crate::maintenance::restore::take;

/// Name of the invariant.
pub const NAME: &str = "the bucket can always be restored";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    let history = &evidence.bucket;
    let found = [losses(history), wrong_writes(history), damaged_backups(history)];
    found.into_iter().flatten().map(|text| Violation::new(NAME, text)).collect()
}

fn losses(history: &BucketHistory) -> Vec<String> {
    let mut found = Vec::new();
    let mut backups = StoredBackups::default();
    let mut before = 0;

    for change in &history.changes {
        backups.apply(change);
        let after = backups.newest().map_or(0, |(index, _)| index);
        if after < before {
            found.push(format!(
                "with {}, the bucket falls back from index {before} to {after}",
                change.name
            ));
        }
        before = after;
    }
    found
}

fn wrong_writes(history: &BucketHistory) -> Vec<String> {
    let mut found = Vec::new();
    let mut written = BTreeSet::new();
    let mut parts = BTreeMap::new();

    for change in &history.changes {
        let Some(bytes) = &change.contents else { continue };
        let name = &change.name;
        written.insert(name.clone());
        let Some((id, object)) = catalog::parse_object(name) else { continue };

        if history.is_of_recovered_cluster && !written.contains(&catalog::origin_name(id.cluster)) {
            found.push(format!("{name} precedes the origin"));
        }

        let folder = id.folder();
        let mut siblings =
            written.range(folder.clone()..).take_while(|other| other.starts_with(&folder));
        if !siblings.any(|other| other.ends_with(".term")) {
            found.push(format!("{name} precedes the term marker"));
        }

        if object.kind != ObjectKind::Ledger
            && *parts.entry((id, object.number)).or_insert(bytes) != bytes
        {
            found.push(format!("{name} gives part {} other contents", object.number));
        }
    }
    found
}

/// Verifies every backup that was ever finished, as if nothing had been deleted.
fn damaged_backups(history: &BucketHistory) -> Vec<String> {
    let backups =
        StoredBackups::after(history.changes.iter().filter(|change| change.contents.is_some()));
    let finished = backups.0.iter().filter(|(_, backup)| backup.ledger().is_some());

    finished
        .filter_map(|(id, backup)| {
            Some(format!("{} is damaged: {}", id.folder(), verify(backup).err()?))
        })
        .collect()
}

fn verify(backup: &StoredBackup) -> Result<(), Box<dyn Error>> {
    let file = backup.file();
    let mut rest = &file[..];
    let (header, mut signature) = BackupHeader::read(|count| take(&mut rest, count))?;
    take(&mut rest, usize::try_from(header.state_bytes)?)?;

    let mut index = header.index;
    for (object, bytes) in &backup.objects {
        match object.kind {
            ObjectKind::Full => {}
            ObjectKind::Increment => {
                let left = rest.len() as u64;
                let read = BackupIncrement::read(&header.command_key, &signature, left, |count| {
                    take(&mut rest, count)
                })?;
                let (increment, next) = read
                    .filter(|(increment, _)| increment.first == index + 1)
                    .ok_or("an increment is missing")?;
                index = increment.last();
                signature = next;
            }
            ObjectKind::Ledger => {
                signed_ledger::verified(bytes, &header.command_key)
                    .ok_or("a ledger is not signed")?;
            }
        }

        if object.index != index {
            return Err(format!("it has {object:?}, but reaches only index {index}").into());
        }
    }
    Ok(())
}
