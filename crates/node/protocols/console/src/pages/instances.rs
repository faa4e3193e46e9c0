//! The instance pages, which explain each deletion policy and compare it with the presets.

use crate::display::{HtmlTime, counted, query_string, span, time};
use crate::error::{ConsoleError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::{Place, UserPermissions, Viewer};
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_core::keys::lifecycle::{
    DeletionPolicy, DeletionPolicyChange, DeletionPreset, RestoredKeyState,
};
use conclave_proto::{rpc, v1};
use futures::try_join;

#[derive(Template)]
#[template(path = "instances.html")]
struct InstanceListPage {
    frame: PageLayout,
    instances: Vec<InstanceRow>,
    /// Whether the user's roles show all instances.
    is_complete: bool,
    presets: PolicyComparison,
}

struct InstanceRow {
    name: String,
    is_closed: bool,
    has_page: bool,
    /// The name of the deletion policy and the number of keys; `None` if the user sees only a part of the instance.
    facts: Option<(String, KeyCount)>,
    lists_some_keys: bool,
}

/// A number of keys, with the URL of the list of exactly those keys if the user can list them.
struct KeyCount {
    text: String,
    url: Option<String>,
}

impl KeyCount {
    /// `ring` is empty for the whole instance.
    fn new(viewer: &Viewer, instance: &str, ring: &str, keys: u64) -> KeyCount {
        let query = query_string(&[("instance", instance), ("ring", ring), ("state", "any")]);
        let lists = viewer.may(Action::ListKeys, Place::Ring { instance, ring });
        KeyCount { text: counted(keys, "key"), url: lists.then(|| format!("{ROOT}/keys?{query}")) }
    }
}

#[derive(Template)]
#[template(path = "instance.html")]
struct InstancePage {
    frame: PageLayout,
    name: String,
    keys: KeyCount,
    created: Option<HtmlTime>,
    created_by: String,
    closes: Option<HtmlTime>,
    policy: PolicyComparison,
    rings: Vec<(String, KeyCount)>,
    may: UserPermissions,
    /// The name in a rejected form for a new key ring.
    new_ring: String,
    approvals: Option<v1::ApprovalPolicy>,
}

/// A table that compares deletion policies side by side.
struct PolicyComparison {
    names: Vec<String>,
    /// One row per setting: its name, its explanation, and its value in each policy.
    rows: Vec<(&'static str, &'static str, Vec<String>)>,
}

fn keys(instance: &v1::Instance) -> u64 {
    instance.counts.iter().map(|count| count.keys).sum()
}

fn preset(instance: &v1::Instance) -> String {
    let preset = instance.deletion_policy.as_ref().map(|policy| policy.preset.clone());
    preset.filter(|name| !name.is_empty()).unwrap_or_else(|| "custom".to_owned())
}

pub(super) async fn list(visit: &ConsoleRequest) -> PageResult {
    let (viewer, found) = try_join!(
        Viewer::of(visit),
        visit.call::<rpc::ListInstances>(v1::ListInstancesRequest::default()),
    )?;
    let row = |it: &v1::Instance| InstanceRow {
        name: it.name.clone(),
        is_closed: it.closing.is_some(),
        has_page: viewer.may(Action::GetInstance, Place::Instance(&it.name)),
        facts: (!it.counts.is_empty())
            .then(|| (preset(it), KeyCount::new(&viewer, &it.name, "", keys(it)))),
        lists_some_keys: viewer.may_within(Action::ListKeys, &it.name),
    };
    Ok(ConsoleResponse::page(&InstanceListPage {
        frame: PageLayout::new(visit, &viewer, "/instances"),
        instances: found.instances.iter().map(row).collect(),
        is_complete: viewer.may(Action::GetInstance, Place::Cluster),
        presets: PolicyComparison::with(None),
    }))
}

pub(super) async fn show(visit: &ConsoleRequest, name: &str) -> PageResult {
    let (viewer, found) = try_join!(
        Viewer::of(visit),
        visit.call::<rpc::GetInstance>(v1::GetInstanceRequest { instance: name.to_owned() }),
    )?;
    let (within, instance) = (visit.within(name)?, found.instance.unwrap_or_default());
    let scope = || format!("instance:{name}");
    let (rings, approvals, permitted) = try_join!(
        async {
            within.call::<rpc::ListKeyRings>(Default::default()).await.map_err(ConsoleError::from)
        },
        visit.call::<rpc::GetApprovalPolicy>(v1::GetApprovalPolicyRequest { scope: scope() }),
        visit.call::<rpc::ListPermissions>(v1::ListPermissionsRequest { scope: scope() }),
    )?;
    let count = |ring: &str, keys| KeyCount::new(&viewer, &instance.name, ring, keys);
    let running = instance.closing.as_ref().filter(|closing| !closing.held);
    let closes = running.and_then(|closing| closing.ends_at.as_ref());
    let policy =
        instance.deletion_policy.as_ref().map(|policy| (preset(&instance), policy.clone()));
    Ok(ConsoleResponse::page(&InstancePage {
        frame: PageLayout::new(visit, &viewer, "/instances"),
        keys: count("", keys(&instance)),
        created: time(instance.created_at.as_ref()),
        closes: time(closes),
        policy: PolicyComparison::with(policy),
        rings: rings.rings.iter().map(|it| (it.name.clone(), count(&it.name, it.keys))).collect(),
        may: viewer.permissions(&permitted, Place::Instance(&instance.name)),
        new_ring: visit.form("ring").to_owned(),
        approvals: approvals.policy,
        name: instance.name,
        created_by: instance.created_by,
    }))
}

pub(super) async fn create_ring(visit: &ConsoleRequest, instance: &str) -> PageResult {
    let request = v1::KeyRingRequest { name: visit.form("ring").to_owned(), ..Default::default() };
    visit.change_as::<rpc::CreateKeyRing>(visit.within(instance)?, request).await?;
    Ok(ConsoleResponse::go(&format!("{ROOT}/instances/{instance}")))
}

impl PolicyComparison {
    /// Builds the comparison of all presets, preceded by the instance's own policy if one is given.
    fn with(own: Option<(String, v1::DeletionPolicy)>) -> PolicyComparison {
        let own = own.map(|(name, policy)| (format!("this instance ({name})"), policy));
        let presets = DeletionPreset::ALL
            .into_iter()
            .map(|it| (it.name().to_owned(), in_seconds(&of_new_instance(it))));
        let (names, policies): (Vec<_>, Vec<_>) = own.into_iter().chain(presets).unzip();
        let rows = windows()
            .map(|(name, meaning, value)| (name, meaning, policies.iter().map(value).collect()));
        PolicyComparison { names, rows: rows.into() }
    }
}

type DeletionSettingSpec = (&'static str, &'static str, fn(&v1::DeletionPolicy) -> String);

fn yes(is: bool) -> String {
    if is { "yes" } else { "no" }.to_owned()
}

/// Returns the deletion policy settings to show, each with a name, an explanation and a value formatter.
fn windows() -> [DeletionSettingSpec; 11] {
    [
        (
            "Grace period",
            "Time between a deletion request and the key's destruction. The deletion can be cancelled during this time.",
            |policy| span(policy.grace_s),
        ),
        ("Delete immediately", "Whether the rest of the grace period can be skipped.", |policy| {
            yes(policy.delete_now)
        }),
        ("Restore window", "How long a destroyed key can be restored.", |policy| {
            span(policy.restore_window_s)
        }),
        ("Purge floor", "Minimum time before a destroyed key can be purged.", |policy| {
            span(policy.purge_floor_s)
        }),
        ("Automatic purge", "Time until a destroyed key is permanently removed.", |policy| {
            match policy.auto_purge_s {
                0 => "immediately".to_owned(),
                seconds => span(seconds),
            }
        }),
        ("Restored as", "The state of a key after it is restored.", |policy| {
            match policy.restore_to() {
                v1::RestoreTo::Enabled => "enabled",
                _ => "previous state",
            }
            .to_owned()
        }),
        (
            "Rotated while disabled",
            "Whether scheduled rotation continues while a key is disabled.",
            |policy| yes(policy.rotate_while_disabled),
        ),
        (
            "Rotation cooldown",
            "Minimum time between a rotation and the next manual rotation.",
            |policy| span(policy.rotate_cooldown_s),
        ),
        ("Restore cooldown", "Minimum time before a destroyed key can be restored.", |policy| {
            span(policy.restore_cooldown_s)
        }),
        ("History dropped", "Whether the purge also removes the key's audit records.", |policy| {
            yes(policy.history == "drop")
        }),
        (
            "Grants locked",
            "Whether granting roles on a key is refused while its deletion is pending.",
            |policy| yes(policy.lock_grants),
        ),
    ]
}

fn of_new_instance(preset: DeletionPreset) -> DeletionPolicy {
    let change = DeletionPolicyChange { preset: Some(preset), ..Default::default() };
    change.for_new_instance().of(&preset.policy())
}

/// Converts a preset's policy to its API form, which uses seconds instead of milliseconds.
fn in_seconds(policy: &DeletionPolicy) -> v1::DeletionPolicy {
    let restore_to = match policy.restore_to {
        RestoredKeyState::Enabled => v1::RestoreTo::Enabled,
        _ => v1::RestoreTo::Prior,
    };
    v1::DeletionPolicy {
        grace_s: policy.grace_ms / 1_000,
        restore_window_s: policy.restore_window_ms / 1_000,
        purge_floor_s: policy.purge_floor_ms / 1_000,
        auto_purge_s: policy.auto_purge_ms / 1_000,
        delete_now: policy.delete_now,
        rotate_while_disabled: policy.rotate_while_disabled,
        restore_to: restore_to.into(),
        restore_cooldown_s: policy.restore_cooldown_ms / 1_000,
        rotate_cooldown_s: policy.rotate_cooldown_ms / 1_000,
        history: if policy.drops_history == Some(true) { "drop" } else { "keep" }.to_owned(),
        lock_grants: policy.locks_grants == Some(true),
        ..Default::default()
    }
}
