//! A place in the cluster: what of a node survives its lives.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use conclave_api::{Refused, Services};
use conclave_core::mutants::Mutant;
use conclave_core::replica::Member;
use conclave_crypto::node_key::NodeKey;
use conclave_crypto::secret::SecretBytes;
use conclave_raft::wire::JoinSecret;
use conclave_raft::{InitialMember, RaftNode};
use tonic::service::Routes;
use uuid::Uuid;

use super::entropy::SeededEntropy;
use super::net::Alive;
use super::sim_clock::SimClock;
use super::uses::SimJournal;
use conclave_storage::ChangeFiles;
use conclave_testkit::{Dice, SimDisk};

/// A place in the cluster.
pub(super) struct Seat {
    pub(super) node: u32,
    /// Made with the data directory, as `node.json` keeps it.
    pub(super) member: u64,
    key: SecretBytes,
    /// The cluster, once it is known, as `node.json` keeps it.
    pub(super) cluster_id: Option<Uuid>,
    /// Whether the cluster existed before the data directory, as `node.json` keeps it.
    pub(super) joins: bool,
    /// Whether the next start is the first one after a restore.
    pub(super) is_restored: bool,
    /// With which it comes, if it was not there from the beginning.
    pub(super) join_secret: Option<JoinSecret>,
    /// Whether it has lost its state since it took part.
    pub(super) lost_state: bool,
    pub(super) disk: SimDisk,
    pub(super) clock: SimClock,
    /// How often it was started.
    pub(super) lives: u64,
    /// Whether the newest life, begun or running, goes on.
    pub(super) alive: Option<Alive>,
    /// The newest life, once it serves.
    pub(super) life: Option<Arc<Life>>,
    /// Position of the newest life in the records of the run.
    pub(super) record: usize,
    /// Whether its disk was made to fail, so that it may end itself.
    pub(super) excused: bool,
    /// Whether somebody lies in its name.
    pub(super) lies: Arc<AtomicBool>,
    /// Whether somebody ever has.
    pub(super) has_lied: bool,
    /// Whom it refuses, whatever they say.
    pub(super) refused: Refused,
}

/// One life of a node.
pub struct Life {
    /// The node.
    pub node: u32,
    /// Whether it lives.
    pub alive: Alive,
    /// Replication.
    pub raft: RaftNode,
    /// The services above it.
    pub services: Services,
    pub(super) journal: Arc<SimJournal>,
    /// Its records of changes.
    pub(super) changes: Arc<ChangeFiles>,
    pub(super) routes: Routes,
}

impl Seat {
    /// An empty data directory.
    pub(super) fn new(node: u32, dice: &mut Dice) -> Seat {
        let member = dice.roll();
        let entropy = SeededEntropy::new(dice.roll());
        let key = NodeKey::generate(&entropy).to_stored();
        Seat {
            node,
            member,
            key,
            cluster_id: None,
            joins: false,
            is_restored: false,
            join_secret: None,
            lost_state: false,
            disk: SimDisk::default(),
            clock: SimClock::new(dice.below(1_000_000)),
            lives: 0,
            alive: None,
            life: None,
            record: 0,
            excused: false,
            lies: Arc::default(),
            has_lied: false,
            refused: Arc::default(),
        }
    }

    /// Everything in the data directory is lost; clock and place stay.
    pub(super) fn begin_anew(&mut self, dice: &mut Dice) {
        let new = Seat::new(self.node, dice);
        self.disk = new.disk;
        if !Mutant::ForgetsItsWord.active() {
            (self.member, self.key, self.cluster_id, self.joins) =
                (new.member, new.key, None, true);
        }
    }

    pub(super) fn node_key(&self) -> NodeKey {
        NodeKey::from_stored(self.key.expose()).expect("it was made so")
    }

    /// How the others know this member.
    pub(super) fn as_member(&self, voter: bool) -> Member {
        Member {
            member: self.member,
            node_id: self.node,
            api: api_address(self.node),
            peer: peer_address(self.node),
            node_key: self.node_key().public_key(),
            voter,
        }
    }
}

pub(super) fn initial_member(node: u32) -> InitialMember {
    InitialMember { id: node, peer: peer_address(node), api: api_address(node) }
}

pub(super) fn peer_address(node: u32) -> String {
    format!("node-{node}:7202")
}

fn api_address(node: u32) -> String {
    format!("node-{node}:7201")
}
