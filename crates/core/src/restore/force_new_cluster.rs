//! Forces a new cluster from a possibly stale state: a backup, or the last surviving replica.
//!
//! This bypasses the Raft log. It modifies the files of one offline node, and the other nodes receive the result.

use super::origin::ClusterOrigin;
use super::origin_record::OriginRecord;
use crate::audit::opening::{self, OpeningCause};
use crate::audit::{self, AuditRecordDraft, key_facts};
use crate::ids::{PrincipalId, RequestId};
use crate::keys::usage_gaps;
use crate::machine::context::ApplyContext;
use crate::machine::model::MachineRecord;
use crate::membership::{Member, MembersRecord};
use crate::state::StateMut;
use crate::state::digest::{DigestTrackingRecords, StateDigest};
use crate::state::record_store::Records;

/// How many earlier origins a cluster keeps. Every ledger and every handshake with a peer carries them.
const MAX_ANCESTORS: usize = 16;

/// The parameters for forcing a new cluster from an existing state.
#[derive(Clone, Copy, Debug)]
pub struct ForceNewClusterParams {
    /// The action name to use in audit records and key histories.
    pub action: &'static str,
    /// The log index to record for the operation. No real log entry has this index.
    pub index: u64,
    /// A random id of the new cluster history. It invalidates command signatures from the old cluster.
    pub lineage: [u8; 16],
    /// Where the state comes from; `None` for a converted data directory.
    pub origin: Option<ClusterOrigin>,
}

impl ForceNewClusterParams {
    /// Clears the membership, aborts running ceremonies, seals the cluster, stores the origin and appends an audit record
    /// and the opening state.
    pub fn finish(
        self,
        records: &mut dyn Records,
        digest: &mut StateDigest,
        former_members: Vec<Member>,
    ) {
        self.step(records, digest, |step| {
            // A repeated recovery finds its own origin in the state.
            let mut earlier = step.read().ancestry();
            earlier
                .retain(|it| self.origin.is_none_or(|origin| origin.predecessor != it.predecessor));
            earlier.truncate(MAX_ANCESTORS);

            // Keep removed nodes and revoked certificates: the certificates may be in anyone's hands. Nodes that
            // join again have their former sites, and a witness stays one.
            let MembersRecord { removed, revoked, sites, .. } = step.read().members();
            step.state.put_members(&MembersRecord {
                removed,
                revoked,
                sites,
                ..MembersRecord::default()
            });
            if let Some(mut seal) = step.read().seal() {
                seal.ceremony = None;
                // Auto-unseal may have been disabled, and the custodians have not agreed to the new hosts.
                seal.auto_unseal = None;
                seal.generation += 1;
                seal.lineage = Some(self.lineage);
                step.machine.lineage = seal.lineage;
                step.state.put_seal(&seal);
            }

            if let Some(origin) = self.origin {
                let lineage = step.machine.lineage;
                step.state.put_origin(&OriginRecord {
                    origin,
                    lineage,
                    former_members,
                    earlier: Some(earlier),
                });
            }

            usage_gaps::record_restore(step);
            let draft = AuditRecordDraft {
                index: self.index,
                principal: PrincipalId::NOBODY,
                action: self.action,
                key: None,
                refused: None,
                request: RequestId::NONE,
            };
            let facts = self.origin.map(key_facts::of_recovery).unwrap_or_default();
            audit::append_with(step.state, step.machine, draft, None, facts);
            opening::record(step, OpeningCause::Restore);
        });
    }

    pub(crate) fn step<T>(
        self,
        records: &mut dyn Records,
        digest: &mut StateDigest,
        work: impl FnOnce(&mut ApplyContext) -> T,
    ) -> T {
        let mut touched = Vec::new();
        let mut tracked = DigestTrackingRecords::new(records, digest, &mut touched);
        let mut state = StateMut(&mut tracked);
        let mut machine: MachineRecord = state.read().machine();
        let time = machine.time();
        let mut step = ApplyContext {
            state: &mut state,
            machine: &mut machine,
            index: self.index,
            now_ms: time.at_ms,
            time,
            principal: PrincipalId::NOBODY,
            request: RequestId::NONE,
            key: None,
            approved_by: Vec::new(),
            approval: None,
            accepted: Default::default(),
            reason: None,
            salt: None,
            source: None,
            held_event: None,
            held_history: None,
            result_facts: Default::default(),
        };
        let done = work(&mut step);
        step.finish();
        done
    }
}
