//! Recording how much audit data the members have written to files.

use crate::access::Authenticated;
use crate::audit::{self, ANCHOR, JournalEnd, NewRecord};
use crate::facts::Facts;
use crate::grant::Scope;
use crate::outcome::{Effect, Refusal};
use crate::rules::{About, ActsOn, GivenBy, Rules};
use crate::step::Step;
use minicbor::{Decode, Encode};

/// The maximum number of data-plane audit log heads in one anchor record.
const MOST_JOURNALS: usize = 1_000;

/// Records how far the members have written their audit files, as reported to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AnchorAudit {
    /// Enough members have stored the control-plane audit records before this sequence number.
    #[n(0)]
    pub kept: u64,
    /// The heads of the data-plane audit logs that have grown.
    #[n(1)]
    pub journals: Vec<JournalEnd>,
}

impl Rules for AnchorAudit {
    fn about(&self) -> About {
        About { name: ANCHOR, given_by: GivenBy::Cluster, acts_on: ActsOn::Place(Scope::Cluster) }
    }

    /// Appends an audit record only if a data-plane log has grown, so an idle cluster does not fill its audit log.
    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        audit::kept_elsewhere(step.machine, self.kept);
        // More would make the record too large for an audit file. Correct members report a few dozen.
        let journals: Vec<_> = self.journals.iter().take(MOST_JOURNALS).copied().collect();
        if !journals.is_empty() {
            let (index, principal, request) = (step.index, step.principal, step.request);
            let (action, key, refused) = (ANCHOR, None, None);
            let draft = NewRecord { index, principal, action, key, refused, request };
            audit::append_with(step.state, step.machine, draft, Some(journals), Facts::default());
        }
        Ok(Effect::Ticked { keys: 0, lapsed: 0 })
    }
}
