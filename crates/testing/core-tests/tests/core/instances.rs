//! Tests of instances, key rings and the deletion policies that keys copy from their instance.

use crate::core::script::*;
use conclave_core::access::roles::{Action, Role};
use conclave_core::instances::model::{InstanceRecord, KeyStateCounts};
use conclave_core::keys::history::EventKind;
use conclave_core::keys::lifecycle::{
    DeletionPolicy, DeletionPolicyChange, DeletionPolicyError, DeletionPreset, KeyState,
    RestoredKeyState,
};
use conclave_core::keys::metadata::MetadataLimits;
use conclave_core::limits;
use conclave_core::machine::command::{
    Command, CreateInstance, CreateKey, CreateRing, DeleteRing, Scope, SetDeletionFloor,
};
use conclave_core::machine::outcome::{Effect, LimitKind, ObjectKind, Refusal};
use conclave_core::state::StateMut;
use conclave_core::state::digest::StateDigest;
use conclave_core::state::view::StateView;

type PolicyEditFn = fn(&mut DeletionPolicyChange);

fn change(change: PolicyEditFn) -> DeletionPolicyChange {
    let mut policy = DeletionPolicyChange::default();
    change(&mut policy);
    policy
}

/// Returns a cluster with instances `shop` (layered) and `bank` (soft-delete), and a principal that may purge.
fn town() -> ScriptedCluster {
    let mut s = ScriptedCluster::unsealed();
    s.add("purger", &[Role::KeyPurge, Role::Manager, Role::Administrator]);
    s.admin().send(create_instance("shop", preset(DeletionPreset::Layered))).unwrap();
    s.admin().send(create_instance("bank", preset(DeletionPreset::SoftDelete))).unwrap();
    s
}

fn key_in(s: &mut ScriptedCluster, instance: &str, alias: &str) {
    s.admin().send(Command::CreateKey(create_in(instance, alias))).unwrap();
}

fn key_in_ring(s: &mut ScriptedCluster, ring: &str, alias: &str) {
    let create = CreateKey { ring: ring_id(ring), ..create_in("shop", alias) };
    s.admin().send(Command::CreateKey(create)).unwrap();
}

fn destroy(s: &mut ScriptedCluster, alias: &str) {
    s.admin().delete(alias).unwrap();
    s.admin().delete_now(alias).unwrap();
}

#[test]
fn init_makes_the_instance_default() {
    let mut s = ScriptedCluster::initialized();
    let found = s.machine.state().instance(home()).unwrap();
    assert_eq!((found.name.as_str(), found.rings), ("default", 1));
    assert_eq!(found.policy, DeletionPreset::Layered.policy());
    assert_eq!(found.created_by, principal_id("admin"));
    let ring = s.machine.state().ring(home(), home().default_ring()).unwrap();
    assert_eq!((ring.name.as_str(), ring.keys), ("default", 0));
    s.operator().send(init(2)).unwrap();
    assert_eq!(s.machine.state().instances().len(), 1, "a second init keeps the first one");
    s.unseal();
    s.by("admin-2").create_key("orders").unwrap();
    assert_eq!(s.key("orders").instance, home());
}

#[test]
fn before_an_unseal_confirms_the_init_there_are_no_other_instances() {
    let mut s = ScriptedCluster::initialized();
    for command in [
        create_instance("shop", DeletionPolicyChange::default()),
        set_instance_policy("default", DeletionPolicyChange::default()),
        create_ring("default", "till"),
        Command::SetDeletionFloor(SetDeletionFloor { floor_ms: DAY }),
    ] {
        assert_eq!(s.admin().send(command.clone()), Err(Refusal::NotInitialized), "{command}");
    }
}

