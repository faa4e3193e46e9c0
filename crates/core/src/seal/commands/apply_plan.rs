//! Applying the setup plan at the first unseal.
//!
//! Nothing here can fail, because the nodes are already unsealed and would be left without any principal. Initialization has
//! checked the plan, and no other principal can exist yet. The records are therefore written directly: the commands under
//! whose names they are audited would ask for a caller's roles, and refuse during a jump of the clocks.

use crate::access::credentials::{Credential, CredentialRecord};
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::onboarding::{NewRole, NewToken, Newcomer};
use crate::approvals::policy::ApprovalPolicy;
use crate::codec::canonical_hash::CanonicalHasher;
use crate::events::commands::set_email_address::set_checked_mail;
use crate::ids::PrincipalId;
use crate::machine::command::{
    Command, OnboardPrincipal, ScheduleBackups, Scope, SetApprovalPolicy,
};
use crate::machine::command_name::CommandName;
use crate::machine::context::ApplyContext;
use crate::machine::parts;
use crate::seal::model::SealRecord;
use crate::seal::plan::{PendingPlan, PlannedPerson};
use crate::seal::{self, facts};
use std::collections::BTreeSet;

const WHOLE: CommandName = CommandName::CompleteUnseal;

/// Applies the pending plan, if there is one, on the authority of the shares with these `indexes`.
pub(super) fn apply_pending(step: &mut ApplyContext, seal: &mut SealRecord, indexes: &[u8]) {
    let Some(pending) = seal.plan.as_mut().and_then(|plan| plan.pending.take()) else { return };
    let PendingPlan { contents: plan, token_hashes } = *pending;

    // The first part would otherwise take the facts of the unseal.
    let unseal_facts = std::mem::take(&mut step.result_facts);

    let policy = plan.policy.approval_policy();
    let set_at = Some(step.index);
    step.machine.approvals = policy.clone().map(|policy| ApprovalPolicy { set_at, ..policy });
    let set_policy =
        SetApprovalPolicy { scope: Scope::Cluster, policy, existing_keys: None, exclusive: None };
    parts::audit(step, WHOLE, &Command::SetApprovalPolicy(set_policy), None);

    for (person, hash) in plan.principals().zip(token_hashes) {
        add_person(
            step,
            seal,
            person,
            NewToken { hash, ttl_ms: person.token_ttl_ms, until_ms: None },
        );
    }

    let schedule = Some(plan.backups);
    step.machine.backups.clone_from(&schedule);
    parts::audit(step, WHOLE, &Command::ScheduleBackups(ScheduleBackups { schedule }), None);

    if let Some(device) = &plan.auto_unseal {
        let voters = seal::shares_of(seal, indexes).into_iter().collect();
        super::auto_unseal::enable(step, seal, device, voters, Some(WHOLE));
    }

    step.result_facts = unseal_facts;
    step.record_result(facts::PLAN_HASH, &seal.plan_hash().map(|hash| hash.0));
}

fn add_person(step: &mut ApplyContext, seal: &SealRecord, person: &PlannedPerson, token: NewToken) {
    let mut seed = CanonicalHasher::new("conclave planned person v1");
    seed.bytes(seal.keyspace.bytes()).text(&person.name);

    let role = |&role| NewRole { role, scope: Some(Scope::Cluster), restriction: None };
    let onboarding = OnboardPrincipal {
        seed: seed.id(),
        principal: Newcomer::New { name: person.name.clone(), mail: person.mail.clone() },
        credentials: person.signing_key.iter().cloned().map(Credential::SigningKey).collect(),
        token: Some(token),
        groups: BTreeSet::new(),
        home: None,
        roles: person.roles.iter().map(role).collect(),
        pin: None,
    };
    put_principal(step, onboarding.principal_id(), person);
    put_token(step, onboarding.principal_id(), token);

    for part in onboarding.parts() {
        match &part {
            Command::BindRole(bind) => {
                let binding = BindingRecord {
                    id: bind.id,
                    grant: bind.grant.clone(),
                    until_ms: None,
                    since: step.since(),
                    restriction: None,
                };
                step.state.put_binding(&binding);
            }
            Command::CreateToken(_) => {
                step.record_result("recipient_fingerprint", &person.fingerprint())
            }
            _ => {}
        }
        parts::audit(step, WHOLE, &part, None);
    }
}

fn put_principal(step: &mut ApplyContext, id: PrincipalId, person: &PlannedPerson) {
    let signing_key = person.signing_key.clone().map(|key| CredentialRecord {
        credential: Credential::SigningKey(key),
        since: step.index,
        inherited: None,
        pin: None,
    });

    let mut principal = PrincipalRecord {
        tokens: 1,
        since: step.since(),
        credentials: signing_key.map(|key| vec![key]),
        ..PrincipalRecord::new(id, person.name.clone())
    };
    set_checked_mail(step, &mut principal, person.mail.clone());
    step.state.put_principal(&principal);
}

fn put_token(step: &mut ApplyContext, principal: PrincipalId, token: NewToken) {
    let now_ms = step.time.rights_ms();
    let record = TokenRecord {
        expires_at_ms: Some(now_ms.saturating_add(token.ttl_ms)),
        since: step.since(),
        ..TokenRecord::new(token.id(), principal, token.hash, now_ms)
    };
    step.state.put_token(&record);
}
