//! KMIP's ReKey: a new object takes over the names, dates and approval policy of an existing one, and the two are linked.
//!
//! All of that happens in the log entry that creates the new object, so a search by name always finds exactly one of the two.

pub use super::Replacement;
use super::attributes::{self, Attribute, AttributeValue, NAME};
use super::dates::{LAST_DATE_MS, ObjectDates};
use super::{ObjectRecord, ObjectStatus};
use crate::access::{self, Resource};
use crate::approvals::roster::check_satisfiable;
use crate::approvals::{PolicyInForce, policy_fact};
use crate::ids::KeyId;
use crate::keys::lifecycle::{KeyAction, KeyState};
use crate::keys::{self, model::KeyRecord};
use crate::machine::command::{Command, ObjectChange, UpdateObject};
use crate::machine::outcome::KeyKindProblem;
use crate::machine::parts;
use crate::machine::prelude::*;
use crate::state::State;

const LINK: &str = "Link";
/// The `format` of the link from an object to the one that replaces it.
pub const TO_REPLACEMENT: u32 = 0x106;
/// The `format` of the link from an object to the one that it replaces.
pub const TO_REPLACED: u32 = 0x107;

/// The change of a command's second object, checked but not yet written.
pub(crate) struct LinkedObject {
    pub(crate) before: KeyRecord,
    pub(super) after: KeyRecord,
    pub(super) change: ObjectChange,
}

impl Replacement {
    /// Checks the replacement, and gives `new` what it takes over.
    pub(crate) fn prepare(
        &self,
        step: &mut ApplyContext,
        who: &Authenticated,
        new: &mut KeyRecord,
    ) -> Result<LinkedObject, Refusal> {
        let before = self.replaceable_key(step, who, new)?;
        inherit_policy(step, &before, new)?;

        let mut after = before.clone();
        let (Some(old), Some(successor)) = (&mut after.object, &mut new.object) else {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::NoObject });
        };

        self.inherit_dates(&old.status, &mut successor.status, step.now_ms)?;
        move_names(old, successor)?;
        set_link(successor, TO_REPLACED, before.object_identifier())?;
        let link = set_link(old, TO_REPLACEMENT, new.id.to_string())?;
        old.status.attribute_changes = old.status.attribute_changes.saturating_add(1);

        Ok(LinkedObject { before, after, change: ObjectChange::AddAttribute(link) })
    }

    fn replaceable_key(
        &self,
        step: &mut ApplyContext,
        who: &Authenticated,
        new: &KeyRecord,
    ) -> Result<KeyRecord, Refusal> {
        let key = linkable_key(step, who, self.key, new)?;

        // An operator has stopped the use of this name, which a new key must not resume.
        if key.state == KeyState::Disabled {
            let allowed = key.allowed(step.now_ms);
            return Err(Refusal::KeyState { state: key.state, action: KeyAction::Rotate, allowed });
        }
        if is_replaced(&step.read(), &key) {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::ObjectReplaced });
        }
        if new.origin().exportable && !key.origin().exportable {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::ReplacementExportable });
        }
        Ok(key)
    }

    /// Fills in the dates that the new object does not bring itself.
    fn inherit_dates(
        &self,
        old: &ObjectStatus,
        new: &mut ObjectStatus,
        now_ms: u64,
    ) -> Result<(), Refusal> {
        let activation_ms = self.offset_ms.map(|offset_ms| now_ms.saturating_add(offset_ms));
        // Clients see whole seconds, in which the distances must come out the same.
        let shift = |date_ms: u64| match old.active_from_ms.zip(activation_ms) {
            Some((was_ms, is_ms)) => date_ms
                .saturating_add(is_ms - is_ms % 1_000)
                .saturating_sub(was_ms - was_ms % 1_000)
                .min(LAST_DATE_MS),
            None => date_ms,
        };

        let own = new.dates();
        let copied = old.dates();
        let dates = ObjectDates {
            process_from_ms: own.process_from_ms.or(copied.process_from_ms.map(shift)),
            protect_until_ms: own.protect_until_ms.or(copied.protect_until_ms.map(shift)),
            active_until_ms: own.active_until_ms.or(copied.active_until_ms.map(shift)),
        };

        // The name would lead to a key that never encrypts.
        let start_ms = new.active_from_ms.or(activation_ms).or(old.active_from_ms);
        let inherits_end_by = |at_ms: u64| dates.has_ended(at_ms) && !own.has_ended(at_ms);
        if inherits_end_by(now_ms) {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::ObjectEnded });
        }
        if start_ms.is_some_and(inherits_end_by) {
            return Err(Refusal::KeyKind { problem: KeyKindProblem::ReplacementEnded });
        }

        // Copied dates need no order among themselves, since a deactivation may have cut the others short.
        if new.active_from_ms.is_none() {
            own.check_order(start_ms)?;
        }
        if own.first_end_ms().is_some() {
            dates.check_ends()?;
        }

        new.active_from_ms = start_ms;
        new.dates = dates.if_any();
        Ok(())
    }
}

