//! Erasures: a purge, the end of a restore window or the retirement of a wrapping key removes secrets from the state,
//! but their bytes stay in the members' files. Each member therefore runs an erasure pass and proposes a receipt.

pub(crate) mod commands;
mod dropped_history;
pub mod model;
pub mod receipt;
pub mod statement;
pub mod status;
pub(crate) mod sweep;

use crate::feature_levels;
use crate::machine::context::ApplyContext;
use crate::membership::Member;
use model::{ErasureLog, ErasureRecord, ErasureSubject};

/// Starts the erasure log once the feature level allows it. The first pass covers what earlier releases have purged.
pub(crate) fn start(step: &mut ApplyContext) {
    if step.machine.feature_level() < feature_levels::ERASURE || step.read().erasure_log().is_some()
    {
        return;
    }
    step.state.put_erasure_log(&ErasureLog::default());
    let has_retired = step.read().seal().is_some_and(|seal| seal.wrapping_generation() > 1);
    if step.machine.next_event > 0 || has_retired {
        record(step, ErasureSubject::EarlierReleases, step.now_ms);
    }
}

/// Records an erasure that took effect at `at_ms`. Without a log, [`start`] covers it later.
pub(crate) fn record(step: &mut ApplyContext, subject: ErasureSubject, at_ms: u64) {
    let Some(mut log) = step.read().erasure_log() else { return };
    let (index, applied_ms) = (step.index, step.time.unscaled_ms);
    let erasure = ErasureRecord { subject, index, at_ms, applied_ms };
    step.state.add_erasure(log.next, &erasure);
    (log.next, log.latest) = (log.next + 1, index);
    match subject {
        ErasureSubject::PurgedKey(key) if step.read().history_dropped_at(key).is_some() => {
            log.latest_history_drop = index;
        }
        ErasureSubject::PurgedKey(_)
        | ErasureSubject::KeyMaterial(_)
        | ErasureSubject::TrimmedVersions(_) => {}
        ErasureSubject::WrappingKey(generation) => {
            log.wrapping_keys.insert(generation, erasure);
        }
        ErasureSubject::EarlierReleases => {
            log.wrapping_keys.insert(0, erasure);
        }
    }
    step.state.put_erasure_log(&log);
}

/// Notes that a member has joined or left, which decides which erasures it has to attest, and by when.
pub(crate) fn note_membership_change(step: &mut ApplyContext, member: &Member, has_left: bool) {
    let Some(mut log) = step.read().erasure_log() else { return };
    if has_left {
        log.removed_at_ms.insert(member.node_id, step.now_ms);
    } else {
        let progress = log.members.entry(member.member).or_default();
        (progress.node, progress.joined_ms) = (member.node_id, step.time.unscaled_ms);
    }
    step.state.put_erasure_log(&log);
}
