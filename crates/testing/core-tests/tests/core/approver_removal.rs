//! Tests of removing and suspending approvers, and of what the subject can do about it.

use crate::core::approvals::{
    approve, ask_for, company, company_at_level, home_scope, reject, set_policy, state, waits,
    withdraw,
};
use crate::core::examples::issuer_record;
use crate::core::script::*;
use conclave_core::access::credentials::Credential;
use conclave_core::access::issuers::IssuerRecord;
use conclave_core::access::restriction::Restriction;
use conclave_core::access::roles::{Action, Role};
use conclave_core::access::{self, Resource};
use conclave_core::approvals::ApprovalState;
use conclave_core::approvals::lockout::{self, Lockout};
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
use conclave_core::approvals::signing::SigningKey;
use conclave_core::feature_levels::{APPROVER_REMOVAL, SUPPORTED};
use conclave_core::ids::ApprovalId;
use conclave_core::machine::command::*;
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::{Effect, Refusal};
use conclave_core::seal::recovery_model::RecoveryGoal;
use conclave_testkit::signing;

const CERTIFICATE: &str = "conclave://test/principal/eve";
const DENIED: CommandResult = Err(Refusal::PermissionDenied { action: Action::ManagePrincipals });

/// Returns `company` with eve, who has every kind of credential, and is an Administrator and a Manager in three ways.
fn with_eve(level: u32) -> ScriptedCluster {
    let mut script = company_at_level(level);
    script.add("eve", &[Role::Administrator, Role::Manager]);

    for command in [
        Command::AddIssuer(AddIssuer { issuer: issuer_record() }),
        add_credential("eve", subject("okta", "eve")),
        add_credential("eve", pattern("okta", "jobs:")),
        add_credential("eve", Credential::Certificate(CERTIFICATE.into())),
        add_credential("eve", Credential::SigningKey(SigningKey::ed25519([7; 32]))),
        create_token("eve", "spare", DAY),
        join("security", "eve"),
        join("staff", "eve"),
        bind(group_grant(Role::Manager, "security"), None),
        bind(grant_in(home_scope(), Role::Manager, "eve"), None),
        create_key("orders"),
    ] {
        script.admin().send(command).unwrap();
    }
    script
}

fn dual_control(mut script: ScriptedCluster) -> ScriptedCluster {
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualControl)).unwrap();
    script
}

/// Sets a policy that release 0.2.0 knows too, under which all changes of access wait.
fn guarding_access(mut script: ScriptedCluster) -> ScriptedCluster {
    let covered = CoveredActions::Actions([Action::ManagePrincipals, Action::BindRole].into());
    script.admin().send(set_policy(Scope::Cluster, Some(ApprovalPolicy::dual(covered)))).unwrap();
    script
}

fn removals_of_eve() -> Vec<Command> {
    let only_reading = Restriction { actions: Some([Action::GetKey].into()), context: None };
    vec![
        disable_principal("eve"),
        unbind(grant(Role::Manager, "eve")),
        unbind(grant_in(home_scope(), Role::Manager, "eve")),
        bind(grant(Role::Manager, "eve"), Some(START_MS + DAY)),
        Command::BindRole(BindRole {
            grant: grant(Role::Manager, "eve"),
            id: id("binding", "narrowed"),
            until_ms: None,
            restriction: Some(Box::new(only_reading)),
        }),
        leave("security", "eve"),
        unbind(group_grant(Role::Manager, "security")),
        revoke("eve"),
        revoke("spare"),
        revoke_credential(CERTIFICATE),
        revoke_credential("jwt:okta:eve"),
        revoke_credential(&Credential::SigningKey(SigningKey::ed25519([7; 32])).id()),
        Command::RemoveIssuer(RemoveIssuer { name: "okta".into() }),
    ]
}

#[track_caller]
fn runs_at_once(result: CommandResult) {
    assert!(!matches!(result.unwrap(), Effect::Waits { .. }), "the command waits");
}

