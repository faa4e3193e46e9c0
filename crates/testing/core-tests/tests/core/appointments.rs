//! Tests of the recovery in which custodians appoint approvers.

use crate::core::approvals::{company, home_scope, public, signing_key, waits};
use crate::core::onboarding::{acting, both_sign, newcomer, signing_company, token_of};
use crate::core::script::*;
use crate::core::security_keys::{self, key_of};
use conclave_core::access::roles::Role;
use conclave_core::approvals::policy::ApprovalPreset;
use conclave_core::approvals::roster::has_unsatisfiable_policy;
use conclave_core::machine::command::*;
use conclave_core::machine::outcome::{CeremonyProblem, ObjectKind, Refusal};
use conclave_core::seal::appointment::{Appointee, Appointment};
use conclave_testkit::signing;
use conclave_testkit::ssh_signer::SshSigner;

/// Appoints alice and bob for the cluster's policy.
pub fn replacing(names: &[&str]) -> Appointment {
    let appointee = |name: &str| Appointee {
        name: name.into(),
        token_hash: token_of(name).hash,
        signing_key: Some(public(&signing_key(name))),
    };

    Appointment {
        appointees: ["alice", "bob"].map(appointee).into(),
        replaces: names.iter().map(|name| (*name).to_owned()).collect(),
        instance: None,
        as_administrators: false,
    }
}

pub fn prove(script: &mut ScriptedCluster, index: u8, intent: CustodianIntent) -> CommandResult {
    script.wait_ms(SECOND);
    let challenge = ShareProofChallenge { at_ms: script.now_ms, secret: [1; 32] };
    let mut proof =
        ProveShare { epoch: 1, index, challenge, signature: [0; 64], intent: Some(intent) };
    proof.signature = signing::sign(index, &proof.message(script.seal().keyspace));
    script.custodian().send(Command::ProveShare(proof))
}

/// Lets a threshold of custodians sign, which starts the delay.
pub fn start(script: &mut ScriptedCluster, appointment: &Appointment) -> CommandResult {
    prove(script, 1, CustodianIntent::Appoint(Box::new(appointment.clone())))?;
    prove(script, 2, CustodianIntent::Recover(appointment.id()))?;
    prove(script, 3, CustodianIntent::Recover(appointment.id()))
}

pub fn finish(script: &mut ScriptedCluster, appointment: &Appointment) {
    let completion = Command::CompleteRecovery(CompleteRecovery { recovery: appointment.id() });
    script.wait_ms(DAY);
    assert_eq!(script.cluster().send(completion.clone()), Err(Refusal::NotDue));

    script.wait_ms(1);
    script.cluster().send(completion).unwrap();
}

fn dual_control() -> ScriptedCluster {
    signing_company(Scope::Cluster, ApprovalPreset::DualControl)
}

#[test]
fn one_recovery_restores_a_signed_policy_after_every_token_has_expired() {
    for (scope, preset, instance) in [
        (Scope::Cluster, ApprovalPreset::DualControl, None),
        (Scope::Cluster, ApprovalPreset::DualDestructive, None),
        (home_scope(), ApprovalPreset::DualDelete, Some("default".to_owned())),
    ] {
        let mut script = signing_company(scope, preset);
        script.wait_ms(31 * DAY);
        assert!(has_unsatisfiable_policy(&script.machine.state(), script.now_ms));

        let appointment =
            Appointment { instance, as_administrators: true, ..replacing(&["admin"]) };
        start(&mut script, &appointment).unwrap();
        assert_eq!(script.machine.state().principal_named("alice"), None);
        finish(&mut script, &appointment);
        assert!(!has_unsatisfiable_policy(&script.machine.state(), script.now_ms));
        assert!(script.machine.state().principal(principal_id("admin")).unwrap().disabled);

        let third = Command::OnboardPrincipal(newcomer("nora", scope));
        let request = waits(acting(&mut script, "alice").send(third));
        both_sign(&mut script, request, ["alice", "bob"]);
    }
}

