//! Downloads an off-site backup into the files that the other offline commands read.

use super::backup_file::OpenedBackup;
use super::{lock_data_dir, open_existing, unusable};
use conclave_cli::offline::{BucketAccess, OfflineResult};
use conclave_client::{Error, Reason};
use conclave_crypto::seal::backup_encryption::AgeIdentities;
use conclave_formats::share_text::ShareText;
use conclave_formats::text::InputText;
use conclave_node::offsite::bucket::{Bucket, BucketSettings};
use conclave_node::offsite::catalog::{
    self, BackupId, CLUSTERS, ListedBackup, ObjectKind, PROMOTIONS,
};
use conclave_node::offsite::error::BucketError;
use conclave_node::offsite::offline_check;
use conclave_node::offsite::signed_ledger;
use serde_json::json;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use uuid::Uuid;

/// A running node replaces its ledger, so one that was just listed can be gone.
const LEDGER_ATTEMPTS: usize = 3;

pub(super) fn open_bucket(access: &BucketAccess, url: &str) -> Result<Bucket, Error> {
    let BucketAccess { endpoint, region, credentials_file, ca, .. } = access.clone();
    Bucket::open(&BucketSettings { url: url.to_owned(), endpoint, region, credentials_file, ca })
        .map_err(|why| {
            Error::new(
                Reason::InvalidArgument,
                why.to_string(),
                "correct the options for the bucket",
            )
        })
}

pub(super) fn bucket_error(error: BucketError) -> Error {
    Error::new(
        Reason::LocalFile,
        error.to_string(),
        "check the bucket's name, --s3-endpoint, --s3-region and --s3-credentials-file",
    )
}

/// Writes the newest backup below the URL to `file`, and the newest ledger of its cluster to `ledger`.
pub(crate) async fn download(
    access: &BucketAccess,
    identity: &Path,
    file: &Path,
    ledger: &Path,
) -> OfflineResult {
    let (root, selection) = split_url(&access.url);
    let reader =
        BucketReader { identities: read_identities(identity)?, bucket: open_bucket(access, root)? };
    let bucket = &reader.bucket;
    let (mut finished, unfinished): (Vec<_>, Vec<_>) = catalog::list(bucket, CLUSTERS)
        .await
        .map_err(bucket_error)?
        .into_iter()
        .partition(ListedBackup::is_finished);
    finished.sort_by_key(|it| std::cmp::Reverse((it.index(), it.id.begun_ms)));
    let is_selected = |it: &&ListedBackup| it.id.folder().starts_with(&selection);
    let interrupted = |it: &ListedBackup| {
        format!("the upload of {} was interrupted or is still running", bucket.url(&it.id.folder()))
    };
    let mut warnings: Vec<String> =
        unfinished.iter().filter(is_selected).map(interrupted).collect();
    let Some(chosen) =
        newest(bucket, finished.iter().filter(is_selected).collect(), &mut warnings).await?
    else {
        warnings.insert(0, format!("{} has no complete backup", access.url));
        return Err(Error::new(
            Reason::NotFound,
            warnings.join("; "),
            "check the URL against offsite.bucket, and the alarms in conclave status",
        ));
    };
    let of_cluster: Vec<_> =
        finished.iter().filter(|it| it.id.cluster == chosen.id.cluster).collect();
    let damaged = |why: String| match of_cluster.iter().skip_while(|it| it.id != chosen.id).nth(1) {
        Some(next) => Error::new(
            Reason::LocalFile,
            why,
            format!("try again, or use the next newest backup: {}", bucket.url(&next.id.folder())),
        ),
        None => Error::new(
            Reason::LocalFile,
            why,
            "check --identity, or use another copy of the bucket",
        ),
    };
    let backup = reader.join_parts(chosen, file).await.map_err(damaged)?;
    let key = &backup.header.command_key;
    let mut text = reader.ledger(chosen.id, key).await.map_err(damaged)?;
    // A newer backup may be damaged, but its ledger still knows what was revoked.
    for newer in of_cluster.iter().take_while(|it| it.index() > chosen.index()) {
        match reader.ledger(newer.id, key).await {
            Ok(newer) => {
                text = newer;
                break;
            }
            Err(why) => {
                warnings.push(format!("the revocations of a newer backup are not applied: {why}"))
            }
        }
    }
    fs::write(ledger, text).map_err(|error| unusable(&ledger.display(), &error))?;
    Ok((
        json!({"url": bucket.url(&chosen.id.folder()), "backup": backup.json(), "warnings": warnings}),
        backup.text(),
    ))
}

/// Splits a URL into that of `offsite.bucket` and the folder of a cluster or backup below it, if it names one.
fn split_url(url: &str) -> (&str, String) {
    let names_cluster = |(_, rest): &(&str, &str)| {
        rest.split('/').next().is_some_and(|it| it.parse::<Uuid>().is_ok())
    };
    let parts = url.rsplit_once(&format!("/{CLUSTERS}")).filter(names_cluster);
    parts.map_or((url, String::new()), |(root, rest)| {
        (root, format!("{CLUSTERS}{}/", rest.trim_end_matches('/')))
    })
}

