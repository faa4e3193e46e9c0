//! Recording how much audit data the members have written to files.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::audit::facts::AuditFacts;
use crate::audit::{self, ANCHOR, AuditRecordDraft, JournalHead};
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec, CommandTarget, RequiredCaller};
use minicbor::{Decode, Encode};

/// The maximum number of data-plane audit log heads in one anchor record.
const MAX_JOURNALS: usize = 1_000;

/// Records how far the members have written their audit files, as reported to the leader.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AnchorAudit {
    /// Enough members have stored the control-plane audit records before this sequence number.
    #[n(0)]
    pub kept: u64,
    /// The heads of the data-plane audit logs that have grown.
    #[n(1)]
    pub journals: Vec<JournalHead>,
}

impl CommandRules for AnchorAudit {
    fn about(&self) -> CommandSpec {
        CommandSpec {
            name: ANCHOR,
            given_by: RequiredCaller::Cluster,
            acts_on: CommandTarget::Place(Scope::Cluster),
        }
    }

    /// Appends an audit record only if a data-plane log has grown, so an idle cluster does not fill its audit log.
    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        audit::note_archived(step.machine, self.kept);
        // More would make the record too large for an audit file. Correct members report a few dozen.
        let journals: Vec<_> = self.journals.iter().take(MAX_JOURNALS).copied().collect();
        if !journals.is_empty() {
            let (index, principal, request) = (step.index, step.principal, step.request);
            let (action, key, refused) = (ANCHOR, None, None);
            let draft = AuditRecordDraft { index, principal, action, key, refused, request };
            audit::append_with(
                step.state,
                step.machine,
                draft,
                Some(journals),
                AuditFacts::default(),
            );
        }
        Ok(Effect::Ticked { keys: 0, lapsed: 0 })
    }
}
