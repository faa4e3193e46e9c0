//! Audit attributes of a command other than its key: object ids, or names for objects without an id.

use super::fact_value::{FactValue, shorten};
use crate::access::grant::Scope;
use crate::ids::PrincipalId;
use crate::limits;
use minicbor::{Decode, Encode};
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;

/// The named attributes of an audit record.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct AuditFacts(#[n(0)] pub BTreeMap<String, String>);

impl AuditFacts {
    /// The name of the attribute that holds the caller's IP address.
    pub const SOURCE: &str = "source";
    /// The name of the attribute that holds the approvers' ids, separated by commas.
    pub const APPROVED_BY: &str = "approved_by";
    /// The name of the attribute that holds the id of a grant or an access policy.
    pub const DOCUMENT: &str = "binding_source";
    /// The name of the attribute that holds the id of the caller's lasting credential.
    pub const CALLER_CREDENTIAL: &str = "caller_credential";
    /// The name of the attribute that holds the subject of the caller's JWT.
    pub const CALLER_SUBJECT: &str = "caller_subject";
    /// The name of the attribute that holds the id of the caller's session or login token.
    pub const CALLER_SESSION: &str = "caller_session";
    /// The name of the attribute that holds the client's request id, if that is no UUID.
    pub const CORRELATION_ID: &str = "correlation_id";
    /// The name of the attribute that holds the protocol and the operation of a front end's request.
    pub const CLIENT_OPERATION: &str = "client_operation";
    /// The name of the attribute that lists the given fields whose values are left out because they must stay erasable.
    pub const ERASABLE_FIELDS: &str = "fields";
    /// The name of the attribute that holds the end of a role binding or a revocation, in milliseconds since the Unix epoch.
    pub const UNTIL: &str = "until_ms";
    /// The name of the attribute that counts the attributes for which the record had no room.
    pub const OMITTED: &str = "omitted_facts";

    /// The size of all names and values, in bytes.
    pub fn text_bytes(&self) -> usize {
        self.0.iter().map(|(name, value)| name.len() + value.len()).sum()
    }

    /// The principals that approved the command; [`PrincipalId::NOBODY`] represents the custodians.
    pub fn approvers(&self) -> impl Iterator<Item = PrincipalId> {
        let ids = self.0.get(Self::APPROVED_BY).into_iter().flat_map(|ids| ids.split(','));
        ids.filter_map(|id| id.parse().ok().map(PrincipalId))
    }

    pub(crate) fn with_approvers(self, approvers: &[PrincipalId]) -> Self {
        let ids: Vec<_> = approvers.iter().map(ToString::to_string).collect();
        self.and_some(Self::APPROVED_BY, (!ids.is_empty()).then(|| ids.join(",")))
    }

    pub(crate) fn with_source(self, source: Option<IpAddr>) -> Self {
        self.and_some(Self::SOURCE, source)
    }

    /// Keeps the facts within [`limits::RECORD_FACTS_BYTES`].
    pub(super) fn limit_size(&mut self) {
        let bytes = self.0.iter().map(|(name, value)| encoded_bytes(name, value)).sum();
        if bytes > limits::RECORD_FACTS_BYTES {
            self.shrink(bytes);
        }
    }

    /// Shortens the longest values. If that is not enough, drops the facts with numbered names, which describe the items of
    /// a list, and only then others.
    #[cold]
    fn shrink(&mut self, mut bytes: usize) {
        let mut facts = Vec::from_iter(std::mem::take(&mut self.0));
        facts.sort_by_key(|(name, value)| {
            (name.split(['_', '.']).any(|word| word.parse::<u32>().is_ok()), value.len())
        });

        for (_, value) in facts.iter_mut().rev() {
            if bytes > limits::RECORD_FACTS_BYTES && value.len() > 2 * limits::FACT_BYTES {
                bytes -= value.len();
                shorten(value);
                bytes += value.len();
            }
        }

        let mut omitted = 0_u64;
        for (name, value) in facts.into_iter().rev() {
            if bytes > limits::RECORD_FACTS_BYTES {
                bytes -= encoded_bytes(&name, &value);
                omitted += 1;
            } else {
                self.0.insert(name, value);
            }
        }
        self.set(Self::OMITTED, &(omitted > 0).then_some(omitted));
    }

    /// Sets the fact `name`, unless `value` is absent.
    pub(crate) fn set(&mut self, name: &str, value: &dyn FactValue) {
        if let Some(value) = value.to_fact() {
            self.0.insert(name.to_owned(), value);
        }
    }

    pub(crate) fn and_some(self, name: &str, value: Option<impl ToString>) -> Self {
        match value {
            Some(value) => self.and(name, value),
            None => self,
        }
    }

    pub(crate) fn one(name: &str, value: impl ToString) -> Self {
        Self::default().and(name, value)
    }

    pub(crate) fn and(mut self, name: &str, value: impl ToString) -> Self {
        self.0.insert(name.to_owned(), value.to_string());
        self
    }
}

/// The size of a fact in a record, with the two CBOR headers.
fn encoded_bytes(name: &str, value: &str) -> usize {
    name.len() + value.len() + 6
}

impl fmt::Display for Scope {
    /// Formats the scope with ids, which are stable when names change.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cluster => f.write_str("cluster"),
            Self::Instance(instance) => write!(f, "instance:{instance}"),
            Self::Ring(_, ring) => write!(f, "ring:{ring}"),
            Self::Key(key) => write!(f, "key:{key}"),
        }
    }
}