#[track_caller]
fn executes(script: &mut ScriptedCluster, approver: &str, request: ApprovalId) {
    script.by(approver).send(approve(request)).unwrap();

    let found = state(script, request);
    let command = script.machine.state().approval(request).unwrap().command();
    assert!(matches!(found, ApprovalState::Executed { .. }), "{found:?}: {command:?}");
}

/// Lets a threshold of custodians sign the recovery of a request. Returns the command that stops it.
fn recover(script: &mut ScriptedCluster, request: ApprovalId) -> Command {
    let goal = RecoveryGoal::Approval(request);
    script.wait_ms(SECOND);

    for index in 1..=3 {
        let mut proof = ProveShare {
            epoch: 1,
            index,
            challenge: ShareProofChallenge { at_ms: script.now_ms, secret: [1; 32] },
            signature: [0; 64],
            intent: Some(CustodianIntent::StartRecovery(goal)),
        };
        proof.signature = signing::sign(index, &proof.message(script.seal().keyspace));
        script.custodian().send(Command::ProveShare(proof)).unwrap();
    }
    Command::StopRecovery(StopRecovery { recovery: goal.id() })
}

pub fn authenticated(script: &ScriptedCluster, name: &str) -> access::Authenticated {
    let credential = CredentialRef::Token(token_id(name));
    let caller = Caller::Principal { principal: principal_id(name), credential };
    access::authenticate(&script.machine.view, &caller, script.now_ms).unwrap()
}

/// Returns a cluster, and commands of `admin` that reach each outcome of suspensions and vetoes.
pub fn outcomes() -> [(ScriptedCluster, Vec<Command>); 2] {
    let mut suspended = dual_control(company());
    suspended.by("mary").send(suspend("admin")).unwrap();
    let request = waits(suspended.by("mary").send(disable_principal("admin")));

    [
        (company(), vec![suspend("mary"), resume("mary")]),
        (suspended, vec![create_key("orders"), reject(request)]),
    ]
}

/// Checks that an approver cannot reject the request that disables it.
pub fn check_nobody_vetoes_their_removal() -> Result<(), String> {
    let mut script = dual_control(company());
    let Ok(Effect::Waits { approval }) = script.admin().send(disable_principal("max")) else {
        return Ok(());
    };

    match script.by("max").send(reject(approval)) {
        Err(Refusal::OwnRemoval) => Ok(()),
        other => Err(format!("max rejects his own removal: {other:?}")),
    }
}

#[test]
fn two_suspended_managers_remove_a_resisting_approver_by_every_route() {
    let start = dual_control(with_eve(SUPPORTED));
    let renewal = RenewToken {
        shown: SECRET_HASH,
        hash: [9; 32],
        ttl_ms: DAY,
        keeps_secret: None,
        signed: None,
    };

    for removal in removals_of_eve() {
        let mut script = start.clone();
        runs_at_once(script.by("eve").send(suspend("mary")));
        let request = waits(script.by("mary").send(removal));

        assert_eq!(script.by("eve").send(reject(request)), Err(Refusal::OwnRemoval));
        assert_eq!(script.by("eve").send(withdraw(request)), Err(Refusal::OwnRemoval));
        waits(script.by("eve").send(revoke("mary")));
        runs_at_once(script.by("eve").send(suspend("max")));
        runs_at_once(script.by("eve").send(Command::RenewToken(renewal.clone())));
        runs_at_once(script.by("eve").send(Command::Seal(Seal)));
        script.unseal();

        executes(&mut script, "max", request);
    }
}

#[test]
fn a_removal_survives_the_loss_of_the_requesters_other_roles() {
    let start = dual_control(with_eve(SUPPORTED));

    for removal in removals_of_eve() {
        let mut script = start.clone();
        let request = waits(script.admin().send(removal));

        runs_at_once(script.by("eve").send(unbind(grant(Role::Administrator, "admin"))));
        executes(&mut script, "max", request);
    }
}

#[test]
fn a_removal_executes_after_its_subject_has_ceased_to_be_an_approver() {
    let mut script = company();
    script.admin().send(bind(grant(Role::Manager, "wendy"), Some(START_MS + HOUR))).unwrap();
    let mut script = dual_control(script);
    let request = waits(script.by("mary").send(disable_principal("wendy")));

    script.wait_ms(2 * HOUR);
    executes(&mut script, "max", request);
    runs_at_once(script.by("mary").send(disable_principal("wendy")));
}

