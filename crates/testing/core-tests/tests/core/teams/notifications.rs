//! Who learns of outcomes and of changes of access.

use super::*;
use crate::core::approvals::reject;
use crate::core::examples::recipient_id;
use conclave_core::events::NotificationRecipient;
use conclave_core::events::model::NotificationDestination;
use conclave_core::limits;

fn subscribe(name: &str, team: Option<&str>) -> Command {
    Command::AddSubscription(AddSubscription {
        id: recipient_id(name),
        name: name.into(),
        to: NotificationDestination::Mail("keys@example.org".into()),
        topics: [].into(),
        instance: team.map(instance_id),
    })
}

fn subscribed() -> ScriptedCluster {
    let mut script = two_teams();
    for (by, name, team) in
        [("tina", "shop", Some("shop")), ("bea", "bank", Some("bank")), ("tina", "tina", None)]
    {
        script.by(by).send(subscribe(name, team)).unwrap();
    }
    script
}

/// Returns `RECIPIENT: TOPIC` for all that `act` causes.
fn told(script: &mut ScriptedCluster, act: impl FnOnce(&mut ScriptedCluster)) -> Vec<String> {
    let first = script.machine.state().machine().next_event;
    act(script);

    let (state, now) = (script.machine.state(), script.time());
    let mut told = Vec::new();
    for event in state.events(first, usize::MAX) {
        let recipients = NotificationRecipient::all(&state, now).into_iter();
        let informed = recipients.filter(|it| it.should_notify(&state, &event, now));
        told.extend(informed.map(|it| format!("{}: {}", it.name, event.kind.topic().name())));
    }
    told.sort();
    told
}

#[test]
fn the_requester_and_the_team_learn_each_outcome() {
    let mut script = subscribed();
    let decided = ["shop: approval.decided", "tina: approval.decided"];

    let id = waits(script.by("tina").delete("shop"));
    assert_eq!(told(&mut script, |script| drop(script.by("tom").send(reject(id)))), decided);

    waits(script.by("tina").delete("shop"));
    let expiry = |script: &mut ScriptedCluster| {
        script.wait_ms(8 * DAY);
        script.tick();
    };
    assert_eq!(told(&mut script, expiry), decided);

    let id = waits(script.by("tina").send(create_token("shop/app", "second", DAY)));
    assert_eq!(
        told(&mut script, |script| drop(script.by("tom").send(approve(id)))),
        ["shop: access.changed", decided[0], "tina: access.changed", decided[1]]
    );
}

#[test]
fn a_team_hears_of_its_own_instance_alone() {
    let mut script = subscribed();
    let of_bank = told(&mut script, |script| drop(script.by("bea").send(revoke("bank/app"))));
    assert_eq!(of_bank, ["bank: access.changed"]);

    let of_cluster = told(&mut script, |script| {
        script.admin().send(revoke("wendy")).unwrap();
        script.admin().send(Command::Seal(Seal)).unwrap();
    });
    assert_eq!(of_cluster, [""; 0]);
}

#[test]
fn a_team_s_subscription_outlives_the_person_who_added_it() {
    let mut script = subscribed();
    together(&mut script, CENTRAL, disable_principal("tina"));
    assert_eq!(
        told(&mut script, |script| drop(script.by("tom").disable("shop"))),
        ["shop: key.state_changed"]
    );

    let remove = Command::RemoveSubscription(RemoveSubscription {
        name: "shop".into(),
        id: recipient_id("shop"),
    });
    assert!(script.by("bea").send(remove.clone()).is_err());
    assert!(script.by("shop/app").send(remove.clone()).is_err());
    script.by("tom").send(remove).unwrap();
}

#[test]
fn each_team_has_its_own_limit_of_subscriptions() {
    let mut script = subscribed();
    for number in 1..limits::SUBSCRIPTIONS_PER_INSTANCE {
        script.by("tina").send(subscribe(&format!("hook-{number}"), Some("shop"))).unwrap();
    }

    assert!(script.by("tom").send(subscribe("more", Some("shop"))).is_err());
    assert!(script.by("tom").send(subscribe("more", Some("bank"))).is_err());
    script.by("bea").send(subscribe("more", Some("bank"))).unwrap();
}
