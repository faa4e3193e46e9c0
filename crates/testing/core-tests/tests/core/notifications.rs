//! Tests which recipients are notified of which events.

use crate::core::approvals::{approve, set_policy, waits};
use crate::core::examples::{recipient_id, standing_alarm};
use crate::core::script::*;
use conclave_core::access::roles::Role;
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
use conclave_core::events::NotificationRecipient;
use conclave_core::events::model::{DeliveryRecord, NotificationDestination, StandingAlarm};
use conclave_core::events::topic::Topic;
use conclave_core::ids::RecipientId;
use conclave_core::keys::history::{EventKind, EventRecord};
use conclave_core::machine::command::*;
use conclave_core::machine::entry::EntryTime;
use conclave_core::machine::outcome::{Effect, LimitKind, ObjectKind, Refusal};
use conclave_core::{feature_levels, limits};

/// Returns a cluster with one principal per role, each with an email address.
fn company() -> ScriptedCluster {
    let mut script = ScriptedCluster::unsealed();
    for role in Role::ALL {
        let name = role.to_string();
        script.add(&name, &[role]);
        script.admin().send(mail(&name, Some("somebody@shop.example"))).unwrap();
    }
    script
}

fn mail(name: &str, address: Option<&str>) -> Command {
    let (principal, mail) = (principal_id(name), address.map(str::to_owned));
    Command::SetMail(SetMail { principal, mail })
}

fn subscribe(name: &str, topics: &[Topic]) -> Command {
    Command::AddSubscription(AddSubscription {
        id: recipient_id(name),
        name: name.into(),
        to: NotificationDestination::Mail("keys@shop.example".into()),
        topics: topics.iter().copied().collect(),
        instance: None,
    })
}

fn unsubscribe(name: &str) -> Command {
    Command::RemoveSubscription(RemoveSubscription { name: name.into(), id: recipient_id(name) })
}

/// Returns the names of all recipients that would currently be notified of `event`.
fn told(script: &ScriptedCluster, event: &EventRecord) -> Vec<String> {
    let (state, now) = (script.machine.state(), EntryTime::at(script.now_ms));
    let all = NotificationRecipient::all(&state, now).into_iter();
    let mut names: Vec<_> =
        all.filter(|it| it.should_notify(&state, event, now)).map(|it| it.name).collect();
    names.sort();
    names
}

fn newest(script: &ScriptedCluster) -> EventRecord {
    script.events().pop().unwrap()
}

#[test]
fn everybody_with_a_permission_on_a_key_is_told_of_its_state() {
    let mut script = company();
    script.admin().create_key("orders").unwrap();
    let mut expected = vec![
        "Auditor",
        "Decrypter",
        "Encrypter",
        "KeyAdmin",
        "KeyPurge",
        "Manager",
        "Reader",
        "ReaderPlus",
        "Rewrapper",
        "Rotator",
        "Signer",
        "Verifier",
        "Viewer",
        "Writer",
    ];
    assert_eq!(told(&script, &newest(&script)), expected);
    let created = newest(&script);
    assert_eq!(created.by, Some(principal_id("admin")));

    script.admin().send(disable_principal("Reader")).unwrap();
    script.admin().send(mail("Writer", None)).unwrap();
    script.admin().send(unbind(grant(Role::Manager, "Manager"))).unwrap();
    expected.retain(|name| !["Reader", "Writer", "Manager"].contains(name));
    assert_eq!(told(&script, &created), expected);
    assert_eq!(
        told(&script, &newest(&script)),
        ["Administrator", "Auditor", "KeyAdmin"],
        "they list access"
    );

    // The recipients for a purged key are determined by the scope that contained it.
    script.admin().force_delete("orders").unwrap();
    script.wait_ms(400 * DAY);
    script.tick();
    let purged = newest(&script);
    assert!(matches!(purged.kind, EventKind::StateChanged { to: None, .. }), "{purged:?}");
    assert_eq!(purged.by, None, "time does that");
    assert_eq!(told(&script, &purged), expected);
}

