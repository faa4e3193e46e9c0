//! Replacing a key by another one, as a forced restore through transit does.
//!
//! Vault's policies follow a key's name, so the role bindings move with the aliases. Each move is a grant, with the checks and
//! the approvals of one.

use super::set_alias::alias_successor;
use super::{AliasRelease, DeleteKey, ReplaceKey};
use crate::access::commands::bind_role::check_grant;
use crate::access::grant::{Grant, Subject};
use crate::access::model::BindingRecord;
use crate::access::roles::Role;
use crate::access::{self, Resource};
use crate::approvals::description::irreversible::NEVER_EXPORTED;
use crate::approvals::{ImpliedAction, PrivilegeImpact};
use crate::codec::{self, canonical_hash::CanonicalHasher};
use crate::keys::{self, model::KeyRecord};
use crate::machine::prelude::*;

impl CommandRules for ReplaceKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(CommandName::ReplaceKey, Action::DeleteKey, self.key)
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let bindings = self.bindings_to_move(step);
        if bindings.is_empty() {
            return self.deletion().stake(step);
        }
        let mut hasher = CanonicalHasher::new("conclave moved bindings v1");
        for binding in &bindings {
            hasher.bytes(&codec::encode(binding));
        }
        let roles = bindings.iter().map(|binding| binding.grant.role).collect();
        PrivilegeImpact::MovedRoles { roles, to: self.successor, digest: hasher.finish() }
    }

    fn implied_actions(&self, step: &ApplyContext) -> Vec<ImpliedAction> {
        let mut implied = self.deletion().implied_actions(step);
        if !self.bindings_to_move(step).is_empty() {
            let action = Action::BindRole;
            implied.extend([self.key, self.successor].map(|key| ImpliedAction { key, action }));
        }
        if step.key.as_ref().is_some_and(KeyRecord::is_export_locked) {
            implied.push(ImpliedAction { key: self.successor, action: Action::SetKeyPolicy });
        }
        implied
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let key = step.key.clone().ok_or(Refusal::NotFound { what: ObjectKind::Key })?;
        let successor = alias_successor(step, who, &key, self.successor, key.aliases.len())?;
        let bindings = self.bindings_to_move(step);
        self.check_handover(step, who, [&key, &successor], &bindings)?;
        let effect = self.deletion().apply(step, who)?;
        for binding in bindings {
            step.state.delete_binding(&binding.grant);
            let (grant, since) = (self.on_successor(&binding.grant), step.since());
            step.state.put_binding(&BindingRecord { grant, since, ..binding });
        }
        // The successor has got the aliases in the meantime.
        if let Some(before) = step.read().key(self.successor).filter(|_| key.is_export_locked()) {
            let mut locked = before.clone();
            locked.lock_export()?;
            keys::changed(step, &before, locked, CommandName::LockKeyExport.as_str());
        }
        Ok(effect)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self { key: record.key(key), successor: record.since(1, "moved_to", successor) } = self
        );

        record.text(&|words| {
            let key = words.key(key);
            let successor = words.key(successor);
            format!("delete {key}, and move its aliases and role bindings to {successor}")
        });
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        let Self { key, successor } = self;

        let key = effects.key(*key)?;
        let deletion = effects.deletion(&key, key.policy.grace_ms);
        let locks = key.is_export_locked()
            && effects.key(*successor).is_some_and(|successor| !successor.is_export_locked());
        Some(if locks {
            format!("{deletion} The key that replaces it {NEVER_EXPORTED}.")
        } else {
            deletion
        })
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[
            ReappliedChange::DisabledKeys,
            ReappliedChange::PurgedKeys,
            ReappliedChange::Roles,
            ReappliedChange::ExportLocks,
        ])
    }
}

impl ReplaceKey {
    /// The deletion that is part of this command. It has the same action and target, so the same checks have preceded it.
    fn deletion(&self) -> DeleteKey {
        let aliases = Some(AliasRelease::MoveTo(self.successor));
        DeleteKey { key: self.key, force: false, aliases, min_grace_ms: None }
    }

    fn on_successor(&self, grant: &Grant) -> Grant {
        Grant { scope: Scope::Key(self.successor), ..grant.clone() }
    }

    /// Returns the key's bindings, except for AWS grants and key policies, which belong to a key ID, the roles that purge and
    /// audit the deleted key, the caller's own bindings, and those that would replace a binding of the successor.
    fn bindings_to_move(&self, step: &ApplyContext) -> Vec<BindingRecord> {
        let state = step.read();
        let moves = |grant: &Grant| {
            grant.source.is_none()
                && Role::Manager.may_grant(grant.role)
                && grant.subject != Subject::Principal(step.principal)
                && state.binding(&self.on_successor(grant)).is_none()
        };
        let grants = state.grants_on(self.key.0, usize::MAX).into_iter();
        grants.filter(moves).filter_map(|grant| state.binding(&grant)).collect()
    }

    /// Checks that the caller could lock the successor, and move each binding, with commands of their own.
    fn check_handover(
        &self,
        step: &ApplyContext,
        who: &Authenticated,
        [key, successor]: [&KeyRecord; 2],
        bindings: &[BindingRecord],
    ) -> Result<(), Refusal> {
        let permit = |action, on: &KeyRecord| {
            let (on, now_ms) = (Resource::of_key(on), step.time.rights_ms());
            access::authorize(&step.read(), who, action, on, now_ms).map(drop)
        };
        if !bindings.is_empty() {
            permit(Action::BindRole, key)?;
            permit(Action::BindRole, successor)?;
        }
        for binding in bindings {
            check_grant(step, who, &binding.grant, [binding])?;
            check_grant(step, who, &self.on_successor(&binding.grant), [binding])?;
        }
        if key.is_export_locked() {
            permit(Action::SetKeyPolicy, successor)?;
            successor.clone().lock_export()?;
        }
        Ok(())
    }
}
