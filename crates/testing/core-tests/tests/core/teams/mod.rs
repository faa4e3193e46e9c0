//! Tests of teams that run their own instances under the cluster's `dual-control`.

mod exclusive;
mod notifications;
mod own_roles;
mod ring_defaults;
mod services;
mod sign_grants;

use crate::core::approvals::{agreed, approve, ask_for, company, state, waits};
use crate::core::examples::issuer_record;
use crate::core::script::*;
use conclave_core::access::onboarding::{NewRole, Newcomer};
use conclave_core::access::roles::{Action, Role};
use conclave_core::access::{self, Resource};
use conclave_core::approvals::policy::ApprovalPreset;
use conclave_core::instances::model::KeyDefaults;
use conclave_core::keys::client_cache::MessageFormat;
use conclave_core::keys::lifecycle::DeletionPreset;
use conclave_core::machine::command::*;
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::Refusal;

const CENTRAL: [&str; 2] = ["admin", "mary"];
const SHOP: [&str; 2] = ["tina", "tom"];
const BANK: [&str; 2] = ["bea", "ben"];

pub const LOCAL_DEFAULTS: KeyDefaults = KeyDefaults {
    algorithm: Some(Algorithm::Aes256GcmSiv),
    rotate_every_ms: Some(90 * DAY),
    max_cache_age_s: Some(300),
    message_format: Some(MessageFormat::Derived),
};

/// Makes existing principals the leads of `team`, and gives it the prefixes `okta:TEAM:` and `…/principal/TEAM-`.
pub fn onboarding(team: &str, leads: &[&str]) -> Command {
    let role = |role| NewRole { role, scope: Some(scope_of(team)), restriction: None };
    let lead = |name: &&str| OnboardPrincipal {
        seed: id("seed", name),
        principal: Newcomer::Existing(principal_id(name)),
        credentials: Vec::new(),
        token: None,
        groups: [].into(),
        home: None,
        roles: [Role::Administrator, Role::KeyAdmin].map(role).into(),
        pin: None,
    };

    Command::OnboardTeam(OnboardTeam {
        instance: instance_id(team),
        people: leads.iter().map(lead).collect(),
        add_prefixes: [format!("okta:{team}:"), format!("conclave://test/principal/{team}-")]
            .into(),
        remove_prefixes: [].into(),
    })
}

pub fn set_defaults(team: &str, defaults: KeyDefaults) -> Command {
    let instance = instance_id(team);
    Command::SetRingDefaults(SetRingDefaults { instance, ring: instance.default_ring(), defaults })
}

pub fn scope_of(team: &str) -> Scope {
    Scope::Instance(instance_id(team))
}

/// Returns a cluster with the teams `shop` and `bank`. Each has a key and a service that decrypts, both named after it.
fn two_teams() -> ScriptedCluster {
    let mut script = without_leads();
    for (team, leads) in [("shop", SHOP), ("bank", BANK)] {
        together(&mut script, CENTRAL, onboarding(team, &leads));

        let service = format!("{team}/app");
        script.by(leads[0]).send(Command::CreateKey(create_in(team, team))).unwrap();
        script.by(leads[0]).send(create_principal(&service)).unwrap();
        together(&mut script, leads, create_token(&service, &service, 30 * DAY));
        together(
            &mut script,
            leads,
            bind(grant_in(scope_of(team), Role::Decrypter, &service), None),
        );
    }
    script
}

fn without_leads() -> ScriptedCluster {
    let mut script = company();
    script.admin().send(Command::AddIssuer(AddIssuer { issuer: issuer_record() })).unwrap();
    for team in ["shop", "bank"] {
        script.admin().send(create_instance(team, preset(DeletionPreset::Layered))).unwrap();
    }
    for name in [SHOP, BANK].concat() {
        script.add(name, &[]);
    }
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualControl)).unwrap();
    script
}

/// The command must wait for the second person, and then take effect.
#[track_caller]
fn together(script: &mut ScriptedCluster, [requester, approver]: [&str; 2], command: Command) {
    let id = waits(script.by(requester).send(command));
    assert_eq!(script.by(approver).send(approve(id)), agreed(id));
    assert_eq!(state(script, id).name(), "executed", "{:?}", state(script, id));
}

/// Authorizes a decryption as a node does, and checks that the stored state agrees.
fn decrypts(script: &ScriptedCluster, name: &str, token: &str, key: &str) -> Result<(), Refusal> {
    let credential = CredentialRef::Token(token_id(token));
    decrypts_with(script, name, credential, key)
}

fn decrypts_with(
    script: &ScriptedCluster,
    name: &str,
    credential: CredentialRef,
    key: &str,
) -> Result<(), Refusal> {
    let (view, now_ms) = (&script.machine.view, script.now_ms);
    let who = access::authenticate(
        view,
        &Caller::Principal { principal: principal_id(name), credential },
        now_ms,
    )?;
    let on = Resource::of_key(&script.key(key));

    let by_view = access::authorize(view, &who, Action::Decrypt, on, now_ms);
    assert_eq!(
        by_view,
        access::authorize(&script.machine.state(), &who, Action::Decrypt, on, now_ms)
    );
    by_view.map(drop)
}

fn jwt_of(subject: &str, groups: &[&str]) -> CredentialRef {
    CredentialRef::Subject {
        issuer: "okta".into(),
        subject: subject.into(),
        expires_at_ms: START_MS + 30 * DAY,
        groups: groups.iter().map(|group| (*group).to_owned()).collect(),
        pattern: None,
    }
}
