//! What the members of a cluster understand, as one number.
//!
//! During a rolling upgrade some members run a release that others do not know yet. What a release adds to the
//! log has the feature level of that release. The cluster has a level of its own: the leader raises it once every
//! member supports it, and until then what is above it is refused before it enters the log.

use crate::command::Command;
use crate::outcome::Refusal;

/// What this release supports. Level 2 has approvals, level 3 wall clocks that cluster time does not follow, level 4
/// commands that unsealed members prove, level 5 keys that come from outside or can leave, level 6 schedules of backups and
/// quotas, level 7 files for audit records, level 8 counts of uses, and notices, level 9 sessions, level 10
/// drills, level 11 renewals, recoveries and usage limits. The constants below describe level 12.
pub const SUPPORTED: u32 = 12;

/// From this level on a stamp says how far the wall clocks are ahead.
pub const WALL_CLOCKS: u32 = 3;

/// From this level on a cluster can have a key that proves commands.
pub const PROOFS: u32 = 4;

/// From this level on keys can be imported, exported and rewrapped, and say when they were changed.
pub const IMPORTS: u32 = 5;

/// From this level on somebody can be permitted to read who did what.
pub const AUDIT: u32 = 6;

/// From this level on members keep audit records in files, and the state lets go of old ones.
pub const AUDIT_FILES: u32 = 7;

/// From this level on members count uses, and recipients are told of events.
pub const NOTICES: u32 = 8;

/// From this level on a request that puts cluster time forward is over at the new time, not at the old one.
pub const LATE_ENDS: u32 = 9;

/// From this level on shares can be proven without an unseal, and the seal says from when on they are missed.
pub const DRILLS: u32 = 10;

/// From this level on shares and wrapping keys can be replaced, custodians can recover authority, and keys can have a usage
/// limit.
pub const CEREMONIES: u32 = 11;

/// From this level on a policy of an instance or a key delays no command outside its instance, and counts only the
/// approvers that it has accepted.
pub const ACCEPTED_APPROVERS: u32 = 12;

/// From this level on the audit chain records the source address of a command and who approved it.
pub const AUDIT_SOURCES: u32 = 12;

/// From this level on keys, tombstones and role bindings are bounded for each instance, and subscriptions for each
/// principal, so that no tenant can exhaust a bound that others share.
pub const TENANT_BOUNDS: u32 = 12;

/// From this level on a restore holds deletion timers until it is confirmed, and skips lost version numbers.
pub const RESTORE_HOLDS: u32 = 12;

/// From this level on a proposal can carry the requester's reason, which a request for approvals keeps.
pub const APPROVAL_REASONS: u32 = 12;

/// From this level on the state has the time of the last backup saved by hand, and the audit record of a backup
/// schedule has its settings.
pub const TRACKED_BACKUPS: u32 = 12;

/// Whether every member of a cluster at `level` understands a command.
///
/// # Errors
/// [`Refusal::FeatureLevel`].
pub fn check(command: &Command, level: u32) -> Result<(), Refusal> {
    match command.since() {
        needed if needed > level => Err(Refusal::FeatureLevel { needed, level }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Tick;

    #[test]
    fn what_a_member_would_not_understand_is_refused() {
        let tick = Command::Tick(Tick);
        assert_eq!(check(&tick, 1), Ok(()));
        assert_eq!(check(&tick, 0), Err(Refusal::FeatureLevel { needed: 1, level: 0 }));
    }
}
