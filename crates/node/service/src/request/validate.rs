//! Validates request fields. An invalid field yields `INVALID_ARGUMENT` with its name and the allowed values.

pub use super::selector::{KeySelector, key, object_identifier};
use crate::config::ApiConfig;
use crate::error::ApiError;
use crate::limits::{LIST_DEFAULT, LIST_MAX};
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::signing::SigningKey;
use conclave_core::ids::{ApprovalId, CeremonyId, PrincipalId, RequestId, TokenId};
use conclave_core::instances::model::KeyDefaults;
use conclave_core::machine::command::{Algorithm, Subject};
use conclave_core::state::State;
use conclave_formats::access_key::AccessKeyId;
use conclave_formats::metadata::REQUEST_ID;
use conclave_formats::names::{self, CertName, NameError};
use http::{HeaderMap, HeaderName};
use prost_types::Timestamp;
use std::collections::BTreeMap;
use std::fmt;
use uuid::Uuid;

/// A caller's reference to a principal, by id or name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say what they hold")]
pub enum PrincipalSelector {
    Id(PrincipalId),
    Name(String),
}

impl fmt::Display for PrincipalSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Name(name) => f.write_str(name),
        }
    }
}

pub(crate) fn request_id(text: &str) -> Result<RequestId, ApiError> {
    // Reject the nil UUID, which records use to mean "no request".
    let id = Uuid::try_parse(text).ok().filter(|id| !id.is_nil());
    id.map(RequestId).ok_or_else(|| {
        ApiError::field(
            "request_id",
            "expected a non-zero UUID that is new for each request and the same for its retries",
        )
    })
}

/// Parses the optional header with the request id for audit records.
pub(crate) fn request_id_header(headers: &HeaderMap) -> Result<Option<RequestId>, ApiError> {
    /// Parsed in advance, because every call looks it up.
    static NAME: HeaderName = HeaderName::from_static(REQUEST_ID);
    let Some(value) = headers.get(&NAME) else { return Ok(None) };
    let id = Uuid::try_parse_ascii(value.as_bytes()).ok().filter(|id| !id.is_nil());
    id.map(|id| Some(RequestId(id)))
        .ok_or_else(|| ApiError::field(REQUEST_ID, "must be a non-nil UUID, or omitted"))
}

/// Parses an optional key id or alias. An empty string yields `None`.
pub fn optional_key(text: &str) -> Result<Option<KeySelector>, ApiError> {
    if text.is_empty() { Ok(None) } else { key(text).map(Some) }
}

/// Validates an optional alias.
pub fn alias(text: &str) -> Result<Option<String>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    names::alias(text).map_err(|error| ApiError::field("alias", error))?;
    Ok(Some(text.to_owned()))
}

/// Parses an algorithm name. An empty name selects the default.
pub fn algorithm(text: &str) -> Result<Algorithm, ApiError> {
    if text.is_empty() {
        return Ok(KeyDefaults::default().new_algorithm());
    }
    text.parse::<Algorithm>().map_err(|error| ApiError::field("algorithm", error))
}

/// Validates a required alias.
pub fn some_alias(text: &str) -> Result<String, ApiError> {
    names::alias(text).map_err(|error| ApiError::field("alias", error))?;
    Ok(text.to_owned())
}

/// Validates the name of a resource that a key protects.
pub fn resource(text: &str) -> Result<String, ApiError> {
    names::resource(text).map_err(|error| ApiError::field("resource", error))?;
    Ok(text.to_owned())
}

/// Validates a resource name for unregistering. Allows hidden characters, which older registrations may contain.
pub fn registered_resource(text: &str) -> Result<String, ApiError> {
    match names::resource(text) {
        Err(NameError::Hidden(_)) => Ok(text.to_owned()),
        _ => resource(text),
    }
}

/// Validates the description of a registered resource.
pub fn description(text: &str) -> Result<(), ApiError> {
    names::description(text).map_err(|error| ApiError::field("description", error))
}

/// Validates a name or value in the context condition of a role binding, which approvers must be able to read.
pub fn context_text(text: &str) -> Result<(), ApiError> {
    match text.chars().find(|c| names::is_hidden(*c)) {
        Some(c) => Err(ApiError::field("context", NameError::Hidden(c))),
        None => Ok(()),
    }
}

/// Validates a key's labels and returns them unchanged.
pub fn labels(
    field: &str,
    labels: BTreeMap<String, String>,
) -> Result<BTreeMap<String, String>, ApiError> {
    names::labels(labels.iter().map(|(name, value)| (name.as_str(), value.as_str())))
        .map_err(|error| ApiError::field(field, error))?;
    Ok(labels)
}

