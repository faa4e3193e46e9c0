//! Formats keys as human-readable text.

use super::deletion_policy::windows_text;
use super::registration::registrations_count;
use super::state_name;
use crate::io::table;
use crate::io::value_formats::{
    backup_text, minute_text, seconds_text, time_or_empty, time_text, yes_no,
};
use conclave_client::v1;

/// Formats the response of a `key` command as human-readable text.
pub(super) fn answer(answer: &v1::KeyAnswer) -> String {
    match &answer.key {
        Some(shown) => key(shown),
        None => format!("Key {} has been purged. Only a tombstone remains.\n", answer.key_id),
    }
}

pub(super) fn versions(key: &v1::Key) -> String {
    let rows = key.versions.iter().map(|version| {
        let primary = match version.version {
            it if it == key.primary_version => "primary",
            it if it == key.signing_version => "signing",
            _ => "",
        };
        [
            version.version.to_string(),
            yes_no(version.enabled).to_owned(),
            yes_no(version.usable).to_owned(),
            super::json::material(version).to_owned(),
            time_or_empty(version.created_at),
            primary.to_owned(),
        ]
    });
    table::table(["VERSION", "ENABLED", "USABLE", "MATERIAL", "CREATED", ""], rows)
}

/// Identifies a key as `ALIAS (ID)`, or by its ID alone if it has no alias.
pub(super) fn name_and_id(key: &v1::Key) -> String {
    match key.aliases.first() {
        Some(alias) => format!("{alias} ({})", key.id),
        None => key.id.clone(),
    }
}

/// The name of the key's state.
pub(super) fn state(key: &v1::Key) -> String {
    state_name(key.state()).unwrap_or("unknown").to_owned()
}

/// Describes the key's next scheduled event (expiry, rotation, destruction, erasure or purge) and its time.
pub(super) fn next(key: &v1::Key) -> String {
    let (state, deletion) = (key.state(), key.deletion.clone().unwrap_or_default());
    let policy = key.deletion_policy.clone().unwrap_or_default();
    let rotates = match state {
        v1::KeyState::Enabled => true,
        v1::KeyState::Disabled => policy.rotate_while_disabled,
        v1::KeyState::PendingDeletion => policy.rotate_while_pending,
        _ => false,
    };
    let rotation = key.rotation.filter(|rotation| rotates && rotation.on);
    let erased = key.versions.iter().all(|version| version.erased);
    let destroyed = state == v1::KeyState::Destroyed;
    let coming = [
        ("expiry", key.expires_at.filter(|_| state == v1::KeyState::Enabled)),
        ("rotation", rotation.and_then(|rotation| rotation.next_at)),
        ("destruction", deletion.destroys_at.filter(|_| state == v1::KeyState::PendingDeletion)),
        ("material erasure", deletion.material_erases_at.filter(|_| destroyed && !erased)),
        (
            "erasure of trimmed versions",
            key.transit.and_then(|it| it.trim_erases_at).filter(|_| !destroyed),
        ),
        ("purge", deletion.purge_at.filter(|_| destroyed)),
    ];
    let coming = coming.into_iter().filter_map(|(what, at)| Some((at?, what)));
    let next = coming.min_by_key(|(at, _)| (at.seconds, at.nanos));
    let shown = next.and_then(|(at, what)| Some(format!("{what} {}", minute_text(&at)?)));
    shown.unwrap_or_default()
}

