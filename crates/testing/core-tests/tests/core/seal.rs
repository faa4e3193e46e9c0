//! Tests of init, unseal ceremonies and sealing.

use crate::core::random_ceremonies::plan;
use crate::core::script::*;
use conclave_core::access::roles::Role;
use conclave_core::codec::{self, canonical_hash::CanonicalHasher};
use conclave_core::feature_levels::SUPPORTED;
use conclave_core::ids::{KeyspaceId, MemberId};
use conclave_core::limits;
use conclave_core::machine::command::{
    Command, FirstAdmin, FirstCustodians, InitializeSeal, RecordShare, Seal, StartRenewal,
};
use conclave_core::machine::outcome::{CeremonyProblem, Effect, LimitKind, ObjectKind, Refusal};
use conclave_core::seal::renewal_model::RekeyParams;

#[test]
fn init_writes_the_seal_and_the_first_credential() {
    let mut script = ScriptedCluster::empty();
    let done = script.operator().send(init(1)).unwrap();
    let end = START_MS + 3_650 * DAY;
    assert_eq!(done, Effect::SealInitialized { admin_expires_at_ms: Some(end) });
    let seal = script.seal();
    assert!(!seal.confirmed);
    assert_eq!((seal.epoch, seal.generation, seal.threshold, seal.shares()), (1, 1, 3, 5));
    assert_eq!(seal.last_proven_ms, [None; 5]);
    assert_eq!(script.machine.state().principal_named("admin"), Some(principal_id("admin")));
    assert_eq!(roles_of(&script, "admin"), [Role::Manager, Role::Administrator]);
}

#[test]
fn only_an_operator_certificate_initializes() {
    let mut script = ScriptedCluster::empty();
    assert_eq!(script.custodian().send(init(1)), Err(Refusal::WrongCaller));
    script.operator().send(init(1)).unwrap();
    assert_eq!(script.admin().send(init(2)), Err(Refusal::WrongCaller));
}

#[test]
fn before_confirmation_init_runs_again_and_replaces_everything() {
    let mut script = ScriptedCluster::initialized();
    script.custodian().send(share("first", 1, 1)).unwrap();
    script.operator().send(init(2)).unwrap();
    let seal = script.seal();
    assert_eq!((seal.epoch, seal.generation), (2, 2));
    assert_eq!(seal.ceremony, None);
    assert_eq!(script.machine.state().principal_named("admin"), Some(principal_id("admin-2")));
    assert_eq!(script.admin().create_key("k"), Err(Refusal::CredentialInvalid));
    assert_eq!(roles_of(&script, "admin"), []);
    assert_eq!(roles_of(&script, "admin-2"), [Role::Manager, Role::Administrator]);
    let old = Refusal::OldEpoch { given: 1, current: 2 };
    assert_eq!(script.custodian().send(share("first", 2, 1)), Err(old.clone()));
    assert_eq!(script.custodian().send(complete("first", &[1, 2, 3], 1)), Err(old));
    script.unseal();
    script.by("admin-2").create_key("k").unwrap();
}

#[test]
fn init_again_takes_the_certificate_of_the_first_credential_away() {
    let uri = "conclave://test/principal/admin";
    let mut script = ScriptedCluster::empty();
    let mut command = init_of(1);
    command.admin.as_mut().unwrap().certificate = Some(uri.into());
    script.operator().send(Command::InitializeSeal(command)).unwrap();
    assert_eq!(script.machine.state().owner_of(uri), Some(principal_id("admin")));
    script.operator().send(init(2)).unwrap();
    assert_eq!(script.machine.state().owner_of(uri), None);
}

#[test]
fn after_confirmation_init_never_runs_again() {
    let mut script = ScriptedCluster::unsealed();
    for epoch in [1, 2, 3] {
        assert_eq!(script.operator().send(init(epoch)), Err(Refusal::AlreadyInitialized));
    }
    script.admin().send(Command::Seal(Seal)).unwrap();
    assert_eq!(script.operator().send(init(2)), Err(Refusal::AlreadyInitialized));
}

#[test]
fn nothing_made_by_an_unconfirmed_credential_outlives_it() {
    let mut script = ScriptedCluster::initialized();
    let refused = Err(Refusal::NotInitialized);
    assert_eq!(script.admin().send(create_principal("eve")), refused);
    assert_eq!(script.admin().send(create_token("admin", "second", DAY)), refused);
    assert_eq!(script.admin().send(disable_principal("admin")), refused);
    assert_eq!(script.admin().send(join("ops", "eve")), refused);
    assert_eq!(script.admin().send(bind(group_grant(Role::Manager, "ops"), None)), refused);
    assert_eq!(script.admin().send(unbind(group_grant(Role::Manager, "ops"))), refused);
    assert_eq!(script.admin().send(revoke("admin")), refused);
    assert_eq!(script.admin().create_key("orders"), refused);
}