/// Validates and deduplicates the names of labels to remove.
pub fn label_names(field: &str, given: Vec<String>) -> Result<Vec<String>, ApiError> {
    let unique: std::collections::BTreeSet<String> = given.into_iter().collect();
    names::labels(unique.iter().map(|name| (name.as_str(), "")))
        .map_err(|error| ApiError::field(field, error))?;
    Ok(unique.into_iter().collect())
}

/// Validates the name of a new principal, which may be a service.
pub fn principal_or_service_name(text: &str) -> Result<(), ApiError> {
    names::full_principal_name(text).map_err(|error| ApiError::field("name", error))
}

/// Validates the name of a new person.
pub fn principal_name(text: &str) -> Result<(), ApiError> {
    names::principal_name(text).map_err(|error| ApiError::field("name", error))
}

/// Parses a principal id or name, also as a role binding shows it: `principal:NAME`.
pub fn principal(text: &str) -> Result<PrincipalSelector, ApiError> {
    let text = text.strip_prefix("principal:").unwrap_or(text);
    if let Ok(id) = Uuid::try_parse(text) {
        return Ok(PrincipalSelector::Id(PrincipalId(id)));
    }
    match names::full_principal_name(text) {
        Ok(()) => Ok(PrincipalSelector::Name(text.to_owned())),
        Err(error) => {
            Err(ApiError::field("principal", format!("expected an ID (UUID) or a name; {error}")))
        }
    }
}

/// Validates a group name. The rules are the same as for principal names.
pub fn group(text: &str) -> Result<String, ApiError> {
    let text = text.strip_prefix("group:").unwrap_or(text);
    names::principal_name(text).map_err(|_| {
        ApiError::field("group", "a group name must be 1 to 64 characters from a-z 0-9 . _ @ -")
    })?;
    Ok(text.to_owned())
}

/// Validates the SAN URI of a principal's certificates. An empty string yields `None`.
pub fn cert_san(text: &str, config: &ApiConfig) -> Result<Option<String>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let cluster = &config.cluster_name;
    match CertName::parse(text) {
        Ok(CertName::Principal { cluster: of, .. }) if of == *cluster => Ok(Some(text.to_owned())),
        _ => Err(ApiError::field(
            "cert_san",
            format!("expected `conclave://{cluster}/principal/NAME`"),
        )),
    }
}

/// Parses a ceremony id.
pub fn ceremony(field: &str, text: &str) -> Result<CeremonyId, ApiError> {
    let id = Uuid::try_parse(text).map(CeremonyId);
    id.map_err(|_| ApiError::field(field, "expected a ceremony ID (UUID)"))
}

/// Parses a token id or an access key id.
pub fn token_id(text: &str) -> Result<TokenId, ApiError> {
    let of_access_key = || Some(AccessKeyId::parse(text)?.token);
    Uuid::try_parse(text).ok().or_else(of_access_key).map(TokenId).ok_or_else(|| {
        ApiError::field("token_id", "expected a token ID (UUID), not the token itself")
    })
}

/// Validates an optional SHA-256 hash.
pub fn sha256(field: &str, bytes: &[u8]) -> Result<Option<[u8; 32]>, ApiError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let hash = bytes
        .try_into()
        .map_err(|_| ApiError::field(field, format!("expected 32 bytes, got {}", bytes.len())))?;
    Ok(Some(hash))
}

/// Parses the public key of an approver.
pub fn signing_key(bytes: &[u8]) -> Result<SigningKey, ApiError> {
    let next =
        "send the 32 bytes of an Ed25519 key, or the decoded Base64 of an OpenSSH public key";
    SigningKey::from_bytes(bytes)
        .map_err(|error| ApiError::field("signing_key", error).with_next(next))
}

/// Parses a role name.
pub fn role(text: &str) -> Result<Role, ApiError> {
    text.parse().map_err(|error| ApiError::field("role", error))
}

/// Parses an action name.
pub fn action(text: &str) -> Result<Action, ApiError> {
    text.parse().map_err(|error| ApiError::field("action", error))
}

/// The principal or group of a role binding, before names are resolved.
#[allow(missing_docs, reason = "the names say what they hold")]
pub enum SubjectSelector {
    Principal(PrincipalSelector),
    Group(String),
}

