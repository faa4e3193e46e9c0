//! Moves leadership to the preferred site.

use crate::local::LocalMember;
use crate::status::clock_poll::ClockPollResult;
use conclave_core::mutants::Mutant;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// How long a voter must have been fit before it is given the leadership, so that a flapping link causes no elections.
const HEALTHY_FOR: Duration = Duration::from_secs(30);
/// A voter that is further behind would keep clients waiting after a transfer.
const MAX_LAG: u64 = 5_000;

/// Since when each voter of the preferred site has been fit, as a leader outside that site sees it.
#[derive(Default)]
pub(super) struct SitePreference(BTreeMap<u64, Instant>);

impl SitePreference {
    /// If leadership should move now, returns the voters that must not get it.
    pub(super) fn excluded_from_transfer(
        &mut self,
        local: &LocalMember,
        poll: &ClockPollResult,
    ) -> Option<BTreeSet<u64>> {
        let (before, desired) = (std::mem::take(&mut self.0), local.desired_members());
        let preferred = desired.layout().preferred.as_deref()?;
        let is_preferred = |node_id| desired.layout().site_of(node_id) == Some(preferred);
        if !local.is_leader()
            || is_preferred(local.config.member.node_id)
            || Mutant::IgnoresPreferredSite.active()
        {
            return None;
        }
        let (voters, unfit, applied) = (local.voters(), poll.unfit(), local.applied()?);
        let is_current = |voter| {
            poll.reports.get(&voter).is_some_and(|it| {
                it.applied_index.saturating_add(MAX_LAG) >= applied && !it.has_old_data()
            })
        };
        let fit = voters.iter().filter(|it| {
            is_preferred(it.node_id) && !unfit.contains(&it.member) && is_current(it.member)
        });
        self.0 = fit
            .map(|it| (it.member, before.get(&it.member).copied().unwrap_or_else(Instant::now)))
            .collect();
        let ready: BTreeMap<_, _> =
            self.0.extract_if(.., |_, since| since.elapsed() >= HEALTHY_FOR).collect();
        (!ready.is_empty()).then(|| {
            voters.iter().map(|it| it.member).filter(|it| !ready.contains_key(it)).collect()
        })
    }
}