#[test]
fn names_of_instances_and_rings_are_taken_once() {
    let mut s = town();
    let taken = |what| Err(Refusal::AlreadyExists { what });
    let twin = Command::CreateInstance(CreateInstance {
        id: instance_id("twin"),
        name: "shop".into(),
        policy: DeletionPolicyChange::default(),
        annotations: None,
    });
    assert_eq!(s.admin().send(twin), taken(ObjectKind::Instance));
    let same_id = Command::CreateInstance(CreateInstance {
        id: instance_id("shop"),
        name: "twin".into(),
        policy: DeletionPolicyChange::default(),
        annotations: None,
    });
    assert_eq!(s.admin().send(same_id), taken(ObjectKind::Instance));
    s.admin().send(create_ring("shop", "till")).unwrap();
    let twin = |name: &str, id| {
        Command::CreateRing(CreateRing {
            id: ring_id(id),
            instance: instance_id("shop"),
            name: name.into(),
        })
    };
    assert_eq!(s.admin().send(twin("till", "twin")), taken(ObjectKind::Ring));
    assert_eq!(s.admin().send(twin("twin", "till")), taken(ObjectKind::Ring));
    assert_eq!(s.admin().send(twin("default", "twin")), taken(ObjectKind::Ring));
    let elsewhere = Command::CreateRing(CreateRing {
        id: ring_id("till of the bank"),
        instance: instance_id("bank"),
        name: "till".into(),
    });
    s.admin().send(elsewhere).unwrap();
}

#[test]
fn a_key_is_made_in_an_instance_and_a_ring_that_are_there() {
    let mut s = town();
    s.admin().send(create_ring("shop", "till")).unwrap();
    let not_found = |what| Err(Refusal::NotFound { what });
    let unknown = Command::CreateKey(create_in("unknown", "k"));
    assert_eq!(s.admin().send(unknown), not_found(ObjectKind::Instance));
    let elsewhere = CreateKey { ring: ring_id("till"), ..create_in("bank", "k") };
    assert_eq!(s.admin().send(Command::CreateKey(elsewhere)), not_found(ObjectKind::Ring));
    key_in(&mut s, "bank", "k");
    assert_eq!(s.admin().send(move_to("k", ring_id("till"))), not_found(ObjectKind::Ring));
}

#[test]
fn an_alias_is_unique_in_its_instance_and_a_key_has_five() {
    let mut s = town();
    key_in(&mut s, "shop", "orders");
    let same = CreateKey { key: key_id("other"), ..create_in("bank", "orders") };
    s.admin().send(Command::CreateKey(same)).expect("another instance has names of its own");
    assert_eq!(s.machine.state().alias(instance_id("shop"), "orders"), Some(key_id("orders")));
    assert_eq!(s.machine.state().alias(instance_id("bank"), "orders"), Some(key_id("other")));
    for n in 2..=MetadataLimits::CURRENT.aliases {
        s.admin().send(add_alias("orders", &format!("alias-{n}"))).unwrap();
    }
    let limit = MetadataLimits::CURRENT.aliases as u64;
    let full = Err(Refusal::Limit { what: LimitKind::Aliases, limit });
    assert_eq!(s.admin().send(add_alias("orders", "one-more")), full);
    assert_eq!(
        s.admin().send(add_alias("orders", "alias-2")),
        Err(Refusal::AlreadyExists { what: ObjectKind::Alias })
    );
    assert_eq!(
        s.admin().send(remove_alias("orders", "unknown")),
        Err(Refusal::NotFound { what: ObjectKind::Alias })
    );
    s.admin().send(remove_alias("orders", "orders")).unwrap();
    s.admin().send(add_alias("orders", "one-more")).unwrap();
    key_in(&mut s, "shop", "bills");
    s.admin().send(add_alias("bills", "orders")).expect("who gives a name up frees it");
    let long = "a".repeat(limits::NAME_BYTES + 1);
    let limit = limits::NAME_BYTES as u64;
    assert_eq!(
        s.admin().send(add_alias("bills", &long)),
        Err(Refusal::Limit { what: LimitKind::NameBytes, limit })
    );
}

#[test]
fn a_key_copies_the_policy_and_keeps_it() {
    let mut s = town();
    key_in(&mut s, "shop", "before");
    s.admin().send(set_instance_policy("shop", preset(DeletionPreset::SoftDelete))).unwrap();
    key_in(&mut s, "shop", "after");
    assert_eq!(s.key("before").policy, DeletionPreset::Layered.policy());
    assert_eq!(s.key("after").policy, DeletionPreset::SoftDelete.policy());
    s.admin().delete("before").unwrap();
    s.admin().delete("after").unwrap();
    assert_eq!(s.state_of("before"), Some(KeyState::PendingDeletion));
    assert_eq!(s.state_of("after"), Some(KeyState::Destroyed));
}

