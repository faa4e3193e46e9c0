//! Creating a grant, and replacing an access policy.

use super::PutAccessDocument;
use crate::access::document_change::DocumentChange;
use crate::access::grant::DocumentKind;
use crate::approvals::PrivilegeImpact;
use crate::machine::prelude::*;

impl CommandRules for PutAccessDocument {
    fn about(&self) -> CommandSpec {
        let name = match self.document.id.kind {
            DocumentKind::Grant => "CreateGrant",
            DocumentKind::Policy => "PutAccessPolicy",
        };
        CommandSpec::of_place(name, Action::BindRole, Scope::Key(self.key))
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let role = self.document.highest_role(step.principal);
        role.map_or(PrivilegeImpact::Nothing, |role| {
            PrivilegeImpact::Role(role, Scope::Key(self.key))
        })
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("scope", Scope::Key(self.key)).and_document(Some(&self.document))
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let key = step.key.as_ref().ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
        DocumentChange::check(step, who, key, &self.document)?.write(step);
        Ok(Effect::Binding(self.document.id.id))
    }
}
