//! Recording how much audit data the members have written to files.

use super::AnchorAudit;
use crate::audit::{self, ANCHOR, AuditRecordDraft};
use crate::machine::prelude::*;

/// The maximum number of data-plane audit log heads in one anchor record.
const MAX_JOURNALS: usize = 1_000;

impl CommandRules for AnchorAudit {
    fn about(&self) -> CommandSpec {
        CommandSpec {
            name: CommandName::AnchorAudit,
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

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                kept: record.exempt(kept, "only lets the state prune records that files hold"),
                journals: record.exempt(journals, "the anchor holds them outside its facts")
            } = self
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
