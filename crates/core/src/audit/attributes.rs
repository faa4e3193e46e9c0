//! Audit attributes of a command other than its key: object ids, or names for objects without an id.

use crate::access::document::{AccessDocument, Allowance};
use crate::access::grant::{Grant, Scope, Subject};
use crate::access::restriction::Restriction;
use crate::access::roles::Action;
use crate::ids::PrincipalId;
use crate::keys::lifecycle::{DeletionPolicyChange, RestoredKeyState};
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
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

    /// Adds each setting of a deletion policy that `change` names, under its name in the API.
    pub(crate) fn and_windows(self, change: &DeletionPolicyChange) -> Self {
        let DeletionPolicyChange {
            preset,
            grace_ms,
            restore_window_ms,
            purge_floor_ms,
            auto_purge_ms,
            delete_now,
            rotate_while_disabled,
            rotate_while_pending,
            restore_to,
            disable_deactivated,
            enable_cooldown_ms,
            restore_cooldown_ms,
            rotate_cooldown_ms,
            rotation_restarts,
            drops_history,
            locks_grants,
        } = *change;
        let seconds = |ms: Option<u64>| ms.map(|ms| ms / 1_000);
        let restore_to = restore_to.map(|state| match state {
            RestoredKeyState::AskedFrom => "prior",
            RestoredKeyState::Enabled => "enabled",
        });
        self.and_some("preset", preset)
            .and_some("grace_s", seconds(grace_ms))
            .and_some("restore_window_s", seconds(restore_window_ms))
            .and_some("purge_floor_s", seconds(purge_floor_ms))
            .and_some("auto_purge_s", seconds(auto_purge_ms))
            .and_some("delete_now", delete_now)
            .and_some("rotate_while_disabled", rotate_while_disabled)
            .and_some("rotate_while_pending", rotate_while_pending)
            .and_some("restore_to", restore_to)
            .and_some("disable_deactivated", disable_deactivated)
            .and_some("enable_cooldown_s", seconds(enable_cooldown_ms))
            .and_some("restore_cooldown_s", seconds(restore_cooldown_ms))
            .and_some("rotate_cooldown_s", seconds(rotate_cooldown_ms))
            .and_some("rotation_restarts", rotation_restarts)
            .and_some("history", drops_history.map(|drops| if drops { "drop" } else { "keep" }))
            .and_some("lock_grants", locks_grants)
    }

    /// Adds the actions and the context condition of a narrowed binding.
    pub(crate) fn and_restriction(self, restriction: Option<&Restriction>) -> Self {
        let Some(Restriction { actions, context }) = restriction else { return self };
        let names = |all: &BTreeSet<Action>| all.iter().map(Action::to_string).collect::<Vec<_>>();
        let only = actions.as_ref().map(|all| names(all).join(","));
        self.and_some("only", only).and_some("context", context.as_ref())
    }

    /// Adds the id of a grant or an access policy and what it allows, but not its text.
    pub(crate) fn and_document(self, document: Option<&AccessDocument>) -> Self {
        let Some(AccessDocument { id, text: _, allowances, retirers }) = document else {
            return self;
        };
        let allowed = |Allowance { principal, actions, context }: &Allowance| {
            let actions: Vec<_> = actions.iter().map(Action::to_string).collect();
            let condition = context.as_ref().map_or_else(String::new, |it| format!(" if {it}"));
            format!("{principal}: {}{condition}", actions.join(","))
        };
        let allows: Vec<_> = allowances.iter().map(allowed).collect();
        let retirers: Vec<_> = retirers.iter().map(ToString::to_string).collect();
        self.and(Self::DOCUMENT, id)
            .and_some("allows", (!allows.is_empty()).then(|| allows.join("; ")))
            .and_some("retirers", (!retirers.is_empty()).then(|| retirers.join(",")))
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
