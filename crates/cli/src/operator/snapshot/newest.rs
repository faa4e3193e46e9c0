//! Finds the newest file in a directory of scheduled backups.

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::error::CliError;
use crate::io::output;
use conclave_client::{Error, Reason};

/// Returns `path` or, if that is a directory, its newest scheduled backup.
pub(super) fn backup_at(path: PathBuf) -> Result<PathBuf, CliError> {
    if !path.is_dir() {
        return Ok(path);
    }
    let entries = path.read_dir().map_err(|error| CliError::file(&path, "read", &error))?;
    let names: Vec<String> =
        entries.flatten().filter_map(|entry| entry.file_name().into_string().ok()).collect();
    let name = newest(&names).map_err(|problem| {
        let problem = format!("{} is a directory with {problem}", path.display());
        Error::new(Reason::LocalFile, problem, "name a backup file")
    })?;
    let file = path.join(name);
    output::note(&format!("the newest backup is {}", file.display()));
    Ok(file)
}

fn newest(names: &[String]) -> Result<&str, &'static str> {
    let backups = names.iter().filter_map(|name| Some((cluster_and_time(name)?, name.as_str())));
    let clusters: BTreeSet<_> = backups.clone().map(|((cluster, _), _)| cluster).collect();
    match backups.max() {
        None => Err("no scheduled backup"),
        Some(_) if clusters.len() > 1 => Err("the backups of several clusters"),
        Some((_, name)) => Ok(name),
    }
}

/// Takes apart the name `CLUSTER-CLUSTER_ID-node-N-TIME.backup`. The times sort chronologically.
fn cluster_and_time(name: &str) -> Option<(&str, &str)> {
    match name.strip_suffix(".backup")?.rsplitn(5, '-').collect::<Vec<_>>()[..] {
        [time, _, "node", _, cluster] => Some((cluster, time)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_backup_has_the_latest_time_whatever_its_node_and_cluster_id() {
        let latest = "eu-kms-00000000-node-1-20270102T000000Z.backup";
        let mut names = [
            "eu-kms-ffffffff-node-3-20270101T000000Z.backup",
            latest,
            "eu-kms-00000000-node-1-20270103T000000Z.backup.new",
            "saved.backup",
        ]
        .map(str::to_owned);
        assert_eq!(newest(&names), Ok(latest));
        assert_eq!(newest(&names[2..]), Err("no scheduled backup"));
        names[0] = names[0].replace("eu-", "us-");
        assert_eq!(newest(&names), Err("the backups of several clusters"));
    }
}
