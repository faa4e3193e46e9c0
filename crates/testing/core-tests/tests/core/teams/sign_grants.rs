//! One approval for several signatures.

use super::*;
use crate::core::approvals::{among, record, reject, set_policy};
use crate::core::restore::restored;
use conclave_core::approvals::policy::{ApprovalPolicy, SignGrant};
use conclave_core::ids::ApprovalId;
use conclave_core::machine::outcome::Effect;

fn policy(uses: Option<u32>) -> ApprovalPolicy {
    let sign_grant = uses.map(|uses| SignGrant { uses, life_ms: HOUR / 6 });
    ApprovalPolicy { sign_grant, ..among(Role::Manager, Action::Sign) }
}

fn on_key(uses: Option<u32>) -> Command {
    set_policy(Scope::Key(key_id("ca")), Some(policy(uses)))
}

fn with_policy(uses: Option<u32>) -> ScriptedCluster {
    let mut script = company();
    let create = CreateKey { algorithm: Algorithm::Ed25519, ..create_of("ca") };
    script.admin().send(Command::CreateKey(create)).unwrap();
    script.admin().send(on_key(uses)).unwrap();
    script
}

/// Mary may make three signatures.
fn granted() -> (ScriptedCluster, ApprovalId) {
    let mut script = with_policy(Some(3));
    let id = waits(script.by("mary").send(sign(0)));
    assert_eq!(waits(script.by("mary").send(sign(1))), id, "any message joins the request");

    // The time counts from the approval.
    script.wait_ms(HOUR);
    assert_eq!(script.by("max").send(approve(id)), agreed(id));
    (script, id)
}

fn sign(nonce: u8) -> Command {
    let purpose =
        KeyUsePurpose::Sign { version: 1, scheme: "sha256".into(), digest: vec![nonce; 32] };
    Command::UseKey(UseKey { key: key_id("ca"), purpose })
}

fn is_permitted(result: CommandResult) -> bool {
    matches!(result, Ok(Effect::MayUse { .. }))
}

#[test]
fn a_grant_permits_its_number_of_signatures_to_its_requester() {
    let (mut script, id) = granted();
    assert!(!is_permitted(script.by("wendy").send(sign(2))));

    let permitted = [2, 3, 3, 4].map(|nonce| is_permitted(script.by("mary").send(sign(nonce))));
    assert_eq!(permitted, [true, true, true, false]);
    assert_eq!(state(&script, id).name(), "executed");

    let left = script.audit().into_iter().filter_map(|it| it.about?.0.remove("uses_left"));
    assert_eq!(left.collect::<Vec<_>>(), ["2", "1", "0"]);
}

#[test]
fn a_grant_ends_with_its_time_a_rejection_or_a_restore() {
    let ends: [fn(&mut ScriptedCluster, ApprovalId); 4] = [
        |script, _| script.wait_ms(HOUR / 6 + 1),
        |script, id| drop(script.by("max").send(reject(id)).unwrap()),
        |script, _| drop(script.admin().send(disable_principal("max")).unwrap()),
        |script, _| *script = restored(script, Some(script)).0,
    ];

    for (number, end) in ends.into_iter().enumerate() {
        let (mut script, id) = granted();
        assert!(is_permitted(script.by("mary").send(sign(2))));
        end(&mut script, id);
        assert!(!is_permitted(script.by("mary").send(sign(3))), "case {number}");
    }
}

#[test]
fn exact_bytes_are_the_default_and_any_policy_can_insist_on_them() {
    let mut under_both = with_policy(Some(3));
    under_both.admin().send(set_policy(Scope::Cluster, Some(policy(None)))).unwrap();

    for mut script in [with_policy(None), under_both] {
        let id = waits(script.by("mary").send(sign(0)));
        assert_eq!(record(&script, id).command(), sign(0));
        script.by("max").send(approve(id)).unwrap();
        assert!(!is_permitted(script.by("mary").send(sign(1))));
    }
}

#[test]
fn a_key_s_policy_never_permits_more_than_it_did_at_first() {
    for (first, later, is_allowed) in [
        (None, Some(3), false),
        (Some(3), Some(4), false),
        (Some(3), Some(2), true),
        (Some(3), None, true),
    ] {
        let result = with_policy(first).admin().send(on_key(later));
        assert_eq!(result.is_ok(), is_allowed, "from {first:?} to {later:?}: {result:?}");
    }
}

#[test]
fn only_a_key_has_a_grant_and_only_within_the_limits() {
    let too_long = ApprovalPolicy {
        sign_grant: Some(SignGrant { uses: 1, life_ms: HOUR + 1 }),
        ..policy(None)
    };
    let key = Scope::Key(key_id("ca"));

    for (scope, policy) in
        [(Scope::Cluster, policy(Some(3))), (key, policy(Some(1_001))), (key, too_long)]
    {
        let mut script = company();
        script.admin().create_key("ca").unwrap();
        assert_eq!(
            script.admin().send(set_policy(scope, Some(policy))),
            Err(Refusal::NoPolicyHere)
        );
    }
}
