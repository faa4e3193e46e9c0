//! Tracks which approvers an approval policy has accepted.
//!
//! An Administrator can create principals, roles and credentials without a tenant's consent. A vote therefore counts
//! only if every [`Entitlement`] behind it is older than the policy or was accepted by the policy's approvers. Two
//! kinds need no acceptance, because the command that creates them already needs the policy's approval: a role bound
//! inside the instance and, under the cluster's policy, all entitlements of a holder of a cluster-wide role, or of any
//! role if that policy is `dual-control`.

use super::entitlement::{Entitlement, EntitlementKind};
use super::request_record::ApprovalRecord;
use super::requirements::{
    ApprovalPolicySource, PolicyInForce, bindings_with_groups, in_force_within, needs_acceptance,
};
use super::signing::SigningKey;
use crate::access::caller::CredentialRef;
use crate::access::credentials::Credential;
use crate::access::entitlements::{
    each, of_binding, of_credential, of_login, of_membership, of_token,
};
use crate::access::grant::{Grant, Scope, Subject};
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::{AccessLookup, Authenticated, Resource, shared_logins};
use crate::feature_levels;
use crate::ids::PrincipalId;
use crate::limits::ACCEPTANCES_PER_APPROVER;
use crate::machine::command::Command;
use crate::machine::context::ApplyContext;
use crate::state::State;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// The entitlements of one principal that one approval policy has accepted.
pub(super) struct AcceptedEntitlements {
    source: ApprovalPolicySource,
    /// Entitlements granted before this log index need no acceptance.
    from: u64,
    /// Whether the policy guards every grant and every new credential itself, as `dual-control` does.
    guards_all: bool,
    /// Under an exclusive policy of the instance, all later entitlements need acceptance, whichever policy counts the vote.
    exclusive_since: Option<u64>,
    indexes: BTreeSet<u64>,
}

impl AcceptedEntitlements {
    pub(super) fn by(state: &State<'_>, need: &PolicyInForce, who: PrincipalId) -> Self {
        let upgraded_at = state.machine().acceptances_since;
        let from = match (need.source, upgraded_at) {
            (ApprovalPolicySource::BuiltIn | ApprovalPolicySource::Proposal, _) | (_, None) => {
                u64::MAX
            }
            // Before the upgrade, commands that granted entitlements needed the policy's approval themselves.
            // A manifest can set a policy together with its approvers, so the policy's own log entry counts as before.
            (_, Some(upgraded_at)) => {
                need.policy.set_at.map_or(upgraded_at, |at| at.saturating_add(1))
            }
        };
        let instance = Resource::of_scope(state, need.place).instance();
        let exclusive_since = instance.and_then(|id| state.exclusive_since(id));
        let guards_all = need.policy.is_dual_control()
            && state.machine().feature_level() >= feature_levels::SAFE_DEFAULTS;

        let instance = instance.map(|id| id.0);
        let key = if let Scope::Key(id) = need.place { Some(id.0) } else { None };
        let indexes = instance.into_iter().chain(key).flat_map(|id| state.accepted(id, who).0);
        Self { source: need.source, from, guards_all, exclusive_since, indexes: indexes.collect() }
    }

    /// Returns the unaccepted entitlements behind a vote cast through `binding` with `credentials`.
    pub(super) fn lacks(
        &self,
        who: &PrincipalRecord,
        binding: &BindingRecord,
        credentials: &[Entitlement],
    ) -> Vec<Entitlement> {
        let is_guarded = self.source == ApprovalPolicySource::Cluster
            && (self.guards_all || binding.grant.scope == Scope::Cluster);
        let from = if is_guarded { u64::MAX } else { self.from };

        // However old their roles are, central staff could otherwise lift the exclusivity, or issue a token for a service.
        let is_of_team =
            self.source == ApprovalPolicySource::Tenant && self.exclusive_since.is_some();
        let is_accepted = |it: &Entitlement| {
            let is_outside_role = is_of_team && matches!(it.kind, EntitlementKind::Role(_));
            self.has(it, if is_outside_role { 0 } else { from })
        };

        let all = of_binding(who, binding).into_iter().chain(credentials.iter().cloned());
        all.filter(|it| !is_accepted(it)).collect()
    }

