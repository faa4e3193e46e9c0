//! Tells the grants that add rights from those that only narrow them.

use crate::access::Authenticated;
use crate::access::document_change::DocumentChange;
use crate::machine::command::{BindRole, PutAccessDocument};
use crate::machine::context::ApplyContext;
use crate::mutants::Mutant;

/// Whether the binding is new, lasts longer than the one that it replaces, or permits more.
pub(super) fn widens_binding(step: &ApplyContext, bind: &BindRole) -> bool {
    let Some(former) = step.read().binding(&bind.grant) else { return true };
    !bind.is_within(&former) && !Mutant::OneWidensBindings.active()
}

/// Whether the document allows anything that the one which it replaces did not.
pub(super) fn widens_document(
    step: &ApplyContext,
    who: &Authenticated,
    put: &PutAccessDocument,
) -> bool {
    step.key.as_ref().is_some_and(|key| {
        DocumentChange::check(step, who, key, &put.document).is_ok_and(|change| change.widens)
    })
}
