//! Restores a possibly stale state: a backup, or the last replica after the quorum was lost.
//!
//! Both cases follow the same rules, and each command declares their consequence for it ([`command_rules`]):
//!
//! * Revocations and protections recorded in a ledger (revocation log) are reapplied. Ledgers are not signed, so their
//!   grants are ignored, except that a cancelled deletion stays cancelled and an enabled key stays enabled.
//! * No timer destroys anything until an Administrator has confirmed the restore ([`deletion_hold`]).
//! * The report names every key that is less usable than it was ([`affected`]).

pub mod affected;
mod audit_records;
pub mod command_rules;
pub(crate) mod commands;
mod context;
pub mod deletion_hold;
mod described_enum;
pub mod force_new_cluster;
mod key_problems;
pub mod ledger;
mod ledger_fact;
mod lost_versions;
pub mod origin;
mod reapply_access;
mod reapply_instances;
mod reapply_keys;
mod report;

pub use report::RestoreReport;

use crate::approvals::{self, ApprovalRecord, ApprovalState};
use crate::feature_levels;
use crate::ids::KeyId;
use crate::machine::commands::raise_feature_level::raise_level;
use crate::machine::context::ApplyContext;
use crate::state::digest::StateDigest;
use crate::state::record_store::{Records, Table};
use crate::state::{State, decode_record};
use context::RestoreContext;
use force_new_cluster::ForceNewClusterParams;
use ledger::LedgerSet;
use std::ops::Bound;

/// Records per transaction.
const PAGE: usize = 1_000;

/// Restores one record, given its key and value.
type RestoreRecordFn = fn(&mut ApplyContext, &mut RestoreContext, &[u8], &[u8]);

/// The order matters: roles decide who is an Administrator and which rings grant access, and a ring or an instance can
/// be removed only after its keys.
const PASSES: [(Table, RestoreRecordFn); 11] = [
    (Table::Bindings, reapply_access::binding),
    (Table::AccessDocuments, reapply_access::access_document),
    (Table::Issuers, reapply_access::issuer),
    (Table::Principals, reapply_access::principal),
    (Table::Tokens, reapply_access::token),
    (Table::Subscriptions, reapply_access::subscription),
    (Table::Approvals, void_request),
    (Table::Keys, reapply_keys::key),
    (Table::ImportParams, reapply_instances::import_params),
    (Table::Rings, reapply_instances::ring),
    (Table::Instances, reapply_instances::instance),
];

/// What a restore assumes about keys for the period that no ledger (revocation log) covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LedgerGapPolicy {
    /// No key changed.
    Unchanged,
    /// Any key may have been disabled or rotated.
    DisableKeys,
    /// There is no such period: retirement records prove that the state has every committed entry.
    NoGap,
}

/// A restore in progress. Call [`Restore::advance`] until it returns `false`, then [`ForceNewClusterParams::finish`].
pub struct Restore<'a> {
    params: ForceNewClusterParams,
    merge: RestoreContext<'a>,
    /// Position in [`PASSES`]; `None` before the first step.
    pass: Option<usize>,
    after: Option<Vec<u8>>,
}

impl<'a> Restore<'a> {
    /// Prepares the restore of `state`, using the later changes that `ledgers` recorded.
    pub fn new(
        params: ForceNewClusterParams,
        state: &State<'_>,
        ledgers: &'a LedgerSet,
        unknown: LedgerGapPolicy,
    ) -> Self {
        let mut merge = RestoreContext::new(
            params.action,
            state,
            ledgers,
            unknown == LedgerGapPolicy::DisableKeys,
        );
        merge.knows_rotations |= unknown == LedgerGapPolicy::NoGap;
        Restore { params, merge, pass: None, after: None }
    }

    /// Restores a bounded number of records, and returns whether more remain.
    pub fn advance(&mut self, records: &mut dyn Records, digest: &mut StateDigest) -> bool {
        self.params.step(records, digest, |step| match self.pass {
            None => self.begin(step),
            Some(pass) => self.page(step, pass),
        });
        self.pass < Some(PASSES.len())
    }

    /// Returns a summary of the changes that the restore made.
    pub fn report(mut self) -> RestoreReport {
        self.merge.report.affected.sort();
        self.merge.report
    }

    fn begin(&mut self, step: &mut ApplyContext) {
        // Keep releases without restore holds from opening the result. No old members remain, so this is safe.
        raise_level(step, feature_levels::RESTORE_HOLDS);
        step.machine.releases_holds = None;
        reapply_access::cluster(step, &mut self.merge);
        reapply_access::name_lost_clients(step, &mut self.merge);
        self.pass = Some(0);
    }

    fn page(&mut self, step: &mut ApplyContext, pass: usize) {
        let Some((table, restore)) = PASSES.get(pass) else { return };
        let from = self.after.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut page = step.state.0.range(*table, from, Bound::Unbounded, PAGE);
        for (key, value) in &page {
            restore(step, &mut self.merge, key, value);
        }

        if page.is_empty() && !self.merge.hidden_objects.is_empty() {
            return reapply_keys::hidden_objects(step, &mut self.merge, PAGE);
        }

        self.after = page.pop().map(|(key, _)| key);
        if self.after.is_none() {
            self.pass = Some(pass + 1);
        }
        if self.pass == Some(PASSES.len()) {
            self.merge.report.has_unsatisfiable_policy =
                approvals::roster::has_unsatisfiable_policy(&step.read(), step.time.rights_ms());
        }
    }
}

/// Voids an open or granted approval request, which may since have been rejected, withdrawn or used.
fn void_request(step: &mut ApplyContext, merge: &mut RestoreContext, _: &[u8], value: &[u8]) {
    let request: ApprovalRecord = decode_record(value);
    // A request can hold the material and texts of a key that was created after the backup, and then purged.
    let is_purged = |key: &KeyId| merge.fact(Table::Tombstones, key.bytes()).is_some();
    let lost_key = request.command().key().filter(|key| step.read().key(*key).is_none());
    if !request.state.is_over() && lost_key.as_ref().is_some_and(is_purged) {
        step.state.delete_approval(&request);
        merge.report.void_requests += 1;
    } else if !request.state.is_over() {
        approvals::end(step, request, ApprovalState::Void);
        merge.report.void_requests += 1;
    }
}
