//! What the log of a member shows, for the choice of the source of a recovery.

use crate::adapter::types::io_error;
use crate::apply::read_applied;
use crate::membership::join::RollbackDisputes;
use crate::replication::log_store;
use crate::time::newest_time;
pub use crate::transport::survey::LogSummary;
use conclave_core::membership::Member;
use conclave_core::state::State;
use conclave_storage::{LogFile, StateFile};
use openraft::EntryPayload;
use std::collections::BTreeSet;
use std::io;

/// Number of log entries in memory at a time.
const BATCH_ENTRIES: u64 = 1_000;

impl LogSummary {
    pub(crate) async fn of(state: &StateFile, log: &LogFile) -> io::Result<Self> {
        let applied = read_applied(&state.read())?;
        if applied.index() < log.purged_index() {
            return Err(io_error(
                "entries are missing between the state and the start of the Raft log",
            ));
        }

        let mut membership = applied.membership.membership().clone();
        let mut entries = Vec::from_iter(applied.last.map(|id| (id.leader_id.term, id.index)));
        loop {
            let next = entries.last().map_or(0, |(_, index)| index + 1);
            let batch = log.read(next..next + BATCH_ENTRIES, usize::MAX).await;
            if batch.is_empty() {
                break;
            }

            for (index, bytes) in batch {
                let entry = log_store::decode_entry(&bytes)?;
                let term = entry.log_id.leader_id.term;
                if matches!(entries[..], [.., (earlier, _), _] if earlier == term) {
                    entries.pop();
                }
                entries.push((term, index));
                if let EntryPayload::Membership(newer) = entry.payload {
                    membership = newer;
                }
            }
        }

        let last =
            entries.last().ok_or_else(|| io_error("the data directory contains no log entries"));
        let (term, index) = *last?;
        let noted = log_store::noted_commit(log)?
            .filter(|id| id.leader_id.term <= term && id.index <= index);
        let state_ms = State(&state.read()).machine().unscaled_ms;

        let member = |id: u64| {
            let voter = membership.voter_ids().any(|voter| voter == id);
            membership.get_node(&id).map(|member| Member { voter, ..member.clone() })
        };
        let voters = |ids: &BTreeSet<u64>| ids.iter().filter_map(|id| member(*id)).collect();
        let members = membership.nodes().filter_map(|(id, _)| member(*id)).collect();
        let voter_sets = membership.get_joint_config().iter().map(voters).collect();

        let at_ms = newest_time(log, applied.index(), state_ms).await;
        Ok(Self {
            term,
            index,
            at_ms,
            committed: noted.max(applied.last).map_or(0, |id| id.index),
            entries,
            members,
            voter_sets,
            is_rolled_back: RollbackDisputes::open(log.clone())?
                .may_have_lost_entries((term, index), at_ms)?,
        })
    }
}
