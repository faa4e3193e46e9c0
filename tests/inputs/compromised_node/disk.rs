//! Reads the replicated state from a stolen node's disk, and builds forged snapshots from it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use conclave_core::access::model::BindingRecord;
use conclave_core::codec::{self, Encodable};
use conclave_core::ports::replica::Member;
use conclave_core::state::StateMut;
use conclave_core::state::digest::StateDigest;
use conclave_harness::{Cluster, Failure, Result};
use conclave_proto::peer::Frame;
use conclave_storage::{FsDisk, SnapshotStream, SnapshotTempDir, StateFile};
use minicbor::{Decode, Encode};

use super::peer_client::{WireRaftLogId, WireRaftVote};
use crate::cluster::hierarchy::state_file;

/// The name of the state file's metadata record.
const APPLIED: &str = "applied";

/// The state file's metadata record: the last applied entry, the membership and the state digest.
#[derive(Clone, Encode, Decode)]
struct WireStateMetadata(
    #[n(0)] Option<WireRaftLogId>,
    #[n(1)] WireStoredMembership,
    #[n(2)] StateDigest,
);

impl Encodable for WireStateMetadata {}

#[derive(Clone, Encode, Decode)]
struct WireStoredMembership(#[n(0)] Option<WireRaftLogId>, #[n(1)] WireMembership);

/// A Raft membership: the voter sets, and all members by id.
#[derive(Clone, Encode, Decode)]
pub struct WireMembership(#[n(0)] Vec<BTreeSet<u64>>, #[n(1)] BTreeMap<u64, Member>);

/// The first frame of a snapshot.
#[derive(Encode)]
struct WireSnapshotHeader(#[n(0)] WireRaftVote, #[n(1)] WireSnapshotMeta);

#[derive(Encode)]
struct WireSnapshotMeta(#[n(0)] Option<WireRaftLogId>, #[n(1)] WireStoredMembership);

/// The data directory and state file of a stopped node.
pub struct StolenDisk {
    pub state: StateFile,
    dir: PathBuf,
}

impl StolenDisk {
    pub fn of(cluster: &Cluster, node: u32) -> Result<StolenDisk> {
        let dir = cluster.dir().join(format!("node-{node}/data"));
        Ok(StolenDisk { state: state_file(&dir)?, dir })
    }

    pub fn members(&self) -> Result<Vec<Member>> {
        let WireStateMetadata(_, WireStoredMembership(_, WireMembership(_, members)), _) =
            self.applied()?;
        Ok(members.into_values().collect())
    }

    /// Returns the stored membership with its voters replaced by `voters`.
    pub fn ruled_by(&self, voters: impl IntoIterator<Item = u64>) -> Result<WireMembership> {
        let WireStateMetadata(_, WireStoredMembership(_, WireMembership(_, members)), _) =
            self.applied()?;
        Ok(WireMembership(vec![voters.into_iter().collect()], members))
    }

    fn applied(&self) -> Result<WireStateMetadata> {
        let applied = self.state.read().meta(APPLIED).unwrap_or_default();
        codec::decode(&applied).map_err(|error| Failure::harness(error.to_string()))
    }

    /// Builds snapshot frames for the state plus one forged role binding, claiming to end at log entry `last`.
    pub fn forged(
        &self,
        binding: &BindingRecord,
        vote: WireRaftVote,
        last: WireRaftLogId,
    ) -> Result<Vec<Frame>> {
        let WireStateMetadata(_, membership, digest) = self.applied()?;
        let mut forged = self.state.begin();
        StateMut(&mut forged).put_binding(binding);
        forged.commit(&[(
            APPLIED,
            codec::encode(&WireStateMetadata(Some(last), membership, digest)),
        )]);
        self.sent_by(vote)
    }

    /// Builds snapshot frames for the unchanged state, but with the given membership.
    pub fn with_members(&self, members: WireMembership, vote: WireRaftVote) -> Result<Vec<Frame>> {
        let WireStateMetadata(last, WireStoredMembership(set_by, _), digest) = self.applied()?;
        let applied = WireStateMetadata(last, WireStoredMembership(set_by, members), digest);
        self.state.begin().commit(&[(APPLIED, codec::encode(&applied))]);
        self.sent_by(vote)
    }

    /// Encodes the whole state as the snapshot frames that a leader with this vote would send.
    fn sent_by(&self, vote: WireRaftVote) -> Result<Vec<Frame>> {
        let WireStateMetadata(last, membership, _) = self.applied()?;
        let (bytes, ..) = self.copied()?;
        let head = minicbor::to_vec(WireSnapshotHeader(vote, WireSnapshotMeta(last, membership)));
        let head = [&[1], &head.map_err(|error| Failure::harness(error.to_string()))?[..]].concat();
        Ok([head, bytes].map(|body| Frame { body }).to_vec())
    }

    /// Returns the whole state as snapshot bytes, with the snapshot's digest and its last log entry.
    pub fn copied(&self) -> Result<(Vec<u8>, [u8; 32], WireRaftLogId)> {
        let harness = |error: &dyn std::fmt::Display| Failure::harness(error.to_string());
        let WireStateMetadata(last, ..) = self.applied()?;
        let disk = FsDisk::open(&self.dir).map_err(|error| harness(&error))?;
        let store = SnapshotTempDir::open(Arc::new(disk)).map_err(|error| harness(&error))?;
        let stream = SnapshotStream::new(self.state.read(), Vec::new());
        let file = store.build(stream).map_err(|error| harness(&error))?;
        let bytes = file.read_chunk(0, usize::MAX).map_err(|error| harness(&error))?;
        let last = last.ok_or_else(|| Failure::harness("the state has no entry"))?;
        Ok((bytes, file.digest(), last))
    }
}
