//! What the handlers of all operations share.

use conclave_core::access::front_end_calls::LookupPurpose;
use conclave_core::access::roles::Action;
use conclave_front::InProcessClient;
use conclave_proto::v1::update_object_request::Change;
use conclave_proto::{rpc, v1};
use prost_types::Timestamp;

use crate::failure::{Failure, ResultReason};
use crate::wire::{HEADER_LEN, Item, Tag, Value, Version};

pub(crate) type Client = InProcessClient<Failure>;

/// The fields of a response's payload.
pub(crate) type Outcome = Result<Vec<Item>, Failure>;

/// One item of a batch.
pub(crate) struct Call<'a> {
    pub(crate) client: Client,
    pub(crate) version: Version,
    pub(crate) payload: &'a Item,
    /// The object of the later items that name none. An operation that sets it first clears it, so that after its failure
    /// they do not act on an earlier object.
    pub(crate) placeholder: &'a mut Option<String>,
    pub(crate) limit: ResponseLimit,
}

/// The room for a payload in the response. An operation checks it before it changes anything, because a client that gets
/// Response Too Large assumes that nothing has happened.
#[derive(Clone, Copy)]
pub(crate) struct ResponseLimit {
    pub(crate) max_bytes: usize,
    /// The size of the response without this payload.
    pub(crate) used_bytes: usize,
}

impl ResponseLimit {
    /// Checks that a payload with `ids` unique identifiers and these other fields fits.
    pub(crate) fn check(self, ids: usize, fields: &[Item]) -> Result<(), Failure> {
        const ID_BYTES: usize = HEADER_LEN + uuid::fmt::Hyphenated::LENGTH.next_multiple_of(8);

        let payload_bytes = ids * ID_BYTES + fields.iter().map(Item::encoded_len).sum::<usize>();
        if self.used_bytes + payload_bytes > self.max_bytes {
            return Err(ResultReason::ResponseTooLarge
                .with(format!("the limit is {} bytes", self.max_bytes)));
        }
        Ok(())
    }
}

impl Call<'_> {
    /// Returns the ID of the operation's object. An alias is none, because it can move to other bytes.
    pub(super) fn id(&self) -> Result<String, Failure> {
        match self
            .payload
            .optional(Tag::UniqueIdentifier, Item::text)?
            .or(self.placeholder.as_deref())
        {
            Some(id) if uuid::Uuid::try_parse(id).is_ok() => Ok(id.to_owned()),
            Some(_) => Err(Failure::no_object()),
            None => Err(ResultReason::ItemNotFound
                .with("there is no unique identifier, and the ID placeholder is empty")),
        }
    }

    /// Reads the object for an operation that needs `action`.
    pub(super) async fn object(&self, action: Action) -> Result<v1::StoredObject, Failure> {
        let key = self.client.look_up_key(LookupPurpose::required([action]), &self.id()?).await?;
        key.and_then(|it| it.object).filter(|it| !it.hidden).ok_or_else(Failure::no_object)
    }

    /// Returns a client in the instance of the caller's home ring.
    pub(super) async fn at_home(&self) -> Result<Client, Failure> {
        let caller = self.client.caller().await?;
        match caller.home_instance_id.parse() {
            Ok(instance) if !caller.home_instance_id.is_empty() => {
                Ok(self.client.clone().in_instance(instance))
            }
            _ => Err(ResultReason::PermissionDenied.with(format!(
                "{} has no home ring; see conclave kmip enroll --help",
                caller.principal
            ))),
        }
    }
}

/// Changes an object, and returns the field with its ID.
pub(super) async fn update(client: &Client, key: String, change: Change) -> Result<Item, Failure> {
    let request = v1::UpdateObjectRequest { request_id: String::new(), key, change: Some(change) };
    Ok(id_item(client.change::<rpc::UpdateObject>(request).await?.key_id))
}

pub(super) fn id_item(id: String) -> Item {
    Item(Tag::UniqueIdentifier, Value::Text(id))
}

/// Converts a date. Clients use dates before 1970 for "long ago".
pub(super) fn timestamp(seconds: i64) -> Timestamp {
    Timestamp { seconds: seconds.max(0), nanos: 0 }
}
