//! Tests that every tenant's resources are limited, and that no tenant can exhaust the limits of another.

use crate::core::script::*;
use conclave_core::access::roles::Role;
use conclave_core::events::model::NotificationDestination;
use conclave_core::ids::RecipientId;
use conclave_core::instances::model::KeyStateCounts;
use conclave_core::keys::lifecycle::DeletionPreset;
use conclave_core::machine::command::*;
use conclave_core::machine::outcome::{LimitKind, ObjectKind, Refusal};
use conclave_core::state::StateMut;
use conclave_core::state::digest::DigestTrackingRecords;
use conclave_core::state::record_store::Table;
use conclave_core::{feature_levels, limits};

/// A cluster with the instance `shop`, whose keys can be purged at once.
fn cluster_at(level: u32) -> ScriptedCluster {
    let mut script = ScriptedCluster::at_level(level);
    script.admin().send(create_instance("shop", preset(DeletionPreset::Scheduled))).unwrap();
    script
}

fn shop() -> Scope {
    Scope::Instance(instance_id("shop"))
}

fn reader(group: &str, scope: Scope) -> Grant {
    Grant { scope, ..group_grant(Role::Reader, group) }
}

fn bind_reader(script: &mut ScriptedCluster, group: &str, scope: Scope) -> CommandResult {
    script.admin().send(bind(reader(group, scope), None))
}

fn create(script: &mut ScriptedCluster, alias: &str) -> CommandResult {
    script.admin().send(Command::CreateKey(create_in("shop", alias)))
}

fn purge(script: &mut ScriptedCluster, alias: &str) {
    script.admin().delete(alias).unwrap();
    script.admin().delete_now(alias).unwrap();
    assert_eq!(script.state_of(alias), None);
}

fn in_shop(script: &ScriptedCluster) -> u64 {
    script.machine.state().bindings_in(instance_id("shop"))
}

fn limit(what: LimitKind, limit: usize) -> CommandResult {
    Err(Refusal::Limit { what, limit: limit as u64 })
}

#[test]
fn an_instance_has_a_bounded_number_of_bindings() {
    let mut script = cluster_at(feature_levels::SUPPORTED);
    create(&mut script, "till").unwrap();
    script.unchecked = true;
    let (most, key) = (limits::BINDINGS_PER_INSTANCE, Scope::Key(key_id("till")));
    for n in 0..most {
        bind_reader(&mut script, &format!("g{n}"), if n % 2 == 0 { shop() } else { key }).unwrap();
    }
    for scope in [shop(), key] {
        assert_eq!(
            bind_reader(&mut script, "more", scope),
            limit(LimitKind::InstanceBindings, most)
        );
    }
    bind_reader(&mut script, "g0", shop()).expect("an existing binding can be renewed");
    bind_reader(&mut script, "more", Scope::Instance(home())).unwrap();
    bind_reader(&mut script, "more", Scope::Cluster).unwrap();
    script.admin().send(unbind(reader("g1", key))).unwrap();
    bind_reader(&mut script, "more", shop()).unwrap();
    assert_eq!(in_shop(&script), most as u64);
}

#[test]
fn orphaned_bindings_are_removed_after_a_day() {
    let mut script = cluster_at(feature_levels::SUPPORTED);
    let others = script.machine.state().bindings(usize::MAX).len();
    create(&mut script, "till").unwrap();
    script.admin().send(create_ring("shop", "old")).unwrap();
    bind_reader(&mut script, "staff", shop()).unwrap();
    bind_reader(&mut script, "staff", Scope::Ring(instance_id("shop"), ring_id("old"))).unwrap();
    script.unchecked = true;
    for n in 0..=limits::BINDINGS_PER_TICK {
        bind_reader(&mut script, &format!("g{n}"), Scope::Key(key_id("till"))).unwrap();
    }
    script.unchecked = false;
    let all = in_shop(&script);
    purge(&mut script, "till");
    script.admin().send(delete_ring("shop", "old", false)).unwrap();
    let after = |script: &mut ScriptedCluster, ms| {
        script.wait_ms(ms);
        script.tick();
        let count = in_shop(script);
        assert_eq!(script.machine.state().bindings(usize::MAX).len() - others, count as usize);
        count
    };
    assert_eq!(after(&mut script, limits::ORPHANED_BINDING_MS - 1), all);
    assert_eq!(after(&mut script, 1), all - limits::BINDINGS_PER_TICK as u64);
    assert_eq!(after(&mut script, 0), 1);
    script.admin().send(create_token("admin", "later", 30 * DAY)).unwrap();
    script.by_token("admin", "later").send(delete_instance("shop")).unwrap();
    assert_eq!(after(&mut script, limits::ORPHANED_BINDING_MS), 0);
}