impl LinkedObject {
    /// Writes the object with an audit record of its own, which a search for that key finds.
    pub(crate) fn write(self, step: &mut ApplyContext, whole: CommandName) {
        let Self { before, after, change } = self;
        let part = Command::UpdateObject(UpdateObject { key: before.id, change });

        let facts_of_whole = std::mem::take(&mut step.result_facts);
        keys::changed(step, &before, after, part.name());
        parts::audit(step, whole, &part, None);
        step.result_facts = facts_of_whole;
    }
}

impl ObjectRecord {
    /// Returns the identifier in the object's link of this type.
    pub fn link(&self, format: u32) -> Option<String> {
        let link = self.attributes.iter().find(|attribute| is_link(attribute, format))?;
        Some(link.value.to_string())
    }
}

/// Whether `key` is an object that links to a visible replacement in its key ring.
pub fn is_replaced(state: &State<'_>, key: &KeyRecord) -> bool {
    let link = key.object.as_ref().and_then(|object| object.link(TO_REPLACEMENT));
    link.and_then(|id| super::earlier_id::find(state, key.ring, &id))
        .and_then(|id| state.key(id))
        .is_some_and(|successor| successor.ring == key.ring && !is_hidden(&successor))
}

/// Returns a visible key of the key ring of `new`, if the caller may change it.
pub(super) fn linkable_key(
    step: &mut ApplyContext,
    who: &Authenticated,
    id: KeyId,
    new: &KeyRecord,
) -> Result<KeyRecord, Refusal> {
    let found = step.settle(id).filter(|key| key.ring == new.ring && !is_hidden(key));
    let key = found.ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
    let on = Resource::of_key(&key);
    access::authorize(&step.read(), who, Action::UpdateKey, on, step.time.rights_ms())?;
    Ok(key)
}

fn is_hidden(key: &KeyRecord) -> bool {
    key.object_status().is_some_and(|status| status.is_hidden)
}

fn is_link(attribute: &Attribute, format: u32) -> bool {
    attribute.name == LINK && attribute.format == format
}

/// Gives `new` the approval policy of `old`, so that a client cannot shed it by rotating.
fn inherit_policy(
    step: &mut ApplyContext,
    old: &KeyRecord,
    new: &mut KeyRecord,
) -> Result<(), Refusal> {
    let Some(policy) = old.approvals.as_ref().filter(|_| old.approvals != new.approvals) else {
        return Ok(());
    };

    // Approvers whose role is bound to the old key alone could not act on the new one.
    let ring = Scope::Ring(new.instance, new.ring);
    check_satisfiable(step, &PolicyInForce::of(ring, policy.clone()))?;

    step.record_result("scope", &Scope::Key(new.id));
    step.record_result(policy_fact::POLICY, &policy_fact::format(Some(policy)));
    new.approvals = Some(policy.clone());
    Ok(())
}

/// The names keep their indexes, by which clients modify them. Further names of the new object follow.
fn move_names(old: &mut ObjectRecord, new: &mut ObjectRecord) -> Result<(), Refusal> {
    let moved = take(old, |attribute| attribute.name == NAME)?;
    let mut further = take(new, |attribute| attribute.name == NAME)?;
    further.retain(|name| moved.iter().all(|other| other.value != name.value));

    new.attributes.extend(moved);
    for name in further {
        let index = free_index(new, NAME);
        new.attributes.push(Attribute { index, ..name });
    }
    Ok(())
}

/// Gives the object its only link of this type, and returns the link.
pub(super) fn set_link(
    object: &mut ObjectRecord,
    format: u32,
    target: String,
) -> Result<Attribute, Refusal> {
    take(object, |attribute| is_link(attribute, format))?;

    let link = Attribute {
        name: LINK.to_owned(),
        index: free_index(object, LINK),
        value: AttributeValue::Text(target),
        format,
        is_fixed: false,
    };
    object.attributes.push(link.clone());
    attributes::check(&object.attributes).map(|()| link)
}

/// Removes and returns the selected attributes, none of which may be fixed.
fn take(
    object: &mut ObjectRecord,
    selects: impl Fn(&Attribute) -> bool,
) -> Result<Vec<Attribute>, Refusal> {
    let (taken, kept): (Vec<_>, _) = object.attributes.drain(..).partition(selects);
    object.attributes = kept;

    if taken.iter().any(|attribute| attribute.is_fixed) {
        return Err(Refusal::KeyKind { problem: KeyKindProblem::FixedAttribute });
    }
    Ok(taken)
}

fn free_index(object: &ObjectRecord, name: &str) -> u32 {
    let values = object.attributes.iter().filter(|attribute| attribute.name == name);
    values.map(|attribute| attribute.index.saturating_add(1)).max().unwrap_or(0)
}
