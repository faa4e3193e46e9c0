//! Finds the person in a cluster file to whom an age identity belongs.

use super::file::ClusterFile;
use crate::error::CliError;
use crate::io::age_file::AgeIdentity;
use conclave_core::seal::plan::{PlannedPerson, fingerprint};
use std::path::Path;

/// Returns the one person whose private key is in the file `identity`.
pub(crate) fn person<'a>(
    file: &'a ClusterFile,
    identity: &Path,
) -> Result<&'a PlannedPerson, CliError> {
    owner(file, &AgeIdentity::read(identity)?)
}

/// Like [`person`], for an identity that has been read.
pub(crate) fn owner<'a>(
    file: &'a ClusterFile,
    identity: &AgeIdentity,
) -> Result<&'a PlannedPerson, CliError> {
    let keys = identity.recipients();
    let mut owners = file.plan.people.iter().filter(|person| keys.contains(&person.recipient));

    match (owners.next(), owners.next()) {
        (Some(person), None) => Ok(person),
        (Some(first), Some(second)) => Err(CliError::usage(
            format!("the identity file has the keys of both {} and {}", first.name, second.name),
            "each person must create and keep their own key",
        )),
        (None, _) => {
            let fingerprints: Vec<String> = keys.iter().map(|key| fingerprint(key)).collect();
            Err(CliError::usage(
                format!(
                    "nobody in {} has your age key, whose fingerprint is {}",
                    file.path.display(),
                    fingerprints.join(" or ")
                ),
                "check that --identity names your own key; if it does, do not accept this plan, and send your \
                 public key (age-keygen -y KEY) to the author of the file",
            ))
        }
    }
}
