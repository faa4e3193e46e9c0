//! Locate. The index of the API narrows the search, and the standard's rules for matching are applied to its results.

use conclave_core::limits::ATTRIBUTES_PER_OBJECT;
use conclave_proto::{rpc, v1};

use super::call::{Call, Outcome, id_item};
use crate::failure::{Failure, ResultReason};
use crate::limits::MAX_LOCATED;
use crate::model::attribute::Attribute;
use crate::model::attribute_table::{self, Access, POLICY_NAME, Shape, USAGE_MASK};
use crate::model::derived::{attributes_of, state_attribute};
use crate::wire::{Item, Tag, Value, Version};

/// The smallest and the largest page to ask for.
const PAGE: (usize, usize) = (16, 1_000);
/// A bit of the Storage Status Mask. No object is archived.
const ONLINE_STORAGE: i32 = 1;

pub(super) async fn locate(call: &mut Call<'_>) -> Outcome {
    *call.placeholder = None;
    let (payload, wanted) = (call.payload, Attribute::all_in(call.payload)?);
    if wanted.len() > ATTRIBUTES_PER_OBJECT {
        return Err(ResultReason::InvalidField
            .with(format!("a search can have at most {ATTRIBUTES_PER_OBJECT} attributes")));
    }
    if payload.find(Tag::ObjectGroupMember).is_some() {
        return Err(Failure::unsupported(Tag::ObjectGroupMember));
    }
    // libkmip sends the offset under version 1.0 too, and 0 for a maximum or a mask that it does not have.
    let mut to_skip = payload.optional(Tag::OffsetItems, Item::count)?.unwrap_or(0);
    let maximum = payload
        .optional(Tag::MaximumItems, Item::count)?
        .filter(|it| (1..=MAX_LOCATED).contains(it))
        .unwrap_or(MAX_LOCATED + 1);
    let mut has_more = payload
        .optional(Tag::StorageStatusMask, Item::integer)?
        .is_none_or(|it| it == 0 || it & ONLINE_STORAGE != 0);
    let mut request = v1::LocateObjectsRequest {
        attributes: wanted
            .iter()
            .filter(|it| is_indexed(it))
            .map(Attribute::to_stored)
            .collect::<Result<_, _>>()?,
        limit: (to_skip + maximum).clamp(PAGE.0, PAGE.1) as u32,
        ..Default::default()
    };
    let (client, mut found) = (call.at_home().await?, Vec::new());
    while has_more && found.len() < maximum {
        let page = client.call::<rpc::LocateObjects>(request.clone()).await?;
        let mut matching = page.objects.into_iter().filter(|it| matches(it, &wanted));
        to_skip -= matching.by_ref().take(to_skip).count();
        found.extend(matching.take(maximum - found.len()).map(|it| it.key_id));
        (has_more, request.cursor, request.limit) =
            (!page.next_cursor.is_empty(), page.next_cursor, PAGE.1 as u32);
    }
    if found.len() > MAX_LOCATED {
        return Err(ResultReason::ResponseTooLarge.with(format!(
            "more than {MAX_LOCATED} objects match; use Maximum Items and Offset Items"
        )));
    }
    if let [only] = &found[..] {
        *call.placeholder = Some(only.clone());
    }
    Ok(found.into_iter().map(id_item).collect())
}

/// Whether only an equal stored value matches.
fn is_indexed(wanted: &Attribute) -> bool {
    let Some(spec) = attribute_table::spec(&wanted.name) else { return false };
    match (&wanted.value.1, spec.shape) {
        (_, Shape::TypedText { text, .. }) => wanted.value.find(text).is_some(),
        (Value::Structure(_) | Value::DateTime(_), _) => false,
        _ => spec.access != Access::Derived && ![USAGE_MASK, POLICY_NAME].contains(&&*wanted.name),
    }
}

fn matches(object: &v1::StoredObject, wanted: &[Attribute]) -> bool {
    let mut present = attributes_of(object, Version::SUPPORTED[0]);
    // A client that found no active key would create a second one.
    if object.state() == v1::KeyState::Disabled {
        present.push(state_attribute(object.status(), v1::KeyState::Enabled));
    }
    wanted.iter().all(|Attribute { name, value, .. }| {
        present.iter().filter(|it| it.name == *name).any(|it| match (&it.value.1, &value.1) {
            (Value::Integer(has), Value::Integer(bits)) if name == USAGE_MASK => {
                has & bits == *bits
            }
            (Value::Structure(has), Value::Structure(fields)) => {
                fields.iter().all(|field| has.contains(field))
            }
            // Two dates under one name are a range.
            (Value::DateTime(at), Value::DateTime(_)) => {
                let dates = || {
                    wanted
                        .iter()
                        .filter(|it| it.name == *name)
                        .filter_map(|it| it.value.time().ok())
                };
                (dates().min()..=dates().max()).contains(&Some(*at))
            }
            (has, value) => has == value,
        })
    })
}