#[test]
fn notifications_reach_the_principals_who_can_act_on_them() {
    let mut script = company();
    script.admin().create_key("orders").unwrap();
    let of_key = newest(&script);
    let keepers = ["KeyAdmin", "Manager", "Rotator", "Writer"].as_slice();
    let operators = ["Administrator", "Operator"].as_slice();
    let (key, cluster) = (of_key.clone(), EventRecord { key: None, instance: None, ..of_key });
    for (about, kind, expected) in [
        (&key, EventKind::VersionsNearLimit { versions: 90, limit: None }, keepers),
        (&key, EventKind::RotationStopped, keepers),
        (&key, EventKind::ExpiresSoon { at_ms: 1 }, keepers),
        (&key, EventKind::DeletionHeld, keepers),
        (&cluster, EventKind::Sealed, operators),
        (&cluster, EventKind::Unsealed, operators),
        (&cluster, EventKind::AutoUnseal { enabled: true }, operators),
        (&cluster, EventKind::AlarmRaised { alarm: standing_alarm() }, operators),
        (&cluster, EventKind::AlarmOver { alarm: standing_alarm() }, operators),
    ] {
        let event = EventRecord { kind, ..about.clone() };
        assert_eq!(told(&script, &event), expected, "{event:?}");
    }
}

#[test]
fn a_request_for_approvals_is_told_to_those_for_whom_it_waits() {
    let mut script = company();
    script.add("max", &[Role::Manager]);
    script.admin().send(mail("max", Some("max@shop.example"))).unwrap();
    let policy = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualDelete));
    script.admin().send(set_policy(Scope::Instance(home()), Some(policy))).unwrap();
    script.admin().create_key("orders").unwrap();
    let id = waits(script.by("Manager").force_delete("orders"));
    let event = newest(&script);
    assert_eq!(event.kind, EventKind::ApprovalWaits { approval: id });
    assert_eq!(told(&script, &event), ["KeyAdmin", "max"], "the requester knows");
    script.by("max").send(approve(id)).unwrap();
    assert_eq!(told(&script, &event), [] as [&str; 0], "it does not wait any more");
}

#[test]
fn keys_of_older_releases_are_announced_as_well_and_none_twice() {
    let mut script = ScriptedCluster::at_level(1);
    let month = CreateKey { expires_at_ms: Some(START_MS + 30 * DAY), ..create_of("month") };
    script.admin().send(Command::CreateKey(month)).unwrap();
    script.raise_to(feature_levels::FORMAT_2);
    let warnings = |script: &ScriptedCluster| {
        let is_warning = |event: &&EventRecord| matches!(event.kind, EventKind::ExpiresSoon { .. });
        script.events().iter().filter(is_warning).count()
    };
    script.tick();
    assert_eq!(warnings(&script), 0);
    script.wait_ms(28 * DAY);
    for _ in 0..3 {
        script.tick();
        script.admin().disable("month").unwrap();
        script.admin().enable("month").unwrap();
    }
    assert_eq!(warnings(&script), 1);
}

#[test]
fn people_are_told_once_that_a_key_expires() {
    let mut script = company();
    let year = CreateKey { expires_at_ms: Some(START_MS + 365 * DAY), ..create_of("year") };
    let month = CreateKey { expires_at_ms: Some(START_MS + 30 * DAY), ..create_of("month") };
    script.admin().send(Command::CreateKey(year)).unwrap();
    script.admin().send(Command::CreateKey(month)).unwrap();
    let warned = |script: &ScriptedCluster, alias| {
        let is_warning = |kind: &EventKind| matches!(kind, EventKind::ExpiresSoon { .. });
        script.told(alias).iter().filter(|kind| is_warning(kind)).count()
    };
    // (day, warnings about the key that lives for a month, and for a year)
    for (day, expected) in [(26, [0, 0]), (27, [1, 0]), (350, [1, 0]), (351, [1, 1]), (364, [1, 1])]
    {
        script.now_ms = START_MS + day * DAY;
        script.tick();
        script.tick();
        assert_eq!(["month", "year"].map(|alias| warned(&script, alias)), expected, "day {day}");
    }
}

