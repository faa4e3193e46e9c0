//! Changing several settings of a key: the parts are approved together, and all or none of them take effect.

use super::{ConfigureKey, NewExpiry, VersionTrim};
use crate::approvals::description::parts::describe_all;
use crate::approvals::{self, ImpliedAction, PartImpact, PrivilegeImpact};
use crate::machine::command::Command;
use crate::machine::entry::Caller;
use crate::machine::prelude::*;
use crate::machine::{parts, permission};
use crate::{access, keys};

const NO_KEY: Refusal = Refusal::NotFound { what: ObjectKind::Key };

impl CommandRules for ConfigureKey {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_key(CommandName::ConfigureKey, self.main_action(), self.key)
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        let scope = Scope::Key(self.key);
        let mut impacts = Vec::new();

        self.inspect_parts(step, &mut |step, part| {
            let stake = part.rules().stake(step);
            impacts.extend(part.action().map(|action| PartImpact { action, scope, stake }));
        });
        PrivilegeImpact::Parts(impacts)
    }

    fn implied_actions(&self, step: &ApplyContext) -> Vec<ImpliedAction> {
        let mut implied = Vec::new();
        self.inspect_parts(step, &mut |step, part| {
            implied.extend(part.rules().implied_actions(step));
        });
        implied
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        // All permissions are checked first, because a move to another key ring changes the caller's roles on the key.
        for part in self.parts() {
            permission::permit(step, who, part.rules())?;
            permission::permit_widening(step, who, part.rules())?;
        }
        let before = step.key.take().ok_or(NO_KEY)?;

        let all = self.parts();
        let applied = parts::all_or_none(step, &|step| {
            parts::run(step, CommandName::ConfigureKey, &all, &mut |step, at| {
                step.key = step.read().key(self.key);
                all[at].rules().apply(step, who).map(drop)
            })
        });
        if let Err(refusal) = applied {
            if refusal.is_remembered() {
                let name = CommandName::ConfigureKey.as_str();
                keys::note_refusal(step, before, name, refusal.reason());
            }
            return Err(refusal);
        }

        step.read().key(self.key).as_ref().map(keys::effect).ok_or(NO_KEY)
    }

    fn declare(&self, record: &mut Declaration) {
        // Each part also has an audit record of its own, once it has run.
        decide!(
            Self {
                key: record.key(key),
                trim: if let Some(trim) = trim {
                    trim.declare(record);
                },
                max_versions: record.fact("max_versions", max_versions),
                rotation: if let Some(rotation) = rotation {
                    rotation.declare(record);
                },
                windows: windows.declare(record),
                usage_limit: if let Some(usage_limit) = usage_limit {
                    usage_limit.declare(record);
                },
                min_version: record.fact("min_version", min_version),
                expiry: match expiry {
                    Some(NewExpiry::At(at_ms)) => record.fact("expires_at_ms", at_ms),
                    Some(NewExpiry::Never) => record.fact("expires_at_ms", &"never"),
                    None => {}
                },
                max_cache_age_s: record.fact("max_cache_age_s", max_cache_age_s),
                message_format: if let Some(format) = message_format {
                    record.fact("message_format", &format.number());
                },
                publish_ahead_ms: record.fact("publish_ahead_ms", publish_ahead_ms),
                public_jwks: record.fact("public_jwks", public_jwks),
                jwt_algorithm: record.fact("jwt_algorithm", jwt_algorithm),
                lock_export: record.flag("lock_export", *lock_export),
                description: record.erasable("description", description.is_some()),
                set_labels: record.erasable("set_labels", !set_labels.is_empty()),
                remove_labels: record.erasable("remove_labels", !remove_labels.is_empty()),
                ring: record.fact("ring", ring),
                dual_auth: record.flag("dual_auth", *dual_auth)
            } = self
        );

        record.text(&|words| {
            let parts = describe_all(&self.parts(), words.names);
            if parts.is_empty() {
                return format!("leave {} unchanged", words.key(key));
            }
            parts.join("; ")
        });
    }

    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String> {
        parts::irreversible_effects(&self.parts(), effects)
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[
            ReappliedChange::KeyPolicies,
            ReappliedChange::EnabledKeys,
            ReappliedChange::ExportLocks,
            ReappliedChange::DisabledKeys,
            ReappliedChange::ApprovalPolicies,
        ])
    }
}

impl ConfigureKey {
    /// Shows `inspect` each part with the key as the earlier parts leave it, without changing the state.
    ///
    /// Two settings can have an effect that neither has alone. For example, a usage limit stops a key instead of rotating
    /// it once the version limit is lowered.
    pub(crate) fn inspect_parts(
        &self,
        step: &ApplyContext,
        inspect: &mut dyn FnMut(&ApplyContext, &Command),
    ) {
        let rehearsed = approvals::rehearse(step, |step| {
            // Only a move depends on the caller, and no part's approvals depend on the move.
            let who = access::authenticate(&step.read(), &Caller::Cluster, step.time.rights_ms())?;

            for part in self.parts() {
                step.key = step.read().key(self.key);
                inspect(step, &part);
                // `apply` reports a refusal.
                part.rules().apply(step, &who).ok();
            }
            Ok(())
        });
        debug_assert!(rehearsed.is_ok(), "the cluster needs no credential");
    }
}

impl VersionTrim {
    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                below: record.fact("trim_below", below),
                min_encryption: record.fact("min_encryption_version", min_encryption),
                min_decryption: record.fact("min_decryption_version", min_decryption)
            } = self
        );
    }
}