#[test]
fn other_rights_go_at_once_and_only_at_an_administrators_command() {
    let start = dual_control(with_eve(SUPPORTED));

    for command in
        [disable_principal("wendy"), suspend("wendy"), revoke("wendy"), leave("staff", "eve")]
    {
        let mut script = start.clone();
        assert_eq!(script.by("mary").send(command.clone()), DENIED);
        runs_at_once(script.admin().send(command));
    }

    // This login cannot vote, but it is an Administrator's.
    let revocation = revoke_credential(&pattern("okta", "jobs:").id());
    waits(start.clone().by("mary").send(revocation.clone()));
    runs_at_once(start.clone().admin().send(revocation));

    let mut script = start;
    assert_eq!(script.by("wendy").send(suspend("eve")), DENIED);
    assert_eq!(script.by("wendy").send(disable_principal("eve")), DENIED);
    assert_eq!(guarding_access(company()).by("mary").send(suspend("max")), DENIED);
}

#[test]
fn older_policies_lose_the_veto_when_the_level_rises() {
    let start = guarding_access(with_eve(APPROVER_REMOVAL - 1));

    for removal in removals_of_eve() {
        let mut script = start.clone();
        let request = waits(script.admin().send(removal));
        let vetoes = [reject(request), withdraw(request), recover(&mut script, request)];
        for veto in vetoes.clone() {
            script.clone().by("eve").send(veto).unwrap();
        }

        script.raise_to(APPROVER_REMOVAL);
        for veto in vetoes {
            assert_eq!(script.by("eve").send(veto.clone()), Err(Refusal::OwnRemoval));
            assert_ne!(script.clone().by("mary").send(veto), Err(Refusal::OwnRemoval));
        }
        executes(&mut script, "max", request);
    }
}

#[test]
fn the_manager_of_a_key_cannot_void_its_removal_by_disabling_the_key() {
    let on_key = grant_in(Scope::Key(key_id("orders")), Role::Manager, "wendy");
    let mut script = with_eve(SUPPORTED);
    script.admin().send(bind(on_key.clone(), None)).unwrap();
    let mut script = guarding_access(script);
    let request = waits(script.by("mary").send(unbind(on_key)));

    runs_at_once(script.by("wendy").disable("orders"));
    executes(&mut script, "max", request);
}

#[test]
fn a_suspended_manager_stops_every_recovery_but_that_of_its_own_removal() {
    let mut script = with_eve(SUPPORTED);
    for name in ["admin", "mary", "max"] {
        script.admin().send(add_credential(name, subject("okta", name))).unwrap();
    }
    let mut script = dual_control(script);
    runs_at_once(script.by("mary").send(suspend("eve")));
    let issuer = IssuerRecord { audience: "other".into(), ..issuer_record() };

    for command in [
        disable_principal("max"),
        // These affect eve, but also give access or affect every Manager.
        bind(grant(Role::Operator, "eve"), None),
        Command::AddIssuer(AddIssuer { issuer }),
        Command::RemoveIssuer(RemoveIssuer { name: "okta".into() }),
    ] {
        let request = waits(script.admin().send(command));
        let stop = recover(&mut script, request);
        script.by("eve").send(stop).unwrap();
    }

    let request = waits(script.by("mary").send(disable_principal("eve")));
    let stop = recover(&mut script, request);
    assert_eq!(script.by("eve").send(stop), Err(Refusal::OwnRemoval));

    script.wait_ms(DAY + SECOND);
    let recovery = RecoveryGoal::Approval(request).id();
    script.cluster().send(Command::CompleteRecovery(CompleteRecovery { recovery })).unwrap();
    assert!(script.machine.state().principal(principal_id("eve")).unwrap().disabled);
}

