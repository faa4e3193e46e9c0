//! A cluster begins anew from a state that may not be the newest: from a backup, or from the only copy that is left.
//!
//! No entry of a log does this. It happens to the files of one node while nobody else has them; all others get the result.

use crate::audit::{self, NewRecord};
use crate::digest::{StateDigest, Tracked};
use crate::ids::{PrincipalId, RequestId};
use crate::member::MembersRecord;
use crate::model::MachineRecord;
use crate::records::Records;
use crate::state::StateMut;
use crate::step::Step;

/// How a cluster begins anew.
#[derive(Clone, Copy, Debug)]
pub struct Anew {
    /// Name in audit records and histories.
    pub action: &'static str,
    /// Index of the entry that would have done it: none has this index.
    pub index: u64,
    /// A random number: what was signed before is worth nothing.
    pub lineage: [u8; 16],
}

impl Anew {
    /// Nobody takes part any more, no ceremony runs, and the audit chain says what was done.
    pub fn finish(self, records: &mut dyn Records, digest: &mut StateDigest) {
        self.step(records, digest, |step| {
            // Who was removed may not come back: the certificate may be anywhere.
            let MembersRecord { removed, revoked, .. } = step.read().members();
            step.state.put_members(&MembersRecord { removed, revoked, ..MembersRecord::default() });
            if let Some(mut seal) = step.read().seal() {
                seal.ceremony = None;
                // Somebody may have cancelled or stopped them since.
                seal.renewal.take_if(|renewal| renewal.waits_for_custodians());
                seal.recoveries = None;
                seal.generation += 1;
                seal.lineage = Some(self.lineage);
                step.machine.lineage = seal.lineage;
                step.state.put_seal(&seal);
            }
            let draft = NewRecord {
                index: self.index,
                principal: PrincipalId::NOBODY,
                action: self.action,
                key: None,
                refused: None,
                request: RequestId::NONE,
            };
            audit::append(step.state, step.machine, draft);
        });
    }

    pub(crate) fn step<T>(
        self,
        records: &mut dyn Records,
        digest: &mut StateDigest,
        work: impl FnOnce(&mut Step<'_, '_>) -> T,
    ) -> T {
        let mut touched = Vec::new();
        let mut tracked = Tracked::new(records, digest, &mut touched);
        let mut state = StateMut(&mut tracked);
        let mut machine: MachineRecord = state.read().machine();
        let time = machine.time();
        let mut step = Step {
            state: &mut state,
            machine: &mut machine,
            index: self.index,
            now_ms: time.at_ms,
            time,
            principal: PrincipalId::NOBODY,
            request: RequestId::NONE,
            key: None,
            approved_by: Vec::new(),
        };
        let done = work(&mut step);
        state.put_machine(&machine);
        done
    }
}
