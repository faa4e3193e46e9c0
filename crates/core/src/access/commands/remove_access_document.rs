//! Revoking a grant, and removing an access policy.

use super::RemoveAccessDocument;
use crate::access::grant::DocumentKind;
use crate::access::{HeldRoles, Resource, document_change};
use crate::machine::prelude::*;

impl CommandRules for RemoveAccessDocument {
    fn about(&self) -> CommandSpec {
        let name = match self.document.kind {
            DocumentKind::Grant => CommandName::RevokeGrant,
            DocumentKind::Policy => CommandName::RemoveAccessPolicy,
        };
        CommandSpec::of_place(name, Action::BindRole, Scope::Key(self.key))
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let key = step.key.as_ref().ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
        let what = match self.document.kind {
            DocumentKind::Grant => ObjectKind::Grant,
            DocumentKind::Policy => ObjectKind::AccessPolicy,
        };
        let state = step.read();
        let record = state.access_document(key, self.document).ok_or(Refusal::NotFound { what })?;
        let held = HeldRoles::of(&state, who, step.time.rights_ms());
        for binding in document_change::stored_bindings(&state, &record) {
            held.permit_grant(binding.rights(), Resource::of_key(key))?;
        }
        document_change::remove(step, &record);
        Ok(Effect::Binding(self.document.id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                key: record.since(1, "scope", &Scope::Key(*key)),
                document: record.since(1, AuditFacts::DOCUMENT, document)
            } = self
        );

        record.text(&|words| {
            format!("remove {document} and its role bindings from {}", words.key(key))
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Roles])
    }
}
