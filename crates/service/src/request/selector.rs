//! Parses the names and ids by which requests refer to instances, key rings and scopes.

use super::validate::{KeySelector, key};
use crate::error::ApiError;
use conclave_core::ids::{InstanceId, RingId};
use conclave_core::instances::DEFAULT;
use conclave_formats::access_key::AccessKeyId;
use conclave_formats::names;
use std::fmt;
use uuid::Uuid;

/// A caller's reference to an instance, by id or name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say what they hold")]
pub enum InstanceSelector {
    Id(InstanceId),
    Name(String),
    /// The instance in which an access key works.
    OfAccessKey(AccessKeyId),
}

impl fmt::Display for InstanceSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Name(name) => f.write_str(name),
            Self::OfAccessKey(id) => id.account.fmt(f),
        }
    }
}

/// A caller's reference to a key ring in the call's instance, by id or name.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say what they hold")]
pub enum RingSelector {
    Id(RingId),
    Name(String),
    /// The home ring of the authenticated caller, or else the ring `default`.
    Home,
}

impl fmt::Display for RingSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Name(name) => f.write_str(name),
            Self::Home => f.write_str("the caller's home ring"),
        }
    }
}

/// A caller's reference to the scope of a role binding or approval policy, before names are resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names say what they hold")]
pub enum ScopeSelector {
    Cluster,
    Instance(InstanceSelector),
    Ring(RingSelector),
    /// A key ring of this instance, whichever instance the call selects.
    RingIn(InstanceSelector, RingSelector),
    Key(KeySelector),
}

impl fmt::Display for ScopeSelector {
    /// Writes the canonical form, such as `cluster` or `instance:NAME`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Instance(instance) => write!(f, "instance:{instance}"),
            Self::Ring(ring) => write!(f, "ring:{ring}"),
            Self::RingIn(instance, ring) => write!(f, "ring:{instance}/{ring}"),
            Self::Key(key) => write!(f, "key:{key}"),
        }
    }
}

/// Parses an instance id or name.
pub fn instance(field: &str, text: &str) -> Result<InstanceSelector, ApiError> {
    if let Ok(id) = Uuid::try_parse(text) {
        return Ok(InstanceSelector::Id(InstanceId(id)));
    }
    match names::group_name(text) {
        Ok(()) => Ok(InstanceSelector::Name(text.to_owned())),
        Err(error) => {
            Err(ApiError::field(field, format!("expected an ID (UUID) or a name; {error}")))
        }
    }
}

/// Parses a key ring id or name. An empty string selects the ring `default`.
pub fn ring(text: &str) -> Result<RingSelector, ApiError> {
    if text.is_empty() {
        return Ok(RingSelector::Name(DEFAULT.to_owned()));
    }
    if let Ok(id) = Uuid::try_parse(text) {
        return Ok(RingSelector::Id(RingId(id)));
    }
    match names::ring_name(text) {
        Ok(()) => Ok(RingSelector::Name(text.to_owned())),
        Err(error) => {
            Err(ApiError::field("ring", format!("expected an ID (UUID) or a name; {error}")))
        }
    }
}

/// Parses the key ring of a new key. An empty string selects the caller's home ring.
pub fn ring_of_new_key(text: &str) -> Result<RingSelector, ApiError> {
    if text.is_empty() { Ok(RingSelector::Home) } else { ring(text) }
}

/// Validates the name of a new key ring.
pub fn ring_name(text: &str) -> Result<String, ApiError> {
    names::ring_name(text).map_err(|error| ApiError::field("name", error))?;
    Ok(text.to_owned())
}

/// Validates the name of a new instance.
pub fn group_name(text: &str) -> Result<String, ApiError> {
    names::group_name(text).map_err(|error| ApiError::field("name", error))?;
    Ok(text.to_owned())
}

/// Parses the scope of a role binding or approval policy.
pub fn scope(text: &str) -> Result<ScopeSelector, ApiError> {
    let within = |error: ApiError| ApiError::field("scope", error.message());
    let parts = text.split_once(':').map(|(kind, name)| (kind.to_ascii_lowercase(), name));
    match parts.as_ref().map(|(kind, name)| (kind.as_str(), *name)) {
        None if text.is_empty() || text.eq_ignore_ascii_case("cluster") => {
            Ok(ScopeSelector::Cluster)
        }
        Some(("instance", name)) => {
            instance("instance", name).map(ScopeSelector::Instance).map_err(within)
        }
        // An empty name would select the ring `default`.
        Some(("ring", name)) if !name.is_empty() && !name.ends_with('/') => {
            ring_scope(name).map_err(within)
        }
        Some(("key", name)) => key(name).map(ScopeSelector::Key).map_err(within),
        _ => Err(ApiError::field(
            "scope",
            "expected `cluster` (the default), `instance:NAME`, `ring:NAME`, `ring:INSTANCE/NAME` or `key:KEY`",
        )),
    }
}

/// Parses `RING`, or `INSTANCE/RING` as listings show it.
fn ring_scope(text: &str) -> Result<ScopeSelector, ApiError> {
    match text.split_once('/') {
        Some((of, name)) => Ok(ScopeSelector::RingIn(instance("instance", of)?, ring(name)?)),
        None => ring(text).map(ScopeSelector::Ring),
    }
}