#[test]
fn an_appointment_that_would_not_work_is_refused_at_its_start() {
    let refusal_after = |change: fn(&mut Appointment)| {
        let mut script = dual_control();
        let mut appointment = replacing(&["admin", "mary", "max"]);
        change(&mut appointment);

        let refusal = start(&mut script, &appointment).unwrap_err();
        assert_eq!(script.seal().recoveries, None);
        refusal
    };

    let what = ObjectKind::Principal;
    assert_eq!(
        refusal_after(|new| new.appointees.truncate(1)),
        CeremonyProblem::TooFewAppointees.into()
    );
    assert_eq!(
        refusal_after(|new| new.appointees[1].signing_key = None),
        CeremonyProblem::AppointeeCannotSign.into()
    );
    assert_eq!(
        refusal_after(|new| new.appointees[1].name = "wendy".into()),
        Refusal::AlreadyExists { what }
    );
    assert_eq!(
        refusal_after(|new| new.replaces = ["marry".into()].into()),
        Refusal::NotFound { what }
    );
    assert_eq!(start(&mut company(), &replacing(&[])), Err(CeremonyProblem::NoPolicy.into()));
}

#[test]
fn a_replaced_manager_cannot_stop_the_recovery_unless_all_managers_are_replaced() {
    let stopped_by = |name: &str, replaced: &[&str]| {
        let mut script = dual_control();
        let appointment = replacing(replaced);
        start(&mut script, &appointment).unwrap();
        script
            .by(name)
            .send(Command::StopRecovery(StopRecovery { recovery: appointment.id() }))
            .map(drop)
    };

    assert_eq!(stopped_by("mary", &["mary", "admin"]), Err(Refusal::OwnRemoval));
    assert_eq!(stopped_by("max", &["mary", "admin"]), Ok(()));
    assert_eq!(stopped_by("mary", &["mary", "admin", "max"]), Ok(()));
}

#[test]
fn a_manager_who_cannot_log_in_does_not_take_the_veto_from_the_others() {
    let mut script = dual_control();
    script.by("max").send(revoke("max")).unwrap();
    let appointment = replacing(&["mary", "admin"]);
    start(&mut script, &appointment).unwrap();

    let stop = Command::StopRecovery(StopRecovery { recovery: appointment.id() });
    assert_eq!(script.by("mary").send(stop).map(drop), Ok(()));
}

#[test]
fn appointees_need_security_keys_and_another_form_of_such_a_key_is_revoked() {
    let mut script = security_keys::guarded(home_scope(), ApprovalPreset::DualDelete);
    let mut appointment = Appointment { instance: Some("default".into()), ..replacing(&[]) };
    assert_eq!(start(&mut script, &appointment), Err(CeremonyProblem::AppointeeCannotSign.into()));

    for (appointee, number) in appointment.appointees.iter_mut().zip([21, 22]) {
        appointee.signing_key = Some(key_of(SshSigner::security_key(number)));
    }
    start(&mut script, &appointment).unwrap();
    script.admin().send(security_keys::register("wendy", SshSigner::ordinary(21))).unwrap();
    finish(&mut script, &appointment);

    let state = script.machine.state();
    let alice = state.principal_named("alice").unwrap();
    assert_eq!(state.owner_of(&key_of(SshSigner::security_key(21)).id()), Some(alice));
    assert_eq!(state.owner_of(&key_of(SshSigner::ordinary(21)).id()), None);
}

#[test]
fn a_manager_of_an_instance_can_stop_an_appointment_for_it() {
    let mut script = signing_company(home_scope(), ApprovalPreset::DualDelete);
    let request =
        waits(script.admin().send(bind(grant_in(home_scope(), Role::Manager, "wendy"), None)));
    both_sign(&mut script, request, ["admin", "mary"]);

    let appointment = Appointment { instance: Some("default".into()), ..replacing(&[]) };
    start(&mut script, &appointment).unwrap();
    script
        .by("wendy")
        .send(Command::StopRecovery(StopRecovery { recovery: appointment.id() }))
        .unwrap();
    assert!(script.seal().delayed_recovery().is_none());
}

#[test]
fn taking_an_appointees_name_and_credentials_does_not_thwart_the_recovery() {
    let mut script = signing_company(home_scope(), ApprovalPreset::DualDelete);
    let appointment = Appointment { instance: Some("default".into()), ..replacing(&["admin"]) };
    start(&mut script, &appointment).unwrap();

    let squatter =
        OnboardPrincipal { home: None, roles: Vec::new(), ..newcomer("alice", Scope::Cluster) };
    script.admin().send(Command::OnboardPrincipal(squatter.clone())).unwrap();
    finish(&mut script, &appointment);

    let state = script.machine.state();
    let owner = state.token(token_of("alice").id()).unwrap().principal;
    assert!(state.principal(owner).unwrap().name.starts_with("alice-"));
    assert_eq!(state.bindings_of(&Subject::Principal(squatter.principal_id())), []);

    let deletion = waits(acting(&mut script, "alice").delete("orders"));
    both_sign(&mut script, deletion, ["alice", "bob"]);
}
