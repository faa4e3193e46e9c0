//! The settings that new keys get from their key ring.

use super::*;
use crate::core::approvals::{among, set_policy};
use crate::core::restore::restored;
use conclave_core::machine::outcome::Effect;

fn with_defaults() -> ScriptedCluster {
    let mut script = two_teams();
    together(&mut script, SHOP, set_defaults("shop", LOCAL_DEFAULTS));
    together(&mut script, SHOP, bind(grant_in(scope_of("shop"), Role::Writer, "shop/app"), None));
    script
}

#[test]
fn a_new_key_gets_the_defaults_without_waiting() {
    let mut script = with_defaults();
    let created = script.by("shop/app").send(Command::CreateKey(create_in("shop", "customer")));
    assert!(matches!(created, Ok(Effect::Key { .. })), "{created:?}");

    let key = script.key("customer");
    assert_eq!(key.rotation.map(|it| it.every_ms), Some(90 * DAY));
    assert_eq!((key.max_cache_age_s, key.message_format()), (Some(300), MessageFormat::Derived));
    assert_eq!(script.key("shop").max_cache_age_s, None, "an existing key keeps its settings");
}

#[test]
fn a_key_of_another_kind_gets_only_what_fits() {
    let mut script = with_defaults();
    for (alias, algorithm) in [("signer", Algorithm::Ed25519), ("column", Algorithm::Aes256Siv)] {
        let create = CreateKey { algorithm, ..create_in("shop", alias) };
        script.by("shop/app").send(Command::CreateKey(create)).unwrap();
    }
    assert_eq!(script.key("signer").max_cache_age_s, None);
    assert_eq!(script.key("column").rotation, None, "searches would miss rows");

    let contradictory = KeyDefaults { algorithm: Some(Algorithm::Ed25519), ..LOCAL_DEFAULTS };
    let refusal = script.by("tina").send(set_defaults("shop", contradictory));
    assert!(matches!(refusal, Err(Refusal::KeyKind { .. })), "{refusal:?}");
}

#[test]
fn caching_does_not_evade_a_policy_on_each_use() {
    let mut script = with_defaults();
    together(
        &mut script,
        SHOP,
        set_policy(scope_of("shop"), Some(among(Role::Manager, Action::Decrypt))),
    );

    script.by("shop/app").send(Command::CreateKey(create_in("shop", "customer"))).unwrap();
    assert_eq!(script.key("customer").max_cache_age_s, None);
}

#[test]
fn one_person_shortens_the_cache_age_and_a_restore_keeps_that() {
    let backup = with_defaults();
    let mut script = backup.clone();
    let shorter = KeyDefaults { max_cache_age_s: Some(60), message_format: None, ..LOCAL_DEFAULTS };

    let result = script.by("tina").send(set_defaults("shop", shorter));
    assert!(matches!(result, Ok(Effect::Ring { .. })), "{result:?}");
    waits(script.by("tina").send(set_defaults("shop", LOCAL_DEFAULTS)));

    let (script, _) = restored(&backup, Some(&script));
    assert_eq!(script.machine.state().rings(instance_id("shop"))[0].defaults, Some(shorter));
}

#[test]
fn a_node_that_has_missed_the_ring_s_algorithm_prepares_the_key_again() {
    let mut script = two_teams();
    let with = |algorithm| KeyDefaults { algorithm: Some(algorithm), ..Default::default() };
    waits(script.by("tina").send(set_defaults("shop", with(Algorithm::Aes256Siv))));
    assert!(script.by("tina").send(set_defaults("shop", with(Algorithm::Secret))).is_err());
    script.by("tina").send(set_defaults("shop", with(Algorithm::Ed25519))).unwrap();

    let options =
        Some(Box::new(KeyOptions { has_ring_algorithm: Some(true), ..Default::default() }));
    let stale = CreateKey { options, ..create_in("shop", "customer") };
    assert_eq!(script.by("tina").send(Command::CreateKey(stale.clone())), Err(Refusal::Superseded));
    script
        .by("tina")
        .send(Command::CreateKey(CreateKey { algorithm: Algorithm::Ed25519, ..stale }))
        .unwrap();
}
