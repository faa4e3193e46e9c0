//! Keeps a wrapped file from being read by importing it a second time.
//!
//! Import parameters unwrap any number of files until they expire, and the importer chooses the key that receives the
//! material. The state therefore records which key first received each material. No later import under the same
//! parameters may make that material easier to obtain than it is in that key.

use super::model::KeyRecord;
use super::wrapped_import::{FirstImport, ImportFingerprint, WrappedImport};
use crate::access::roles::Action;
use crate::ids::KeyId;
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{KeyKindProblem, ObjectKind, Refusal};
use crate::state::State;
use crate::state::record_store::Table;

/// The expired fingerprints that one import removes. It adds at most two, so expired ones cannot accumulate.
const REMOVED_PER_IMPORT: usize = 16;

/// How long fingerprints outlive their parameters. An import that a node accepted in time can still be applied that much
/// later: it may wait for approvals for 90 days, and then for a custodian recovery for 31.
const KEPT_MS: u64 = 130 * limits::DAY_MS;

impl WrappedImport {
    /// Checks that `key` may receive the material, and records the import. Call it after the command's other checks.
    pub(crate) fn admit(
        &self,
        step: &mut ApplyContext,
        key: &mut KeyRecord,
    ) -> Result<(), Refusal> {
        // Unlike the time by which the parameters expire, this time never goes back.
        let forgotten_ms = step.time.unscaled_ms.saturating_sub(KEPT_MS);
        if self.expires_at_ms <= forgotten_ms {
            return Err(Refusal::NotFound { what: ObjectKind::ImportParams });
        }
        let place = self.place(self.material);
        match step.read().read(Table::ImportFingerprints, &place) {
            None => step.state.put(Table::ImportFingerprints, &place, &FirstImport::Key(key.id)),
            Some(FirstImport::Key(first)) if first == key.id => {}
            Some(FirstImport::Key(first)) => admit_copy(step.read().key(first).as_ref(), key)?,
            Some(FirstImport::TemporaryKey) => return Err(IMPORTED_BEFORE),
        }
        if let Some(temporary_key) = self.temporary_key {
            let place = self.place(temporary_key);
            step.state.put(Table::ImportFingerprints, &place, &FirstImport::TemporaryKey);
        }
        let forgotten =
            step.read().due(Table::ImportFingerprints, forgotten_ms, REMOVED_PER_IMPORT);
        for (at_ms, id) in forgotten {
            step.state.move_instant(Table::ImportFingerprints, id, Some(at_ms), None);
        }
        Ok(())
    }

    /// Whether the material first went to another key than `key`.
    pub(crate) fn is_copy(&self, state: &State<'_>, key: KeyId) -> bool {
        let first = state.read(Table::ImportFingerprints, &self.place(self.material));
        matches!(first, Some(FirstImport::Key(first)) if first != key)
    }

    /// Returns the table key of a fingerprint, which has the layout of a deadline.
    fn place(&self, fingerprint: ImportFingerprint) -> Vec<u8> {
        [&self.expires_at_ms.to_be_bytes()[..], &fingerprint.0[..]].concat()
    }
}

/// Refuses to make a key exportable that holds a copy of material that cannot be exported.
pub(crate) fn check_may_become_exportable(key: &KeyRecord) -> Result<(), Refusal> {
    match key.holds_copy {
        Some(_) => Err(Refusal::KeyKind { problem: KeyKindProblem::HoldsCopy }),
        None => Ok(()),
    }
}

const IMPORTED_BEFORE: Refusal = Refusal::KeyKind { problem: KeyKindProblem::ImportedBefore };

/// Decides whether `copy` may receive material that went to `first`, which is `None` if it has been purged.
fn admit_copy(first: Option<&KeyRecord>, copy: &mut KeyRecord) -> Result<(), Refusal> {
    // Such a policy also covers the operations that a copy could perform in the first key's place.
    let policy = first.and_then(|first| first.approvals.as_ref());
    if policy.is_some_and(|policy| policy.covers(Action::ExportKey)) {
        return Err(IMPORTED_BEFORE);
    }
    if first.is_some_and(|first| first.origin().exportable) {
        return Ok(());
    }
    if copy.origin().exportable {
        return Err(IMPORTED_BEFORE);
    }
    copy.holds_copy = Some(true);
    Ok(())
}