#[test]
fn an_init_that_another_init_overtook_is_superseded() {
    let mut script = ScriptedCluster::initialized();
    assert_eq!(script.operator().send(init(1)), Err(Refusal::Superseded));
    assert_eq!(script.operator().send(init(3)), Err(Refusal::Superseded));
    let elsewhere = InitializeSeal { keyspace: KeyspaceId(id("keyspace", "other")), ..init_of(2) };
    assert_eq!(
        script.operator().send(Command::InitializeSeal(elsewhere)),
        Err(Refusal::Superseded)
    );
}

#[test]
fn the_expiry_of_the_first_credential_is_optional() {
    let mut script = ScriptedCluster::empty();
    let admin = init_of(1).admin.map(|admin| FirstAdmin { ttl_ms: None, ..admin });
    let forever = InitializeSeal { admin, ..init_of(1) };
    let done = script.operator().send(Command::InitializeSeal(forever));
    assert_eq!(done, Ok(Effect::SealInitialized { admin_expires_at_ms: None }));
    script.unseal();
    script.wait_ms(10_000 * DAY);
    script.admin().create_key("orders").unwrap();
}

#[test]
fn new_shares_need_one_valid_name_each() {
    for names in [&["a"][..], &["a;"; 3], &["a;"; 5]] {
        let names: Vec<_> = names.iter().map(|name| (*name).to_owned()).collect();
        let refused = Err(CeremonyProblem::InvalidNames.into());

        let first = FirstCustodians { names: names.clone(), recipients: Vec::new() };
        let init = InitializeSeal { custodians: Some(Box::new(first)), ..init_of(1) };
        assert_eq!(
            ScriptedCluster::empty().operator().send(Command::InitializeSeal(init)),
            refused
        );

        let rekey =
            StartRenewal { shares: Some(RekeyParams { custodians: Some(names), ..plan() }) };
        assert_eq!(ScriptedCluster::unsealed().admin().send(Command::StartRenewal(rekey)), refused);
    }
}

#[test]
fn the_public_id_of_a_rekey_confirms_no_guess_of_its_names() {
    let names = (0..plan().shares).map(|index| format!("Custodian {index}")).collect();
    for custodians in [None, Some(names)] {
        let mut script = ScriptedCluster::unsealed();
        let plan = RekeyParams { custodians, ..plan() };
        script
            .admin()
            .send(Command::StartRenewal(StartRenewal { shares: Some(plan.clone()) }))
            .unwrap();
        let renewal = script.seal().renewal.unwrap();
        let index = script.audit().last().unwrap().index;

        let mut guess = CanonicalHasher::new("conclave renewal id v1");
        guess.bytes(script.seal().keyspace.bytes()).number(index).number(renewal.moved_ms);
        guess.optional(Some(&codec::encode(&plan)[..]));
        assert_eq!(guess.id() == renewal.id.0, plan.custodians.is_none());
    }
}

#[test]
fn a_forged_share_is_not_recorded_under_the_name_of_its_custodian() {
    let mut script = ScriptedCluster::empty();
    let names = ["Ann", "Bob", "Cy", "Dana", "Eve"].map(str::to_owned).into();
    let custodians = Some(Box::new(FirstCustodians { names, recipients: Vec::new() }));
    script
        .operator()
        .send(Command::InitializeSeal(InitializeSeal { custodians, ..init_of(1) }))
        .unwrap();

    let forged = RecordShare { signature: Some([7; 64]), ..share_of("first", 2, 1) };
    let outcome = script.custodian().unsigned().send(Command::RecordShare(forged));
    assert_eq!(outcome, Err(Refusal::NotProven));

    let facts = script.audit().pop().unwrap().about.unwrap().0;
    assert_eq!((facts["share"].as_str(), facts.get("custodian")), ("2", None));
}

