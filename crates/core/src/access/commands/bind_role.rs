//! Binding a role.

use super::BindRole;
use crate::access::caller::Caller;
use crate::access::grant::{Grant, Subject};
use crate::access::model::BindingRecord;
use crate::access::restriction::Rights;
use crate::access::{HeldRoles, Resource, binding_limits_and_gc, principal_helpers, services};
use crate::approvals::description::format_values::list;
use crate::approvals::{PrivilegeImpact, needs_acceptance};
use crate::ids::PrincipalId;
use crate::keys::model::KeyRecord;
use crate::machine::outcome::RestrictionProblem;
use crate::machine::prelude::*;
use crate::mutants::Mutant;
use crate::state::State;
use crate::{limits, seal};

impl CommandRules for BindRole {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::BindRole, Action::BindRole, self.grant.scope)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::Role(self.grant.role, self.grant.scope)
    }

    fn since(&self) -> u32 {
        self.grant.since()
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let (grant, restriction) = (self.grant.clone(), self.restriction.clone());
        let (id, until_ms, since) = (self.id, self.until_ms, step.since());
        let mut binding = BindingRecord { id, grant, until_ms, since, restriction };
        let former = step.read().binding(&self.grant);
        // Replacing a binding also removes it.
        check_grant(step, who, &self.grant, [&binding].into_iter().chain(&former))?;
        self.restriction.as_ref().map_or(Ok(()), |it| it.check(self.grant.role))?;
        scope_exists(&step.read(), self.grant.scope)?;
        if let Subject::Principal(subject) = self.grant.subject {
            services::find_for(step, subject, Resource::of_scope(&step.read(), self.grant.scope))?;
        }
        let now_ms = step.time.rights_ms();
        if step.has_safe_defaults() && until_ms.is_some_and(|end_ms| end_ms <= now_ms) {
            return Err(Refusal::ExpiryInThePast);
        }
        // The binding that the person has would end with the requested one.
        let outlasts = |former: &BindingRecord| end_ms(former.until_ms) > end_ms(until_ms);
        if who.is_asking_for_role() && former.as_ref().is_some_and(outlasts) {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Binding });
        }
        let lifts_limit = former.as_ref().is_some_and(|former| {
            // A later end date is what a caller who gives one asks for.
            let lifts_end = until_ms.is_none() && former.until_ms.is_some();
            lifts_end || !former.rights().includes(binding.rights())
        });
        let no_wider_than = former.filter(|former| self.is_within(former));
        if no_wider_than.is_none() && step.key.as_ref().is_some_and(KeyRecord::has_locked_grants) {
            return Err(Refusal::GrantsLocked);
        }
        if let Subject::Group(group) = &self.grant.subject {
            LimitKind::NameBytes.check(group.len(), limits::NAME_BYTES)?;
        }
        binding_limits_and_gc::check_room(step, &self.grant)?;
        step.accept(Consequence::WiderAccess, lifts_limit)?;
        // Rebinding a role without extending or widening it must not invalidate an approver's acceptance.
        if let Some(former) = no_wider_than.filter(|_| needs_acceptance(&step.read())) {
            binding.since = former.since;
        }
        step.state.put_binding(&binding);
        Ok(Effect::Binding(id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                grant: grant.declare(record),
                id: record.fact("binding", id),
                until_ms: record.fact(AuditFacts::UNTIL, until_ms),
                restriction: if let Some(restriction) = restriction {
                    restriction.declare(record)
                }
            } = self
        );

        record.text(&|words| {
            let Grant { role, subject, scope, source: _ } = grant;
            let until =
                until_ms.map_or_else(String::new, |at| format!(" until {}", words.names.time(at)));
            let subject = words.subject(subject);
            let scope = words.scope(scope);

            let actions = restriction.as_ref().and_then(|restriction| restriction.actions.as_ref());
            let context = restriction.as_ref().and_then(|restriction| restriction.context.as_ref());
            let only = actions.map_or_else(String::new, |all| {
                format!(", only for {}", list(all.iter().map(ToString::to_string), "nothing"))
            });
            let context = context.map_or_else(String::new, |condition| {
                format!(", for key uses whose encryption context has {condition}")
            });

            format!("bind the role {role} to {subject} in {scope}{until}{only}{context}")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        // Binding a role again can shorten or narrow it.
        RestoreRule::Holds(&[ReappliedChange::Roles])
    }
}

impl BindRole {
    /// Whether the binding neither outlasts `former`, which it replaces, nor permits more.
    pub(crate) fn is_within(&self, former: &BindingRecord) -> bool {
        let rights = Rights { role: self.grant.role, restriction: self.restriction.as_deref() };
        end_ms(self.until_ms) <= end_ms(former.until_ms) && former.rights().includes(rights)
    }
}

fn end_ms(until_ms: Option<u64>) -> u64 {
    until_ms.unwrap_or(u64::MAX)
}

/// Checks that the subject exists and is not the caller (directly or through a group), and that the caller may grant
/// the role and the rights of each of the `affected` bindings.
pub(crate) fn check_grant<'a>(
    step: &ApplyContext,
    who: &Authenticated,
    grant: &Grant,
    affected: impl IntoIterator<Item = &'a BindingRecord>,
) -> Result<(), Refusal> {
    let Caller::Principal { principal, .. } = who.caller() else {
        return Err(Refusal::WrongCaller);
    };
    if grant.source.is_some() {
        return Err(RestrictionProblem::PartOfDocument.into());
    }
    let read = step.read();
    let own = who.groups();
    let oneself = match &grant.subject {
        Subject::Principal(subject) => subject == principal,
        Subject::Group(group) => own.contains(group) || could_assert(&read, *principal, group),
    };
    if oneself && !who.is_asking_for_role() && !Mutant::SelfGrant.active() {
        return Err(Refusal::SelfGrant);
    }
    let held = HeldRoles::of(&read, who, step.time.rights_ms());
    let on = Resource::of_scope(&read, grant.scope);
    if !held.on(on).any(|it| it.role.may_grant(grant.role)) {
        return Err(Refusal::GrantNotHeld { role: grant.role });
    }
    affected.into_iter().try_for_each(|binding| held.permit_grant(binding.rights(), on))?;
    if !grant.role.fits(grant.scope) || step.machine.feature_level() < grant.scope_since() {
        return Err(Refusal::RoleScope { role: grant.role });
    }
    seal::confirmed(step.state)?;
    if let Subject::Principal(subject) = &grant.subject {
        principal_helpers::find(step.state, *subject)?;
    }
    Ok(())
}

/// Checks that the instance, key ring or key named by `scope` exists.
fn scope_exists(read: &State<'_>, scope: Scope) -> Result<(), Refusal> {
    let (exists, what) = match scope {
        Scope::Cluster => (true, ObjectKind::Instance),
        Scope::Instance(id) => (read.instance(id).is_some(), ObjectKind::Instance),
        Scope::Ring(instance, ring) => (read.ring(instance, ring).is_some(), ObjectKind::Ring),
        Scope::Key(id) => (read.key(id).is_some(), ObjectKind::Key),
    };
    if exists { Ok(()) } else { Err(Refusal::NotFound { what }) }
}

/// Whether the principal has a login with the group's issuer, and so could present a JWT that asserts the group.
fn could_assert(read: &State<'_>, principal: PrincipalId, group: &str) -> bool {
    let of_group = group.split_once(':').map(|(issuer, _)| issuer);
    let principal = read.principal(principal);
    principal.is_some_and(|found| {
        of_group.is_some() && found.credentials().any(|it| it.issuer() == of_group)
    })
}
