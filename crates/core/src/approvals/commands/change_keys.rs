//! Requesting the same change to many keys.

use super::ChangeKeys;
use crate::approvals::bulk::model::KeyListDigest;
use crate::approvals::policy::ApprovalPolicy;
use crate::approvals::policy_fact;
use crate::approvals::privilege_impact::PrivilegeImpact;
use crate::approvals::signing::SigningRule;
use crate::codec::hex;
use crate::instances::check_open;
use crate::limits;
use crate::machine::prelude::*;
use conclave_formats::values::counted;

impl ChangeKeys {
    /// The key ring or instance in which the requester and the approvers need their roles.
    pub fn scope(&self) -> Scope {
        self.ring.map_or(Scope::Instance(self.instance), |ring| Scope::Ring(self.instance, ring))
    }
}

impl CommandRules for ChangeKeys {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::ChangeKeys, self.action.action(), self.scope())
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::ListedKeys(self.policies.clone())
    }

    /// Only checks the request. `ContinueKeyChanges` changes the keys.
    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let count = self.keys.digest().count as usize;
        let instance = step.read().instance(self.instance);
        let instance = instance.ok_or(Refusal::NotFound { what: ObjectKind::Instance })?;
        if count == 0 {
            return Err(Refusal::NotFound { what: ObjectKind::Key });
        }
        check_open::is_open(instance.closing)?;
        LimitKind::KeysPerRequest.check(count, limits::KEYS_PER_REQUEST)?;

        // The policy was removed after the node selected the keys, so there is no request to work through.
        if step.approved_by.is_empty() {
            return Err(Refusal::Superseded);
        }
        Ok(Effect::Instance(self.instance))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                action: record.fact("change", &action.verb()),
                instance: record.fact("instance", instance),
                ring: record.fact("ring", ring),
                keys: {
                    let KeyListDigest { count, hash } = keys.digest();
                    record.fact("keys", &count);
                    record.fact("list_digest", &hash);
                },
                unchanged_since: record.fact("unchanged_since", unchanged_since),
                policies: record.list("key_policies", policies.iter().map(key_policy_fact)),
            } = self
        );

        record.text(&|words| {
            let KeyListDigest { count, hash } = keys.digest();
            format!(
                "{} {} in {} (list {}), except any that changed after log index {unchanged_since}{}",
                action.verb(),
                counted(count.into(), "key"),
                words.scope(&self.scope()),
                hex(&hash),
                policies.iter().map(requirement_text).collect::<String>(),
            )
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Voided
    }
}

fn key_policy_fact(policy: &ApprovalPolicy) -> String {
    let set_at = policy.set_at.map(|index| format!(" set_at={index}"));
    policy_fact::format(Some(policy)) + &set_at.unwrap_or_default()
}

fn requirement_text(policy: &ApprovalPolicy) -> String {
    let signed = if policy.signing.is_required() { "signed " } else { "" };
    let keys = match policy.signing {
        SigningRule::Optional | SigningRule::AnyKey => "",
        SigningRule::KeyOrPasskey => " with keys or passkeys",
        SigningRule::SecurityKey => " with security keys",
    };
    let quorum = policy.quorum.get();
    format!(
        "; key policies require {quorum} {signed}approvals{keys} (approver role: {})",
        policy.role
    )
}