fn key(key: &v1::Key) -> String {
    let mut labels: Vec<String> =
        key.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    labels.sort();
    let policy = key.deletion_policy.as_ref().map(windows_text);
    let mut fields = vec![
        ("id", key.id.clone()),
        ("aliases", key.aliases.join(", ")),
        ("instance", key.instance.clone()),
        ("ring", key.ring.clone()),
        ("state", state(key)),
        (
            "dual auth",
            if key.dual_auth { "deletion requires two principals" } else { "" }.to_owned(),
        ),
    ];
    fields.extend(key.deletion.iter().flat_map(deletion));
    fields.extend([
        ("expires", time_or_empty(key.expires_at)),
        ("last used", time_or_empty(key.last_used_at)),
        ("algorithm", key.algorithm.clone()),
        (
            "origin",
            if key.origin() == v1::KeyOrigin::Imported { "imported" } else { "" }.to_owned(),
        ),
        (
            "material",
            if key.awaits_import && key.state() == v1::KeyState::Deactivated {
                "expired; import it again through the AWS KMS API"
            } else if key.awaits_import {
                "none yet; supply it with: conclave key import --into"
            } else if is_public_only(key) {
                "public key only; it verifies, and cannot sign"
            } else {
                ""
            }
            .to_owned(),
        ),
        ("exportable", if key.exportable { "yes" } else { "" }.to_owned()),
        ("export", if key.export_locked { "locked permanently" } else { "" }.to_owned()),
        ("max cache age", cache_age(key).unwrap_or_default()),
        ("message format", message_format(key).unwrap_or_default()),
        ("primary version", key.primary_version.to_string()),
        ("old versions", old_versions(key).unwrap_or_default()),
    ]);
    fields.extend(super::publication::fields(key));
    fields.extend(key.object.iter().flat_map(super::object::fields));
    fields.extend([
        ("certificates", super::publication::certificates(key)),
        ("versions", version_count(key)),
        ("minimum versions", key.transit.map(min_versions).unwrap_or_default()),
        ("pending trim", key.transit.and_then(pending_trim).unwrap_or_default()),
        ("rotation", key.rotation.as_ref().map(rotation).unwrap_or_default()),
        ("usage limit", key.usage_limit.map(|limit| usage_limit(key, limit)).unwrap_or_default()),
        ("registrations", registrations_count(&key.registrations)),
        ("deletion policy", policy.unwrap_or_default()),
        ("description", key.description.clone()),
        ("labels", labels.join(", ")),
        ("created", time_or_empty(key.created_at)),
        ("created by", key.created_by.clone()),
        ("backup", key.backup.as_ref().map(backup_text).unwrap_or_default()),
    ]);
    table::fields(&fields)
}

/// Whether the primary version is a public key without its private key.
pub(super) fn is_public_only(key: &v1::Key) -> bool {
    key.versions.iter().any(|it| it.version == key.primary_version && it.public_only)
}

/// The number of a key's versions, and its limit if the node reports one.
pub(super) fn version_count(key: &v1::Key) -> String {
    let count = super::json::version_count(key);
    match key.max_versions {
        0 => count.to_string(),
        limit => format!("{count} of at most {limit}"),
    }
}

fn min_versions(settings: v1::TransitSettings) -> String {
    let minimums = [
        (settings.min_decryption_version, "decrypt"),
        (settings.min_encryption_version, "encrypt"),
    ];
    let set = minimums.into_iter().filter(|(version, _)| *version > 1);
    set.map(|(version, verb)| format!("{version} to {verb}")).collect::<Vec<_>>().join(", ")
}

fn pending_trim(settings: v1::TransitSettings) -> Option<String> {
    let (below, at) = (settings.min_available_version, time_text(settings.trim_erases_at)?);
    Some(format!("the versions below {below} will be erased, the oldest of them at {at}"))
}