#[test]
fn everybody_revokes_their_own_credential_at_once() {
    let plain = with_eve(SUPPORTED);

    for mut script in [dual_control(plain.clone()), guarding_access(plain.clone()), plain] {
        assert_eq!(script.by("wendy").send(revoke("mary")), DENIED);
        runs_at_once(script.by("eve").send(revoke_credential(CERTIFICATE)));

        for name in ["wendy", "mary", "eve"] {
            runs_at_once(script.by(name).send(revoke(name)));
            assert_eq!(script.by(name).create_key("new"), Err(Refusal::CredentialInvalid));
        }
    }
    assert_eq!(company_at_level(APPROVER_REMOVAL - 1).by("wendy").send(revoke("wendy")), DENIED);
}

#[test]
fn a_shared_login_neither_revokes_its_principals_credentials_nor_suspends() {
    let mut script = dual_control(with_eve(SUPPORTED));
    runs_at_once(script.admin().send(unbind(grant(Role::Administrator, "eve"))));

    for command in [revoke("eve"), suspend("mary")] {
        assert_eq!(script.by_pattern("eve", "okta", "jobs:").send(command), DENIED);
    }
}

#[test]
fn a_suspension_leaves_only_what_approvals_need() {
    let mut script = dual_control(with_eve(SUPPORTED));
    let earlier = waits(script.by("eve").delete("orders"));
    runs_at_once(script.by("eve").send(suspend("mary")));
    runs_at_once(script.by("mary").send(suspend("eve")));

    let eve = authenticated(&script, "eve");
    let key = Resource::of_key(&script.key("orders"));
    let is_permitted = |action: &Action| {
        access::authorize(&script.machine.view, &eve, *action, key, script.now_ms).is_ok()
    };
    let permitted: Vec<_> = Action::ALL.into_iter().filter(is_permitted).collect();
    assert_eq!(permitted, [Action::Random, Action::ListAccess, Action::Status]);

    for command in [Command::Seal(Seal), create_token("eve", "new", DAY), suspend("wendy")] {
        let action = command.action().unwrap();
        assert_eq!(script.by("eve").send(command), Err(Refusal::Suspended { action }));
    }
    runs_at_once(script.by("eve").send(sign_in("session", HOUR)));
    runs_at_once(script.by("eve").send(revoke("spare")));

    script.by("max").send(approve(earlier)).unwrap();
    assert_eq!(
        state(&script, earlier),
        ApprovalState::Failed { reason: "PERMISSION_DENIED".into() }
    );
}

#[test]
fn the_last_administrator_cannot_be_locked_out_by_a_suspension() {
    let mut script = company();
    assert_eq!(script.admin().send(suspend("admin")), Err(Refusal::SelfGrant));

    let mut script = dual_control(script);
    for (by, name) in [("mary", "admin"), ("admin", "max"), ("max", "mary")] {
        runs_at_once(script.by(by).send(suspend(name)));
    }

    let request = waits(script.admin().send(resume("admin")));
    executes(&mut script, "max", request);
    runs_at_once(script.admin().send(create_principal("new")));
}

#[test]
fn each_way_to_make_a_policy_unsatisfiable_is_predicted() {
    let mut script = company();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualDelete)).unwrap();
    let predicted = |script: &ScriptedCluster, command: Command| {
        let admin = authenticated(script, "admin");
        Vec::from_iter(lockout::caused_by(
            &script.machine.state(),
            &script.machine.view,
            script.time(),
            &admin,
            &command,
        ))
    };
    assert_eq!(predicted(&script, disable_principal("max")), []);
    runs_at_once(script.admin().send(disable_principal("max")));

    for command in [
        disable_principal("mary"),
        revoke("mary"),
        unbind(grant(Role::Manager, "mary")),
        bind(grant(Role::Manager, "mary"), Some(START_MS + DAY)),
    ] {
        let expected = Lockout::Approvers { place: Scope::Cluster, needed: 2, left: 1 };
        assert_eq!(predicted(&script, command), [expected]);
    }
    assert_eq!(predicted(&script, suspend("mary")), []);

    runs_at_once(script.admin().send(revoke("mary")));
    assert_eq!(predicted(&script, revoke("wendy")), [], "the policy lacked approvers before");
}
