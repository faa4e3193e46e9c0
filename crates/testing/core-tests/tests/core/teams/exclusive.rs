//! An exclusive policy, under which later grants from outside count only once the team has accepted them.

use super::*;
use crate::core::appointments;
use crate::core::approver_acceptance::accept_all;
use crate::core::onboarding::acting;
use crate::core::restore::restored;
use conclave_core::access::issuers::IssuerRecord;
use conclave_core::approvals::policy::{ApprovalPolicy, CoveredActions};
use conclave_core::machine::consequences::Consequence;
use conclave_core::machine::outcome::{Effect, TeamProblem};
use conclave_core::seal::appointment::Appointment;

fn set_exclusive(exclusive: Option<bool>) -> Command {
    Command::SetApprovalPolicy(SetApprovalPolicy {
        scope: scope_of("shop"),
        policy: Some(ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete))),
        existing_keys: Some(true),
        exclusive,
    })
}

fn exclusive_shop() -> ScriptedCluster {
    let mut script = two_teams();
    together(&mut script, SHOP, set_exclusive(Some(true)));
    script
}

fn add_central(script: &mut ScriptedCluster, name: &str, role: Role) {
    script.admin().send(create_principal(name)).unwrap();
    together(script, CENTRAL, create_token(name, name, 30 * DAY));
    together(script, CENTRAL, bind(grant(role, name), None));
}

fn accept(script: &mut ScriptedCluster) {
    let command = accept_all(script, scope_of("shop"));
    together(script, SHOP, command);
}

fn is_unaccepted(result: Result<(), Refusal>) -> bool {
    matches!(result, Err(Refusal::Team(TeamProblem::NotAccepted(_))))
}

#[test]
fn a_newer_cluster_wide_role_neither_uses_nor_votes_until_it_is_accepted() {
    let mut script = exclusive_shop();
    add_central(&mut script, "nick", Role::Manager);

    assert!(is_unaccepted(decrypts(&script, "nick", "nick", "shop")));
    assert_eq!(decrypts(&script, "nick", "nick", "bank"), Ok(()));
    assert_eq!(decrypts(&script, "wendy", "wendy", "shop"), Ok(()), "an older role stays");

    let id = waits(script.by("tina").delete("shop"));
    assert!(script.by("nick").send(approve(id)).is_err());

    accept(&mut script);
    assert_eq!(decrypts(&script, "nick", "nick", "shop"), Ok(()));
    assert_eq!(script.by("nick").send(approve(id)), agreed(id));
}

#[test]
fn no_other_grant_from_outside_gives_a_use() {
    let mut script = two_teams();
    together(&mut script, CENTRAL, bind(group_grant(Role::Reader, "staff"), None));
    together(&mut script, SHOP, add_credential("shop/app", subject("okta", "shop:app")));
    together(&mut script, SHOP, set_exclusive(Some(true)));

    together(&mut script, CENTRAL, create_token("wendy", "copy", DAY));
    together(&mut script, CENTRAL, join("staff", "bea"));
    let issuer = IssuerRecord { keys: Some("{ }".into()), ..issuer_record() };
    together(&mut script, CENTRAL, Command::AddIssuer(AddIssuer { issuer }));
    let uses = |script: &ScriptedCluster| {
        [
            decrypts(script, "wendy", "copy", "shop"),
            decrypts(script, "bea", "bea", "shop"),
            decrypts_with(script, "shop/app", jwt_of("shop:app", &[]), "shop"),
        ]
    };

    assert_eq!(uses(&script).map(is_unaccepted), [true; 3]);
    accept(&mut script);
    assert_eq!(uses(&script), [Ok(()), Ok(()), Ok(())]);
}

#[test]
fn central_staff_give_nothing_inside_and_can_stop_everything() {
    let mut script = exclusive_shop();
    add_central(&mut script, "nick", Role::Manager);
    let acceptance = accept_all(&script, scope_of("shop"));

    for command in [
        create_token("shop/app", "copy", DAY),
        bind(grant_in(scope_of("shop"), Role::Decrypter, "bea"), None),
        set_exclusive(Some(false)),
        acceptance,
        Command::DeleteKey(DeleteKey {
            key: key_id("shop"),
            force: false,
            aliases: None,
            min_grace_ms: None,
        }),
    ] {
        let id = waits(script.admin().send(command.clone()));
        for name in ["mary", "max", "nick"] {
            script.by(name).send(approve(id)).ok();
        }
        assert_eq!(state(&script, id).name(), "open");
    }

    for stop in [revoke("shop/app"), Command::DisableKey(DisableKey { key: key_id("shop") })] {
        let result = script.admin().send(stop);
        assert!(!matches!(result, Err(_) | Ok(Effect::Waits { .. })), "{result:?}");
    }
}

#[test]
fn the_team_s_own_grants_need_no_acceptance() {
    let mut script = exclusive_shop();
    script.by("tina").send(create_principal("shop/web")).unwrap();
    together(&mut script, SHOP, create_token("shop/web", "shop/web", DAY));
    together(
        &mut script,
        SHOP,
        bind(grant_in(scope_of("shop"), Role::Decrypter, "shop/web"), None),
    );
    assert_eq!(decrypts(&script, "shop/web", "shop/web", "shop"), Ok(()));
}

#[test]
fn a_policy_is_exclusive_only_if_the_team_says_so() {
    let mut script = two_teams();
    together(&mut script, SHOP, set_exclusive(None));
    add_central(&mut script, "nick", Role::Manager);
    assert_eq!(decrypts(&script, "nick", "nick", "shop"), Ok(()));

    let refusal = exclusive_shop().by("tina").accepting(&[]).send(set_exclusive(Some(false)));
    assert_eq!(refusal, Err(Refusal::Unaccepted { missing: Consequence::WeakerProtection.into() }));
}

#[test]
fn a_restore_keeps_a_policy_exclusive() {
    let backup = two_teams();
    let mut lost = backup.clone();
    together(&mut lost, SHOP, set_exclusive(Some(true)));

    let (mut script, _) = restored(&backup, Some(&lost));
    add_central(&mut script, "nick", Role::Manager);
    assert!(is_unaccepted(decrypts(&script, "nick", "nick", "shop")));
}

#[test]
fn a_policy_without_approvers_of_its_own_cannot_become_exclusive() {
    let refusal = without_leads().admin().send(set_exclusive(Some(true)));
    assert!(matches!(refusal, Err(Refusal::TooFewApprovers { .. })), "{refusal:?}");
}

#[test]
fn custodians_replace_the_approvers_of_an_exclusive_policy() {
    let mut script = exclusive_shop();
    let appointment =
        Appointment { instance: Some("shop".into()), ..appointments::replacing(&SHOP) };
    appointments::start(&mut script, &appointment).unwrap();
    assert!(
        script
            .by("tina")
            .send(Command::StopRecovery(StopRecovery { recovery: appointment.id() }))
            .is_err()
    );
    appointments::finish(&mut script, &appointment);

    let id = waits(acting(&mut script, "alice").delete("shop"));
    assert_eq!(acting(&mut script, "bob").send(approve(id)), agreed(id));
}