#[test]
fn shares_and_threshold_have_bounds() {
    let mut script = ScriptedCluster::empty();
    let try_init = |threshold: u8, shares: usize| {
        let commitments = vec![[7; 32]; shares];
        let command = InitializeSeal { threshold, commitments, ..init_of(1) };
        script.clone().operator().send(Command::InitializeSeal(command))
    };
    let limit = |what, limit| Err(Refusal::Limit { what, limit });
    assert_eq!(try_init(1, 0), limit(LimitKind::Shares, 255));
    assert_eq!(try_init(3, 256), limit(LimitKind::Shares, 255));
    assert_eq!(try_init(0, 5), limit(LimitKind::Threshold, 5));
    assert_eq!(try_init(6, 5), limit(LimitKind::Threshold, 5));
    assert!(try_init(5, 5).is_ok());
    assert!(try_init(255, 255).is_ok());
    assert_eq!(script.machine.state().seal(), None);
    script.operator().send(init(1)).unwrap();
}

#[test]
fn shares_are_counted_until_the_threshold() {
    let mut script = ScriptedCluster::initialized();
    let recorded = |accepted: &[u8]| {
        let ceremony = ceremony_id("a");
        let accepted = accepted.iter().copied().collect();
        Ok(Effect::ShareRecorded { ceremony, accepted, needed: 3 })
    };
    assert_eq!(script.custodian().send(share("a", 4, 1)), recorded(&[4]));
    assert_eq!(script.custodian().send(share("a", 1, 1)), recorded(&[1, 4]));
    assert_eq!(script.custodian().send(share("a", 5, 1)), recorded(&[1, 4, 5]));
}

/// Tabulates the results of submitting a share while member 1 collects ceremony `a` and already has share 1.
fn ceremony_transitions(level: u32) -> String {
    let running = |after_ms: u64, command: RecordShare| {
        let mut script = ScriptedCluster::initialized_at_level(level);
        script.custodian().send(share("a", 1, 1)).unwrap();
        script.wait_ms(after_ms);
        let answer = script.custodian().send(Command::RecordShare(command));
        let ceremony = script.seal().ceremony.expect("a running ceremony");
        let name = ["a", "b"].into_iter().find(|name| ceremony_id(name) == ceremony.id).unwrap();
        let members: Vec<_> = ceremony.accepted.iter().map(u8::to_string).collect();
        let answer = answer.map_or_else(|refusal| refusal.to_string(), |_| "recorded".to_owned());
        format!("{answer}; {name} of member {} holds {}", ceremony.collector.0, members.join(","))
    };
    let there = |index| share_of("a", index, 1);
    let here = |index| RecordShare { collector: MemberId(2), ..share_of("b", index, 1) };
    let instead = |index, of| RecordShare { replaces: Some(ceremony_id(of)), ..here(index) };
    let rows = [
        ("another share", running(0, there(2))),
        ("the same share again", running(0, there(1))),
        ("share 0", running(0, there(0))),
        ("share 6 of 5", running(0, there(6))),
        ("share of epoch 0", running(0, RecordShare { epoch: 0, ..there(2) })),
        ("share of epoch 2", running(0, RecordShare { epoch: 2, ..there(2) })),
        ("at another collector", running(0, here(2))),
        ("at another collector, same share", running(0, here(1))),
        ("at another that replaces it", running(0, instead(2, "a"))),
        ("at another that replaces it, same share", running(0, instead(1, "a"))),
        ("at another that replaces a third", running(0, instead(2, "c"))),
        ("1 ms before the end", running(limits::CEREMONY_MS - 1, there(2))),
        ("at the end", running(limits::CEREMONY_MS, there(2))),
        ("at another, 1 ms before the end", running(limits::CEREMONY_MS - 1, here(2))),
        ("at another, at the end", running(limits::CEREMONY_MS, here(2))),
    ];
    rows.iter().map(|(row, seen)| format!("{row}: {seen}\n")).collect()
}

#[test]
fn ceremony_transitions_match_the_snapshot() {
    let table = ceremony_transitions(1);
    insta::assert_snapshot!("ceremony", table);

    // With signatures, a share that was never dealt fails earlier: it has no key to sign with.
    let signed = table.replace("share not found", &Refusal::NotProven.to_string());
    assert_eq!(ceremony_transitions(SUPPORTED), signed);
}

#[test]
fn an_unseal_confirms_once_enough_different_shares_came_back() {
    let mut script = ScriptedCluster::initialized();
    script.custodian().send(share("a", 1, 1)).unwrap();
    let not_met = |given| Err(Refusal::ThresholdNotMet { given, needed: 3 });
    assert_eq!(script.custodian().send(complete("a", &[], 1)), not_met(0));
    assert_eq!(script.custodian().send(complete("a", &[1, 1, 1], 1)), not_met(1));
    assert_eq!(script.custodian().send(complete("a", &[1, 2], 1)), not_met(2));
    assert!(!script.seal().confirmed);
    script.wait_ms(SECOND);
    let done = script.custodian().send(complete("a", &[5, 1, 2], 1));
    assert_eq!(done, Ok(Effect::UnsealRecorded));
    let seal = script.seal();
    assert!(seal.confirmed);
    assert_eq!(seal.ceremony, None);
    let now = Some(START_MS + SECOND);
    assert_eq!(seal.last_proven_ms, [now, now, None, None, now]);
    assert_eq!(seal.generation, 1, "an unseal is no seal");
}

