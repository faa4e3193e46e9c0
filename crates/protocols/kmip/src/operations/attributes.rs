//! The five operations on attributes.

use conclave_core::access::roles::Action;
use conclave_formats::Reason;
use conclave_proto::v1::StoredObject;
use conclave_proto::v1::update_object_request::Change;

use super::call::{Call, Outcome, id_item, timestamp, update};
use crate::failure::{Failure, ResultReason};
use crate::model::attribute::{Attribute, settable};
use crate::model::attribute_table::{
    ACTIVATION_DATE, Access, LINK, POLICY_NAME, REVOCATION_REASON,
};
use crate::model::derived::attributes_of;
use crate::wire::{Item, Tag, Value};

/// PyKMIP cannot parse a response with one of these, so a client gets them only by naming them.
const ONLY_BY_NAME: [&str; 2] = [LINK, REVOCATION_REASON];

/// How often an addition is repeated because a concurrent one has taken its index.
const RETRIES: usize = 8;

pub(super) async fn get(call: &Call<'_>) -> Outcome {
    let names =
        call.payload.all(Tag::AttributeName).map(Item::text).collect::<Result<Vec<_>, _>>()?;
    let object = call.object(Action::GetKey).await?;
    let mut all = attributes_of(&object, call.version);
    let position = |it: &Attribute| names.iter().position(|name| *name == it.name);
    all.retain(|it| {
        if names.is_empty() { !ONLY_BY_NAME.contains(&&*it.name) } else { position(it).is_some() }
    });
    all.sort_by_cached_key(position);
    Ok([id_item(object.key_id)]
        .into_iter()
        .chain(all.into_iter().map(|it| it.into_item(call.version)))
        .collect())
}

pub(super) async fn list(call: &Call<'_>) -> Outcome {
    let object = call.object(Action::GetKey).await?;
    let names: std::collections::BTreeSet<_> =
        attributes_of(&object, call.version).into_iter().map(|it| it.name).collect();
    Ok([id_item(object.key_id)]
        .into_iter()
        .chain(names.into_iter().map(|it| Item(Tag::AttributeName, Value::Text(it))))
        .collect())
}

pub(super) async fn add(call: &Call<'_>) -> Outcome {
    for _ in 0..RETRIES {
        match try_add(call).await {
            Err(failure) if failure.cause == Reason::AlreadyExists => {}
            outcome => return outcome,
        }
    }
    try_add(call).await
}

async fn try_add(call: &Call<'_>) -> Outcome {
    let mut new = Attribute::read(call.payload.field(Tag::Attribute)?)?;
    let object = call.object(Action::UpdateKey).await?;
    if new.name == ACTIVATION_DATE {
        return activate_at(call, object, new).await;
    }
    new.index = object
        .attributes
        .iter()
        .filter(|it| it.name == new.name)
        .map(|it| it.index.saturating_add(1))
        .max();
    if changeable(&new.name)? == Access::Single && new.index.is_some() {
        return Err(ResultReason::IllegalOperation
            .with(format!("the object already has {}; modify it", new.name)));
    }
    apply(call, object, Change::AddAttribute(new.to_stored()?), new).await
}

pub(super) async fn modify(call: &Call<'_>) -> Outcome {
    let new = Attribute::read(call.payload.field(Tag::Attribute)?)?;
    let object = call.object(Action::UpdateKey).await?;
    if new.name == ACTIVATION_DATE {
        return activate_at(call, object, new).await;
    }
    changeable(&new.name)?;
    let stored = new.to_stored()?;
    let change = match object.attributes.iter().any(|it| it.name == new.name) {
        true => Change::ModifyAttribute(stored),
        // Its default is not stored.
        false if new.name == POLICY_NAME && stored.index == 0 => Change::AddAttribute(stored),
        false => {
            return Err(
                ResultReason::InvalidField.with("the object does not have this attribute; add it")
            );
        }
    };
    apply(call, object, change, new).await
}

pub(super) async fn delete(call: &Call<'_>) -> Outcome {
    let name = call.payload.field(Tag::AttributeName)?.text()?;
    let index = call.payload.optional(Tag::AttributeIndex, Item::count)?.map(|it| it as u32);
    let object = call.object(Action::UpdateKey).await?;
    changeable(name)?;
    let stored =
        object.attributes.iter().find(|it| it.name == name && it.index == index.unwrap_or(0));
    let (stored, old) =
        stored.and_then(|it| Some((it.clone(), Attribute::from_stored(it)?))).ok_or_else(|| {
            ResultReason::ItemNotFound.with("the object does not have this attribute")
        })?;
    apply(call, object, Change::DeleteAttribute(stored), Attribute { index, ..old }).await
}

fn changeable(name: &str) -> Result<Access, Failure> {
    match settable(name)?.access {
        Access::Fixed => {
            Err(ResultReason::PermissionDenied
                .with(format!("{name} can be set only on a new object")))
        }
        access => Ok(access),
    }
}

async fn activate_at(call: &Call<'_>, object: StoredObject, date: Attribute) -> Outcome {
    apply(call, object, Change::ActivateAt(timestamp(date.value.time()?)), date).await
}

async fn apply(
    call: &Call<'_>,
    object: StoredObject,
    change: Change,
    echoed: Attribute,
) -> Outcome {
    let echoed = echoed.into_item(call.version);
    call.limit.check(1, std::slice::from_ref(&echoed))?;

    Ok(vec![update(&call.client, object.key_id, change).await?, echoed])
}
