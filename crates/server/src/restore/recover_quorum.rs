//! `recover-quorum`: starts a new cluster from the data directory of a surviving node.

use super::summary::RestoreSummary;
use super::{
    lineage, lock_existing, mark_ready, open_existing, promotion, read_ledgers, time, unusable,
    write_mark,
};
use conclave_cli::offline::OfflineResult;
use conclave_cli::offline::QuorumRecovery;
use conclave_client::{Error, Reason};
use conclave_core::machine::command_name::CommandName;
use conclave_core::ports::platform::Clock;
use conclave_core::restore::LedgerGapPolicy;
use conclave_core::restore::ledger::LedgerSet;
use conclave_core::state::State;
use conclave_node::data_dir;
use conclave_node::data_dir::DataDirIdentity;
use conclave_node::data_dir::new_cluster_marker::{
    PROMOTING, READY, RESTORE_MARKER_FILE, RETIRED, UNFINISHED,
};
use conclave_node::process::clock_and_entropy::{SystemClock, SystemEntropy};
use conclave_storage::{FsDisk, read_small_file};
use serde_json::{Value, json};
use std::io;
use std::sync::Arc;

/// What a recovery will work with.
struct Survey {
    identity: DataDirIdentity,
    /// The term and the index of the newest entry.
    end: (u64, u64),
    /// The time of the newest entry, in milliseconds since the Unix epoch.
    newest_ms: u64,
    ledgers: LedgerSet,
    gap: LedgerGapPolicy,
    /// Whether an interrupted run has checked the records and made the claim. It may have removed the membership since.
    is_resumed: bool,
    notes: Vec<String>,
}

impl Survey {
    async fn of(disk: &Arc<FsDisk>, asked: &QuorumRecovery) -> Result<Self, Error> {
        let failed = |error: io::Error| unusable(&asked.data_dir.display(), &error);
        let refused =
            |message: String, next: &str| Err(Error::new(Reason::InvalidArgument, message, next));
        let (identity, files) =
            (data_dir::read_identity(&**disk).map_err(failed)?, open_existing(disk)?);
        let (term, index, newest_ms) = files.newest().await.map_err(failed)?;
        let (node, members) =
            (asked.as_node.unwrap_or(identity.node_id), State(&files.read()).members());
        if members.layout().is_witness(node)
            || asked.as_node.is_some() && members.removed.contains(&node)
        {
            let next = "recover another node; or retire this one, copy its directory to a host that may hold keys, and pass --as-node with that host's node ID";
            return refused(
                format!("node {node} is a witness or was removed, so it can never be unsealed"),
                next,
            );
        }
        let (ledgers, mut notes) =
            read_ledgers(&asked.ledgers, identity.cluster_id.unwrap_or_default())?;
        let (mark, voter_sets) = (
            read_small_file(&**disk, RESTORE_MARKER_FILE).map_err(failed)?,
            files.voter_sets().await.map_err(failed)?,
        );
        let is_resumed = mark.as_deref() == Some(PROMOTING);
        let gap = if is_resumed {
            LedgerGapPolicy::NoGap
        } else if asked.retired.is_empty() {
            let others = promotion::node_list(
                voter_sets.iter().flatten().filter(|it| it.member != identity.member_id),
            );
            notes.extend((!others.is_empty()).then(|| {
                risks(index, &others, ledgers.reach(newest_ms).then(|| ledgers.until_ms()))
            }));
            if ledgers.reach(newest_ms) {
                LedgerGapPolicy::Unchanged
            } else {
                LedgerGapPolicy::DisableKeys
            }
        } else if matches!(mark.as_deref(), Some(READY | UNFINISHED)) || voter_sets.is_empty() {
            return refused(
                format!("a recovery has already run in {}", asked.data_dir.display()),
                "start the node; if it refuses, run the command without --retired",
            );
        } else if asked.as_node.is_some() && mark.as_deref() != Some(RETIRED) {
            return refused(
                "the original of this directory could still vote".to_owned(),
                "run conclave operator retire on the original, and copy it again",
            );
        } else {
            super::retirement::refuse_damaged(&asked.data_dir)?;
            promotion::check_records(&asked.retired, &identity, (term, index), &voter_sets)?;
            LedgerGapPolicy::NoGap
        };
        Ok(Self { identity, end: (term, index), newest_ms, ledgers, gap, is_resumed, notes })
    }

