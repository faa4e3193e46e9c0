//! Tests the prediction that a change takes away the last holder of a role, or the caller's own access.

use crate::core::approvals::company;
use crate::core::approver_removal::authenticated;
use crate::core::examples::issuer_record;
use crate::core::script::*;
use conclave_core::access::credentials::Credential;
use conclave_core::access::roles::Role;
use conclave_core::approvals::lockout::{self, Lockout};
use conclave_core::approvals::signing::SigningKey;
use conclave_core::machine::command::*;

const LAST_OPERATOR: [Lockout; 1] = [Lockout::LastHolder(Role::Operator)];

fn predicted(script: &ScriptedCluster, command: &Command) -> Vec<Lockout> {
    let admin = authenticated(script, "admin");
    Vec::from_iter(lockout::caused_by(
        &script.machine.state(),
        &script.machine.view,
        script.time(),
        &admin,
        command,
    ))
}

/// Checks that `removal` locks out olga, the only Operator, after `setup`, but nobody once there is a second Operator.
#[track_caller]
fn check(setup: &[Command], removal: &Command) {
    let mut script = company();
    script.add("olga", &[Role::Operator]);
    for command in setup {
        script.admin().send(command.clone()).unwrap();
    }
    assert_eq!(predicted(&script, removal), LAST_OPERATOR);

    script.add("otto", &[Role::Operator]);
    assert_eq!(predicted(&script, removal), []);
}

#[test]
fn each_way_to_lose_the_last_holder_of_a_role_is_predicted() {
    let role = || grant(Role::Operator, "olga");
    check(&[], &disable_principal("olga"));
    check(&[], &suspend("olga"));
    check(&[], &revoke("olga"));
    check(&[], &unbind(role()));
    check(&[], &bind(role(), Some(START_MS + DAY)));

    let in_group =
        [join("ops", "olga"), bind(group_grant(Role::Operator, "ops"), None), unbind(role())];
    check(&in_group, &leave("ops", "olga"));
    check(&in_group, &unbind(group_grant(Role::Operator, "ops")));

    let name = "conclave://test/principal/olga";
    let with_certificate =
        [add_credential("olga", Credential::Certificate(name.into())), revoke("olga")];
    check(&with_certificate, &revoke_credential(name));
    check(
        &[add_credential("olga", Credential::SigningKey(SigningKey::ed25519([7; 32])))],
        &revoke("olga"),
    );

    let through_issuer = [
        Command::AddIssuer(AddIssuer { issuer: issuer_record() }),
        add_credential("olga", subject("okta", "olga")),
        revoke("olga"),
        bind(group_grant(Role::Operator, "okta:ops"), None),
        unbind(role()),
    ];
    let remove_issuer = Command::RemoveIssuer(RemoveIssuer { name: "okta".into() });
    check(&through_issuer[..3], &remove_issuer);
    check(&through_issuer, &remove_issuer);
}

#[test]
fn the_callers_own_access_is_reported_even_if_another_administrator_remains() {
    let mut script = company();
    let removal = disable_principal("admin");
    assert_eq!(
        predicted(&script, &removal),
        [Lockout::LastHolder(Role::Administrator), Lockout::OwnCredential]
    );

    script.add("anna", &[Role::Administrator]);
    assert_eq!(predicted(&script, &removal), [Lockout::OwnCredential]);
}