/// Returns the past and scheduled steps of a key's deletion as labelled fields.
fn deletion(deletion: &v1::Deletion) -> [(&'static str, String); 8] {
    let requested = match deletion.requested_by.as_str() {
        "" => time_or_empty(deletion.requested_at),
        by => format!("{} by {by}", time_or_empty(deletion.requested_at)),
    };
    let destroys = match deletion.destroyed_at {
        Some(_) => String::new(),
        None => time_or_empty(deletion.destroys_at),
    };
    [
        ("deletion requested", requested),
        ("destroy at", destroys),
        ("destroyed", time_or_empty(deletion.destroyed_at)),
        ("restore until", time_or_empty(deletion.restore_until)),
        ("erase material at", time_or_empty(deletion.material_erases_at)),
        ("purge allowed from", time_or_empty(deletion.purge_from)),
        ("automatic purge at", time_or_empty(deletion.purge_at)),
        (
            "on hold",
            if deletion.held { "until the restore from backup is confirmed" } else { "" }
                .to_owned(),
        ),
    ]
}

fn usage_limit(key: &v1::Key, limit: v1::UsageLimit) -> String {
    let counted = key.versions.last().and_then(|version| version.uses).unwrap_or_default();
    format!("{counted} of {} uses reserved, then {}", limit.uses, super::json::at_limit(limit))
}

pub(super) fn rotation(rotation: &v1::Rotation) -> String {
    let every = format!("every {}", seconds_text(rotation.every_s));
    match (rotation.on, time_text(rotation.next_at)) {
        (true, Some(next)) => format!("{every}, next {next}"),
        (true, None) => every,
        (false, _) => format!("{every}, stopped: the key has reached its version limit"),
    }
}

fn message_format(key: &v1::Key) -> Option<String> {
    (key.message_format > 0).then(|| key.message_format.to_string())
}

fn old_versions(key: &v1::Key) -> Option<String> {
    let until = time_or_empty(Some(key.old_versions_written_until?));

    Some(format!("clients may write them until {until}"))
}

pub(super) fn cache_age(key: &v1::Key) -> Option<String> {
    (key.max_cache_age_s > 0)
        .then(|| crate::io::value_formats::seconds_text(key.max_cache_age_s.into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys::fixtures::{example, full};

    #[test]
    fn a_key_renders_as_text() {
        assert_eq!(
            key(&example()),
            "id               0b0e1f3c-6a54-4a0e-9d0a-0d3c7a4a2f10\n\
             aliases          orders\n\
             instance         default\n\
             ring             default\n\
             state            Disabled\n\
             algorithm        aes-256-gcm-siv\n\
             primary version  2\n\
             versions         2\n\
             labels           env=prod\n\
             created          2026-11-21T10:00:00Z\n\
             created by       admin\n"
        );
    }

    #[test]
    fn a_key_pending_deletion_renders_as_text() {
        assert_eq!(
            key(&full()),
            "id                  0b0e1f3c-6a54-4a0e-9d0a-0d3c7a4a2f10\n\
             aliases             orders\n\
             instance            default\n\
             ring                default\n\
             state               PendingDeletion\n\
             deletion requested  2026-11-21T10:00:00Z by app\n\
             destroy at          2026-11-24T10:00:00Z\n\
             restore until       2026-12-24T10:00:00Z\n\
             erase material at   2026-12-24T10:00:00Z\n\
             purge allowed from  2026-11-24T14:00:00Z\n\
             automatic purge at  2027-02-22T10:00:00Z\n\
             expires             2027-11-21T10:00:00Z\n\
             algorithm           aes-256-gcm-siv\n\
             primary version     2\n\
             versions            2\n\
             rotation            every 90d, next 2027-02-19T10:00:00Z\n\
             registrations       2 registrations, 1 of them prevents deletion\n\
             deletion policy     layered: grace 3d, restore window 30d, purge floor 4h, auto purge 90d\n\
             labels              env=prod\n\
             created             2026-11-21T10:00:00Z\n\
             created by          admin\n"
        );
    }

    /// The next event shown for a key is the earliest one that is possible in the key's state.
    #[test]
    fn what_comes_next_depends_on_the_state() {
        use v1::KeyState as S;
        let of = |state: S, change: fn(&mut v1::Key)| {
            let mut key = v1::Key { state: state.into(), ..full() };
            change(&mut key);
            next(&key)
        };
        let as_it_is = |_: &mut v1::Key| ();
        assert_eq!(of(S::Enabled, as_it_is), "rotation 2027-02-19 10:00Z");
        let stopped = |key: &mut v1::Key| key.rotation.as_mut().unwrap().on = false;
        assert_eq!(of(S::Enabled, stopped), "expiry 2027-11-21 10:00Z");
        assert_eq!(of(S::Disabled, as_it_is), "rotation 2027-02-19 10:00Z");
        let pauses =
            |key: &mut v1::Key| key.deletion_policy.as_mut().unwrap().rotate_while_disabled = false;
        assert_eq!(of(S::Disabled, pauses), "");
        assert_eq!(of(S::Deactivated, as_it_is), "");
        assert_eq!(of(S::PendingDeletion, as_it_is), "destruction 2026-11-24 10:00Z");
        assert_eq!(of(S::Destroyed, as_it_is), "material erasure 2026-12-24 10:00Z");
        let erased = |key: &mut v1::Key| key.versions.iter_mut().for_each(|it| it.erased = true);
        assert_eq!(of(S::Destroyed, erased), "purge 2027-02-22 10:00Z");
    }

    #[test]
    fn a_destroyed_key_shows_when_it_was_and_not_when_it_would_be() {
        let mut destroyed = full();
        let deletion = destroyed.deletion.as_mut().unwrap();
        deletion.destroyed_at = deletion.destroys_at;
        let text = key(&destroyed);
        assert!(text.contains("\ndestroyed           2026-11-24T10:00:00Z\n"), "{text}");
        assert!(!text.contains("\ndestroy at "), "{text}");
    }

    #[test]
    fn a_schedule_that_has_stopped_says_why() {
        let stopped = v1::Rotation { every_s: 86_400, next_at: None, on: false };
        assert_eq!(rotation(&stopped), "every 1d, stopped: the key has reached its version limit");
    }

    #[test]
    fn a_purged_key_renders_as_text() {
        let gone = v1::KeyAnswer { key_id: "k1".to_owned(), ..Default::default() };
        assert_eq!(answer(&gone), "Key k1 has been purged. Only a tombstone remains.\n");
    }

    #[test]
    fn versions_render_as_text() {
        assert_eq!(
            versions(&full()),
            "VERSION  ENABLED  USABLE  MATERIAL  CREATED\n\
             1        yes      no      erased    2026-11-21T10:00:00Z\n\
             2        no       no      present   2026-11-21T10:00:01.5Z  primary\n"
        );
    }
}
