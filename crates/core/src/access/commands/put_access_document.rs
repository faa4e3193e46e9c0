//! Creating a grant, and replacing an access policy.

use super::PutAccessDocument;
use crate::access::document_change::DocumentChange;
use crate::access::grant::DocumentKind;
use crate::approvals::PrivilegeImpact;
use crate::machine::prelude::*;

impl CommandRules for PutAccessDocument {
    fn about(&self) -> CommandSpec {
        let name = match self.document.id.kind {
            DocumentKind::Grant => CommandName::CreateGrant,
            DocumentKind::Policy => CommandName::PutAccessPolicy,
        };
        CommandSpec::of_place(name, Action::BindRole, Scope::Key(self.key))
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let role = self.document.highest_role(step.principal);
        role.map_or(PrivilegeImpact::Nothing, |role| {
            PrivilegeImpact::Role(role, Scope::Key(self.key))
        })
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let key = step.key.as_ref().ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
        DocumentChange::check(step, who, key, &self.document)?.write(step);
        Ok(Effect::Binding(self.document.id.id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                key: record.since(1, "scope", &Scope::Key(*key)),
                document: document.declare(record, 1)
            } = self
        );

        record.text(&|words| {
            let key = words.key(key);
            let described = words.access_document(document);
            match document.id.kind {
                DocumentKind::Grant => format!("give {key} the grant {described}"),
                DocumentKind::Policy => {
                    format!("replace the access policy of {key} by {described}")
                }
            }
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Roles])
    }
}