/// Returns the first of `backups`. Clusters that a promotion has replaced count only if none is younger.
async fn newest<'a>(
    bucket: &Bucket,
    mut backups: Vec<&'a ListedBackup>,
    warnings: &mut Vec<String>,
) -> Result<Option<&'a ListedBackup>, Error> {
    let promoted = bucket.list(PROMOTIONS).await.map_err(bucket_error)?;
    let is_promoted =
        |it: &ListedBackup| promoted.contains(&format!("{PROMOTIONS}{}", it.id.cluster));
    let by_age: BTreeSet<_> = backups.iter().map(|it| (it.id.begun_ms, it.id.cluster)).collect();
    let mut begun = BTreeSet::new();
    let youngest = by_age
        .into_iter()
        .fold(None, |last, (_, it)| if begun.insert(it) { Some(it) } else { last });
    backups.retain(|it| !is_promoted(it) || Some(it.id.cluster) == youngest);
    if backups.iter().any(|it| is_promoted(it)) {
        warnings.push(
            "this cluster was replaced in a promotion, and the backup has nothing of its successor"
                .to_owned(),
        );
    }
    let mut seen = BTreeSet::new();
    backups.retain(|it| seen.insert(it.id.cluster));
    if backups.len() > 1 {
        let urls: Vec<_> = backups.iter().map(|it| bucket.url(&it.id.folder())).collect();
        return Err(Error::new(
            Reason::InvalidArgument,
            "the bucket has backups of several clusters, as it does after a restore",
            format!("name the newest backup of one of them: {}", urls.join(" or ")),
        ));
    }
    Ok(backups.pop())
}

fn read_identities(path: &Path) -> Result<AgeIdentities, Error> {
    let text =
        InputText::read(path).map_err(|error| unusable(&"the file of --identity", &error))?;
    text.parse(|text| Ok::<_, ()>(AgeIdentities::find(text))).ok().flatten().ok_or_else(|| {
        Error::new(Reason::LocalFile, format!("{} holds no intact age identity", path.display()), "pass the file that age-keygen wrote; if it has a passphrase, use --identity <(age -d FILE)")
    })
}

struct BucketReader {
    bucket: Bucket,
    identities: AgeIdentities,
}

impl BucketReader {
    async fn read(&self, name: &str) -> Result<Vec<u8>, String> {
        self.identities
            .decrypt(&self.bucket.get(name).await.map_err(|error| error.to_string())?)
            .map_err(|why| format!("{} {why}", self.bucket.url(name)))
    }

    /// Joins the parts into a backup file, whose signatures then authenticate their contents and their order.
    async fn join_parts(&self, listed: &ListedBackup, path: &Path) -> Result<OpenedBackup, String> {
        let folder = self.bucket.url(&listed.id.folder());
        let unwritable = |error| {
            format!(
                "cannot write {}: {error}; set TMPDIR to a directory with more space",
                path.display()
            )
        };
        let mut file = File::create(path).map_err(unwritable)?;
        let mut parts = listed.objects.iter().filter(|it| it.kind != ObjectKind::Ledger);
        for number in 1..=listed.objects.last().map_or(0, |it| it.number) {
            let part = parts
                .next()
                .filter(|it| it.number == number)
                .ok_or_else(|| format!("object {number:08} is missing from {folder}"))?;
            file.write_all(&self.read(&listed.id.name(*part)).await?).map_err(unwritable)?;
        }
        let altered = |why: &str| {
            format!(
                "an object in {folder} was altered: {}",
                why.trim_start_matches(&format!("{}: ", path.display()))
            )
        };
        let mut backup = OpenedBackup::open(path).map_err(|error| altered(&error.message))?;
        backup
            .check_contents(&path.display().to_string())
            .map_err(|error| altered(&error.message))?;
        if backup.dropped().is_some()
            || (backup.header.cluster, backup.header.index) != (listed.id.cluster, listed.index())
        {
            return Err(altered("its contents do not match its name"));
        }
        Ok(backup)
    }

    async fn ledger(&self, id: BackupId, command_key: &[u8; 32]) -> Result<Vec<u8>, String> {
        let mut failure = format!("the ledger is missing from {}", self.bucket.url(&id.folder()));
        for _ in 0..LEDGER_ATTEMPTS {
            let Some(object) = catalog::list(&self.bucket, &id.folder())
                .await
                .map_err(|error| error.to_string())?
                .first()
                .and_then(ListedBackup::ledger)
            else {
                continue;
            };
            let name = id.name(object);
            match self.read(&name).await {
                Ok(signed) => {
                    let unsigned = || {
                        format!(
                            "{} is not signed with the backup's key: it was altered, or written after a rekey",
                            self.bucket.url(&name)
                        )
                    };
                    return signed_ledger::verified(&signed, command_key)
                        .map(<[u8]>::to_vec)
                        .ok_or_else(unsigned);
                }
                Err(why) => failure = why,
            }
        }
        Err(failure)
    }
}

/// Unwraps every key version in a restored data directory, and returns their number.
pub(crate) fn unwrap_versions(data_dir: &Path, shares: &[ShareText]) -> OfflineResult {
    let (disk, _lock) = lock_data_dir(data_dir)?;
    let files = open_existing(&disk)?;
    let count = offline_check::unwrap_every_version(|| files.read(), shares);
    Ok((
        json!(count.map_err(|why| Error::new(
            Reason::ShareWrong,
            why,
            "pass a threshold of the current shares"
        ))?),
        String::new(),
    ))
}
