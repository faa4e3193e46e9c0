//! The sections of a manifest, and their fields. Most are named like the options that set them.

use super::form::Form;
use super::values::*;
use conclave_client::v1;

const HEADER: &str = "# A role binding that you delete here stays, unless `owns` under [manifest] names its scope.\n\
    # See: conclave manual guide/manifests\n";

/// Returns the text of a manifest.
pub(super) fn write(mut manifest: v1::Manifest) -> String {
    let mut text = HEADER.to_owned();
    if !manifest.instance.is_empty() {
        sections(&mut text, "[manifest]", [&mut manifest], settings);
    }
    let (services, people): (Vec<_>, Vec<_>) =
        manifest.principals.iter_mut().partition(|it| it.name.contains('/'));

    sections(&mut text, "[backups]", &mut manifest.backups, backups);
    sections(&mut text, "[[issuer]]", &mut manifest.issuers, issuer);
    sections(&mut text, "[[person]]", people, principal);
    sections(&mut text, "[[group]]", &mut manifest.groups, group);
    sections(&mut text, "[[instance]]", &mut manifest.instances, instance);
    sections(&mut text, "[[key_ring]]", &mut manifest.key_rings, key_ring);
    sections(&mut text, "[[key]]", &mut manifest.keys, key);
    sections(&mut text, "[[service]]", services, principal);
    sections(&mut text, "[[binding]]", &mut manifest.bindings, binding);
    sections(&mut text, "[[policy]]", &mut manifest.policies, policy);
    sections(&mut text, "[[subscription]]", &mut manifest.subscriptions, subscription);
    text
}

fn sections<'a, T: 'a>(
    text: &mut String,
    header: &str,
    entries: impl IntoIterator<Item = &'a mut T>,
    fields: fn(&mut Form, &mut T),
) {
    for entry in entries {
        *text += &format!("\n{header}\n");
        fields(&mut Form::Write(text), entry);
    }
}

pub(super) fn settings(form: &mut Form, it: &mut v1::Manifest) {
    form.plain("cluster", &WORD, &mut it.cluster);
    form.plain("instance", &INSTANCE, &mut it.instance);
    form.items("owns", &SCOPE, &mut it.owns);
}

pub(super) fn backups(form: &mut Form, it: &mut v1::BackupSchedule) {
    form.plain("every", &SECONDS, &mut it.every_s);
    form.plain("keep", &COUNT, &mut it.keep);
    form.plain("to", &HOST_PATH, &mut it.folder);
}

pub(super) fn issuer(form: &mut Form, it: &mut v1::ManifestIssuer) {
    form.required("name", &PRINCIPAL, &mut it.name);
    form.plain("url", &WORD, &mut it.url);
    form.plain("audience", &TEXT, &mut it.audience);
    form.items("algorithms", &JWT_ALGORITHM, &mut it.algorithms);
    form.plain("jwks", &TEXT, &mut it.jwks);
    form.plain("login_client_id", &WORD, &mut it.login_client_id);
    form.items("login_scopes", &WORD, &mut it.login_scopes);
}

pub(super) fn principal(form: &mut Form, it: &mut v1::ManifestPrincipal) {
    form.required("name", &PRINCIPAL, &mut it.name);
    form.optional("email", &EMAIL, &mut it.email);
    form.list("roles", &ROLE, &mut it.roles);
    form.list("signing_key", &SIGNING_KEY, &mut it.signing_keys);
    form.list("cert_san", &WORD, &mut it.cert_sans);
    form.list("jwt_sub", &TEXT, &mut it.jwt_subjects);
    form.items("home_ring", &RING, &mut it.home_rings);
}

pub(super) fn group(form: &mut Form, it: &mut v1::ManifestGroup) {
    form.required("name", &WORD, &mut it.name);
    form.list("members", &PRINCIPAL, &mut it.members);
}