#[test]
fn a_change_starts_from_the_present_policy_or_a_preset() {
    let mut s = town();
    let longer = change(|policy| policy.grace_ms = Some(9 * DAY));
    s.admin().send(set_instance_policy("bank", longer)).unwrap();
    let policy = s.machine.state().instance(instance_id("bank")).unwrap().policy;
    assert_eq!(policy, DeletionPolicy { grace_ms: 9 * DAY, ..DeletionPreset::SoftDelete.policy() });
    assert_eq!(policy.preset_name(), "custom");
    let both =
        DeletionPolicyChange { delete_now: Some(false), ..preset(DeletionPreset::Scheduled) };
    s.admin().send(set_instance_policy("bank", both)).unwrap();
    let policy = s.machine.state().instance(instance_id("bank")).unwrap().policy;
    assert_eq!(policy, DeletionPolicy { delete_now: false, ..DeletionPreset::Scheduled.policy() });
    for preset in DeletionPreset::ALL {
        assert_eq!(preset.policy().preset(), Some(preset));
        assert_eq!(preset.policy().preset_name().parse(), Ok(preset));
        assert_eq!(preset.policy().check(0), Ok(()));
    }
}

/// Checks invalid policies alongside similar valid ones.
#[test]
fn policies_are_validated() {
    let too_long = limits::MAX_WINDOW_MS + 1;
    assert_eq!(too_long, 3_650 * DAY + 1);
    let cases: [(&str, PolicyEditFn, Option<DeletionPolicyError>); 16] = [
        ("restore = purge", |p| p.restore_window_ms = Some(90 * DAY), None),
        (
            "restore after purge",
            |p| p.restore_window_ms = Some(90 * DAY + 1),
            Some(DeletionPolicyError::RestoreAfterPurge),
        ),
        ("floor = purge", |p| p.purge_floor_ms = Some(90 * DAY), None),
        (
            "floor after purge",
            |p| p.purge_floor_ms = Some(90 * DAY + 1),
            Some(DeletionPolicyError::FloorAfterPurge),
        ),
        ("no purge", |p| p.auto_purge_ms = Some(0), Some(DeletionPolicyError::RestoreAfterPurge)),
        (
            "no restore",
            |p| (p.auto_purge_ms, p.restore_window_ms) = (Some(HOUR), Some(0)),
            Some(DeletionPolicyError::FloorAfterPurge),
        ),
        ("no grace", |p| p.grace_ms = Some(0), None),
        ("ten years", |p| p.grace_ms = Some(3_650 * DAY), None),
        ("longer", |p| p.grace_ms = Some(3_650 * DAY + 1), Some(DeletionPolicyError::TooLong)),
        ("purge", |p| p.auto_purge_ms = Some(3_650 * DAY + 1), Some(DeletionPolicyError::TooLong)),
        ("restore", |p| p.restore_window_ms = Some(u64::MAX), Some(DeletionPolicyError::TooLong)),
        ("floor", |p| p.purge_floor_ms = Some(u64::MAX), Some(DeletionPolicyError::TooLong)),
        ("enable", |p| p.enable_cooldown_ms = Some(u64::MAX), Some(DeletionPolicyError::TooLong)),
        ("restore", |p| p.restore_cooldown_ms = Some(u64::MAX), Some(DeletionPolicyError::TooLong)),
        ("rotate", |p| p.rotate_cooldown_ms = Some(u64::MAX), Some(DeletionPolicyError::TooLong)),
        ("nothing", |_| (), None),
    ];
    for (what, by, problem) in cases {
        let expected = problem.map(Refusal::PolicyInvalid);
        let mut s = town();
        let new = s.admin().send(create_instance("new", change(by)));
        assert_eq!(new.err(), expected.clone(), "{what}");
        let changed = s.admin().send(set_instance_policy("shop", change(by)));
        assert_eq!(changed.err(), expected, "{what}");
    }
}