impl SubjectSelector {
    /// Resolves the subject against `state`. `principal` resolves the name of a principal.
    pub fn resolve(
        &self,
        state: &State<'_>,
        principal: impl FnOnce(&PrincipalSelector) -> Result<PrincipalId, ApiError>,
    ) -> Result<Subject, ApiError> {
        match self {
            Self::Principal(selector) => principal(selector).map(Subject::Principal),
            Self::Group(group) => Ok(group_subject(state, group)),
        }
    }
}

/// Reads `group:NAME` as a role binding shows it, unless that is the group `NAME` of an issuer called `group`.
fn group_subject(state: &State<'_>, text: &str) -> Subject {
    let literal = Subject::Group(text.to_owned());
    let Some(name) = text.strip_prefix("group:") else { return literal };

    let first_part = name.split_once(':').map_or(name, |(issuer, _)| issuer);
    let is_group = names::principal_name(first_part).is_ok() && !name.ends_with(':');
    let is_literal = state.issuer("group").is_some() || !state.bindings_of(&literal).is_empty();
    if is_group && !is_literal { Subject::Group(name.to_owned()) } else { literal }
}

impl fmt::Display for SubjectSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Principal(selector) => write!(f, "principal:{selector}"),
            Self::Group(group) => write!(f, "group:{group}"),
        }
    }
}

/// Returns the error for a role binding request that has no subject.
pub fn no_subject() -> ApiError {
    ApiError::field("subject", "a principal or a group is required")
}

/// Converts an optional timestamp to milliseconds since the Unix epoch. Accepts the years 1970 to 9999.
pub fn time(field: &str, given: Option<Timestamp>) -> Result<Option<u64>, ApiError> {
    let Some(given) = given else { return Ok(None) };
    let wrong = || {
        ApiError::field(field, "expected a time from 1970 to 9999 with 0 to 999999999 nanoseconds")
    };
    let seconds = u64::try_from(given.seconds).map_err(|_| wrong())?;
    let nanos = u64::try_from(given.nanos).ok().filter(|nanos| *nanos < 1_000_000_000);
    let millis = nanos.ok_or_else(wrong)? / 1_000_000;
    let total = seconds.checked_mul(1_000).and_then(|ms| ms.checked_add(millis));
    total.filter(|ms| *ms < LATEST_MS).map(Some).ok_or_else(wrong)
}

/// The start of the year 10000, the upper bound for request times. Sums with earlier times cannot overflow.
const LATEST_MS: u64 = 253_402_300_800_000;

/// Validates a page size. 0 selects the default.
pub fn limit(given: u32) -> Result<usize, ApiError> {
    match given {
        0 => Ok(LIST_DEFAULT as usize),
        1..=LIST_MAX => Ok(given as usize),
        _ => Err(ApiError::field(
            "limit",
            format!("must be 1 to {LIST_MAX}, or 0 for {LIST_DEFAULT}"),
        )),
    }
}

/// Parses a cursor that is the last id of the previous page. An empty string selects the first page.
pub fn cursor(text: &str) -> Result<Option<Uuid>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    Uuid::try_parse(text)
        .map(Some)
        .map_err(|_| ApiError::field("cursor", "pass the previous page's `next_cursor` unchanged"))
}

/// Parses a cursor that is a hex-encoded position. An empty string selects the first page.
pub fn position(text: &str) -> Result<Vec<u8>, ApiError> {
    let byte = |at| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    let bytes: Option<Vec<u8>> = (0..text.len()).step_by(2).map(byte).collect();
    bytes.ok_or_else(|| {
        ApiError::field("cursor", "pass the previous page's `next_cursor` unchanged")
    })
}

/// Checks that a number is within `bounds`. 0 selects `default`.
pub fn number<N>(
    field: &str,
    given: N,
    default: N,
    bounds: &std::ops::RangeInclusive<N>,
) -> Result<N, ApiError>
where
    N: PartialOrd + Default + Copy + fmt::Display,
{
    if given == N::default() {
        return Ok(default);
    }
    if bounds.contains(&given) {
        return Ok(given);
    }
    let (low, high) = (bounds.start(), bounds.end());
    Err(ApiError::field(field, format!("must be {low} to {high}, or 0 for {default}; got {given}")))
}

/// Parses the id of an approval request.
pub fn approval_id(text: &str) -> Result<ApprovalId, ApiError> {
    let id = Uuid::try_parse(text).map(ApprovalId);
    id.map_err(|_| ApiError::field("id", "expected an approval request ID (UUID)"))
}
