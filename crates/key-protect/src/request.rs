//! Parses Key Protect requests: path, query, headers and JSON body.

use crate::caller::KeyProtectCaller;
use crate::error::RestError;
use crate::{INSTANCE, KeyProtect};
use conclave_core::ports::platform::Clock;
use conclave_proto::{Services, rpc, v1};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method};
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::sync::Arc;
use tonic::codegen::Bytes;

/// The maximum page size, the same as in Key Protect.
pub(crate) const MAX_PAGE_SIZE: usize = 5_000;
/// Maximum number of JSON values in a body. A parsed value can take a hundred times its size in memory.
const MAX_JSON_VALUES: usize = 1_000;

/// A parsed Key Protect request, with the means to make API calls as its sender.
pub(crate) struct RestRequest {
    pub(crate) method: Method,
    /// The path segments, without the `/api/v2` prefix.
    pub(crate) path: Vec<String>,
    query: BTreeMap<String, String>,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// Makes Conclave API calls with the request's credentials.
    pub(crate) caller: KeyProtectCaller,
    pub(crate) clock: Arc<dyn Clock>,
}

/// Collects the requested page (`offset`, `limit`) of a list as its items are added.
pub(crate) struct PageCollector<T> {
    offset: usize,
    limit: usize,
    /// Whether the client requested the total number of items (`totalCount`).
    counts: bool,
    seen: usize,
    pub(crate) items: Vec<T>,
}

impl<T> PageCollector<T> {
    /// Counts the next item of the list, and keeps it if it falls within the page.
    pub(crate) fn add(&mut self, item: T) {
        if self.seen >= self.offset && self.items.len() < self.limit {
            self.items.push(item);
        }
        self.seen += 1;
    }

    pub(crate) fn of(mut self, items: impl IntoIterator<Item = T>) -> PageCollector<T> {
        items.into_iter().for_each(|item| self.add(item));
        self
    }

    /// Whether iteration can stop: the page is full and no total count was requested.
    pub(crate) fn is_full(&self) -> bool {
        !self.counts && self.items.len() >= self.limit
    }

    pub(crate) fn total(&self) -> Option<usize> {
        self.counts.then_some(self.seen)
    }
}

impl RestRequest {
    pub(crate) fn read(front: KeyProtect<Services>, parts: Parts, body: Bytes) -> RestRequest {
        let KeyProtect { services, clock, entropy } = front;
        let Parts { method, uri, headers, extensions, .. } = parts;
        let path = uri.path().strip_prefix("/api/v2").unwrap_or(uri.path());
        let path = path.split('/').filter(|part| !part.is_empty()).map(decoded).collect();
        let query = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        // Treat a query parameter with an empty value as absent.
        let query = query.into_owned().filter(|(_, value)| !value.is_empty()).collect();
        let mut as_caller = HeaderMap::new();
        let reason = conclave_formats::approval_reason::HEADER;
        for (name, here) in [
            ("authorization", "authorization"),
            ("x-conclave-instance", INSTANCE),
            (reason, reason),
        ] {
            if let Some(value) = headers.get(here) {
                as_caller.insert(name, value.clone());
            }
        }
        let caller = conclave_proto::InProcessClient::new(services, as_caller, extensions);
        let caller = KeyProtectCaller { caller, entropy };
        RestRequest { method, path, query, headers, body, caller, clock }
    }

    /// Fetches a key by id or alias, with the request's credentials.
    pub(crate) async fn key(&self, key: &str) -> Result<v1::Key, RestError> {
        let request = v1::GetKeyRequest { key: key.to_owned() };
        Ok(self.caller.call::<rpc::GetKey>(request).await?.key.unwrap_or_default())
    }

    /// Returns an empty page configured from the query. `default` is the page size if `limit` is absent.
    pub(crate) fn page<T>(&self, default: usize) -> Result<PageCollector<T>, RestError> {
        Ok(PageCollector {
            offset: self.number("offset", 0, usize::MAX)?,
            limit: self.number("limit", default, MAX_PAGE_SIZE)?,
            counts: self.is_set("totalCount")?,
            seen: 0,
            items: Vec::new(),
        })
    }

    pub(crate) fn query(&self, name: &str) -> Option<&str> {
        self.query.get(name).map(String::as_str)
    }