#[test]
fn the_floor_of_the_cluster_holds_for_new_policies() {
    let mut s = town();
    let floor_ms = 31 * DAY;
    let set = |floor_ms| Command::SetDeletionFloor(SetDeletionFloor { floor_ms });
    assert_eq!(s.admin().send(set(floor_ms)), Ok(Effect::DeletionFloor { floor_ms }));
    let under = Err(Refusal::PolicyInvalid(DeletionPolicyError::UnderFloor { floor_ms }));
    // Grace period plus restore window: 33, 3 and 30 days for these presets.
    s.admin().send(create_instance("layered", preset(DeletionPreset::Layered))).unwrap();
    assert_eq!(
        s.admin().send(create_instance("scheduled", preset(DeletionPreset::Scheduled))),
        under
    );
    assert_eq!(s.admin().send(create_instance("soft", preset(DeletionPreset::SoftDelete))), under);
    let grace =
        |ms| DeletionPolicyChange { grace_ms: Some(ms), ..preset(DeletionPreset::SoftDelete) };
    assert_eq!(s.admin().send(set_instance_policy("shop", grace(DAY - 1))), under);
    s.admin().send(set_instance_policy("shop", grace(DAY))).unwrap();
    key_in(&mut s, "bank", "k");
    assert_eq!(s.key("k").policy, DeletionPreset::SoftDelete.policy(), "what is there stays");
    s.admin().send(set(limits::MAX_WINDOW_MS)).unwrap();
    let too_long = Err(Refusal::PolicyInvalid(DeletionPolicyError::TooLong));
    assert_eq!(s.admin().send(set(limits::MAX_WINDOW_MS + 1)), too_long);
    s.admin().send(set(0)).unwrap();
    s.admin().send(create_instance("scheduled", preset(DeletionPreset::Scheduled))).unwrap();
}

#[test]
fn a_quota_leaves_room_for_so_many_keys_until_some_are_purged() {
    let mut s = town();
    key_in(&mut s, "shop", "before");
    assert_eq!(s.admin().send(set_quota("shop", 2)), Ok(Effect::Instance(instance_id("shop"))));
    key_in(&mut s, "shop", "last");
    let full = Err(Refusal::Limit { what: LimitKind::Keys, limit: 2 });
    let more = || Command::CreateKey(create_in("shop", "more"));
    assert_eq!(s.admin().send(more()), full);
    s.admin().delete("last").unwrap();
    assert_eq!(s.admin().send(more()), full);
    key_in(&mut s, "bank", "elsewhere");
    s.admin().send(set_quota("shop", 0)).unwrap();
    s.admin().send(more()).unwrap();
}

/// A key's deletion windows can be lengthened. Any other change of its policy needs approvals, which level 1 lacks.
#[test]
fn a_key_lengthens_its_own_windows() {
    let present = DeletionPreset::Layered.policy();
    let cases: [(PolicyEditFn, bool); 19] = [
        (|p| p.grace_ms = Some(72 * HOUR), true),
        (|p| p.grace_ms = Some(72 * HOUR + 1), true),
        (|p| p.grace_ms = Some(72 * HOUR - 1), false),
        (|p| p.restore_window_ms = Some(31 * DAY), true),
        (|p| p.restore_window_ms = Some(29 * DAY), false),
        (|p| p.purge_floor_ms = Some(5 * HOUR), true),
        (|p| p.purge_floor_ms = Some(3 * HOUR), false),
        (|p| p.auto_purge_ms = Some(91 * DAY), true),
        (|p| p.auto_purge_ms = Some(89 * DAY), false),
        (|p| (p.grace_ms, p.restore_window_ms) = (Some(9 * DAY), Some(DAY)), false),
        (|p| p.delete_now = Some(false), false),
        (|p| p.rotate_while_disabled = Some(false), false),
        (|p| p.rotate_while_pending = Some(false), false),
        (|p| p.restore_to = Some(RestoredKeyState::Enabled), false),
        (|p| p.disable_deactivated = Some(false), false),
        (|p| p.enable_cooldown_ms = Some(DAY), false),
        (|p| p.restore_cooldown_ms = Some(DAY), false),
        (|p| p.rotate_cooldown_ms = Some(DAY), false),
        (|p| p.rotation_restarts = Some(false), false),
    ];
    for (by, good) in cases {
        let expected = if good { change(by).of(&present) } else { present.clone() };
        for mut s in [ScriptedCluster::at_level(1), ScriptedCluster::unsealed()] {
            s.admin().send(create_instance("shop", preset(DeletionPreset::Layered))).unwrap();
            key_in(&mut s, "shop", "k");

            match s.admin().send(set_windows("k", change(by))) {
                Ok(Effect::Key { .. }) if good => {}
                Ok(Effect::Waits { .. }) if !good && s.level() > 1 => {}
                Err(Refusal::PolicyInvalid(DeletionPolicyError::Shortened))
                    if !good && s.level() == 1 => {}
                other => panic!("level {}, {:?}: {other:?}", s.level(), change(by)),
            }
            assert_eq!(s.key("k").policy, expected);
        }
    }

    let mut s = town();
    key_in(&mut s, "shop", "k");
    let too_far = change(|policy| policy.restore_window_ms = Some(91 * DAY));
    let problem = Refusal::PolicyInvalid(DeletionPolicyError::RestoreAfterPurge);
    assert_eq!(s.admin().send(set_windows("k", too_far)), Err(problem));
}