pub(super) fn instance(form: &mut Form, it: &mut v1::ManifestInstance) {
    form.required("name", &INSTANCE, &mut it.name);
    form.optional("keys", &LARGE_COUNT, &mut it.keys);
    form.optional("calls_per_second", &COUNT, &mut it.calls_per_second);
    form.list("login_prefixes", &TEXT, &mut it.login_prefixes);

    let policy = it.policy.get_or_insert_default();
    form.plain("preset", &DELETION_PRESET, &mut policy.preset);
    windows(form, policy);
    form.optional("delete_now", &FLAG, &mut policy.delete_now);
    form.optional("rotate_disabled", &FLAG, &mut policy.rotate_while_disabled);
    form.optional("rotate_pending", &FLAG, &mut policy.rotate_while_pending);
    form.optional("restore_to", &RESTORE_TO, &mut policy.restore_to);
    form.optional("disable_deactivated", &FLAG, &mut policy.disable_deactivated);
    form.optional("enable_cooldown", &SECONDS, &mut policy.enable_cooldown_s);
    form.optional("restore_cooldown", &SECONDS, &mut policy.restore_cooldown_s);
    form.optional("rotate_cooldown", &SECONDS, &mut policy.rotate_cooldown_s);
    form.optional("rotation_restarts", &FLAG, &mut policy.rotation_restarts);
    form.optional("lock_grants", &FLAG, &mut policy.lock_grants);
}

fn windows(form: &mut Form, it: &mut v1::PolicyChange) {
    form.optional("grace", &SECONDS, &mut it.grace_s);
    form.optional("restore_window", &SECONDS, &mut it.restore_window_s);
    form.optional("purge_floor", &SECONDS, &mut it.purge_floor_s);
    form.optional("auto_purge", &SECONDS, &mut it.auto_purge_s);
    form.plain("history", &HISTORY, &mut it.history);
}

pub(super) fn key_ring(form: &mut Form, it: &mut v1::ManifestKeyRing) {
    form.required("name", &RING, &mut it.name);

    let defaults = it.defaults.get_or_insert_default();
    form.optional("algorithm", &ALGORITHM, &mut defaults.algorithm);
    form.optional("rotate_every", &PERIOD, &mut defaults.rotate_every_s);
    form.optional("max_cache_age", &SHORT_PERIOD, &mut defaults.max_cache_age_s);
    form.optional("message_format", &COUNT, &mut defaults.message_format);
}

pub(super) fn key(form: &mut Form, it: &mut v1::ManifestKey) {
    form.required("name", &KEY, &mut it.name);
    form.plain("id", &ID, &mut it.id);
    let mut imported = it.imported.then_some(true);
    form.optional("imported", &FLAG, &mut imported);
    it.imported = imported == Some(true);

    form.plain("algorithm", &ALGORITHM, &mut it.algorithm);
    form.plain("ring", &RING, &mut it.ring);
    form.items("aliases", &ALIAS, &mut it.aliases);
    form.optional("description", &TEXT, &mut it.description);
    form.optional("labels", &LABELS, &mut it.labels);
    form.optional("exportable", &FLAG, &mut it.exportable);
    form.optional("rotate_every", &PERIOD, &mut it.rotate_every_s);
    form.optional("expires", &END, &mut it.expires_at);
    form.optional("max_versions", &COUNT, &mut it.max_versions);
    form.optional("max_uses", &LIMIT, &mut it.max_uses);
    form.optional("at_limit", &AT_LIMIT, &mut it.rotates_at_limit);
    form.optional("max_cache_age", &SHORT_PERIOD, &mut it.max_cache_age_s);
    form.optional("message_format", &COUNT, &mut it.message_format);
    form.optional("publish_ahead", &PERIOD, &mut it.publish_ahead_s);
    form.optional("public_jwks", &FLAG, &mut it.public_jwks);
    form.plain("jwt_algorithm", &WORD, &mut it.jwt_algorithm);
    windows(form, it.windows.get_or_insert_default());
}

