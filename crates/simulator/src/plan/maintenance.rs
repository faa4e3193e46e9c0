//! What administrators do during a run, in addition to the ordinary workload.

use serde::{Deserialize, Serialize};

use conclave_testkit::Dice;

/// One seed in this many has maintenance. The others are cheaper, and keep rare interleavings of the ordinary workload.
const EVERY_NTH_SEED: u64 = 5;

/// Separates these draws from those of the faults, so that neither changes the other.
const STREAM: u64 = 0x6D61_696E_745F_3100;

/// The maintenance of a run. The default is none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Maintenance {
    /// The usage limit of two extra keys, which clients use up again and again.
    pub usage_limit: Option<u64>,
    /// Rekeys and rotations of the wrapping key. Each waits until the previous one has ended.
    pub renewals: Vec<PlannedRenewal>,
    /// Backups during the run. The newest one is restored at the end.
    pub backups: Option<PlannedBackups>,
}

/// A renewal and its earliest start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedRenewal {
    /// Milliseconds since the start of the faults.
    pub at_ms: u64,
    /// What the custodians do.
    pub kind: RenewalKind,
}

/// What the custodians do in a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RenewalKind {
    /// They prove all new shares.
    Rekey,
    /// They prove all new shares but one, and then cancel.
    CancelledRekey,
    /// They prove all new shares but one, and then do nothing. No later renewal starts.
    AbandonedRekey,
    /// They keep their shares, and only the wrapping key changes.
    RotateWrappingKey,
}

/// When backups are written, in milliseconds since the start of the faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedBackups {
    /// The first full backup is made at this time, or as soon afterwards as a node can make one.
    pub from_ms: u64,
    /// Changes are appended until this time. Only the ledgers know of later ones.
    pub until_ms: u64,
}

impl Maintenance {
    /// The maintenance of a seed whose faults last `safety_ms`.
    pub(super) fn from_seed(seed: u64, safety_ms: u64) -> Maintenance {
        if !seed.is_multiple_of(EVERY_NTH_SEED) {
            return Maintenance::default();
        }
        use RenewalKind::{AbandonedRekey, CancelledRekey, Rekey, RotateWrappingKey};
        let mut dice = Dice::new(seed ^ STREAM);
        let kinds: &[RenewalKind] = match dice.below(6) {
            0 => &[Rekey, Rekey],
            1 => &[Rekey, AbandonedRekey],
            2 => &[Rekey, RotateWrappingKey],
            3 => &[CancelledRekey, Rekey],
            4 => &[RotateWrappingKey, Rekey],
            _ => &[AbandonedRekey],
        };
        let mut at_ms = 0;
        let renewals = kinds.iter().map(|&kind| {
            at_ms += dice.below(safety_ms / 2);
            PlannedRenewal { at_ms, kind }
        });
        let renewals = renewals.collect();
        let from_ms = dice.below(safety_ms / 2);
        let backups = PlannedBackups { from_ms, until_ms: from_ms + dice.below(safety_ms / 2) };
        // Above 16 a node reserves more than one use at a time.
        Maintenance { usage_limit: Some(20 + dice.below(20)), renewals, backups: Some(backups) }
    }
}