#[test]
fn counts_follow_every_key_through_its_life() {
    let mut s = town();
    let counts = |s: &ScriptedCluster| {
        let counts = s.machine.state().counts(instance_id("shop"));
        (counts.keys, counts.versions)
    };
    key_in(&mut s, "shop", "a");
    key_in(&mut s, "shop", "b");
    key_in(&mut s, "bank", "elsewhere");
    s.admin().rotate("a").unwrap();
    assert_eq!(counts(&s), ([2, 0, 0, 0, 0], [3, 0, 0, 0, 0]));
    s.admin().disable("a").unwrap();
    assert_eq!(counts(&s), ([1, 1, 0, 0, 0], [1, 2, 0, 0, 0]));
    s.admin().delete("a").unwrap();
    assert_eq!(counts(&s), ([1, 0, 0, 1, 0], [1, 0, 0, 2, 0]));
    s.wait_ms(73 * HOUR);
    s.tick();
    assert_eq!(counts(&s), ([1, 0, 0, 0, 1], [1, 0, 0, 0, 2]));
    s.wait_ms(90 * DAY);
    s.tick();
    assert_eq!(counts(&s), ([1, 0, 0, 0, 0], [1, 0, 0, 0, 0]));
    let expires_at_ms = Some(s.now_ms + 1);
    let create = CreateKey { expires_at_ms, ..create_in("shop", "c") };
    s.admin().send(Command::CreateKey(create)).unwrap();
    s.wait_ms(1);
    s.tick();
    assert_eq!(counts(&s), ([1, 0, 1, 0, 0], [1, 0, 1, 0, 0]));
}

#[test]
fn a_key_moves_between_the_rings_of_its_instance() {
    let mut s = town();
    s.admin().send(create_ring("shop", "till")).unwrap();
    let (shop, till) = (instance_id("shop"), ring_id("till"));
    key_in(&mut s, "shop", "k");
    let keys_in = |s: &ScriptedCluster, ring| {
        let state = s.machine.state();
        (state.ring(shop, ring).unwrap().keys, state.keys_in(ring, None, 10))
    };
    s.admin().send(move_to("k", till)).unwrap();
    assert_eq!(s.key("k").ring, till);
    assert_eq!(keys_in(&s, till), (1, vec![key_id("k")]));
    assert_eq!(keys_in(&s, shop.default_ring()), (0, vec![]));
    s.admin().send(move_to("k", till)).expect("where it lies already");
    assert_eq!(keys_in(&s, till), (1, vec![key_id("k")]));
}

