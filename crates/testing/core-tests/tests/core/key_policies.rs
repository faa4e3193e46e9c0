//! Tests of per-key approval policies: when they start and stop applying, and how they affect the instance.

use crate::core::approvals::*;
use crate::core::script::*;
use conclave_core::access::roles::{Action, Role};
use conclave_core::approvals::policy::{
    ApprovalPolicy, ApprovalPreset, ApprovalQuorum, CoveredActions,
};
use conclave_core::feature_levels;
use conclave_core::keys::lifecycle::DeletionPreset;
use conclave_core::limits::KEYS_PER_BULK;
use conclave_core::machine::command::*;
use conclave_core::machine::entry::EntryTime;
use conclave_core::machine::outcome::Effect;

fn policy(action: Action, quorum: u8) -> ApprovalPolicy {
    ApprovalPolicy {
        quorum: ApprovalQuorum::new(quorum).unwrap(),
        ..ApprovalPolicy::dual(CoveredActions::Actions([action].into()))
    }
}

fn listed(script: &ScriptedCluster, instance: &str) -> usize {
    script.machine.state().key_policies(instance_id(instance), &[], usize::MAX).len()
}

fn tick_until_idle(script: &mut ScriptedCluster) {
    for _ in 0..20 {
        if !script.machine.state().has_due(EntryTime::at(script.now_ms)) {
            return;
        }
        script.tick();
    }
    panic!("ticks do not end");
}

#[test]
fn a_policy_ends_with_the_last_key_that_has_it() {
    for level in [feature_levels::FORMAT_2, feature_levels::SUPPORTED] {
        let mut script = company_at_level(level);
        script.add("spare", &[]);
        script.admin().send(create_instance("shop", preset(DeletionPreset::SoftDelete))).unwrap();
        for (alias, quorum) in [("strict", 3), ("mild", 2)] {
            script.admin().send(Command::CreateKey(create_in("shop", alias))).unwrap();
            let scope = Scope::Key(key_id(alias));
            script
                .admin()
                .send(set_policy(scope, Some(policy(Action::RotateKey, quorum))))
                .unwrap();
        }
        let purge = |script: &mut ScriptedCluster, alias: &str| {
            script.admin().delete(alias).unwrap();
            script.wait_ms(100 * DAY);
            tick_until_idle(script);
            assert_eq!(script.state_of(alias), None);
        };
        let quorum_for_a_role = |script: &mut ScriptedCluster| {
            let shop = Scope::Instance(instance_id("shop"));
            let id = waits(script.admin().send(bind(grant_in(shop, Role::Writer, "spare"), None)));
            script.machine.state().approval(id).unwrap().quorum.get()
        };
        assert_eq!(quorum_for_a_role(&mut script), 3);
        purge(&mut script, "strict");
        script.raise_to(feature_levels::SUPPORTED);
        assert_eq!((quorum_for_a_role(&mut script), listed(&script, "shop")), (2, 1));
        purge(&mut script, "mild");
        assert!(matches!(script.admin().send(delete_instance("shop")), Ok(Effect::Instance(_))));
    }
}

#[test]
fn the_policies_of_many_old_keys_are_indexed_in_steps_and_hold_meanwhile() {
    let mut script = company_at_level(feature_levels::ACCEPTED_APPROVERS - 1);
    script.unchecked = true;
    script.add("spare", &[]);
    let mut aliases: Vec<_> = (0..KEYS_PER_BULK + 10).map(|n| format!("k{n}")).collect();
    aliases.iter().for_each(|alias| drop(script.admin().create_key(alias).unwrap()));
    aliases.sort_by_key(|alias| key_id(alias));
    let last = Scope::Key(key_id(&aliases.pop().unwrap()));
    script.admin().send(ask_for(last, ApprovalPreset::DualDelete)).unwrap();
    script.raise_to(feature_levels::SUPPORTED);
    for indexed in [0, 1] {
        assert_eq!(listed(&script, "default"), indexed);
        waits(script.admin().send(bind(grant_in(home_scope(), Role::Manager, "spare"), None)));
        tick_until_idle(&mut script);
    }
    script.machine.assert_recomputable();
}

#[test]
fn one_option_covers_the_existing_keys_of_an_instance() {
    let mut script = company();
    script.unchecked = true;
    let keys = 2 * KEYS_PER_BULK + 10;
    (0..keys).for_each(|n| drop(script.admin().create_key(&format!("k{n}")).unwrap()));
    script
        .admin()
        .send(set_policy(Scope::Key(key_id("k0")), Some(policy(Action::Decrypt, 3))))
        .unwrap();
    let wanted = policy(Action::DeleteKey, 2);
    let uncovered = |script: &ScriptedCluster| {
        script.machine.state().keys_not_covered(home(), &wanted) as usize
    };
    assert_eq!(uncovered(&script), keys);

    let set = SetApprovalPolicy {
        scope: home_scope(),
        policy: Some(wanted.clone()),
        existing_keys: Some(true),
        exclusive: None,
    };
    let id = waits(script.admin().send(Command::SetApprovalPolicy(set)));
    script.by("mary").send(approve(id)).unwrap();
    assert_eq!(script.by("max").send(approve(id)), agreed(id));
    assert_eq!(uncovered(&script), keys - KEYS_PER_BULK);
    tick_until_idle(&mut script);
    assert_eq!(uncovered(&script), 0);
    waits(script.by("mary").delete("k7"));
    let own = script.key("k0").approvals.unwrap();
    assert!(own.covers(Action::Decrypt) && own.covers(Action::DeleteKey) && own.quorum.get() == 3);
    script.machine.assert_recomputable();
}

#[test]
fn an_alias_leaves_a_key_only_with_the_approvals_of_its_policy() {
    let mut script = company();
    for alias in ["letters", "plain"] {
        script.admin().create_key(alias).unwrap();
    }
    script
        .admin()
        .send(set_policy(Scope::Key(key_id("letters")), Some(policy(Action::Decrypt, 2))))
        .unwrap();
    for free in [add_alias("letters", "mail"), remove_alias("plain", "plain")] {
        assert!(matches!(script.by("wendy").send(free), Ok(Effect::Key { .. })));
    }
    let id = waits(script.by("wendy").send(remove_alias("letters", "letters")));
    assert_eq!(script.key("letters").aliases, ["letters", "mail"]);
    script.by("max").send(approve(id)).unwrap();
    assert_eq!(script.by("mary").send(approve(id)), agreed(id));
    assert_eq!(script.key("letters").aliases, ["mail"]);

    // The cluster's policy covers the alias's next key too, but a Writer could import material that he knows.
    script.admin().send(add_alias("plain", "again")).unwrap();
    script.admin().send(set_policy(Scope::Cluster, Some(policy(Action::Decrypt, 2)))).unwrap();
    waits(script.by("wendy").send(remove_alias("plain", "again")));
}