pub(super) fn binding(form: &mut Form, it: &mut v1::ManifestBinding) {
    form.required("role", &ROLE, &mut it.role);
    form.plain("principal", &PRINCIPAL, &mut it.principal);
    form.plain("group", &TEXT, &mut it.group);
    form.refuse_if(
        it.principal.is_empty() == it.group.is_empty(),
        "principal",
        "a binding needs either a principal or a group",
    );
    form.required("scope", &SCOPE, &mut it.scope);
    form.optional("expires", &END, &mut it.until);

    // These three fields are one setting.
    let present = it.restriction.take();
    let list = |items: Vec<String>| Some(v1::ManifestList { items });
    let pair = |it: &v1::ContextPair| format!("{}={}", it.name, it.value);
    let mut only = present.as_ref().and_then(|it| list(it.actions.clone()));
    let mut context = present.as_ref().and_then(|it| list(it.context.iter().map(pair).collect()));
    let mut exact = present.and_then(|it| it.exact_context.then_some(true));
    form.list("only", &ACTION, &mut only);
    form.list("context", &PAIR, &mut context);
    form.optional("exact_context", &FLAG, &mut exact);

    let pair = |text: &String| {
        text.split_once('=')
            .map(|(name, value)| v1::ContextPair { name: name.into(), value: value.into() })
    };
    it.restriction =
        (only.is_some() || context.is_some() || exact.is_some()).then(|| v1::Restriction {
            actions: only.unwrap_or_default().items,
            context: context.unwrap_or_default().items.iter().filter_map(pair).collect(),
            exact_context: exact == Some(true),
        });
}

pub(super) fn policy(form: &mut Form, it: &mut v1::ManifestPolicy) {
    form.required("scope", &SCOPE, &mut it.scope);
    form.plain("preset", &APPROVAL_PRESET, &mut it.preset);
    form.items("operations", &ACTION, &mut it.actions);
    approvers(form, it);
    form.plain("ttl", &SECONDS, &mut it.life_s);
    form.items("groups", &WORD, &mut it.groups);
    form.optional("exclusive", &FLAG, &mut it.exclusive);
    form.optional("passkeys", &FLAG, &mut it.passkeys);
    form.optional("existing_keys", &FLAG, &mut it.existing_keys);
    form.plain("grant_uses", &COUNT, &mut it.grant_uses);
    form.plain("grant_for", &SECONDS, &mut it.grant_for_s);
}

/// The fields that `[approvals]` of a cluster file has too.
pub(super) fn approvers(form: &mut Form, it: &mut v1::ManifestPolicy) {
    form.plain("approvers", &COUNT, &mut it.approvers);
    form.plain("role", &ROLE, &mut it.role);
    form.optional("signed", &FLAG, &mut it.signed);
    form.optional("security_keys", &FLAG, &mut it.security_keys);
}

/// Here the URL and the secret of a webhook are the paths of their files.
pub(super) fn subscription(form: &mut Form, it: &mut v1::ManifestSubscription) {
    form.required("name", &PRINCIPAL, &mut it.name);
    form.plain("email", &EMAIL, &mut it.email);

    let file = |ending: &str, is_chat: bool| {
        let has_file = it.webhook.as_ref().is_some_and(|webhook| webhook.chat == is_chat);
        has_file.then(|| format!("{}.{ending}", it.name.replace('/', "-")))
    };
    let (mut url, mut secret, mut chat) =
        (file("url", false), file("secret", false), file("url", true));
    form.optional("webhook_file", &FILE, &mut url);
    form.optional("secret_file", &FILE, &mut secret);
    form.optional("chat_file", &FILE, &mut chat);
    form.list("events", &EVENT, &mut it.events);

    let destinations = [!it.email.is_empty(), url.is_some(), chat.is_some()]
        .into_iter()
        .filter(|has| *has)
        .count();
    form.refuse_if(
        destinations != 1,
        "email",
        "a subscription needs one of email, webhook_file and chat_file",
    );
    form.refuse_if(
        url.is_some() != secret.is_some(),
        "secret_file",
        "webhook_file and secret_file belong together",
    );
    let (is_chat, secret) = (chat.is_some(), secret.unwrap_or_default());
    it.webhook = url.or(chat).map(|url| v1::Webhook { url, secret, chat: is_chat });
}
