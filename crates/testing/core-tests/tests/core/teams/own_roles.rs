//! A person requests a role for themselves.

use super::*;
use conclave_core::machine::outcome::Effect;

fn own_role(
    script: &ScriptedCluster,
    scope: Scope,
    role: Role,
    name: &str,
    for_ms: u64,
) -> Command {
    bind(grant_in(scope, role, name), Some(script.now_ms + for_ms))
}

#[test]
fn under_a_policy_it_takes_two_others_and_ends_by_itself() {
    let mut script = two_teams();
    let command = own_role(&script, scope_of("shop"), Role::Decrypter, "tina", HOUR);
    let id = waits(script.by("tina").because("incident").send(command));

    assert!(
        script.by("tina").send(approve(id)).is_err(),
        "the requester is an approver, and does not count"
    );
    assert_eq!(
        script.by("tom").send(approve(id)),
        Ok(Effect::Approval { approval: id, complete: false })
    );
    assert!(decrypts(&script, "tina", "tina", "shop").is_err());

    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
    assert_eq!(decrypts(&script, "tina", "tina", "shop"), Ok(()));
    script.wait_ms(HOUR + 1);
    assert!(decrypts(&script, "tina", "tina", "shop").is_err());
}

#[test]
fn without_a_policy_it_takes_one_who_could_grant_the_role() {
    for (name, role, refused, approver) in [
        ("wendy", Role::Manager, "wendy", "mary"),
        ("mary", Role::KeyAdmin, "mary", "max"),
        ("mary", Role::Administrator, "max", "admin"),
    ] {
        let mut script = company();
        let command = own_role(&script, Scope::Cluster, role, name, DAY);
        let id = waits(script.by(name).because("incident").send(command));

        assert!(script.by(refused).send(approve(id)).is_err(), "{name} as {role}");
        assert_eq!(script.by(approver).send(approve(id)), agreed(id));
        assert!(script.machine.state().binding(&grant(role, name)).is_some());
    }
}

#[test]
fn it_needs_a_reason_an_end_a_person_and_a_scope_that_they_see() {
    let mut script = two_teams();
    let [shop, bank] = ["shop", "bank"].map(scope_of);
    let decrypter = |scope, name, for_ms| own_role(&script, scope, Role::Decrypter, name, for_ms);
    let without_reason = decrypter(shop, "tina", HOUR);

    for (name, command) in [
        ("tina", decrypter(shop, "tina", DAY + 1)),
        ("tina", bind(grant_in(shop, Role::Decrypter, "tina"), None)),
        ("tina", decrypter(bank, "tina", HOUR)),
        ("tina", decrypter(Scope::Cluster, "tina", HOUR)),
        ("shop/app", own_role(&script, shop, Role::Writer, "shop/app", HOUR)),
    ] {
        let result = script.by(name).because("incident").send(command.clone());
        assert!(result.is_err(), "{command:?}: {result:?}");
    }
    assert_eq!(script.by("tina").send(without_reason), Err(Refusal::SelfGrant));
}

#[test]
fn it_cannot_shorten_a_role_that_the_person_has() {
    let mut script = company();
    let command = own_role(&script, Scope::Cluster, Role::Writer, "wendy", HOUR);
    let result = script.by("wendy").because("incident").send(command);
    assert!(matches!(result, Err(Refusal::AlreadyExists { .. })), "{result:?}");
}

#[test]
fn a_late_approval_or_a_suspended_requester_gets_no_role() {
    let changes: [fn(&mut ScriptedCluster); 2] = [
        |script| script.wait_ms(HOUR + 1),
        |script| drop(script.admin().send(suspend("wendy")).unwrap()),
    ];

    for change in changes {
        let mut script = company();
        let command = own_role(&script, Scope::Cluster, Role::Manager, "wendy", HOUR);
        let id = waits(script.by("wendy").because("incident").send(command));

        change(&mut script);
        assert!(crate::core::approvals::record(&script, id).expires_at_ms <= START_MS + HOUR);
        script.by("mary").send(approve(id)).ok();
        assert_eq!(script.machine.state().binding(&grant(Role::Manager, "wendy")), None);
    }
}
