//! Formats instances as JSON and as human-readable text.

use crate::io::table;
use crate::io::value_formats::{counted, text_json, time_json, time_or_empty, time_text};
use crate::keys::deletion_policy::{policy_fields, policy_json};
use crate::keys::{STATES, state_name};
use conclave_client::v1;
use serde_json::{Map, Value, json};

pub(super) fn json(instance: &v1::Instance) -> Value {
    let policy = instance.deletion_policy.as_ref();
    json!({
        "id": instance.id,
        "name": instance.name,
        "preset": policy.map_or(Value::Null, |policy| text_json(&policy.preset)),
        "deletion_policy": policy.map(policy_json),
        "keys": in_each_state(instance, |count| count.keys),
        "versions": in_each_state(instance, |count| count.versions),
        "created_at": time_json(instance.created_at),
        "created_by": text_json(&instance.created_by),
        "closing": instance.closing.as_ref().map(|closing| json!({
            "closed_at": time_json(closing.closed_at),
            "closed_by": closing.closed_by,
            "ends_at": time_json(closing.ends_at),
            "held": closing.held,
        })),
        "login_prefixes": instance.login_prefixes,
        "rules": instance.rules.as_ref().map(|rules| Map::from_iter(rule_values(rules).map(|(name, value)| (name.to_owned(), value)))),
        "quota": instance.quota.map(|quota| json!({
            "keys": limit_json(quota.keys),
            "calls_per_second": limit_json(quota.calls_per_second.into()),
        })),
    })
}

