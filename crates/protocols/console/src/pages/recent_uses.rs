//! The recent uses of a key, which people see before they confirm or approve a command on it.

use crate::display::{HtmlTime, time, words};
use conclave_proto::v1;

/// Maximum number of rows: a longer table would push the confirmation form off the screen.
const ROWS: usize = 10;

/// A key's recent uses, as rendered by the `recent-uses.html` template.
pub(super) struct RecentUses {
    /// Whether the user is allowed to see the key's usage.
    pub(super) is_known: bool,
    /// Principal, operation, last use and count.
    pub(super) recent: Vec<(String, String, Option<HtmlTime>, u64)>,
    /// The number of rows that `recent` leaves out.
    pub(super) omitted: usize,
    pub(super) data_keys: u64,
    /// The periods in which uses may be missing.
    pub(super) gaps: Vec<v1::UsageGap>,
    /// Who may hold the key despite its silence.
    pub(super) holder_notes: Vec<String>,
}

impl RecentUses {
    /// Extracts the recent uses from `impact`, which is `None` if the user may not see it.
    pub(super) fn of(impact: Option<&v1::ImpactAnswer>) -> RecentUses {
        let recent = impact.iter().flat_map(|impact| &impact.recent).take(ROWS).map(|used| {
            (
                used.principal.clone(),
                words(&used.operation),
                time(used.last_at.as_ref()),
                used.count,
            )
        });
        RecentUses {
            is_known: impact.is_some(),
            recent: recent.collect(),
            omitted: impact.map_or(0, |impact| impact.recent.len().saturating_sub(ROWS)),
            data_keys: impact.map_or(0, |impact| impact.data_keys),
            holder_notes: impact
                .and_then(|impact| impact.holders.clone())
                .unwrap_or_default()
                .notes,
            gaps: impact.map(|impact| impact.usage_gaps.clone()).unwrap_or_default(),
        }
    }
}
