//! A team's people, and the services that they manage.

use super::*;
use crate::core::approvals::{public, reject, signing_key};
use crate::core::restore::restored;
use conclave_core::access::credentials::Credential;
use conclave_core::access::role_holders::usable_roles;
use conclave_core::feature_levels::SAFE_DEFAULTS;
use conclave_core::limits;
use conclave_core::machine::outcome::{Effect, ObjectKind, TeamProblem};

fn certificate(name: &str) -> Credential {
    Credential::Certificate(format!("conclave://test/principal/{name}"))
}

fn change_prefixes(team: &str, added: &[&str], removed: &[&str]) -> Command {
    let set = |all: &[&str]| all.iter().map(|it| (*it).to_owned()).collect();
    let (add_prefixes, remove_prefixes) = (set(added), set(removed));
    Command::OnboardTeam(OnboardTeam {
        instance: instance_id(team),
        people: Vec::new(),
        add_prefixes,
        remove_prefixes,
    })
}

#[test]
fn the_first_approvers_take_two_central_ones() {
    let mut script = without_leads();
    let id = waits(script.admin().send(onboarding("shop", &SHOP)));
    assert!(script.by("tina").send(approve(id)).is_err());
    assert!(script.by("tina").send(create_principal("shop/app")).is_err());

    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
    script.by("tina").send(create_principal("shop/app")).unwrap();
}

#[test]
fn an_onboarding_takes_effect_whole_or_not_at_all() {
    let mut script = company();
    script.admin().send(create_instance("shop", preset(DeletionPreset::Layered))).unwrap();
    script.add("tina", &[]);

    let refusal = script.admin().send(onboarding("shop", &["tina", "nobody"]));
    assert_eq!(refusal, Err(Refusal::NotFound { what: ObjectKind::Principal }));
    let state = script.machine.state();
    assert_eq!(state.instance(instance_id("shop")).unwrap().login_prefixes, None);
    assert_eq!(state.bindings_of(&Subject::Principal(principal_id("tina"))), []);
}

#[test]
fn two_leads_suffice_inside_their_instance_and_one_does_not() {
    let mut script = two_teams();
    let key = key_id("shop");
    script.admin().send(create_principal("tara")).unwrap();

    for command in [
        create_token("shop/app", "second", DAY),
        add_credential("shop/app", subject("okta", "shop:app")),
        add_credential("shop/app", pattern("okta", "shop:jobs:")),
        create_principal_with_certificate("shop/web", "conclave://test/principal/shop-web"),
        bind(grant_in(scope_of("shop"), Role::KeyAdmin, "tara"), None),
        bind(grant_in(scope_of("shop"), Role::Administrator, "tara"), None),
        bind(grant_in(scope_of("shop"), Role::Auditor, "tara"), None),
        Command::DeleteKey(DeleteKey { key, force: false, aliases: None, min_grace_ms: None }),
    ] {
        let id = waits(script.by("tina").send(command.clone()));
        assert!(script.by("bea").send(approve(id)).is_err(), "{command}");
        assert!(script.by("bea").send(reject(id)).is_err(), "{command}");
        together(&mut script, SHOP, command);
    }
}

#[test]
fn one_lead_or_central_staff_stop_a_service_at_once() {
    for name in ["tom", "admin"] {
        for stop in [revoke("shop/app"), suspend("shop/app"), disable_principal("shop/app")] {
            let mut script = two_teams();
            assert!(script.by("bea").send(stop.clone()).is_err());
            assert_eq!(decrypts(&script, "shop/app", "shop/app", "shop"), Ok(()));

            script.by(name).send(stop).unwrap();
            assert!(decrypts(&script, "shop/app", "shop/app", "shop").is_err());
        }
    }
}

#[test]
fn not_even_central_staff_give_a_service_anything_outside() {
    let mut script = two_teams();
    let bank = instance_id("bank");

    for command in [
        bind(grant(Role::Viewer, "shop/app"), None),
        bind(grant_in(scope_of("bank"), Role::Viewer, "shop/app"), None),
        bind(grant_in(Scope::Key(key_id("bank")), Role::Decrypter, "shop/app"), None),
        join("staff", "shop/app"),
        set_home_ring("shop/app", "bank", bank.default_ring(), true),
    ] {
        assert_eq!(
            script.admin().send(command.clone()),
            Err(TeamProblem::OutsideInstance.into()),
            "{command}"
        );
    }
}

#[test]
fn a_service_gets_no_role_from_the_groups_of_its_jwt() {
    let mut script = two_teams();
    together(&mut script, CENTRAL, bind(group_grant(Role::Reader, "okta:staff"), None));
    together(&mut script, SHOP, add_credential("shop/app", subject("okta", "shop:app")));

    let login = jwt_of("shop:app", &["okta:staff"]);
    assert_eq!(decrypts_with(&script, "shop/app", login.clone(), "shop"), Ok(()));
    assert_eq!(
        decrypts_with(&script, "shop/app", login, "bank"),
        Err(Refusal::NotFound { what: ObjectKind::Key })
    );
}