#[test]
fn a_ring_without_live_keys_can_be_deleted() {
    let mut s = town();
    s.admin().send(create_ring("shop", "till")).unwrap();
    assert_eq!(s.machine.state().instance(instance_id("shop")).unwrap().rings, 2);
    key_in_ring(&mut s, "till", "k");
    let not_empty = Err(Refusal::NotEmpty { what: ObjectKind::Ring });
    for force in [false, true] {
        assert_eq!(s.admin().send(delete_ring("shop", "till", force)), not_empty, "alive");
    }
    s.admin().delete("k").unwrap();
    assert_eq!(s.admin().send(delete_ring("shop", "till", true)), not_empty, "pending");
    s.wait_ms(73 * HOUR);
    assert_eq!(s.admin().send(delete_ring("shop", "till", false)), not_empty, "no force");
    let revision = s.key("k").revision;
    s.admin().send(delete_ring("shop", "till", true)).unwrap();
    let key = s.key("k");
    assert_eq!((key.ring, key.state), (instance_id("shop").default_ring(), KeyState::Destroyed));
    assert_eq!(key.revision, revision + 1);
    assert_eq!(s.machine.state().instance(instance_id("shop")).unwrap().rings, 1);
    let gone = Err(Refusal::NotFound { what: ObjectKind::Ring });
    assert_eq!(s.admin().send(delete_ring("shop", "till", true)), gone);
    s.admin().restore("k").expect("the key outlives its ring");
    let again = Command::CreateRing(CreateRing {
        id: ring_id("another"),
        instance: instance_id("shop"),
        name: "till".into(),
    });
    s.admin().send(again).expect("the name is free");
}

/// A key ring counts as empty once the purge of its keys is due, even if no tick has run yet.
#[test]
fn a_ring_is_empty_when_its_keys_are_due_to_be_purged() {
    let mut s = town();
    s.admin().send(create_ring("shop", "till")).unwrap();
    key_in_ring(&mut s, "till", "k");
    destroy(&mut s, "k");
    s.wait_ms(90 * DAY + 1);
    s.admin().send(delete_ring("shop", "till", false)).unwrap();
}

#[test]
fn the_instance_and_the_rings_called_default_stay() {
    let mut s = town();
    s.admin().send(create_ring("shop", "till")).unwrap();
    let stays = |what| Err(Refusal::Permanent { what });
    assert_eq!(s.admin().send(delete_instance("default")), stays(ObjectKind::Instance));
    for instance in ["default", "shop"] {
        let instance = instance_id(instance);
        let ring = instance.default_ring();
        let delete = Command::DeleteRing(DeleteRing { instance, ring, force: true });
        assert_eq!(s.admin().send(delete), stays(ObjectKind::Ring));
    }
}

#[test]
fn an_instance_without_keys_is_deleted_and_its_id_never_comes_back() {
    let mut s = town();
    s.admin().send(create_ring("shop", "till")).unwrap();
    assert_eq!(s.admin().send(delete_instance("shop")), Ok(Effect::Instance(instance_id("shop"))));
    let state = s.machine.state();
    assert!(state.tombstone(instance_id("shop").0).is_some());
    assert_eq!(state.rings(instance_id("shop")), []);
    assert_eq!(s.machine.view.instance_named("shop"), None);
    let gone = Err(Refusal::NotFound { what: ObjectKind::Instance });
    assert_eq!(s.admin().send(delete_instance("shop")), gone);
    assert_eq!(s.admin().send(Command::CreateKey(create_in("shop", "k"))), gone);
    let again = create_instance("shop", DeletionPolicyChange::default());
    assert_eq!(s.admin().send(again), Err(Refusal::AlreadyExists { what: ObjectKind::Instance }));
    let same_name = Command::CreateInstance(CreateInstance {
        id: instance_id("new"),
        name: "shop".into(),
        policy: DeletionPolicyChange::default(),
        annotations: None,
    });
    s.admin().send(same_name).expect("the name is free");
}

/// Deleting an instance purges its destroyed keys if their purge delay has passed and the caller may purge.
#[test]
fn an_instance_is_deleted_with_destroyed_keys_by_who_may_purge() {
    let mut s = town();
    key_in(&mut s, "shop", "a");
    key_in(&mut s, "shop", "b");
    let not_empty = Err(Refusal::NotEmpty { what: ObjectKind::Instance });
    destroy(&mut s, "a");
    assert_eq!(s.by("purger").send(delete_instance("shop")), not_empty, "b is alive");
    s.wait_ms(HOUR);
    destroy(&mut s, "b");
    s.wait_ms(3 * HOUR);
    let denied = Err(Refusal::PermissionDenied { action: Action::PurgeKey });
    assert_eq!(s.admin().send(delete_instance("shop")), denied);
    let early = s.by("purger").send(delete_instance("shop"));
    assert!(matches!(early, Err(Refusal::TooEarly { .. })), "b is not past its floor: {early:?}");
    assert!(s.as_of_now("a").is_some(), "all or nothing");
    s.wait_ms(HOUR);
    s.by("purger").send(delete_instance("shop")).unwrap();
    for key in ["a", "b"] {
        assert_eq!(s.state_of(key), None);
        let tombstone = s.machine.state().tombstone(key_id(key).0).unwrap();
        assert_eq!((tombstone.purged_at_ms, tombstone.index), (s.now_ms, s.machine.index));
        assert_eq!(s.history(key), []);
        let purged = EventKind::StateChanged { from: Some(KeyState::Destroyed), to: None };
        assert_eq!(s.told(key).last(), Some(&purged));
    }
    assert_eq!(s.machine.state().counts(instance_id("shop")), KeyStateCounts::default());
}