#[test]
fn an_alarm_is_told_once_and_again_after_an_hour_if_it_comes_and_goes() {
    let mut script = company();
    let alarm = standing_alarm();
    let mut tell = |after_ms, standing: &[StandingAlarm]| {
        let before = script.machine.counters().next_event;
        script.wait_ms(after_ms);
        let standing = standing.to_vec();
        script.cluster().send(Command::TellAlarms(TellAlarms { standing })).unwrap();
        let new = script.machine.state().events(before, 9).into_iter();
        new.map(|event| event.kind.topic().name()).collect::<Vec<_>>()
    };
    let (one, none) = (&[alarm][..], &[][..]);
    assert_eq!(tell(0, one), ["alarm.raised"]);
    assert_eq!(tell(2 * HOUR, one), [""; 0], "it still stands");
    assert_eq!(tell(SECOND, none), ["alarm.over"]);
    assert_eq!(tell(SECOND, one), ["alarm.raised"], "told more than an hour ago");
    assert_eq!(tell(SECOND, none), ["alarm.over"]);
    assert_eq!(tell(SECOND, one), [""; 0], "told a moment ago");
    assert_eq!(tell(SECOND, none), [""; 0]);
    assert_eq!(tell(HOUR, one), ["alarm.raised"]);
}

#[test]
fn a_subscription_belongs_to_whoever_made_it() {
    let mut script = company();
    let missing = Err(Refusal::NotFound { what: ObjectKind::Subscription });
    let done = |name| Ok(Effect::Subscription(recipient_id(name)));
    assert_eq!(script.by("Reader").send(subscribe("a", &[Topic::StateChanged])), done("a"));
    let taken = Err(Refusal::AlreadyExists { what: ObjectKind::Subscription });
    assert_eq!(script.by("Writer").send(subscribe("a", &[])), taken);
    assert_eq!(script.by("Manager").send(unsubscribe("a")), missing);
    script.admin().create_key("orders").unwrap();
    assert!(told(&script, &newest(&script)).contains(&"a".to_owned()));
    let other = EventRecord { kind: EventKind::MaterialErased, ..newest(&script) };
    assert!(!told(&script, &other).contains(&"a".to_owned()), "it did not ask for that");
    assert_eq!(script.by("Reader").send(unsubscribe("a")), done("a"));
    assert_eq!(script.by("Reader").send(unsubscribe("a")), missing);

    script.by("Reader").send(subscribe("b", &[])).unwrap();
    assert_eq!(script.by("Administrator").send(unsubscribe("b")), done("b"));
    script.add("stranger", &[]);
    assert!(matches!(
        script.by("stranger").send(subscribe("c", &[])),
        Err(Refusal::PermissionDenied { .. })
    ));
    let most = limits::SUBSCRIPTIONS_PER_PRINCIPAL;
    for n in 0..most {
        script.by("Writer").send(subscribe(&n.to_string(), &[])).unwrap();
    }
    let full = Err(Refusal::Limit { what: LimitKind::OwnSubscriptions, limit: most as u64 });
    assert_eq!(script.by("Writer").send(subscribe("more", &[])), full);
}

#[test]
fn a_delivery_cursor_only_advances_and_is_removed_with_its_recipient() {
    let mut script = company();
    script.admin().create_key("orders").unwrap();
    let id = RecipientId(principal_id("Reader").0);
    let place =
        |script: &ScriptedCluster| script.machine.state().delivery(id).map(|told| told.next);
    let note = |script: &mut ScriptedCluster, next| {
        let told = vec![(id, DeliveryRecord::from(next))];
        script.cluster().send(Command::NoteDeliveries(NoteDeliveries { told })).unwrap();
    };
    let begin = script.machine.counters().next_event - 1;
    note(&mut script, begin);
    for name in 0..6 {
        script.admin().create_key(&name.to_string()).unwrap();
    }
    let end = script.machine.counters().next_event;
    assert_eq!(end, begin + 7);
    for (next, expected) in [(begin + 5, begin + 5), (begin + 2, begin + 5), (begin + 6, begin + 6)]
    {
        note(&mut script, next);
        assert_eq!(place(&script), Some(expected));
    }
    script.admin().send(mail("Reader", Some("new@shop.example"))).unwrap();
    assert_eq!(place(&script), Some(begin + 6), "another address of the same person");
    script.admin().send(mail("Reader", None)).unwrap();
    note(&mut script, begin + 7);
    assert_eq!(place(&script), None);
    script.admin().send(mail("Reader", Some("new@shop.example"))).unwrap();
    note(&mut script, u64::MAX);
    assert_eq!(place(&script), Some(end), "nobody is told of what has not happened");
}