#[test]
fn a_team_links_only_logins_under_its_prefixes() {
    let mut script = two_teams();
    together(&mut script, BANK, add_credential("bank/app", certificate("bank-app")));

    // The refusal is the same whether or not somebody has the login.
    for credential in [
        certificate("bank-app"),
        certificate("bank-unused"),
        certificate("shop"),
        subject("okta", "shop2:app"),
        pattern("okta", "s"),
        Credential::SigningKey(public(&signing_key("app"))),
    ] {
        let refusal = script.by("tina").send(add_credential("shop/app", credential.clone()));
        assert_eq!(refusal, Err(TeamProblem::ForeignLogin.into()), "{credential:?}");
    }
    let taken = create_principal_with_certificate("shop/web", "conclave://test/principal/bank-app");
    assert_eq!(script.by("tina").send(taken), Err(TeamProblem::ForeignLogin.into()));

    let widened = script.by("tina").send(change_prefixes("shop", &["okta:other:"], &[]));
    assert_eq!(widened, Err(Refusal::PermissionDenied { action: Action::ManagePrincipals }));
    for overlapping in ["okta:", "okta:bank:jobs:"] {
        let refusal = script.admin().send(change_prefixes("shop", &[overlapping], &[]));
        assert_eq!(refusal, Err(TeamProblem::PrefixTaken("okta:bank:".into()).into()));
    }
}

#[test]
fn removing_a_prefix_ends_its_logins_and_holds_after_a_restore() {
    let mut script = two_teams();
    together(&mut script, SHOP, add_credential("shop/app", subject("okta", "shop:app")));
    let pending =
        waits(script.by("tina").send(add_credential("shop/app", subject("okta", "shop:web"))));
    let backup = script.clone();

    let removed = script.admin().send(change_prefixes("shop", &[], &["okta:shop:"]));
    assert_eq!(removed, Ok(Effect::Instance(instance_id("shop"))));
    script.by("tom").send(approve(pending)).ok();

    for script in [&script, &restored(&backup, Some(&script)).0] {
        let service = script.machine.state().principal(principal_id("shop/app")).unwrap();
        assert_eq!(service.credentials().count(), 0);
    }
}

#[test]
fn a_service_never_approves() {
    let mut script = two_teams();
    for role in [Role::Manager, Role::Administrator] {
        together(&mut script, SHOP, bind(grant_in(scope_of("shop"), role, "shop/app"), None));
    }

    let id = waits(script.by("tina").delete("shop"));
    assert!(script.by("shop/app").send(approve(id)).is_err());
    script.by("tom").send(reject(id)).unwrap();

    // Its own request is no vote either.
    let id = waits(script.by("shop/app").delete("shop"));
    assert_eq!(
        script.by("tina").send(approve(id)),
        Ok(Effect::Approval { approval: id, complete: false })
    );
    assert_eq!(script.by("tom").send(approve(id)), agreed(id));
}

#[test]
fn services_end_with_their_instance_and_no_restore_brings_them_back() {
    let mut script = two_teams();
    together(&mut script, SHOP, add_credential("shop/app", certificate("shop-app")));
    let backup = script.clone();

    let close = CloseInstance { instance: instance_id("shop"), only_destroyed: None };
    together(&mut script, CENTRAL, Command::CloseInstance(close));
    script.wait_ms(40 * DAY);
    while script.machine.state().has_due(script.time()) {
        script.tick();
    }

    for script in [&script, &restored(&backup, Some(&script)).0] {
        let state = script.machine.state();
        assert_eq!(state.principal_named("shop/app"), None);
        assert_eq!(state.token(token_id("shop/app")), None);
        assert_eq!(state.owner_of(&certificate("shop-app").id()), None);
        assert!(
            state.principal_named("bank/app").is_some() && state.principal_named("tina").is_some()
        );
    }
}

#[test]
fn an_instance_with_services_keeps_its_name() {
    let Command::SetInstancePolicy(set) = set_instance_policy("shop", Default::default()) else {
        unreachable!()
    };
    let rename =
        Command::SetInstancePolicy(SetInstancePolicy { name: Some("store".into()), ..set });
    assert_eq!(two_teams().admin().send(rename), Err(TeamProblem::HasServices.into()));
}

#[test]
fn a_team_at_its_limit_of_services_does_not_limit_another() {
    let mut script = two_teams();
    script.unchecked = true;
    for number in 1..limits::SERVICES_PER_INSTANCE {
        script.by("tina").send(create_principal(&format!("shop/{number}"))).unwrap();
    }

    let refusal = script.by("tina").send(create_principal("shop/more")).unwrap_err();
    assert!(refusal.to_string().contains("services per instance"), "{refusal}");
    script.by("bea").send(create_principal("bank/more")).unwrap();
}

#[test]
fn no_node_proposes_a_command_of_teams_before_all_know_it() {
    for command in [
        create_principal("default/app"),
        bind(grant_in(scope_of("default"), Role::Administrator, "tina"), None),
        set_defaults("default", LOCAL_DEFAULTS),
        onboarding("default", &[]),
    ] {
        assert_eq!(command.since(), SAFE_DEFAULTS, "{command}");
    }
}

#[test]
fn a_team_s_administrators_and_logins_mean_nothing_to_the_cluster() {
    let mut script = two_teams();
    together(
        &mut script,
        SHOP,
        bind(grant_in(scope_of("shop"), Role::Administrator, "wendy"), None),
    );
    assert!(
        script.by("mary").send(suspend("wendy")).is_err(),
        "an approver stops only central Administrators"
    );

    together(&mut script, CENTRAL, bind(group_grant(Role::Operator, "okta:operators"), None));
    together(&mut script, SHOP, add_credential("shop/app", subject("okta", "shop:app")));
    assert!(!usable_roles(&script.machine.state(), script.now_ms).contains(&Role::Operator));
}
