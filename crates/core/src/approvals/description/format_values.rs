//! Human-readable formatting of the settings and values inside commands.

use crate::access::issuers::IssuerRecord;
use crate::approvals::policy::PolicyExtras;
use crate::approvals::policy::{ApprovalPolicy, CoveredActions};
use crate::approvals::signing::SigningRule;
use crate::codec::hex;
use crate::instances::rules::InstanceRules;
use crate::keys::lifecycle::{DeletionPolicyChange, RestoredKeyState};
use crate::keys::object::attributes::Attribute;
use crate::limits::{DAY_MS, HOUR_MS};
use crate::machine::command::{RotationChange, UsageLimitChange};
use crate::machine::model::BackupSchedule;
use crate::seal::renewal_model::RekeyParams;
use aws_lc_rs::digest::{SHA256, digest};
use conclave_formats::names::escape_hidden_chars;
pub(crate) use conclave_formats::values::counted;

/// One phrase for each rule that changes.
pub(crate) fn rules(change: &InstanceRules) -> Vec<String> {
    let InstanceRules { rotate_every_ms, admission, metrics, networks, private_only } = change;
    let listed = |items: Vec<String>, none: &str| {
        if items.is_empty() { none.to_owned() } else { items.join(" and ") }
    };
    let phrases = [
        rotate_every_ms.map(|ms| match ms {
            0 => "no default rotation".to_owned(),
            ms => format!("default rotation every {}", duration(ms)),
        }),
        admission.map(|it| {
            format!(
                "forbid {}",
                listed(it.forbidden().into_iter().map(str::to_owned).collect(), "no kind of key")
            )
        }),
        metrics.map(|is_on| format!("metrics {}", if is_on { "on" } else { "off" })),
        networks.as_ref().map(|all| {
            format!(
                "allow clients from {}",
                listed(all.iter().map(ToString::to_string).collect(), "any network")
            )
        }),
        private_only
            .map(|is_on| format!("{} public addresses", if is_on { "forbid" } else { "allow" })),
    ];
    phrases.into_iter().flatten().collect()
}

pub(crate) fn extras(PolicyExtras { dual_delete, annotations }: &PolicyExtras) -> Vec<String> {
    let dual = dual_delete.map(|is_on| {
        format!("dual authorization of deletions {}", if is_on { "on" } else { "off" })
    });
    let annotations =
        annotations.iter().map(|(name, value)| format!("annotation {name}={}", quoted(value)));
    dual.into_iter().chain(annotations).collect()
}

/// One phrase for each setting that changes.
pub(crate) fn deletion_policy(change: &DeletionPolicyChange) -> Vec<String> {
    let DeletionPolicyChange {
        preset,
        grace_ms,
        restore_window_ms,
        purge_floor_ms,
        auto_purge_ms,
        delete_now,
        rotate_while_disabled,
        rotate_while_pending,
        restore_to,
        disable_deactivated,
        enable_cooldown_ms,
        restore_cooldown_ms,
        rotate_cooldown_ms,
        rotation_restarts,
        drops_history,
        locks_grants,
    } = change;
    let periods = [
        ("grace period", grace_ms),
        ("restore window", restore_window_ms),
        ("purge floor", purge_floor_ms),
        ("automatic purge after", auto_purge_ms),
        ("enable cooldown", enable_cooldown_ms),
        ("restore cooldown", restore_cooldown_ms),
        ("rotation cooldown", rotate_cooldown_ms),
    ];
    let switches = [
        ("skipping the grace period", delete_now),
        ("scheduled rotation while disabled", rotate_while_disabled),
        ("scheduled rotation while pending deletion", rotate_while_pending),
        ("disabling a deactivated key", disable_deactivated),
        ("manual rotations restarting the schedule", rotation_restarts),
        ("dropping the audit history at the purge", drops_history),
        ("locking grants while pending deletion", locks_grants),
    ];
    let preset = preset.map(|preset| format!("preset {preset}"));
    let periods = periods.map(|(name, ms)| ms.map(|ms| format!("{name} {}", duration(ms))));
    let switches = switches.map(|(name, allowed)| {
        allowed.map(|allowed| format!("{} {name}", if allowed { "allow" } else { "forbid" }))
    });
    let restore_to = restore_to.map(|state| match state {
        RestoredKeyState::AskedFrom => "restore keys to their prior state".to_owned(),
        RestoredKeyState::Enabled => "restore keys as Enabled".to_owned(),
    });
    [preset].into_iter().chain(periods).chain(switches).chain([restore_to]).flatten().collect()
}

pub(crate) fn rotation(change: RotationChange) -> String {
    match change {
        RotationChange::Every(ms) => format!("rotate every {}", duration(ms)),
        RotationChange::Off => "no scheduled rotation".to_owned(),
    }
}

pub(crate) fn usage_limit(UsageLimitChange { uses, rotates }: UsageLimitChange) -> String {
    match (uses, rotates) {
        (0, _) => "no usage limit but the algorithm's own".to_owned(),
        (_, true) => format!("rotate after {}", counted(uses, "use")),
        (_, false) => format!("refuse after {}", counted(uses, "use")),
    }
}

