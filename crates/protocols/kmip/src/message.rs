//! Runs the batch of one request, and builds its response.

use conclave_core::audit::client_request::ClientRequestId;
use conclave_front::InProcessClient;

use crate::failure::{Failure, ResultReason};
use crate::limits::{MAX_BATCH_ITEMS, MAX_REQUEST_BYTES, MAX_RESPONSE_BYTES};
use crate::operations::{
    self, Call, Operation, Outcome, ResponseLimit, read_version, version_item,
};
use crate::wire::{HEADER_LEN, Item, Tag, Value, Version};

/// Values of the Batch Error Continuation Option. The default is to stop.
const CONTINUE: u32 = 1;
const UNDO: u32 = 3;

/// Where a request has its version, if the fields are in the standard's order.
const VERSION_BYTES: std::ops::Range<usize> = 16..56;

/// An encoded response.
pub struct Response {
    /// The message. Write it at once: some clients fail if it takes two TLS records.
    pub bytes: Vec<u8>,
    /// The first failure other than a missing object, for the node's log. Many appliances hide the result message.
    pub problem: Option<String>,
    /// Whether to close the connection afterwards, so that the client tries another node.
    pub is_node_unavailable: bool,
}

impl Response {
    /// Returns the response to a request that cannot be run. `start` is as much of it as was read.
    pub fn refusal(start: &[u8], failure: &Failure, now_s: i64) -> Self {
        let version =
            start.get(VERSION_BYTES).and_then(|it| read_version(&Item::decode(it).ok()?).ok());
        let result = result_item(None, Err(failure.clone()));
        Self {
            bytes: message(version.unwrap_or(Version(1, 0)), now_s, vec![result]).encode(),
            problem: Some(failure.to_string()),
            is_node_unavailable: false,
        }
    }
}

/// Returns the length of the request that starts with `header`.
///
/// # Errors
/// This is no KMIP request, or it is too large. The connection must then be closed.
pub fn request_len(header: [u8; HEADER_LEN]) -> Result<usize, Failure> {
    let problem = match Item::header(header) {
        (Tag::RequestMessage, 1, len) if len <= MAX_REQUEST_BYTES - HEADER_LEN => {
            return Ok(HEADER_LEN + len);
        }
        (Tag::RequestMessage, 1, len) => {
            format!("the request has more than {len} bytes; the limit is {MAX_REQUEST_BYTES}")
        }
        _ => "this is not a KMIP request in TTLV; HTTP, JSON and XML are not supported".to_owned(),
    };
    Err(ResultReason::InvalidMessage.with(problem))
}

/// Responds to a request. Each operation gets a client of its own, and so is one request for quotas and the audit log.
pub async fn respond(
    request: &[u8],
    now_s: i64,
    new_client: &(dyn Fn() -> InProcessClient + Sync),
) -> Response {
    let decoded = Item::decode(request);
    match decoded.as_ref().map_err(|error| Failure::from(*error)).and_then(Batch::of) {
        Ok(batch) => batch.run(now_s, new_client).await,
        Err(failure) => Response::refusal(
            request,
            &Failure { reason: ResultReason::InvalidMessage, ..failure },
            now_s,
        ),
    }
}

struct Batch<'a> {
    version: Version,
    /// The items, each with the number of its operation.
    items: Vec<(u32, &'a Item)>,
    on_error: Option<u32>,
    max_bytes: usize,
    correlation: Option<&'a str>,
}

impl<'a> Batch<'a> {
    fn of(request: &'a Item) -> Result<Self, Failure> {
        let header = request.field(Tag::RequestHeader)?;
        let with_operation =
            |item: &'a Item| Ok((item.field(Tag::Operation)?.enumeration()?, item));
        let items =
            request.all(Tag::BatchItem).map(with_operation).collect::<Result<Vec<_>, Failure>>()?;
        let (count, found) = (header.field(Tag::BatchCount)?.count()?, items.len());
        if count != found || !(1..=MAX_BATCH_ITEMS).contains(&count) {
            let problem = format!(
                "BatchCount is {count}, and the batch has {found} items; allowed: 1 to {MAX_BATCH_ITEMS}"
            );
            return Err(ResultReason::InvalidMessage.with(problem));
        }
        let max_bytes =
            header.optional(Tag::MaximumResponseSize, Item::count)?.filter(|it| *it > 0);
        Ok(Self {
            version: read_version(header.field(Tag::ProtocolVersion)?)?,
            items,
            on_error: header.optional(Tag::BatchErrorContinuationOption, Item::enumeration)?,
            max_bytes: max_bytes.map_or(MAX_RESPONSE_BYTES, |it| it.min(MAX_RESPONSE_BYTES)),
            correlation: header.optional(Tag::ClientCorrelationValue, Item::text)?,
        })
    }

