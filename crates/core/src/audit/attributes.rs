//! Audit attributes of a command other than its key: object ids, or names for objects without an id.

use crate::access::grant::{Grant, Scope, Subject};
use crate::ids::PrincipalId;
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

impl Grant {
    pub(crate) fn facts(&self) -> AuditFacts {
        let facts = AuditFacts::one("role", self.role).and("scope", self.scope);
        match &self.subject {
            Subject::Principal(principal) => facts.and("principal", principal),
            Subject::Group(group) => facts.and("group", group),
        }
    }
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