pub(crate) fn quota(keys: Option<u64>, calls_per_second: Option<u32>) -> String {
    let limits = [("keys", keys), ("calls per second", calls_per_second.map(u64::from))];
    let limits = limits.into_iter().filter_map(|(name, limit)| match limit? {
        0 => Some(format!("no limit on {name}")),
        limit => Some(format!("at most {limit} {name}")),
    });
    list(limits, "no change")
}

pub(crate) fn approval_policy(policy: &ApprovalPolicy, scope: &str) -> String {
    let ApprovalPolicy { covered, quorum, role, life_ms, signing, set_at: _, groups, sign_grant } =
        policy;
    let covered = match covered {
        CoveredActions::Preset(preset) => preset.to_string(),
        CoveredActions::Actions(actions) => {
            list(actions.iter().map(ToString::to_string), "nothing")
        }
    };
    let signed = match signing {
        SigningRule::Optional => "approval",
        SigningRule::KeyOrPasskey => "signed approval, also with passkeys,",
        SigningRule::AnyKey => "signed approval",
        SigningRule::SecurityKey => "signed approval with security keys",
    };
    let (quorum, life) = (quorum.get(), duration(*life_ms));
    let groups = groups.as_ref().map_or_else(String::new, |names| {
        format!("; one from each of the groups {}", list(names.iter().map(|it| quoted(it)), ""))
    });
    let grant = sign_grant.map_or_else(String::new, |grant| {
        let (uses, life) = (counted(grant.uses.into(), "signature"), duration(grant.life_ms));
        format!("; one approval permits up to {uses} of any messages within {life}")
    });
    format!(
        "require {signed} by {quorum} principals (approver role: {role}{groups}) for {covered} in {scope}; \
         requests expire after {life}{grant}"
    )
}

pub(crate) fn issuer(issuer: &IssuerRecord) -> String {
    let IssuerRecord {
        name,
        url,
        audience,
        algorithms,
        keys,
        removed: _,
        changed_at: _,
        added_again_at: _,
        login_client,
    } = issuer;
    let algorithms = list(algorithms.iter().map(ToString::to_string), "no algorithm");
    let keys = match keys {
        Some(set) => {
            format!("the key set with SHA-256 {}", hex(digest(&SHA256, set.as_bytes()).as_ref()))
        }
        None => "the issuer's published keys".to_owned(),
    };
    let login = login_client.as_ref().map_or_else(String::new, |client| {
        let scopes = format!("openid {}", client.scopes);
        let secret =
            client.public_secret.as_ref().map_or("", |_| ", with a secret that is published");
        format!(
            " and the login client {} (scopes {}{secret})",
            quoted(&client.id),
            quoted(scopes.trim_end())
        )
    });
    let (url, audience) = (quoted(url), quoted(audience));
    format!(
        "trust OIDC issuer {name} ({url}) for the audience {audience}{login}, with JWTs signed with {algorithms} by {keys}"
    )
}

pub(crate) fn rekey(plan: &RekeyParams) -> String {
    let RekeyParams { shares, threshold, recipients, excluded, custodians } = plan;
    let shares = counted((*shares).into(), "new share");
    let addressed = list(recipients.iter().cloned(), "the requester");
    let recipients = match custodians {
        None => addressed,
        Some(names) if names.len() == recipients.len() => {
            let holders =
                names.iter().zip(recipients).enumerate().map(|(position, (name, recipient))| {
                    format!("{} (share {}, {recipient})", quoted(name), position + 1)
                });
            list(holders, "the requester")
        }
        Some(names) => {
            let names = list(names.iter().map(|name| quoted(name)), "none");
            format!("{addressed}; custodians, in the order of the shares: {names}")
        }
    };

    let excluded = list(excluded.iter().map(u8::to_string), "none");
    format!(
        "start a rekey: {shares}, threshold {threshold}, for {recipients}; excluded old shares: {excluded}"
    )
}

pub(crate) fn backups(schedule: &BackupSchedule) -> String {
    let BackupSchedule { every_ms, keep, folder } = schedule;
    let (every, folder) = (duration(*every_ms), quoted(folder));
    format!(
        "schedule a backup every {every} in {folder}; each node keeps {keep} and deletes older ones"
    )
}

pub(crate) fn attribute(attribute: &Attribute) -> String {
    format!(
        "{}[{}]={}",
        quoted(&attribute.name),
        attribute.index,
        quoted(&attribute.value.to_string())
    )
}

/// Formats a duration in the largest exact unit, in the syntax that the command line accepts.
pub(crate) fn duration(ms: u64) -> String {
    let units = [(DAY_MS, "d"), (HOUR_MS, "h"), (60_000, "m"), (1_000, "s")];
    match units.into_iter().find(|(unit, _)| ms.is_multiple_of(*unit)) {
        _ if ms == 0 => "0s".to_owned(),
        Some((unit, name)) => format!("{}{name}", ms / unit),
        None => format!("{ms}ms"),
    }
}

/// Quotes and escapes free text, so that it cannot pose as another part of the description.
pub fn quoted(text: &str) -> String {
    format!("\"{}\"", escape_hidden_chars(&text.replace('\\', "\\\\").replace('"', "\\\"")))
}

pub(crate) fn list(items: impl IntoIterator<Item = String>, if_empty: &str) -> String {
    let items: Vec<_> = items.into_iter().collect();
    if items.is_empty() { if_empty.to_owned() } else { items.join(", ") }
}