    async fn run(&self, now_s: i64, new_client: &(dyn Fn() -> InProcessClient + Sync)) -> Response {
        let (mut results, mut problem, mut placeholder) = (Vec::new(), None, None);
        let mut size = message(self.version, now_s, Vec::new()).encoded_len();
        let mut fatal: Option<Failure> = None;
        for &(operation, item) in &self.items {
            let outcome = match &fatal {
                Some(failure) => Err(failure.clone()),
                None => {
                    let used_bytes = size + result_item(Some(item), Ok(Vec::new())).encoded_len();
                    let limit = ResponseLimit { max_bytes: self.max_bytes, used_bytes };
                    self.run_item(operation, item, &mut placeholder, limit, new_client()).await
                }
            };
            let failure = outcome.as_ref().err().cloned();
            let result = result_item(Some(item), outcome);
            size += result.encoded_len();
            results.push(result);
            let Some(Failure { reason, ref message, .. }) = failure else { continue };
            if reason != ResultReason::ItemNotFound {
                problem
                    .get_or_insert_with(|| format!("{}: {message}", operations::name(operation)));
            }
            // Without a leader, each further item would be held again.
            if matches!(
                reason,
                ResultReason::GeneralFailure | ResultReason::AuthenticationNotSuccessful
            ) {
                fatal = failure;
            }
            if self.on_error != Some(CONTINUE) {
                break;
            }
        }
        let is_node_unavailable = fatal.is_some_and(|it| it.is_node_unavailable());
        Response {
            bytes: message(self.version, now_s, results).encode(),
            problem,
            is_node_unavailable,
        }
    }

    /// Runs one operation, and records its refusal.
    async fn run_item(
        &self,
        operation: u32,
        item: &Item,
        placeholder: &mut Option<String>,
        limit: ResponseLimit,
        client: InProcessClient,
    ) -> Outcome {
        client.set_operation(Operation::at(operation));
        if let Some(id) = self.correlation {
            client.set_request_id(ClientRequestId::parse(id.as_bytes()));
        }

        let empty = Item::structure(Tag::RequestPayload, []);
        let mut call = Call {
            client: client.with_errors(Failure::from),
            version: self.version,
            payload: item.find(Tag::RequestPayload).unwrap_or(&empty),
            placeholder,
            limit,
        };
        let outcome = match self.check_options() {
            Ok(()) => operations::run(operation, &mut call).await,
            Err(failure) => Err(failure),
        };
        let outcome = outcome.and_then(|fields| limit.check(0, &fields).map(|()| fields));

        if let Err(failure) = &outcome {
            call.client.record_refusal(failure.cause).await;
        }
        outcome
    }

    fn check_options(&self) -> Result<(), Failure> {
        if self.on_error == Some(UNDO) && self.items.len() > 1 {
            return Err(Failure::unsupported("the batch option Undo"));
        }
        let is_critical =
            |it: &Item| it.optional(Tag::CriticalityIndicator, Item::boolean) == Ok(Some(true));
        if self.items.iter().any(|(_, item)| item.all(Tag::MessageExtension).any(is_critical)) {
            return Err(Failure::unsupported("a critical message extension"));
        }
        Ok(())
    }
}

fn result_item(request: Option<&Item>, outcome: Outcome) -> Item {
    let echoed =
        [Tag::Operation, Tag::UniqueBatchItemId].into_iter().filter_map(|tag| request?.find(tag));
    let mut fields: Vec<Item> = echoed.cloned().collect();
    fields.push(Item(Tag::ResultStatus, Value::Enumeration(outcome.is_err().into())));
    match outcome {
        Ok(payload) => fields.push(Item::structure(Tag::ResponsePayload, payload)),
        Err(Failure { reason, message, .. }) => {
            fields.extend([
                Item(Tag::ResultReason, Value::Enumeration(reason as u32)),
                Item(Tag::ResultMessage, Value::Text(message)),
            ]);
        }
    }
    Item::structure(Tag::BatchItem, fields)
}

fn message(version: Version, now_s: i64, mut results: Vec<Item>) -> Item {
    let count = Item(Tag::BatchCount, Value::Integer(results.len() as i32));
    results.insert(
        0,
        Item::structure(
            Tag::ResponseHeader,
            [version_item(version), Item(Tag::TimeStamp, Value::DateTime(now_s)), count],
        ),
    );
    Item::structure(Tag::ResponseMessage, results)
}
