//! Creating a token or an access key.

use super::CreateToken;
use crate::access::Resource;
use crate::access::grant::Subject;
use crate::access::model::{SessionConstraints, TokenRecord};
use crate::access::principal_helpers;
use crate::access::services;
use crate::access::shared_logins;
use crate::approvals::description::format_values::duration;
use crate::approvals::{PrivilegeImpact, accepted_approvers};
use crate::codec::hex;
use crate::feature_levels::COMPLETE_RECORDS;
use crate::keys::rotation;
use crate::machine::prelude::*;
use crate::state::State;
use crate::{feature_levels, limits, seal};

impl CommandRules for CreateToken {
    fn about(&self) -> CommandSpec {
        let name = if self.access_key.is_some() {
            CommandName::CreateAccessKey
        } else {
            CommandName::CreateToken
        };
        CommandSpec::of_place(name, Action::ManagePrincipals, Scope::Cluster)
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        services::target(state, Some(self.principal))
    }

    fn stake(&self, step: &ApplyContext) -> PrivilegeImpact {
        // A token for oneself grants no new privilege.
        match self.principal == step.principal {
            true => PrivilegeImpact::Nothing,
            false => PrivilegeImpact::As(Subject::Principal(self.principal)),
        }
    }

    fn since(&self) -> u32 {
        self.until_ms.map_or(1, |_| feature_levels::SAFE_DEFAULTS)
    }

    fn issues_credentials(&self) -> bool {
        true
    }

    fn widens_rights(&self, step: &ApplyContext) -> bool {
        self.principal != step.principal
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        shared_logins::check_new_credential(&step.read(), who, self.principal)?;
        self.create(step, who, None)
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                token: record.since(1, "token", token),
                principal: record.since(1, "principal", principal),
                hash: record.secret(hash),
                ttl_ms: record.seconds(COMPLETE_RECORDS, "ttl_s", Some(*ttl_ms)),
                bound_certificate: record.fact("certificate_sha256", bound_certificate),
                access_key: if let Some(access_key) = access_key {
                    access_key.declare(record)
                },
                max_ttl_ms: record.seconds(1, "max_ttl_s", *max_ttl_ms),
                until_ms: record.fact(AuditFacts::UNTIL, until_ms)
            } = self
        );

        record.text(&|words| {
            let bound = bound_certificate.map_or_else(String::new, |sha256| {
                format!(", bound to the certificate with SHA-256 {}", hex(&sha256))
            });
            let owner = words.principal(principal);
            let life = match until_ms {
                Some(at_ms) => format!("until {}", words.names.time(*at_ms)),
                None => format!("for {}", duration(*ttl_ms)),
            };
            let kind = access_key.as_ref().map_or("a token".to_owned(), |access_key| {
                format!("an access key in {}", words.scope(&Scope::Instance(access_key.instance)))
            });
            let most = max_ttl_ms
                .map_or_else(String::new, |ms| format!(" and renewable up to {}", duration(ms)));

            format!("create {kind} for {owner} with ID {token}, valid {life}{most}{bound}")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}

impl CreateToken {
    /// Creates the token, as a session token if `session` is given.
    pub(super) fn create(
        &self,
        step: &mut ApplyContext,
        who: &Authenticated,
        session: Option<SessionConstraints>,
    ) -> Result<Effect, Refusal> {
        let seal = seal::confirmed(step.state)?;
        let mut owner = principal_helpers::find(step.state, self.principal)?;
        if step.read().token(self.token).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Token });
        }
        if let Some(access_key) = &self.access_key {
            services::find_for(step, owner.id, Resource::Instance(access_key.instance))?;
            if step.read().instance(access_key.instance).is_none() {
                return Err(Refusal::NotFound { what: ObjectKind::Instance });
            }
            rotation::accept_generation(&seal, &access_key.secret)?;
        }
        let until_ms = self.until_ms.unwrap_or(u64::MAX);
        if until_ms <= step.time.rights_ms() {
            return Err(Refusal::ExpiryInThePast);
        }
        let expires_at_ms = Some(step.access_expiry_ms(self.ttl_ms)?.min(until_ms));
        let max_expires_at_ms = self.max_ttl_ms.map(|it| step.access_expiry_ms(it)).transpose()?;
        let most =
            owner.instance.map_or(limits::TOKENS_PER_PRINCIPAL, |_| limits::TOKENS_PER_SERVICE);
        // This changes nothing unless it makes room for the token.
        if owner.tokens as usize >= most && step.machine.feature_level() >= feature_levels::LOGINS {
            principal_helpers::delete_ended_sessions(step, self.principal);
            owner = principal_helpers::find(step.state, self.principal)?;
        }
        owner.tokens += 1;
        LimitKind::Tokens.check(owner.tokens as usize, most)?;
        step.state.put_principal(&owner);
        let token = TokenRecord {
            id: self.token,
            principal: self.principal,
            hash: self.hash,
            created_at_ms: step.time.unscaled_ms,
            expires_at_ms,
            revoked: false,
            over_ms: None,
            bound_certificate: self.bound_certificate,
            since: step.since(),
            former: None,
            extended_from_ms: None,
            inherited: accepted_approvers::inherited(step, who, &owner)
                .filter(|_| session.is_none()),
            session: session.map(Box::new),
            access_key: self.access_key.clone(),
            max_expires_at_ms,
            renewal: None,
        };
        step.state.put_token(&token);
        Ok(Effect::Token { token: token.id, expires_at_ms: token.expires_at_ms })
    }
}
