//! The origin of a cluster that a recovery created.

use crate::codec::Encodable;
use crate::machine::command_name::CommandName;
use crate::membership::Member;
use minicbor::{Decode, Encode};
use uuid::Uuid;

/// How a cluster was created from its predecessor, and where their histories part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ClusterOrigin {
    /// The kind of the recovery.
    #[n(0)]
    pub kind: RecoveryKind,
    /// The ID of the cluster whose state was recovered.
    #[cbor(n(1), with = "crate::codec::uuid")]
    pub predecessor: Uuid,
    /// The term of the last entry that was taken from the predecessor.
    #[n(2)]
    pub term: u64,
    /// The index of that entry.
    #[n(3)]
    pub index: u64,
    /// The wall clock of the host at the recovery, in milliseconds since the Unix epoch.
    #[n(4)]
    pub at_ms: u64,
    /// Whether the recovery was only practice.
    #[n(5)]
    pub is_rehearsal: bool,
}

crate::named_enum::named_enum! {
    /// A way to create a cluster from the state of another.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
    #[cbor(index_only)]
    pub enum RecoveryKind;
    /// The name in the bucket and in JSON.
    pub const fn as_str;
    /// The restore of a backup.
    #[n(0)]
    Restore => "restore",
    /// A recovery from one data directory, without proof that its log is complete.
    #[n(1)]
    QuorumRecovery => "quorum_recovery",
    /// A recovery from one data directory, with retirement records.
    #[n(2)]
    Promotion => "promotion",
}

/// The origin as the state stores it.
///
/// No command reads or writes this record, and release 0.2.0 carries it along unread. It therefore needs no feature level, and
/// nodes of that release can join a recovered cluster.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OriginRecord {
    /// The origin.
    #[n(0)]
    pub origin: ClusterOrigin,
    /// The lineage of the cluster that it describes. A later recovery by release 0.2.0 changes only the lineage.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub lineage: Option<[u8; 16]>,
    /// The members of the predecessor, whose hosts a failback needs.
    #[n(2)]
    pub former_members: Vec<Member>,
}

impl Encodable for ClusterOrigin {}

impl Encodable for OriginRecord {}

impl RecoveryKind {
    /// The action in audit records and key histories.
    pub fn action(self) -> &'static str {
        match self {
            Self::Restore => CommandName::RestoreBackup.as_str(),
            Self::QuorumRecovery | Self::Promotion => CommandName::RecoverQuorum.as_str(),
        }
    }
}

impl ClusterOrigin {
    /// Returns a phrase such as "promoted on TIME from cluster ID at log index 21". `time` formats [`Self::at_ms`].
    pub fn describe(&self, time: impl FnOnce(u64) -> String) -> String {
        let verb = match self.kind {
            RecoveryKind::Restore => "restored",
            RecoveryKind::QuorumRecovery => "recovered",
            RecoveryKind::Promotion => "promoted",
        };

        format!(
            "{verb} on {} from cluster {} at log index {}",
            time(self.at_ms),
            self.predecessor,
            self.index
        )
    }
}
