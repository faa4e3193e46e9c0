//! Invariants that must hold after a restore, checked on full states without using the revocation log.

use super::{Node, pass_time};
use crate::core::export_locks::can_leave;
use crate::core::rights::permitted;
use crate::core::script::*;
use conclave_core::access::issuers::IssuerRecord;
use conclave_core::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use conclave_core::access::roles::Role;
use conclave_core::approvals::policy::ApprovalPolicy;
use conclave_core::feature_levels::KEY_HOLDERS;
use conclave_core::keys::lifecycle::{DeletionPolicy, KeyState};
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::timers;
use conclave_core::machine::command::*;
use conclave_core::state::State;

const ALL: usize = usize::MAX;

/// Asserts that `restored` allows nothing that `known` had revoked, and keeps every protection of `known`.
pub fn assert_nothing_revived(restored: &Node, known: &Node) {
    let (restored, known) = (&restored.state(), &known.state());
    for token in restored.tokens(None, ALL).iter().filter(|token| !token.revoked) {
        let works = known.token(token.id).is_some_and(|it| !it.revoked && it.hash == token.hash);
        assert!(works, "{token:?}");
    }
    for principal in restored.principals(None, ALL) {
        let later = known.principal(principal.id).expect("a deleted service is back");
        assert!(principal.disabled >= later.disabled, "{principal:?}");
        assert!(principal.suspended >= later.suspended, "{principal:?}");
        assert!(principal.groups.is_subset(&later.groups), "{principal:?}");
        assert!(principal.mail.is_none() || principal.mail == later.mail, "{principal:?}");
        for id in principal.credentials().map(|it| it.id()) {
            assert_eq!(known.owner_of(&id), Some(principal.id), "{id}");
        }
    }
    for binding in restored.bindings(ALL) {
        let end = |binding: &BindingRecord| binding.until_ms.unwrap_or(u64::MAX);
        let includes = |it: BindingRecord| {
            end(&it) >= end(&binding)
                && permitted(&binding) & !permitted(&it) == 0
                && (it.restriction.is_none() || binding.restriction.is_some())
        };
        assert!(known.binding(&binding.grant).is_some_and(includes), "{binding:?}");
    }
    assert_documents(restored, known);
    for issuer in restored.issuers() {
        // The settings may have been changed, and changed back.
        let settings = |it| IssuerRecord { changed_at: None, added_again_at: None, ..it };
        assert_eq!(known.issuer(&issuer.name).map(settings), Some(settings(issuer)));
    }
    for subscription in restored.subscriptions() {
        assert!(
            known.subscriptions().iter().any(|it| it.id == subscription.id),
            "{subscription:?}"
        );
    }
    let members = restored.members();
    assert!(known.members().revoked.iter().all(|it| members.is_revoked(&it.sha256)));
    assert!(known.members().removed.is_subset(&members.removed));
    assert!(restored.approvals(None, ALL).iter().all(|request| request.state.is_over()));
    assert!(restored.machine().deletion_floor_ms >= known.machine().deletion_floor_ms);
    assert!(restored.seal().unwrap().next_epoch() >= known.seal().unwrap().next_epoch());
    assert_includes(restored, &restored.approval_policy(), &known.approval_policy());
    for instance in restored.instances() {
        let later = known.instance(instance.id).expect("a deleted instance is back");
        assert_eq!(instance.closing.is_some(), later.closing.is_some(), "{instance:?}");
        assert_includes(restored, &instance.approvals, &later.approvals);
        assert_as_long(&instance.policy, &later.policy);
        assert!(
            instance.exclusive_since.is_some() >= later.exclusive_since.is_some(),
            "{instance:?}"
        );
        let prefixes =
            [instance.login_prefixes, later.login_prefixes].map(Option::unwrap_or_default);
        assert!(prefixes[0].is_subset(&prefixes[1]), "a login prefix is back: {prefixes:?}");
    }
    for key in restored.keys(None, ALL) {
        assert_key(restored, known, &key);
    }
}