#[test]
fn an_instance_deletes_at_most_256_keys_at_once() {
    let mut s = town();
    s.unchecked = true;
    let keys: Vec<_> = (0..=limits::KEYS_PER_BULK).map(|n| format!("k{n}")).collect();
    for key in &keys {
        key_in(&mut s, "shop", key);
        destroy(&mut s, key);
    }
    s.wait_ms(4 * HOUR);
    let limit = limits::KEYS_PER_BULK as u64;
    assert_eq!(
        s.by("purger").send(delete_instance("shop")),
        Err(Refusal::Limit { what: LimitKind::KeysAtOnce, limit })
    );
    s.by("purger").purge("k0").unwrap();
    s.unchecked = false;
    s.by("purger").send(delete_instance("shop")).unwrap();
    assert_eq!(s.machine.state().keys(None, 10), []);
}

#[test]
fn a_ring_moves_at_most_256_keys_at_once() {
    let mut s = town();
    s.admin().send(create_ring("shop", "till")).unwrap();
    s.unchecked = true;
    for n in 0..=limits::KEYS_PER_BULK {
        key_in_ring(&mut s, "till", &format!("k{n}"));
        destroy(&mut s, &format!("k{n}"));
    }
    let limit = limits::KEYS_PER_BULK as u64;
    assert_eq!(
        s.admin().send(delete_ring("shop", "till", true)),
        Err(Refusal::Limit { what: LimitKind::KeysAtOnce, limit })
    );
    s.wait_ms(4 * HOUR);
    s.by("purger").purge("k0").unwrap();
    s.unchecked = false;
    s.admin().send(delete_ring("shop", "till", true)).unwrap();
    let home = s.machine.state().ring(instance_id("shop"), instance_id("shop").default_ring());
    assert_eq!(home.unwrap().keys, limit);
}

/// Writes instances and key rings directly to the state, bypassing commands, to get close to the limits.
fn with_instances(count: u32, rings: u32) -> ScriptedCluster {
    let mut s = town();
    let template = s.machine.state().instance(instance_id("shop")).unwrap();
    let mut state = StateMut(&mut s.machine.records);
    for n in s.machine.view.instances().count() as u32..count {
        let (id, name) = (instance_id(&format!("i{n}")), format!("i{n}"));
        state.put_instance(&InstanceRecord { id, name, ..template.clone() });
    }
    state.put_instance(&InstanceRecord { rings, ..template });
    s.machine.digest = StateDigest::of(&s.machine.records);
    s.machine.view = StateView::load(&s.machine.records, s.machine.index);
    s.unchecked = true;
    s
}

#[test]
fn there_are_at_most_1000_instances_and_1000_rings_in_each() {
    let mut s = with_instances(limits::INSTANCES - 1, limits::RINGS_PER_INSTANCE - 1);
    s.admin().send(create_instance("the last", DeletionPolicyChange::default())).unwrap();
    let limit = u64::from(limits::INSTANCES);
    assert_eq!(
        s.admin().send(create_instance("one more", DeletionPolicyChange::default())),
        Err(Refusal::Limit { what: LimitKind::Instances, limit })
    );
    s.admin().send(create_ring("shop", "the last")).unwrap();
    let limit = u64::from(limits::RINGS_PER_INSTANCE);
    assert_eq!(
        s.admin().send(create_ring("shop", "one more")),
        Err(Refusal::Limit { what: LimitKind::Rings, limit })
    );
    let long = "n".repeat(limits::RING_NAME_BYTES + 1);
    let limit = limits::RING_NAME_BYTES as u64;
    assert_eq!(
        s.admin().send(create_ring("bank", &long)),
        Err(Refusal::Limit { what: LimitKind::NameBytes, limit })
    );
}