/// Returns each rule with its value, which is null if the rule restricts nothing.
fn rule_values(rules: &v1::InstanceRules) -> [(&'static str, Value); 9] {
    let (admission, flag) =
        (rules.admission.unwrap_or_default(), |is: bool| is.then_some(true).into());
    let networks = rules.networks.clone().map(|all| all.allowed).filter(|all| !all.is_empty());
    [
        ("rotate_every_s", limit_json(rules.rotate_every_s()).into()),
        ("no_generated_keys", flag(admission.no_generated_keys)),
        ("no_generated_secrets", flag(admission.no_generated_secrets)),
        ("no_imported_keys", flag(admission.no_imported_keys)),
        ("no_imported_secrets", flag(admission.no_imported_secrets)),
        ("no_plain_imports", flag(admission.no_plain_imports)),
        ("metrics", flag(rules.metrics())),
        ("networks", networks.into()),
        ("private_only", flag(rules.private_only())),
    ]
}

fn limit_json(limit: u64) -> Option<u64> {
    (limit > 0).then_some(limit)
}

pub(super) fn text(instance: &v1::Instance) -> String {
    let mut fields = vec![
        ("name", instance.name.clone()),
        ("id", instance.id.clone()),
        ("keys", counts_text(instance, |count| count.keys)),
        ("versions", counts_text(instance, |count| count.versions)),
    ];
    fields.extend(instance.deletion_policy.iter().flat_map(policy_fields));
    fields.push(("created", time_or_empty(instance.created_at)));
    fields.push(("created by", instance.created_by.clone()));
    if let Some(v1::Quota { keys, calls_per_second }) = instance.quota {
        let limits =
            [(keys, "key", ""), (calls_per_second.into(), "request", " per second per node")];
        let limits = limits.into_iter().filter(|(limit, ..)| *limit > 0);
        let limits: Vec<_> = limits.map(|(limit, unit, per)| counted(limit, unit) + per).collect();
        fields.push(("quota", limits.join(", ")));
    }
    let rules = instance.rules.iter().flat_map(rule_values).filter(|(_, value)| !value.is_null());
    fields.extend(rules.map(|(name, value)| ("rule", format!("{name} = {value}"))));
    fields.extend(instance.login_prefixes.iter().map(|prefix| ("login prefix", prefix.clone())));
    if let Some(closing) = &instance.closing {
        let ends = match closing.held {
            true => "a full window after the restore from backup is confirmed".to_owned(),
            false => time_or_empty(closing.ends_at),
        };
        fields.push(("closed", format!("by {}; can be reopened until {ends}", closing.closed_by)));
    }
    table::fields(&fields)
}

pub(super) fn list(instances: &[v1::Instance]) -> String {
    if instances.is_empty() {
        return "no instances that you can read\n".to_owned();
    }
    let rows = instances.iter().map(|instance| {
        let preset = instance.deletion_policy.as_ref().map(|policy| policy.preset.clone());
        let closed = instance.closing.as_ref();
        let keys = match instance.counts.as_slice() {
            [] => String::new(),
            counts => counts.iter().map(|count| count.keys).sum::<u64>().to_string(),
        };
        [
            instance.name.clone(),
            instance.id.clone(),
            preset.unwrap_or_default(),
            keys,
            time_or_empty(instance.created_at),
            closed.and_then(|closing| time_text(closing.closed_at)).unwrap_or_default(),
        ]
    });
    table::table(["NAME", "ID", "PRESET", "KEYS", "CREATED", "CLOSED"], rows)
}

/// Returns the impact summary that `instance close` shows before asking for confirmation.
pub(super) fn close_impact(instance: &v1::Instance) -> String {
    let total: u64 = instance.counts.iter().map(|count| count.keys).sum();
    format!(
        "Instance {} ({}) has {}. Its keys will stop working as soon as a second principal \
         approves.\nThe instance can be reopened for 72h, or for the cluster's deletion floor if \
         that is longer. After that, all of its keys will be purged.",
        instance.name,
        instance.id,
        counted(total, "key"),
    )
}

/// Returns the impact summary that `instance delete` shows before asking for confirmation.
pub(super) fn delete_impact(instance: &v1::Instance) -> String {
    let total: u64 = instance.counts.iter().map(|count| count.keys).sum();
    let keys = match total {
        0 => "no keys".to_owned(),
        total => {
            let states = counts_text(instance, |count| count.keys);
            format!("{}: {states}", counted(total, "key"))
        }
    };
    format!(
        "Instance {} ({}) has {keys}.\nIts key rings and its policy will be deleted too. \
         Destroyed keys past their purge floor will be purged if you have the KeyPurge role. Any \
         other key blocks the deletion.",
        instance.name, instance.id,
    )
}

/// Returns a count for every key state as JSON, zeros included; `null` if the caller may not see the counts.
fn in_each_state(instance: &v1::Instance, number: impl Fn(&v1::StateCount) -> u64) -> Value {
    if instance.counts.is_empty() {
        return Value::Null;
    }
    let of = |state| {
        let found = instance.counts.iter().filter(|count| count.state() == state);
        found.map(&number).sum::<u64>()
    };
    let numbers = STATES.into_iter().filter_map(|state| Some((state_name(state)?, of(state))));
    Value::Object(
        numbers.map(|(name, number)| (name.to_owned(), json!(number))).collect::<Map<_, _>>(),
    )
}

/// Formats the counts per key state, such as `3 Enabled, 1 Destroyed`. States with a count of zero are omitted.
fn counts_text(instance: &v1::Instance, number: impl Fn(&v1::StateCount) -> u64) -> String {
    let shown = instance.counts.iter().filter(|count| number(count) > 0);
    let texts = shown.filter_map(|count| {
        let name = state_name(count.state())?;
        Some(format!("{} {name}", number(count)))
    });
    match texts.collect::<Vec<_>>() {
        none if none.is_empty() => "0".to_owned(),
        texts => texts.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::deletion_policy::tests::{layered, layered_json};

    fn example() -> v1::Instance {
        let count = |state: v1::KeyState, keys, versions| v1::StateCount {
            state: state.into(),
            keys,
            versions,
        };
        v1::Instance {
            id: "5d".to_owned(),
            name: "prod".to_owned(),
            deletion_policy: Some(layered()),
            counts: vec![count(v1::KeyState::Enabled, 3, 7), count(v1::KeyState::Destroyed, 1, 2)],
            created_at: Some(prost_types::Timestamp { seconds: 1_795_255_200, nanos: 0 }),
            created_by: "admin".to_owned(),
            closing: None,
            quota: Some(v1::Quota { keys: 100, calls_per_second: 0 }),
            ..Default::default()
        }
    }

    #[test]
    fn an_instance_has_its_stable_json_fields() {
        assert_eq!(
            json(&example()),
            json!({
                "id": "5d", "name": "prod", "preset": "layered", "login_prefixes": [],
                "deletion_policy": layered_json(),
                "keys": {"Enabled": 3, "Disabled": 0, "Deactivated": 0, "PendingDeletion": 0,
                    "Destroyed": 1},
                "versions": {"Enabled": 7, "Disabled": 0, "Deactivated": 0, "PendingDeletion": 0,
                    "Destroyed": 2},
                "created_at": "2026-11-21T10:00:00Z", "created_by": "admin", "closing": null,
                "quota": {"keys": 100, "calls_per_second": null},
                "rules": null,
            })
        );
    }

    #[test]
    fn instances_render_as_text() {
        let text = text(&example());
        assert!(text.starts_with("name                 prod\n"), "{text}");
        assert!(text.contains("\nkeys                 3 Enabled, 1 Destroyed\n"), "{text}");
        assert!(text.contains("\nversions             7 Enabled, 2 Destroyed\n"), "{text}");
        assert!(text.contains("\npreset               layered\n"), "{text}");
        assert!(text.ends_with("\nquota                100 keys\n"), "{text}");
        assert_eq!(
            list(&[example()]),
            "NAME  ID  PRESET   KEYS  CREATED               CLOSED\n\
             prod  5d  layered  4     2026-11-21T10:00:00Z\n"
        );
        assert_eq!(list(&[]), "no instances that you can read\n");
    }

    #[test]
    fn a_partly_visible_instance_renders_only_its_known_fields() {
        let part = v1::Instance { id: "5d".into(), name: "prod".into(), ..Default::default() };
        assert_eq!(
            json(&part),
            json!({"id": "5d", "name": "prod", "preset": null, "deletion_policy": null,
                "keys": null, "versions": null, "created_at": null, "created_by": null,
                "closing": null, "quota": null, "rules": null, "login_prefixes": []})
        );
        assert_eq!(list(&[part]), "NAME  ID  PRESET  KEYS  CREATED  CLOSED\nprod  5d\n");
    }

    #[test]
    fn the_impact_lists_the_contents_of_the_instance() {
        let impact = delete_impact(&example());
        assert!(impact.starts_with("Instance prod (5d) has 4 keys: 3 Enabled, 1 Destroyed."));
        let empty = delete_impact(&v1::Instance { counts: Vec::new(), ..example() });
        assert!(empty.contains("has no keys."), "{empty}");
    }
}