/// Asserts that an object that is in service in `backup` keeps the alarm that it has in `known`, unless it is revoked there.
pub fn assert_alarms_kept(backup: &Node, restored: &Node, known: &Node) {
    let [backup, restored, known] = [backup, restored, known].map(|node| node.state());
    if backup.machine().feature_level() < KEY_HOLDERS {
        return;
    }

    for key in backup.keys(None, ALL).into_iter().filter(KeyRecord::is_object_in_service) {
        let revoked = known.key(key.id).and_then(|later| later.object_status()?.revoked);
        if known.has_deleted_object(key.id.0) && revoked.is_none() {
            assert!(restored.has_deleted_object(key.id.0), "an alarm is lost: {key:?}");
        }
    }
}

/// Asserts that no grant or access policy is back, and that each one has its bindings and no binding lacks its document.
fn assert_documents(restored: &State<'_>, known: &State<'_>) {
    for instance in restored.instances() {
        let of_kind = |kind| restored.access_documents(instance.id, kind, None, None, ALL);
        for record in [DocumentKind::Grant, DocumentKind::Policy].into_iter().flat_map(of_kind) {
            let later = known
                .key(record.key)
                .and_then(|key| known.access_document(&key, record.document.id));
            assert_eq!(later.map(|it| it.document).as_ref(), Some(&record.document));
            for binding in record.document.bindings(record.key) {
                assert_eq!(
                    restored.binding(&binding.grant).is_some(),
                    known.binding(&binding.grant).is_some()
                );
            }
        }
    }
    for binding in restored.bindings(ALL) {
        if let (Some(source), Scope::Key(key)) = (binding.grant.source, binding.grant.scope)
            && let Some(key) = restored.key(key)
        {
            assert!(restored.access_document(&key, source.document).is_some(), "{binding:?}");
        }
    }
}

fn assert_key(restored: &State<'_>, known: &State<'_>, key: &KeyRecord) {
    let later = known.key(key.id).expect("a purged key is back");
    assert!(key.is_erased() >= later.is_erased(), "{key:?}");
    assert!(later.state.is_usable() >= key.state.is_usable(), "{key:?}");
    assert!(key.state != KeyState::Enabled || later.state == KeyState::Enabled, "{key:?}");
    assert!(key.is_erased() || key.next_version() >= later.next_version(), "{key:?}");
    assert_includes(restored, &key.approvals, &later.approvals);
    assert_as_long(&key.policy, &later.policy);
    // The upgrade raises the limit of a transit key again.
    let is_upgraded = key.max_versions.is_some() || key.transit().features.is_none();
    assert!(!is_upgraded || key.version_limit() >= later.version_limit(), "{key:?}");
    let is_locked = key.is_export_locked() && !can_leave(key);
    assert!(is_locked || !later.is_export_locked(), "a lock against export is lost: {key:?}");
    assert!(
        key.publication().public_jwks <= later.publication().public_jwks,
        "a withdrawn JWK set is public: {key:?}"
    );
    assert!(key.publication().ahead_ms >= later.publication().ahead_ms, "{key:?}");
    assert!(key.max_cache_age_s <= later.max_cache_age_s, "a longer cache age is back: {key:?}");
    assert!(
        key.message_format().number() <= later.message_format().number(),
        "format 2 is back: {key:?}"
    );
    let status = |key: &KeyRecord| {
        key.object_status()
            .map(|status| (status.active_from_ms, status.revoked, status.is_hidden, status.dates))
    };
    assert_eq!(status(key), status(&later), "{key:?}");
    let uses = |key: &KeyRecord| key.usage_limit.map_or(u64::MAX, |limit| limit.uses);
    assert!(uses(key) <= uses(&later), "{key:?}");
    for version in restored.versions(key.id) {
        let Some(later) = known.version(key.id, version.version) else {
            assert_eq!(version.material, None, "an erased version of {key:?} is back");
            continue;
        };
        assert!(later.enabled >= version.enabled && version.reserved >= later.reserved, "{key:?}");
    }
    for later in known.registrations(key.id) {
        let found = restored.registration(key.id, &later.resource);
        assert!(found.is_some_and(|it| it.prevent_deletion >= later.prevent_deletion), "{later:?}");
    }
}