    /// Returns the membership of a required group, unless it is accepted. The cluster's policy guards the joining itself.
    pub(super) fn lacks_membership(
        &self,
        who: &PrincipalRecord,
        group: &str,
    ) -> Option<Entitlement> {
        of_membership(who, group)
            .filter(|it| self.source == ApprovalPolicySource::Tenant && !self.has(it, self.from))
    }

    fn has(&self, entitlement: &Entitlement, from: u64) -> bool {
        let from = self.exclusive_since.map_or(from, |since| since.saturating_add(1).min(from));
        entitlement.index < from || self.indexes.contains(&entitlement.index)
    }
}

pub(super) fn of_key(
    state: &State<'_>,
    who: &PrincipalRecord,
    key: &SigningKey,
) -> Vec<Entitlement> {
    of_credential(state, who, &Credential::SigningKey(key.clone()))
}

/// The entitlements behind the credential that the caller presented.
pub(super) fn of_call(
    state: &State<'_>,
    who: &PrincipalRecord,
    shown: &CredentialRef,
) -> Vec<Entitlement> {
    match shown {
        CredentialRef::Token(id) => state.token(*id).as_ref().map(of_token).unwrap_or_default(),
        CredentialRef::Certificate(uri, _) => {
            of_credential(state, who, &Credential::Certificate(uri.clone()))
        }
        CredentialRef::Subject { issuer, subject, .. } => {
            let (issuer, subject) = (issuer.clone(), subject.clone());
            of_credential(state, who, &Credential::Subject { issuer, subject })
        }
        CredentialRef::AccessKey(_) | CredentialRef::Login(_) => Vec::new(),
        CredentialRef::Approval(id) => match state.approval(*id) {
            Some(request) => of_call(state, who, &request.credential),
            None => Vec::new(),
        },
    }
}

/// The log indexes that a new login credential of `owner` inherits; `None` unless the owner creates it.
pub(crate) fn inherited(
    step: &ApplyContext,
    who: &Authenticated,
    owner: &PrincipalRecord,
) -> Option<BTreeSet<u64>> {
    let state = step.read();
    let shown =
        who.credential().filter(|_| owner.id == step.principal && needs_acceptance(&state))?;
    if step.counts_people() && shared_logins::is_unpinned(&state, who) {
        return None;
    }

    let pin = owner.pin_of(shown).filter(|_| step.counts_people());
    let of_pin = pin.into_iter().flat_map(|key| of_key(&state, owner, key));
    Some(of_call(&state, owner, shown).into_iter().chain(of_pin).map(|it| it.index).collect())
}

/// Whether the principal still holds this entitlement. Approvers see its kind, but only its index is stored.
pub(crate) fn is_held(state: &State<'_>, entitlement: &Entitlement) -> bool {
    let Some(who) = state.principal(entitlement.principal) else { return false };
    let held: Vec<Entitlement> = match &entitlement.kind {
        EntitlementKind::Group(group)
            if state.machine().feature_level() >= feature_levels::SAFE_DEFAULTS =>
        {
            of_membership(&who, group).into_iter().collect()
        }
        EntitlementKind::Role(_) | EntitlementKind::Group(_) => {
            let bindings = bindings_with_groups(state, &Subject::Principal(who.id));
            bindings.iter().flat_map(|binding| of_binding(&who, binding)).collect()
        }
        EntitlementKind::Token(id) => {
            state.token(*id).filter(|it| !it.revoked).as_ref().map(of_token).unwrap_or_default()
        }
        EntitlementKind::Credential(_) | EntitlementKind::Issuer(_) => {
            who.credentials().flat_map(|it| of_login(state, &who, &it)).collect()
        }
    };
    held.contains(entitlement)
}

