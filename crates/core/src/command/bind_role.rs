//! Binding a role.

use crate::access::{Authenticated, Held, Resource};
use crate::approvals::{Stake, acceptance};
use crate::bindings;
use crate::caller::Caller;
use crate::credentials::Credential;
use crate::facts::Facts;
use crate::grant::{Grant, Scope, Subject};
use crate::ids::PrincipalId;
use crate::limits;
use crate::model::BindingRecord;
use crate::mutants::Mutant;
use crate::outcome::{Bounded, Effect, ObjectKind, Refusal};
use crate::principals;
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::seal;
use crate::state::State;
use crate::step::Step;
use minicbor::{Decode, Encode};
use uuid::Uuid;

/// Binds a role.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BindRole {
    /// What is bound to whom.
    #[n(0)]
    pub grant: Grant,
    /// Id of the binding, made by the node.
    #[cbor(n(1), with = "crate::codec::uuid")]
    pub id: Uuid,
    /// End, in milliseconds since the Unix epoch.
    #[n(2)]
    pub until_ms: Option<u64>,
}

impl Rules for BindRole {
    fn about(&self) -> About {
        About::of_place("BindRole", Action::BindRole, self.grant.scope)
    }

    fn stake(&self, _: &Step<'_, '_>) -> Stake {
        Stake::Role(self.grant.role, self.grant.scope)
    }

    fn facts(&self) -> Facts {
        self.grant.facts()
    }

    fn apply(&self, step: &mut Step<'_, '_>, who: &Authenticated) -> Result<Effect, Refusal> {
        check_grant(step, who, &self.grant)?;
        scope_exists(&step.read(), self.grant.scope)?;
        if let Subject::Group(group) = &self.grant.subject {
            Bounded::NameBytes.check(group.len(), limits::NAME_BYTES)?;
        }
        bindings::check_room(step, &self.grant)?;
        let (id, grant, until_ms) = (self.id, self.grant.clone(), self.until_ms);
        // Binding a role again, for no longer than before, must not cost an approver the acceptance.
        let is_kept = |former: &BindingRecord| {
            let end = |until_ms: Option<u64>| until_ms.unwrap_or(u64::MAX);
            end(until_ms) <= end(former.until_ms) && acceptance::is_required(&step.read())
        };
        let since = step.read().binding(&grant).filter(is_kept).map_or(step.since(), |it| it.since);
        step.state.put_binding(&BindingRecord { id, grant, until_ms, since });
        Ok(Effect::Binding(id))
    }
}

/// The rules of granting: the subject exists, is not the caller (by itself or through a group), and
/// the caller may grant the role.
pub(super) fn check_grant(
    step: &Step<'_, '_>,
    who: &Authenticated,
    grant: &Grant,
) -> Result<(), Refusal> {
    let Caller::Principal { principal, .. } = who.caller() else {
        return Err(Refusal::WrongCaller);
    };
    let read = step.read();
    let own = who.groups();
    let oneself = match &grant.subject {
        Subject::Principal(subject) => subject == principal,
        Subject::Group(group) => own.contains(group) || could_assert(&read, *principal, group),
    };
    if oneself && !Mutant::SelfGrant.active() {
        return Err(Refusal::SelfGrant);
    }
    let held = Held::of(&read, who, step.time.rights_ms());
    let on = Resource::of_scope(&read, grant.scope);
    if !held.on(on).any(|role| role.may_grant(grant.role)) {
        return Err(Refusal::GrantNotHeld { role: grant.role });
    }
    if grant.role.is_for_the_cluster_only() && grant.scope != Scope::Cluster {
        return Err(Refusal::RoleScope { role: grant.role });
    }
    seal::confirmed(step.state)?;
    if let Subject::Principal(subject) = &grant.subject {
        principals::find(step.state, *subject)?;
    }
    Ok(())
}

/// A role is bound to something that is there.
fn scope_exists(read: &State<'_>, scope: Scope) -> Result<(), Refusal> {
    let (exists, what) = match scope {
        Scope::Cluster => (true, ObjectKind::Instance),
        Scope::Instance(id) => (read.instance(id).is_some(), ObjectKind::Instance),
        Scope::Ring(instance, ring) => (read.ring(instance, ring).is_some(), ObjectKind::Ring),
        Scope::Key(id) => (read.key(id).is_some(), ObjectKind::Key),
    };
    if exists { Ok(()) } else { Err(Refusal::NotFound { what }) }
}

/// Whether a principal could come with a token that asserts this group.
fn could_assert(read: &State<'_>, principal: PrincipalId, group: &str) -> bool {
    let of_group = group.split_once(':').map(|(issuer, _)| issuer);
    let principal = read.principal(principal);
    principal.is_some_and(|found| {
        found.credentials().any(|credential| match credential {
            Credential::Subject { issuer, .. } => Some(issuer.as_str()) == of_group,
            _ => false,
        })
    })
}