fn assert_includes(
    state: &State<'_>,
    policy: &Option<ApprovalPolicy>,
    later: &Option<ApprovalPolicy>,
) {
    let level = state.machine().feature_level();
    let includes = |later| policy.as_ref().is_some_and(|policy| policy.includes(later, level));
    assert!(later.as_ref().is_none_or(includes), "{policy:?} lacks {later:?}");
}

fn assert_as_long(policy: &DeletionPolicy, later: &DeletionPolicy) {
    let windows = |it: &DeletionPolicy| {
        [it.grace_ms, it.restore_window_ms, it.purge_floor_ms, it.auto_purge_ms]
    };
    assert!(windows(policy).into_iter().zip(windows(later)).all(|(is, was)| is >= was));
}

/// Asserts that after 100 idle days a Manager can still decrypt with each key that is in `backup` and was usable at the
/// crash. Returns the number of those keys.
pub fn assert_nothing_lost(restored: Node, backup: &Node, crashed: &Node) -> usize {
    let mut s = ScriptedCluster::empty();
    let crashed = crashed.state();
    (s.machine, s.now_ms, s.unchecked) = (restored, crashed.machine().cluster_time_ms, true);
    let is_usable = |key: &KeyRecord| {
        let key = crashed.key(key.id).and_then(|key| timers::as_of(&key, s.now_ms));
        let is_open = |key: &KeyRecord| crashed.instance(key.instance).unwrap().closing.is_none();
        key.is_some_and(|key| key.state.is_usable() && is_open(&key))
    };
    let keys: Vec<_> = backup.state().keys(None, ALL).into_iter().filter(is_usable).collect();
    add_manager(&mut s.machine);
    pass_time(&mut s, 100 * DAY);
    for KeyRecord { id: key, instance, .. } in keys.iter().cloned() {
        let versions = backup.state().versions(key);
        let switch = |version| SetVersionEnabled { key, version, enabled: true };
        let commands = [
            Command::ReopenInstance(ReopenInstance { instance }),
            Command::CancelDeletion(CancelDeletion { key }),
            Command::RestoreKey(RestoreKey { key }),
            Command::EnableKey(EnableKey { key }),
        ];
        let switches = versions.iter().map(|it| Command::SetVersionEnabled(switch(it.version)));
        for command in commands.into_iter().chain(switches) {
            // Most of these commands are unnecessary for a given key and are refused.
            let _ = s.by("rescuer").send(command);
        }
        let state = s.machine.state();
        assert!(state.key(key).is_some_and(|key| key.state.is_usable()), "{:?}", state.key(key));
        assert_eq!(state.instance(instance).unwrap().closing, None);
        for version in versions {
            let found = state.version(key, version.version).unwrap();
            assert!(
                found.enabled && found.material.is_some() && found.material == version.material
            );
        }
    }
    keys.len()
}

/// Adds a Manager, as an Administrator or the custodians would.
fn add_manager(node: &mut Node) {
    let mut donor = ScriptedCluster::unsealed();
    donor.add("rescuer", &[Role::Manager]);
    let donor = donor.machine.state();
    let principal: PrincipalRecord = donor.principal(principal_id("rescuer")).unwrap();
    node.overwrite(|state| {
        state.put_principal(&principal);
        state.put_token(&TokenRecord {
            expires_at_ms: None,
            ..donor.token(token_id("rescuer")).unwrap()
        });
        state.put_binding(&donor.binding(&grant(Role::Manager, "rescuer")).unwrap());
    });
}