/// Records entitlements as accepted in the instance, or for the key, with this id.
pub(crate) fn accept(step: &mut ApplyContext, id: Uuid, entitlements: &[Entitlement]) {
    for entitlement in entitlements {
        let mut accepted = step.read().accepted(id, entitlement.principal);
        accepted.0.insert(entitlement.index);
        if step.machine.feature_level() >= feature_levels::BOUNDED_ACCEPTANCES {
            forget_oldest(&step.read(), entitlement.principal, &mut accepted.0);
        }
        step.state.put_accepted(id, entitlement.principal, &accepted);
    }
}

/// Removes the oldest acceptances beyond the limit, except those of entitlements that the principal still holds.
fn forget_oldest(state: &State<'_>, principal: PrincipalId, indexes: &mut BTreeSet<u64>) {
    let Some(&newest_old) = indexes.iter().rev().nth(ACCEPTANCES_PER_APPROVER) else { return };
    let Some(who) = state.principal(principal) else { return };
    let bindings = bindings_with_groups(state, &Subject::Principal(principal));
    let tokens = state.tokens(None, usize::MAX);
    let held = (bindings.iter().flat_map(|it| of_binding(&who, it)))
        .chain(tokens.iter().filter(|it| it.principal == principal).flat_map(of_token))
        .chain(who.credentials().flat_map(|it| of_credential(state, &who, &it)));
    let mut held: BTreeSet<u64> = held.map(|it| it.index).collect();
    if state.machine().feature_level() >= feature_levels::SAFE_DEFAULTS {
        held.extend(who.joined.iter().flat_map(|joined| joined.values()));
    }
    indexes.retain(|index| *index > newest_old || held.contains(index));
}

/// When approvers grant a first role to a principal that is newer than their policy, accepts that principal with the
/// login credentials that it had at request time. Call this after the request has executed.
pub(crate) fn accept_newcomer(step: &mut ApplyContext, request: &ApprovalRecord) {
    if !needs_acceptance(&step.read()) {
        return;
    }

    for command in request.command().access_parts() {
        if let Command::BindRole(bind) = command {
            accept_grantee(step, request, &bind.grant);
        }
    }
}

fn accept_grantee(step: &mut ApplyContext, request: &ApprovalRecord, grant: &Grant) {
    let state = step.read();
    let Grant { role, scope, subject: Subject::Principal(principal), .. } = grant else { return };
    let (id, place) = match *scope {
        Scope::Cluster => return,
        Scope::Instance(id) | Scope::Ring(id, _) => (id.0, Scope::Instance(id)),
        Scope::Key(id) => (id.0, *scope),
    };
    let Some(who) = state.principal(*principal) else { return };
    let needs = in_force_within(&state, place);
    let all_have_agreed = needs.iter().all(|need| need.policy.counts(*role));
    // Otherwise an Administrator could unbind a known approver, create a token for it and request the role again.
    let is_unknown = |need: &PolicyInForce| {
        let accepted = AcceptedEntitlements::by(&state, need, who.id);
        accepted.indexes.is_empty() && who.since.is_some_and(|since| since >= accepted.from)
    };
    if !all_have_agreed || !needs.iter().all(is_unknown) {
        return;
    }
    let logins = who.credentials().filter(|it| !matches!(it, Credential::SigningKey(_)));
    let mut found: Vec<_> = logins.flat_map(|it| of_credential(&state, &who, &it)).collect();
    let tokens = live_tokens(&state, step.time.rights_ms());
    found.extend(tokens.get(&who.id).into_iter().flatten().flat_map(of_token));
    found.retain(|it| it.index < request.requested_index);
    // Mark the principal as known in this scope, even if it has no login credential yet. This also accepts the other parts
    // of an onboarding, which the approvers have seen and which have the same index.
    found.extend(each(who.id, [step.index], &EntitlementKind::Role(*role)));
    accept(step, id, &found);
}

/// The valid tokens of each principal, without access keys and sessions: a session votes with its sign-in credential.
pub(super) fn live_tokens(
    state: &State<'_>,
    now_ms: u64,
) -> BTreeMap<PrincipalId, Vec<TokenRecord>> {
    let mut tokens = BTreeMap::<_, Vec<_>>::new();
    for token in state.tokens(None, usize::MAX) {
        if token.is_live_api_token(now_ms) {
            tokens.entry(token.principal).or_default().push(token);
        }
    }
    tokens
}
