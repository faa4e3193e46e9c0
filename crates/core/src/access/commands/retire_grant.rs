//! Retiring a grant. It needs neither a role nor approvals: the creator of the grant has chosen who may retire it.

use super::RetireGrant;
use crate::access::document_change;
use crate::access::grant::{DocumentId, DocumentKind};
use crate::machine::prelude::*;

impl RetireGrant {
    /// The grant, as one of its key's access documents.
    pub fn document(&self) -> DocumentId {
        DocumentId { kind: DocumentKind::Grant, id: self.grant }
    }
}

impl CommandRules for RetireGrant {
    fn about(&self) -> CommandSpec {
        CommandSpec {
            name: CommandName::RetireGrant,
            given_by: RequiredCaller::AnyPrincipal,
            acts_on: CommandTarget::Place(Scope::Key(self.key)),
        }
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let found =
            step.key.as_ref().and_then(|key| step.read().access_document(key, self.document()));
        let own = found.filter(|it| it.document.retirers.contains(&step.principal));
        document_change::remove(step, &own.ok_or(Refusal::NotFound { what: ObjectKind::Grant })?);
        Ok(Effect::Binding(self.grant))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                key: record.since(1, "scope", &Scope::Key(*key)),
                grant: {
                    let document = DocumentId { kind: DocumentKind::Grant, id: *grant };
                    record.since(1, AuditFacts::DOCUMENT, &document)
                }
            } = self
        );
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Roles])
    }
}