#[test]
fn only_the_running_ceremony_completes() {
    let mut script = ScriptedCluster::initialized();
    let over = Err(Refusal::CeremonyOver);
    assert_eq!(script.custodian().send(complete("a", &[1, 2, 3], 1)), over);
    script.custodian().send(share("a", 1, 1)).unwrap();
    assert_eq!(script.custodian().send(complete("b", &[1, 2, 3], 1)), over);
    script.custodian().send(complete("a", &[1, 2, 3], 1)).unwrap();
    assert_eq!(script.custodian().send(complete("a", &[1, 2, 3], 1)), over);
}

/// A node unseals first and commits the completion once there is a quorum, even if the ceremony has expired.
#[test]
fn an_unseal_can_be_recorded_late() {
    let mut script = ScriptedCluster::initialized();
    script.custodian().send(share("a", 1, 1)).unwrap();
    script.wait_ms(2 * limits::CEREMONY_MS);
    script.custodian().send(complete("a", &[1, 2, 3], 1)).unwrap();
    assert!(script.seal().confirmed);
}

#[test]
fn a_seal_raises_the_generation_and_ends_the_ceremony() {
    let mut script = ScriptedCluster::unsealed();
    script.custodian().send(share("a", 1, 1)).unwrap();
    assert_eq!(script.admin().send(Command::Seal(Seal)), Ok(Effect::Sealed { generation: 2 }));
    assert_eq!(script.seal().ceremony, None);
    assert_eq!(script.custodian().send(complete("a", &[1, 2, 3], 1)), Err(Refusal::CeremonyOver));
    assert_eq!(script.admin().send(Command::Seal(Seal)), Ok(Effect::Sealed { generation: 3 }));
    assert!(script.seal().confirmed);
    script.unseal();
    assert_eq!(script.seal().generation, 3);
}

#[test]
fn only_an_administrator_seals() {
    let mut script = ScriptedCluster::unsealed();
    script.add("manager", &[Role::Manager]);
    script.add("operator", &[Role::Operator]);
    for name in ["manager", "operator"] {
        let refusal = script.by(name).send(Command::Seal(Seal)).unwrap_err();
        assert!(matches!(refusal, Refusal::PermissionDenied { .. }), "{name}: {refusal}");
    }
    assert!(matches!(
        script.operator().send(Command::Seal(Seal)),
        Err(Refusal::PermissionDenied { .. })
    ));
    assert_eq!(script.seal().generation, 1);
}

#[test]
fn without_init_there_is_nothing_to_open_or_seal() {
    let mut script = ScriptedCluster::empty();
    assert_eq!(script.custodian().send(share("a", 1, 1)), Err(Refusal::NotInitialized));
    let complete = complete("a", &[1, 2, 3], 1);
    assert_eq!(script.custodian().send(complete), Err(Refusal::NotInitialized));
}

#[test]
fn a_share_that_was_never_dealt_neither_starts_nor_completes_a_ceremony() {
    let not_found = Refusal::NotFound { what: ObjectKind::Share };
    let too_few = Refusal::ThresholdNotMet { given: 2, needed: 3 };
    for (level, of_share, of_completion) in
        [(1, not_found, too_few), (SUPPORTED, Refusal::NotProven, Refusal::NotProven)]
    {
        let mut script = ScriptedCluster::initialized_at_level(level);
        for index in [0, 6] {
            assert_eq!(script.custodian().send(share("a", index, 1)), Err(of_share.clone()));
        }
        assert_eq!(script.seal().ceremony, None);

        script.custodian().send(share("a", 1, 1)).unwrap();
        assert_eq!(script.custodian().send(complete("a", &[0, 1, 2, 6], 1)), Err(of_completion));
    }
}

fn roles_of(script: &ScriptedCluster, name: &str) -> Vec<Role> {
    use conclave_core::machine::command::Subject;
    let bindings = script.machine.state().bindings_of(&Subject::Principal(principal_id(name)));
    bindings.into_iter().map(|binding| binding.grant.role).collect()
}
