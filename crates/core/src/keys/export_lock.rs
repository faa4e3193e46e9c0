//! The permanent lock of a key against export.
//!
//! Locking clears the flags that every path to the material checks, and nothing sets them on a locked key.

use super::model::KeyRecord;
use crate::machine::outcome::{KeyKindProblem, Refusal};
use crate::mutants::Mutant;
use conclave_formats::Algorithm;

impl KeyRecord {
    /// Whether the key is locked against export.
    pub fn is_export_locked(&self) -> bool {
        self.export_locked.is_some()
    }

    /// Locks the key. A secret is refused: its export is its only use, so the lock would destroy it without a grace period.
    pub(crate) fn lock_export(&mut self) -> Result<(), Refusal> {
        if self.algorithm == Algorithm::Secret {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::SecretNeedsExport });
        }
        self.export_locked = Some(true);
        if let Some(origin) = &mut self.origin {
            origin.exportable = false;
        }
        if let Some(settings) = &mut self.transit {
            settings.allow_plaintext_backup = false;
        }
        Ok(())
    }

    /// Refuses to allow exports or plaintext backups of a locked key.
    pub(super) fn check_not_export_locked(&self) -> Result<(), Refusal> {
        match self.is_export_locked() && !Mutant::ExportLockIgnored.active() {
            true => Err(Refusal::KeyKind { problem: KeyKindProblem::ExportLocked }),
            false => Ok(()),
        }
    }
}
