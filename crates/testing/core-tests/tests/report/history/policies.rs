//! The timeline of approval policies.

use super::*;

const MINUTE: u64 = 60 * SECOND;

#[test]
fn a_policy_that_was_removed_briefly_is_flagged() {
    for gap_ms in [MINUTE, 0] {
        let mut script = company();
        script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualControl)).unwrap();
        script.wait_ms(DAY);
        run_approved(&mut script, set_policy(Scope::Cluster, None), "migration");
        script.wait_ms(gap_ms);
        script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualControl)).unwrap();

        let history = History::of(&script);
        assert_eq!(
            history.timeline(None),
            [(0, "dual-control"), (DAY, "none"), (DAY + gap_ms, "dual-control")]
        );
        assert_eq!(history.times(ExceptionKind::PolicyRemoved), [(DAY, DAY)]);
        let unguarded = (gap_ms > 0).then_some((DAY, DAY + gap_ms));
        assert_eq!(history.times(ExceptionKind::NoPolicy), unguarded.as_slice());
        assert_eq!(
            history.policies[1].set_by.as_ref().unwrap().reason.as_deref(),
            Some("migration")
        );
    }
}

#[test]
fn a_weaker_policy_is_flagged_and_a_stricter_one_is_not() {
    let mut script = company();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualDelete)).unwrap();
    for preset in [ApprovalPreset::DualControl, ApprovalPreset::DualDelete] {
        script.wait_ms(DAY);
        run_approved(&mut script, ask_for(Scope::Cluster, preset), "review");
    }

    assert_eq!(History::of(&script).times(ExceptionKind::PolicyWeakened), [(2 * DAY, 2 * DAY)]);
}

#[test]
fn the_end_of_an_exclusive_policy_is_flagged() {
    let mut script = company();
    for name in ["admin", "mary", "max"] {
        let by = if name == "admin" { "mary" } else { "admin" };
        script.by(by).send(bind(grant_in(home_scope(), Role::Manager, name), None)).unwrap();
    }
    let Command::SetApprovalPolicy(set) = ask_for(home_scope(), ApprovalPreset::DualDelete) else {
        unreachable!()
    };
    let exclusive =
        |is| Command::SetApprovalPolicy(SetApprovalPolicy { exclusive: Some(is), ..set.clone() });

    script.admin().send(exclusive(true)).unwrap();
    script.wait_ms(DAY);
    run_approved(&mut script, exclusive(false), "audit");
    assert_eq!(History::of(&script).times(ExceptionKind::PolicyWeakened), [(DAY, DAY)]);
}

#[test]
fn an_instance_is_unguarded_while_it_exists_without_any_policy() {
    let mut script = company();
    script.wait_ms(HOUR);
    script.admin().send(create_instance("shop", Default::default())).unwrap();
    script.admin().send(ask_for(home_scope(), ApprovalPreset::DualDelete)).unwrap();
    script.wait_ms(HOUR);
    script.admin().send(delete_instance("shop")).unwrap();
    script.wait_ms(HOUR);

    let of_home = History::of_instance(&script, home());
    assert_eq!(of_home.times(ExceptionKind::NoPolicy), [(0, HOUR)]);
    assert_eq!(of_home.timeline(Some(home())), [(0, "none"), (HOUR, "dual-delete")]);

    let of_shop = History::of_instance(&script, instance_id("shop"));
    assert_eq!(of_shop.times(ExceptionKind::NoPolicy), [(HOUR, 2 * HOUR)]);
    assert_eq!(of_shop.timeline(Some(home())), []);
}

#[test]
fn a_change_without_a_record_contradicts_the_next_opening_state() {
    let mut script = company();
    script.admin().send(create_instance("shop", Default::default())).unwrap();
    script.admin().send(delete_instance("shop")).unwrap();
    script.admin().send(ask_for(Scope::Cluster, ApprovalPreset::DualControl)).unwrap();
    prove(&mut script, 2, Some(CustodianIntent::Acknowledge("Bob".to_owned())));
    script.now_ms = START_MS + 31 * DAY;
    script.tick();
    assert_eq!(History::of(&script).times(ExceptionKind::ContradictoryOpeningState), []);

    for hidden in ["DeleteInstance", "SetApprovalPolicy", "AcknowledgeShare"] {
        let mut records = script.audit();
        records.retain(|record| record.action != hidden);
        relink(&mut records);

        let history = History::checked(&records, period(START_MS, script.now_ms + 1));
        assert_eq!(
            history.times(ExceptionKind::ContradictoryOpeningState),
            [(31 * DAY, 31 * DAY)],
            "{hidden}"
        );
    }
}
