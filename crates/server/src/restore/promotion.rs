//! The conditions under which a recovery is a promotion, which loses nothing and leaves one cluster.

use super::offsite::{bucket_error, open_bucket};
use super::retirement::RetirementRecord;
use conclave_cli::offline::BucketAccess;
use conclave_client::{Error, Reason};
use conclave_core::membership::Member;
use conclave_core::membership::sites::meets_every_majority;
use conclave_node::data_dir::DataDirIdentity;
use conclave_node::offsite::catalog::{CLUSTERS, PROMOTIONS};
use std::collections::BTreeSet;
use std::path::PathBuf;

/// Checks that the retired voters meet every majority, and that none has a newer log than `own_end`. The old cluster can then
/// commit nothing more, and this log has all that it has committed. The promotion itself retires the own member.
pub(super) fn check_records(
    paths: &[PathBuf],
    own: &DataDirIdentity,
    own_end: (u64, u64),
    voter_sets: &[Vec<Member>],
) -> Result<(), Error> {
    let refused =
        |message: String, next: String| Error::new(Reason::InvalidArgument, message, next);
    let mut retired = BTreeSet::from([own.member_id]);
    for path in paths {
        let record = RetirementRecord::read(path)?;
        let RetirementRecord { node, term, log_index, .. } = record;
        if Some(record.cluster_id) != own.cluster_id {
            return Err(refused(
                format!("{} is a record of another cluster, {}", path.display(), record.cluster_id),
                "pass the records of this cluster's voters".to_owned(),
            ));
        }
        // This comes first, because an older log may not know the voter yet.
        if (term, log_index) > own_end {
            let message = format!(
                "node {node} has a newer log: term {term}, index {log_index}, against term {}, index {} here",
                own_end.0, own_end.1
            );
            return Err(refused(
                message,
                format!("retire this node too, and run the promotion on node {node}"),
            ));
        }
        let voter = voter_sets.iter().flatten().find(|it| record.is_signed_by(it)).ok_or_else(|| {
            refused(format!("{} is not signed by a voter: it was altered, or node {node} is a learner or was replaced", path.display()), "pass only the unchanged records of voters".to_owned())
        })?;
        retired.insert(voter.member);
    }
    for voters in voter_sets {
        let left: Vec<_> = voters.iter().filter(|it| !retired.contains(&it.member)).collect();
        if !meets_every_majority(voters.len() - left.len(), voters.len()) {
            let message = format!(
                "too few voters are retired: the others ({}) are still a majority of {}",
                node_list(left),
                voters.len()
            );
            return Err(refused(message, "retire every surviving voter, and pass all their records; if too few survive, run the command without --retired, which may lose changes".to_owned()));
        }
    }
    Ok(())
}

/// Claims the one promotion of the old cluster. The member that holds the claim can repeat this.
pub(super) async fn claim(
    access: &BucketAccess,
    own: &DataDirIdentity,
    as_node: Option<u32>,
) -> Result<(), Error> {
    let (bucket, cluster) = (open_bucket(access, &access.url)?, own.cluster_id.unwrap_or_default());
    // Two sites that name different prefixes would both succeed.
    if bucket.list(&format!("{CLUSTERS}{cluster}/")).await.map_err(bucket_error)?.is_empty() {
        return Err(Error::new(
            Reason::NotFound,
            format!("{} has no backup of cluster {cluster}", bucket.url("")),
            "pass the value of offsite.bucket in the nodes' configuration",
        ));
    }
    let (name, claim) = (
        format!("{PROMOTIONS}{cluster}"),
        format!("node {}, member {:016x}", as_node.unwrap_or(own.node_id), own.member_id),
    );
    let create =
        async || bucket.create(&name, claim.clone().into_bytes()).await.map_err(bucket_error);
    // A service that ignores the condition would overwrite an earlier claim.
    if bucket.list(&name).await.map_err(bucket_error)?.is_empty()
        && create().await?
        && create().await?
    {
        return Err(Error::new(
            Reason::InvalidArgument,
            "the storage service ignores If-None-Match, so it cannot prevent a second promotion",
            "make sure that the other site is down, and pass --accept-split-brain-risk instead of --bucket",
        ));
    }
    let holder = bucket.get(&name).await.map_err(bucket_error)?;
    if holder == claim.as_bytes() {
        return Ok(());
    }
    let message =
        format!("the cluster was already promoted, by {:.60}", holder.escape_ascii().to_string());
    Err(Error::new(
        Reason::AlreadyExists,
        message,
        format!(
            "join that cluster; only if it is destroyed too and has never served, delete {}",
            bucket.url(&name)
        ),
    ))
}

pub(super) fn node_list<'a>(members: impl IntoIterator<Item = &'a Member>) -> String {
    let ids: BTreeSet<u32> = members.into_iter().map(|it| it.node_id).collect();
    ids.iter().map(|id| format!("node {id}")).collect::<Vec<_>>().join(", ")
}