#[test]
fn a_binding_needs_an_existing_scope_that_suits_its_role() {
    let mut s = town();
    s.add("bob", &[]);
    let (shop, key) = (instance_id("shop"), key_id("k"));
    let places = [
        (Scope::Instance(instance_id("unknown")), ObjectKind::Instance),
        (Scope::Ring(shop, ring_id("unknown")), ObjectKind::Ring),
        (Scope::Ring(instance_id("bank"), shop.default_ring()), ObjectKind::Ring),
        (Scope::Key(key), ObjectKind::Key),
    ];
    for (scope, what) in places {
        let bind = bind(grant_in(scope, Role::Reader, "bob"), None);
        assert_eq!(s.admin().send(bind), Err(Refusal::NotFound { what }), "{scope:?}");
    }
    key_in(&mut s, "shop", "k");
    for scope in [Scope::Instance(shop), Scope::Ring(shop, shop.default_ring()), Scope::Key(key)] {
        for role in Role::ALL {
            let answer = s.admin().send(bind(grant_in(scope, role, "bob"), None));
            let only = role == Role::Operator
                || (matches!(role, Role::Administrator | Role::Proposer)
                    && scope != Scope::Instance(shop));
            assert_eq!(answer.err(), only.then_some(Refusal::RoleScope { role }), "{scope:?}");
        }
    }
}

/// A Manager can grant roles only within the scope of its own binding.
#[test]
fn a_manager_grants_inside_the_scope_of_the_role() {
    let mut s = town();
    s.admin().send(create_ring("shop", "till")).unwrap();
    key_in_ring(&mut s, "till", "orders");
    key_in(&mut s, "shop", "stock");
    s.add("bob", &[]);
    s.add("taker", &[]);
    let (shop, till) = (instance_id("shop"), ring_id("till"));
    let in_ring = Scope::Ring(shop, till);
    s.admin().send(bind(grant_in(in_ring, Role::Manager, "bob"), None)).unwrap();
    let mut give = |scope, role| s.by("bob").send(bind(grant_in(scope, role, "taker"), None));
    give(in_ring, Role::Reader).unwrap();
    give(Scope::Key(key_id("orders")), Role::Manager).unwrap();
    let not_found = |what| Err(Refusal::NotFound { what });
    assert_eq!(give(Scope::Key(key_id("stock")), Role::Reader), not_found(ObjectKind::Key));
    assert_eq!(give(Scope::Instance(shop), Role::Reader), not_found(ObjectKind::Instance));
    let denied = Err(Refusal::PermissionDenied { action: Action::BindRole });
    assert_eq!(give(Scope::Cluster, Role::Reader), denied);
    assert_eq!(give(in_ring, Role::KeyPurge), Err(Refusal::GrantNotHeld { role: Role::KeyPurge }));
}

/// A principal without any role gets the same refusal whether or not the object exists.
#[test]
fn a_caller_without_a_role_is_denied_whether_or_not_the_object_exists() {
    let mut s = town();
    key_in(&mut s, "shop", "k");
    s.add("stranger", &[]);
    let denied = Err(Refusal::PermissionDenied { action: Action::DisableKey });
    assert_eq!(s.by("stranger").disable("k"), denied);
    assert_eq!(s.by("stranger").disable("unknown"), denied);
}

#[test]
fn an_object_out_of_scope_is_reported_as_not_found() {
    let mut s = town();
    key_in(&mut s, "shop", "k");
    s.add("banker", &[]);
    let scope = Scope::Instance(instance_id("bank"));
    s.admin().send(bind(grant_in(scope, Role::Manager, "banker"), None)).unwrap();
    let not_found = Err(Refusal::NotFound { what: ObjectKind::Key });
    assert_eq!(s.by("banker").disable("k"), not_found);
    assert_eq!(s.by("banker").disable("unknown"), not_found);
    key_in(&mut s, "bank", "mine");
    s.by("banker").disable("mine").unwrap();
}
