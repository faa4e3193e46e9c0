//! Get.

use conclave_proto::{rpc, v1};

use super::call::{Call, Outcome, id_item};
use crate::model::content;
use crate::wire::{Item, Tag};

pub(super) async fn get(call: &Call<'_>) -> Outcome {
    content::refuse_wrapping_and_compression(call.payload)?;
    let (id, format) = (call.id()?, call.payload.optional(Tag::KeyFormatType, Item::enumeration)?);
    let exported =
        call.client.call::<rpc::ExportObject>(v1::ExportObjectRequest { key: id.clone() }).await?;
    let (kind, object) = content::write(exported, format)?;
    Ok(vec![kind.item(), id_item(id), object])
}
