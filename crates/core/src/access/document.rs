//! Access documents: the grants and the key policy of AWS KMS.
//!
//! A document is a text, which the state machine does not interpret, together with the rights that the text allows. Those
//! rights are stored as narrowed role bindings on the key, which are created and removed only with their document.

use super::grant::{BindingSource, DocumentId, DocumentKind, Grant, Scope, Subject};
use super::model::BindingRecord;
use super::restriction::{ContextCondition, Restriction};
use super::roles::{Action, Role};
use crate::codec::canonical_hash::CanonicalHasher;
use crate::codec::{self, Encodable};
use crate::ids::{InstanceId, KeyId, PrincipalId};
use crate::limits;
use crate::machine::outcome::{LimitKind, Refusal, RestrictionProblem};
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

const _: () = assert!(limits::ALLOWANCES_PER_DOCUMENT <= u8::MAX as usize);

/// A grant or an access policy.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccessDocument {
    /// The kind and the id.
    #[n(0)]
    pub id: DocumentId,
    /// The document as its author wrote it.
    #[n(1)]
    pub text: String,
    /// What the document allows. A grant has exactly one allowance.
    #[n(2)]
    pub allowances: Vec<Allowance>,
    /// The principals that may retire a grant without holding a role.
    #[n(3)]
    pub retirers: BTreeSet<PrincipalId>,
}

impl Encodable for AccessDocument {}

/// What a document allows one principal to do with its key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Allowance {
    /// The principal.
    #[n(0)]
    pub principal: PrincipalId,
    /// The actions. Empty if a policy names the principal only for operations that the key does not have.
    #[n(1)]
    pub actions: BTreeSet<Action>,
    /// The condition for every key use.
    #[n(2)]
    pub context: Option<ContextCondition>,
}

/// A stored access document.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DocumentRecord {
    /// The key's instance.
    #[n(0)]
    pub instance: InstanceId,
    /// The key.
    #[n(1)]
    pub key: KeyId,
    /// The document.
    #[n(2)]
    pub document: AccessDocument,
    /// When the document was stored, in milliseconds since the Unix epoch.
    #[n(3)]
    pub created_at_ms: u64,
}

impl Encodable for DocumentRecord {}

impl AccessDocument {
    /// Replaces the id by a hash of the document, its key and `name`. Repeating a request then names the same document,
    /// and the same approval request.
    #[must_use]
    pub fn with_derived_id(mut self, key: KeyId, name: &str) -> Self {
        self.id.id = uuid::Uuid::nil();
        let mut form = CanonicalHasher::new("conclave access document v1");
        self.id.id = form.bytes(key.bytes()).text(name).bytes(&codec::encode(&self)).id();
        self
    }

    /// Checks that the document is within the limits, and that bindings can express it.
    ///
    /// # Errors
    /// [`Refusal::Limit`] or [`Refusal::Restriction`].
    pub fn check(&self) -> Result<(), Refusal> {
        LimitKind::DocumentBytes.check(self.text.len(), limits::DOCUMENT_BYTES)?;
        LimitKind::Allowances.check(self.allowances.len(), limits::ALLOWANCES_PER_DOCUMENT)?;
        // The limits on bindings bound the number of grants only if each grant has one.
        let has_one_binding = matches!(&self.allowances[..], [only] if !only.actions.is_empty());
        if self.id.kind == DocumentKind::Grant && !has_one_binding {
            return Err(RestrictionProblem::Empty.into());
        }
        for allowance in &self.allowances {
            if allowance.actions.contains(&Action::BindRole) {
                return Err(RestrictionProblem::DelegatesGranting.into());
            }
            allowance.restriction().map_or(Ok(()), |it| it.check(allowance.role()))?;
        }
        let conditions = self.allowances.iter().flat_map(|it| &it.context);
        let pairs = conditions.flat_map(ContextCondition::flat_pairs);
        let bytes = pairs.map(|(name, value)| name.len() + value.len()).sum();
        LimitKind::DocumentConditionBytes.check(bytes, limits::DOCUMENT_CONDITION_BYTES)
    }

    /// Returns the bindings on `key` that stand for the allowances.
    pub fn bindings(&self, key: KeyId) -> impl Iterator<Item = BindingRecord> {
        (0..=u8::MAX).zip(&self.allowances).filter_map(move |(position, allowance)| {
            let restriction = Some(Box::new(allowance.restriction()?));
            let grant = Grant {
                role: allowance.role(),
                subject: Subject::Principal(allowance.principal),
                scope: Scope::Key(key),
                source: Some(BindingSource { document: self.id, position }),
            };
            let mut form = CanonicalHasher::new("conclave document binding v1");
            let id = form.bytes(self.id.id.as_bytes()).number(position.into()).id();
            Some(BindingRecord { id, grant, until_ms: None, since: None, restriction })
        })
    }

    /// The highest role that the document binds to somebody other than its author. It includes all the other roles.
    pub(crate) fn highest_role(&self, author: PrincipalId) -> Option<Role> {
        let binds = |it: &&Allowance| it.principal != author && !it.actions.is_empty();
        self.allowances.iter().filter(binds).map(Allowance::role).max()
    }
}

impl Allowance {
    /// The role of the binding: the lowest of Reader, Writer and Manager that permits all the actions.
    pub fn role(&self) -> Role {
        let permits_all = |role: &Role| self.actions.iter().all(|action| role.permits(*action));
        [Role::Reader, Role::Writer].into_iter().find(permits_all).unwrap_or(Role::Manager)
    }

    /// The restriction of the binding; `None` if there is nothing to bind.
    pub fn restriction(&self) -> Option<Restriction> {
        let actions = Some(self.actions.clone()).filter(|all| !all.is_empty())?;
        Some(Restriction { actions: Some(actions), context: self.context.clone() })
    }
}
