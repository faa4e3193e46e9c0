//! Parses grants and access policies, and resolves the principals that they name.

use super::parse_restriction;
use conclave_core::access::document::{AccessDocument, Allowance};
use conclave_core::access::restriction::ContextCondition;
use conclave_core::access::roles::Action;
use conclave_core::access::{HeldRoles, Resource};
use conclave_core::ids::KeyId;
use conclave_core::machine::command::{DocumentId, DocumentKind};
use conclave_core::machine::outcome::{ObjectKind, Refusal};
use conclave_formats::Reason;
use conclave_formats::advice;
use conclave_formats::advice::Remedy;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::mutation::PrepareContext;
use conclave_service::request::validate::{self, PrincipalSelector};
use std::collections::BTreeSet;
use uuid::Uuid;

/// A grant or an access policy as the caller gave it.
pub(crate) struct NewDocument {
    kind: DocumentKind,
    /// Tells grants with equal contents apart.
    name: String,
    /// The ID of a grant without a name.
    random_id: Option<Uuid>,
    text: String,
    allowances: Vec<NewAllowance>,
    retirers: Vec<PrincipalSelector>,
}

struct NewAllowance {
    principal: PrincipalSelector,
    actions: BTreeSet<Action>,
    context: Option<ContextCondition>,
    /// What the principal must be permitted without this document.
    held_actions: BTreeSet<Action>,
}

impl NewDocument {
    pub(crate) fn policy(given: &v1::AccessPolicy) -> Result<Self, ApiError> {
        if given.text.is_empty() {
            return Err(ApiError::field("text", "an access policy needs a text"));
        }
        Ok(Self {
            kind: DocumentKind::Policy,
            name: String::new(),
            random_id: None,
            text: given.text.clone(),
            allowances: given.allowances.iter().map(allowance).collect::<Result<_, _>>()?,
            retirers: Vec::new(),
        })
    }

    /// `random` makes a grant without a name unique.
    pub(super) fn grant(given: &v1::CreateGrantRequest, random: Uuid) -> Result<Self, ApiError> {
        let missing = || ApiError::field("allowance", "a grant needs a principal and its actions");
        let allowance = allowance(given.allowance.as_ref().ok_or_else(missing)?)?;
        let mut retirers = Vec::from_iter(optional_principal(&given.retiring_principal)?);
        retirers.extend(given.grantee_may_retire.then(|| allowance.principal.clone()));
        Ok(Self {
            kind: DocumentKind::Grant,
            name: given.name.clone(),
            random_id: given.name.is_empty().then_some(random),
            text: given.text.clone(),
            allowances: vec![allowance],
            retirers,
        })
    }

    /// Returns the document for `key`. The caller must hold the action `BindRole`, since errors show which principals exist.
    pub(super) fn resolve(
        &self,
        preparation: &PrepareContext<'_>,
        key: KeyId,
    ) -> Result<AccessDocument, ApiError> {
        let resolved = |it: &NewAllowance| {
            let (actions, context) = (it.actions.clone(), it.context.clone());
            preparation.principal(&it.principal).map(|principal| Allowance {
                principal,
                actions,
                context,
            })
        };
        let document = AccessDocument {
            id: DocumentId { kind: self.kind, id: self.random_id.unwrap_or_default() },
            text: self.text.clone(),
            allowances: self.allowances.iter().map(resolved).collect::<Result<_, _>>()?,
            retirers: self
                .retirers
                .iter()
                .map(|it| preparation.principal(it))
                .collect::<Result<_, _>>()?,
        };
        // An oversized document must not reach the log, whose audit record would repeat its allowances.
        document.check()?;
        Ok(match self.random_id {
            Some(_) => document,
            None => document.with_derived_id(key, &self.name),
        })
    }

    /// Like `resolve`, for a caller that is only known to be allowed to create `key` in `ring`.
    pub(crate) fn resolve_for_new_key(
        &self,
        call: &CallContext,
        preparation: &PrepareContext<'_>,
        ring: Resource,
        key: KeyId,
    ) -> Result<AccessDocument, ApiError> {
        if !self.allowances.is_empty() {
            preparation
                .point
                .held(&preparation.point.authenticate(call)?)
                .permit(Action::BindRole, ring)?;
        }
        let document = self.resolve(preparation, key)?;
        self.check_held_actions(preparation, ring)?;
        Ok(document)
    }

    /// Refuses a document whose text names rights that it cannot give, unless their principal has them anyway.
    pub(super) fn check_held_actions(
        &self,
        preparation: &PrepareContext<'_>,
        on: Resource,
    ) -> Result<(), ApiError> {
        for allowance in
            self.allowances.iter().filter(|allowance| !allowance.held_actions.is_empty())
        {
            let principal = preparation
                .state
                .principal(preparation.principal(&allowance.principal)?)
                .ok_or(Refusal::NotFound { what: ObjectKind::Principal })?;
            let roles = HeldRoles::by(
                &*preparation.point.view,
                principal.id,
                &principal.groups,
                preparation.point.now.rights_ms(),
            );
            let missing: Vec<_> = allowance
                .held_actions
                .iter()
                .filter(|action| roles.permit(**action, on).is_err())
                .map(ToString::to_string)
                .collect();

            if !missing.is_empty() {
                let message = format!(
                    "only a role can give {} to {}, and none of its roles does so for this key",
                    missing.join(", "),
                    principal.name
                );
                let bind = Remedy::BindRole
                    .with("role", "Manager")
                    .with("principal", &principal.name)
                    .with("only", missing.join(","));
                let next = advice![
                    "leave these operations out, also from wildcards, or first run: ",
                    bind
                ];
                return Err(ApiError::new(Reason::InvalidArgument, message, next)
                    .with("field", "held_actions"));
            }
        }
        Ok(())
    }
}

fn allowance(given: &v1::Allowance) -> Result<NewAllowance, ApiError> {
    let actions = given.actions.iter().map(|name| validate::action(name));
    let held_actions = given.held_actions.iter().map(|name| validate::action(name));
    let context = parse_restriction::condition(&given.context, given.exact_context)?;
    Ok(NewAllowance {
        principal: validate::principal(&given.principal)?,
        actions: actions.collect::<Result<_, _>>()?,
        context: context.filter(|_| !given.actions.is_empty()),
        held_actions: held_actions.collect::<Result<_, _>>()?,
    })
}

pub(super) fn optional_principal(text: &str) -> Result<Option<PrincipalSelector>, ApiError> {
    (!text.is_empty()).then(|| validate::principal(text)).transpose()
}

pub(super) fn document_id(kind: DocumentKind, text: &str) -> Result<DocumentId, ApiError> {
    let id = Uuid::try_parse(text).map_err(|_| ApiError::field("id", "expected an ID (UUID)"))?;
    Ok(DocumentId { kind, id })
}