    /// Parses a boolean query parameter; `false` if it is absent.
    pub(crate) fn is_set(&self, name: &str) -> Result<bool, RestError> {
        match self.query(name) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(_) => Err(RestError::query(name, "true or false is needed")),
        }
    }

    /// Parses a numeric query parameter of at most `most`; `default` if it is absent.
    pub(crate) fn number(
        &self,
        name: &str,
        default: usize,
        most: usize,
    ) -> Result<usize, RestError> {
        let Some(given) = self.query(name) else { return Ok(default) };
        let given = given.parse().ok().filter(|number| *number <= most);
        given.ok_or_else(|| RestError::query(name, &format!("a number up to {most} is needed")))
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// Returns the key ring named in the `x-kms-key-ring` header, if any.
    pub(crate) fn ring(&self) -> Option<&str> {
        self.header("x-kms-key-ring")
    }

    /// Parses the body as a JSON object. An empty body or `null` counts as an empty object.
    pub(crate) fn object(&self) -> Result<JsonObject, RestError> {
        if self.body.is_empty() {
            return Ok(JsonObject(Map::new()));
        }
        let values = self.body.iter().filter(|byte| matches!(byte, b'{' | b'[' | b','));
        if values.count() > MAX_JSON_VALUES {
            let message = format!("the body must have at most {MAX_JSON_VALUES} values");
            return Err(RestError::bad("BAD_BODY_ERR", &message));
        }
        match serde_json::from_slice(&self.body) {
            Ok(Value::Null) => Ok(JsonObject(Map::new())),
            Ok(Value::Object(object)) => Ok(JsonObject(object)),
            // Do not pass on the parser's error: it could echo parts of the body.
            _ => Err(RestError::bad("BAD_BODY_ERR", "the body must be a JSON object")),
        }
    }

    /// Returns the single resource of the collection in the body; fails unless there is exactly one.
    pub(crate) fn resource(&self) -> Result<JsonObject, RestError> {
        let mut all = self.resources()?;
        match (all.pop(), all.is_empty()) {
            (Some(one), true) => Ok(one),
            (None, _) => Err(RestError::bad("BAD_BODY_ERR", "one resource is needed")),
            (Some(_), false) => {
                let message = "Only creation of one key per request is supported";
                Err(RestError::bad("BAD_BODY_ERR", message))
            }
        }
    }

    /// All resources of a collection in the body.
    pub(crate) fn resources(&self) -> Result<Vec<JsonObject>, RestError> {
        let body = self.object()?;
        let resources = match body.get("resources") {
            Some(Value::Array(resources)) => resources.clone(),
            _ => Vec::new(),
        };
        let total = body.get("metadata").and_then(|it| it.get("collectionTotal"));
        if total.and_then(Value::as_u64).is_some_and(|total| total != resources.len() as u64) {
            let message = "collectionTotal is not the number of resources";
            return Err(RestError::bad("COLLECTION_TOTAL_MISMATCH_ERR", message));
        }
        let objects = resources.into_iter().map(|resource| match resource {
            Value::Object(resource) => Ok(JsonObject(resource)),
            _ => Err(RestError::bad("BAD_BODY_ERR", "a resource must be an object")),
        });
        objects.collect()
    }
}

/// A JSON object with case-insensitive field lookup, because clients differ in how they capitalize names.
pub(crate) struct JsonObject(pub(crate) Map<String, Value>);

impl JsonObject {
    pub(crate) fn get(&self, name: &str) -> Option<&Value> {
        let found = self.0.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value).filter(|value| !value.is_null())
    }

    pub(crate) fn text(&self, name: &str) -> Result<Option<&str>, RestError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        value.as_str().map(Some).ok_or_else(|| RestError::field(name, "a text is needed"))
    }

    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>, RestError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        value.as_bool().map(Some).ok_or_else(|| RestError::field(name, "true or false is needed"))
    }

    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, RestError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        value.as_u64().map(Some).ok_or_else(|| RestError::field(name, "a whole number is needed"))
    }

    pub(crate) fn texts(&self, name: &str) -> Result<Vec<String>, RestError> {
        let wrong = || RestError::field(name, "a list of texts is needed");
        match self.get(name) {
            None => Ok(Vec::new()),
            Some(Value::Array(all)) => {
                all.iter().map(|it| it.as_str().map(str::to_owned).ok_or_else(wrong)).collect()
            }
            Some(_) => Err(wrong()),
        }
    }

    pub(crate) fn object(&self, name: &str) -> Result<Option<JsonObject>, RestError> {
        match self.get(name) {
            None => Ok(None),
            Some(Value::Object(object)) => Ok(Some(JsonObject(object.clone()))),
            Some(_) => Err(RestError::field(name, "an object is needed")),
        }
    }

    /// Decodes a Base64 field. The error does not echo the field's content.
    pub(crate) fn bytes(&self, name: &str) -> Result<Option<Vec<u8>>, RestError> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        data_encoding::BASE64.decode(text.as_bytes()).map(Some).map_err(|error| {
            let message = format!("illegal base64 data at input byte {}", error.position);
            RestError::field(name, &message)
        })
    }
}

/// Returns the request's correlation id, which is echoed in the response.
pub(crate) fn correlation(headers: &HeaderMap) -> Option<HeaderValue> {
    ["correlation-id", "x-correlation-id"].iter().find_map(|name| headers.get(*name)).cloned()
}

fn decoded(part: &str) -> String {
    // These characters are special to the form decoder but literal in a path, so escape them first.
    let part = part.replace('+', "%2B").replace('&', "%26").replace('=', "%3D");
    form_urlencoded::parse(part.as_bytes()).map(|(name, _)| name.into_owned()).collect()
}
