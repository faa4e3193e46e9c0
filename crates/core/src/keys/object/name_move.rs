//! Moves a name between two objects in one log entry. A client that found no key under the name might create another one.

use super::attributes::{Attribute, NAME};
use super::names;
use super::replacement::{LinkedObject, linkable_key};
use crate::ids::KeyId;
use crate::keys::lifecycle::KeyAction;
use crate::keys::{self, model::KeyRecord};
use crate::machine::command::ObjectChange;
use crate::machine::outcome::KeyKindProblem;
use crate::machine::prelude::*;

/// Checks the move, gives `target` the name, and returns the change of the object that loses it.
pub(crate) fn prepare(
    step: &mut ApplyContext,
    who: &Authenticated,
    name: &str,
    from: KeyId,
    target: &mut KeyRecord,
) -> Result<LinkedObject, Refusal> {
    if from == target.id || target.object_status().is_some_and(|status| status.is_hidden) {
        return Err(Refusal::NotFound { what: ObjectKind::Key });
    }
    let before = linkable_key(step, who, from, target)?;
    keys::decide(&before, KeyAction::Update, step.now_ms)?;
    let other_holder = names::holder_except(&step.read(), target, name, Some(from));

    let mut after = before.clone();
    let (Some(source), Some(object)) = (&mut after.object, &mut target.object) else {
        return Err(Refusal::KeyKind { problem: KeyKindProblem::NoObject });
    };
    let is_moved = |attribute: &Attribute| attribute.as_name() == Some(name);
    let moved = source.attributes.iter().find(|attribute| is_moved(attribute)).cloned();
    let moved = moved.ok_or(Refusal::NotFound { what: ObjectKind::Attribute })?;

    let change = ObjectChange::RemoveName(name.to_owned(), moved.index);
    change.apply_to(source, step.now_ms)?;
    // An object can have one name under several indexes.
    source.attributes.retain(|attribute| !is_moved(attribute));
    names::remember_lost(source, vec![name.to_owned()]);

    // A stored duplicate has the name already.
    if !object.attributes.iter().any(is_moved) {
        if let Some(holder) = other_holder {
            return Err(Refusal::NameTaken { holder });
        }
        let index = lowest_free_index(&object.attributes);
        ObjectChange::AddAttribute(Attribute { index, ..moved }).apply_to(object, step.now_ms)?;
    }
    Ok(LinkedObject { before, after, change })
}

/// Clients modify a name without giving an index, which means index 0.
fn lowest_free_index(attributes: &[Attribute]) -> u32 {
    let is_free = |index: &u32| {
        attributes.iter().all(|attribute| attribute.name != NAME || attribute.index != *index)
    };
    (0..u32::MAX).find(is_free).unwrap_or_default()
}