#[test]
fn expired_bindings_are_removed_after_30_days() {
    let level = feature_levels::BINDING_EXPIRIES;
    let mut script = cluster_at(level - 1);
    let end_ms = script.now_ms + DAY;
    let bind_until = |script: &mut ScriptedCluster, group: &str, until_ms| {
        script.admin().send(bind(reader(group, shop()), until_ms)).unwrap();
    };
    // The removal of this binding waits for the upgrade.
    let long_ago_ms = script.now_ms - 30 * DAY;
    bind_until(&mut script, "long-ago", Some(long_ago_ms));
    for group in ["old", "extended", "permanent", "rebound"] {
        bind_until(&mut script, group, Some(end_ms));
    }
    script.tick();
    assert_eq!(in_shop(&script), 5);
    script.raise_to(level);
    bind_until(&mut script, "new", Some(end_ms));
    bind_until(&mut script, "extended", Some(end_ms + DAY));
    bind_until(&mut script, "permanent", None);
    script.admin().send(unbind(reader("rebound", shop()))).unwrap();
    bind_until(&mut script, "rebound", None);
    for (wait_ms, left) in [(0, 5), (31 * DAY - 1, 5), (1, 3), (DAY, 2), (365 * DAY, 2)] {
        script.wait_ms(wait_ms);
        script.tick();
        assert_eq!(
            in_shop(&script),
            left,
            "{} ms after the expiry",
            script.now_ms.abs_diff(end_ms)
        );
    }
    assert!(script.machine.dump().iter().all(|(table, _)| *table != Table::BindingExpiries));
}

#[test]
fn an_upgrade_counts_old_bindings_and_removes_orphans() {
    let mut script = cluster_at(feature_levels::TENANT_BOUNDS - 1);
    let (kept, gone) = (Scope::Key(key_id("kept")), Scope::Key(key_id("gone")));
    create(&mut script, "kept").unwrap();
    create(&mut script, "gone").unwrap();
    for scope in [Scope::Cluster, shop(), kept, gone] {
        bind_reader(&mut script, "staff", scope).unwrap();
    }
    purge(&mut script, "gone");
    let scopes = |script: &ScriptedCluster| -> Vec<Scope> {
        let bindings = script.machine.state().bindings_of(&Subject::Group("staff".into()));
        bindings.into_iter().map(|binding| binding.grant.scope).collect()
    };
    // Members of the previous release write neither the index nor the count of purged keys.
    let purged = script.machine.state().counts(instance_id("shop")).purged;
    assert_eq!((in_shop(&script), purged, scopes(&script).len()), (0, None, 4));
    script.raise_to(feature_levels::TENANT_BOUNDS);
    assert_eq!((in_shop(&script), scopes(&script)), (2, vec![Scope::Cluster, shop(), kept]));
}

#[test]
fn keys_and_tombstones_are_bounded_until_the_quota_is_raised() {
    let (keys, shop) = (limits::KEYS_PER_INSTANCE, instance_id("shop"));
    let tombstones = keys * limits::TOMBSTONES_PER_KEY;
    let nearly_full = [
        (
            KeyStateCounts { keys: [keys - 1, 0, 0, 0, 0], ..KeyStateCounts::default() },
            LimitKind::Keys,
            keys,
        ),
        (
            KeyStateCounts { purged: Some(tombstones - 1), ..KeyStateCounts::default() },
            LimitKind::Tombstones,
            tombstones,
        ),
    ];
    for (counts, what, limit) in nearly_full {
        let mut script = cluster_at(feature_levels::SUPPORTED);
        script.unchecked = true;
        let (machine, mut touched) = (&mut script.machine, Vec::new());
        let mut tracked =
            DigestTrackingRecords::new(&mut machine.records, &mut machine.digest, &mut touched);
        StateMut(&mut tracked).put_counts(shop, &counts);
        create(&mut script, "last").unwrap();
        if what == LimitKind::Tombstones {
            purge(&mut script, "last");
        }
        assert_eq!(create(&mut script, "more"), Err(Refusal::Limit { what, limit }));
        script.admin().create_key("elsewhere").unwrap();
        script.admin().send(set_quota("shop", keys + 1)).unwrap();
        create(&mut script, "more").unwrap();
    }
}

fn recipient(owner: &str, name: &str) -> RecipientId {
    RecipientId(id(owner, name))
}

fn subscribe(script: &mut ScriptedCluster, owner: &str, name: &str) -> CommandResult {
    let (id, to) =
        (recipient(owner, name), NotificationDestination::Mail("keys@shop.example".into()));
    let command = AddSubscription { id, name: name.into(), to, topics: [].into(), instance: None };
    script.by(owner).send(Command::AddSubscription(command))
}

#[test]
fn principals_share_neither_names_nor_a_bound_of_subscriptions() {
    let mut script = cluster_at(feature_levels::TENANT_BOUNDS - 1);
    script.unchecked = true;
    for n in 0..limits::SUBSCRIPTIONS {
        let owner = format!("p{}", n / limits::SUBSCRIPTIONS_PER_PRINCIPAL);
        if n % limits::SUBSCRIPTIONS_PER_PRINCIPAL == 0 {
            script.add(&owner, &[Role::Reader]);
        }
        subscribe(&mut script, &owner, &format!("s{n}")).unwrap();
    }
    let taken = Err(Refusal::AlreadyExists { what: ObjectKind::Subscription });
    assert_eq!(subscribe(&mut script, "admin", "s1"), taken);
    let full = limit(LimitKind::Subscriptions, limits::SUBSCRIPTIONS);
    assert_eq!(subscribe(&mut script, "admin", "new"), full);

    script.raise_to(feature_levels::TENANT_BOUNDS);
    subscribe(&mut script, "admin", "s1").unwrap();
    assert_eq!(subscribe(&mut script, "admin", "s1"), taken);
    for (owner, left) in [("p0", vec![principal_id("admin")]), ("admin", vec![])] {
        let remove = RemoveSubscription { name: "s1".into(), id: recipient(owner, "s1") };
        script.by(owner).send(Command::RemoveSubscription(remove)).unwrap();
        let named = script.machine.state().subscriptions_named("s1");
        assert_eq!(named.iter().map(|it| it.owner).collect::<Vec<_>>(), left);
    }
}
