//! Stores and removes an access document together with its role bindings, under the rules against escalation.

use super::document::{AccessDocument, DocumentRecord};
use super::grant::{DocumentKind, Subject};
use super::model::BindingRecord;
use super::roles::Action;
use super::services;
use super::{Authenticated, HeldRoles, Resource, binding_limits_and_gc};
use crate::keys::model::KeyRecord;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;
use crate::mutants::Mutant;
use crate::state::State;

/// A new document that has passed all checks.
pub(crate) struct DocumentChange {
    replaced: Option<DocumentRecord>,
    record: DocumentRecord,
    bindings: Vec<BindingRecord>,
    /// Whether the document allows anything that the replaced one did not.
    pub(crate) widens: bool,
}

impl DocumentChange {
    /// Checks that the caller may give `key` this document. The key need not be stored yet.
    pub(crate) fn check(
        step: &ApplyContext,
        who: &Authenticated,
        key: &KeyRecord,
        document: &AccessDocument,
    ) -> Result<Self, Refusal> {
        let (state, on) = (step.read(), Resource::of_key(key));
        let held = HeldRoles::of(&state, who, step.time.rights_ms());
        if !document.allowances.is_empty() {
            held.permit(Action::BindRole, on)?;
        }
        document.check()?;
        let replaced = match document.id.kind {
            DocumentKind::Grant => state.access_document(key, document.id),
            DocumentKind::Policy => state.access_policy(key),
        };
        let former = replaced.as_ref().map_or_else(Vec::new, |it| stored_bindings(&state, it));
        let adds_nothing = |new: &BindingRecord| {
            let of_subject = former.iter().filter(|it| it.grant.subject == new.grant.subject);
            of_subject.map(BindingRecord::rights).any(|it| it.includes(new.rights()))
        };
        let mut bindings: Vec<_> = document.bindings(key.id).collect();
        let caller = Subject::Principal(step.principal);
        if document.id.kind == DocumentKind::Grant
            && bindings.iter().any(|it| it.grant.subject == caller)
        {
            return Err(Refusal::SelfGrant);
        }
        // AWS wants a policy to name its author, who keeps what the former policy allowed but gains nothing.
        bindings.retain(|it| it.grant.subject != caller || adds_nothing(it));
        bindings.iter().chain(&former).try_for_each(|it| held.permit_grant(it.rights(), on))?;
        for principal in
            document.allowances.iter().map(|it| &it.principal).chain(&document.retirers)
        {
            services::find_for(step, *principal, on)?;
        }
        let widens = !bindings.iter().all(adds_nothing);
        if key.has_locked_grants() && widens {
            return Err(Refusal::GrantsLocked);
        }
        binding_limits_and_gc::check_room_to_replace(&state, key.instance, &former, &bindings)?;
        let record = DocumentRecord {
            instance: key.instance,
            key: key.id,
            document: document.clone(),
            created_at_ms: step.now_ms,
        };
        Ok(Self { replaced, record, bindings, widens })
    }

    /// Stores the document and its bindings. The key must be stored.
    pub(crate) fn write(self, step: &mut ApplyContext) {
        if let Some(replaced) = &self.replaced {
            if Mutant::ReplacedPolicyStays.active() {
                step.state.delete_access_document(replaced);
            } else {
                remove(step, replaced);
            }
        }
        step.state.put_access_document(&self.record);
        for binding in self.bindings {
            let since = step.since();
            step.state.put_binding(&BindingRecord { since, ..binding });
        }
    }
}

/// The bindings that a stored document has. Those for its author may be missing.
pub(crate) fn stored_bindings(state: &State<'_>, record: &DocumentRecord) -> Vec<BindingRecord> {
    record.document.bindings(record.key).filter_map(|it| state.binding(&it.grant)).collect()
}

/// Removes a document and its bindings.
pub(crate) fn remove(step: &mut ApplyContext, record: &DocumentRecord) {
    for binding in stored_bindings(&step.read(), record) {
        step.state.delete_binding(&binding.grant);
    }
    step.state.delete_access_document(record);
}