    fn json(&self) -> Value {
        json!({
            "node": self.identity.node_id,
            "term": self.end.0,
            "log_index": self.end.1,
            "newest_at": time(self.newest_ms),
            "promoted": self.gap == LedgerGapPolicy::NoGap,
        })
    }
}

/// Says what a recovery without retirement records can lose or revive.
fn risks(index: u64, other_voters: &str, ledger_until_ms: Option<u64>) -> String {
    let since = ledger_until_ms.map_or_else(|| "that index".to_owned(), time);
    format!(
        "nothing proves that this log is complete. Keys and versions created after log index {index} are lost, with \
         everything encrypted under them. Keys that were disabled or purged, and credentials and roles that were revoked, \
         after {since} can work again. The other voters ({other_voters}) revive the old cluster if a majority starts, so \
         run conclave operator retire on each that returns"
    )
}

/// Checks the directory, the ledgers and the records without changing anything, and says what `recover-quorum` would do.
pub(crate) async fn survey(asked: &QuorumRecovery) -> OfflineResult {
    let (disk, _lock) = lock_existing(&asked.data_dir)?;
    let survey = Survey::of(&disk, asked).await?;
    const LOST: &str = "Later changes on the other nodes will be lost, and their data directories will become unusable.";
    let effect = match survey.gap {
        LedgerGapPolicy::NoGap => "The retirement records prove that it has every acknowledged change. It will be the only member of a new cluster.".to_owned(),
        LedgerGapPolicy::DisableKeys => format!(
            "{LOST} All keys will be Disabled, because any key's latest change may be lost. If you \
             have a current ledger of another node, answer no and add --ledger FILE."
        ),
        LedgerGapPolicy::Unchanged => format!(
            "{LOST} Revocations and protections recorded in the ledgers until {} will be kept. Other \
             keys will stay Enabled, even if the other nodes disabled them later. This node's own \
             ledger is no newer than its log.",
            time(survey.ledgers.until_ms())
        ),
    };
    let (node, (term, index), written) =
        (survey.identity.node_id, survey.end, time(survey.newest_ms));
    let warnings: String = survey.notes.iter().map(|note| format!("warning: {note}\n")).collect();
    Ok((
        survey.json(),
        format!(
            "{warnings}Node {node} has the log up to index {index} of term {term}, written {written}. {effect}"
        ),
    ))
}

pub(crate) async fn recover(asked: &QuorumRecovery) -> OfflineResult {
    let (disk, _lock) = lock_existing(&asked.data_dir)?;
    let survey = Survey::of(&disk, asked).await?;
    let mut json = survey.json();
    let Survey { identity, newest_ms, ledgers, gap, is_resumed, notes, .. } = survey;
    if let Some(bucket) = asked.bucket.as_ref().filter(|_| !is_resumed) {
        promotion::claim(bucket, &identity, asked.as_node).await?;
    }
    let failed = |error: io::Error| unusable(&asked.data_dir.display(), &error);
    write_mark(&disk, if gap == LedgerGapPolicy::NoGap { PROMOTING } else { UNFINISHED })?;
    let files = open_existing(&disk)?;
    files.replay().await.map_err(failed)?;
    let begun = files
        .begin(CommandName::RecoverQuorum.as_str(), lineage(), &ledgers, gap)
        .await
        .map_err(failed)?;
    data_dir::leave_the_cluster(&*disk, &SystemEntropy, asked.as_node).map_err(failed)?;
    mark_ready(&disk)?;
    let (report, now_ms) = (&begun.report, SystemClock.wall_ms());
    let summary = RestoreSummary { report, state_ms: newest_ms, now_ms, gap, notes };
    summary.add_to(&mut json);
    let text = format!(
        "Recovered the log up to index {}, written {}.\n{}\
         next: start the node, unseal it, then join the other nodes to it.\n",
        json["log_index"],
        time(newest_ms),
        summary.text()
    );
    Ok((json, text))
}
