//! Describes what exists. An entry states every setting, so that a later comparison notices each change.

use super::reach::Reach;
use crate::instances::defaults;
use conclave_core::access::credentials::Credential;
use conclave_core::access::issuers::IssuerRecord;
use conclave_core::access::model::{BindingRecord, PrincipalRecord};
use conclave_core::approvals::policy::{ApprovalPolicy, CoveredActions};
use conclave_core::events::model::{NotificationDestination, SubscriptionRecord};
use conclave_core::ids::{InstanceId, RingId};
use conclave_core::instances::model::InstanceRecord;
use conclave_core::keys::lifecycle::{DeletionPolicy, KeyState, RestoredKeyState};
use conclave_core::keys::model::KeyRecord;
use conclave_core::machine::command::{Algorithm, Grant, Scope, Subject};
use conclave_core::machine::outcome::ObjectKind;
use conclave_core::state::State;
use conclave_formats::signature::jws_algorithms;
use conclave_formats::{KeyKind, Reason};
use conclave_proto::v1;
use conclave_service::access::render::restriction;
use conclave_service::backup::scheduled;
use conclave_service::error::ApiError;
use conclave_service::time::timestamp;
use std::collections::BTreeMap;

pub(super) fn export(state: &State<'_>, reach: &Reach<'_>) -> Result<v1::Manifest, ApiError> {
    let mut manifest =
        v1::Manifest { instance: reach.instance.clone().unwrap_or_default(), ..Default::default() };
    let instances = reach.instances(state);
    if let (Some(name), []) = (&reach.instance, &instances[..]) {
        return Err(match state.instance_named(name) {
            Some(_) => ApiError::new(
                Reason::KeyState,
                format!("the instance {name} is closed"),
                "reopen it first",
            ),
            None => ApiError::not_found(ObjectKind::Instance, name),
        });
    }
    for instance in &instances {
        reach.read_keys(instance.id)?;
        add_instance(&mut manifest, state, instance, reach.point.now.rights_ms());
    }

    let principals = principals(state, reach);
    manifest.principals = principals.iter().map(|it| principal(state, it)).collect();
    for (name, members) in members(&principals) {
        manifest.groups.push(v1::ManifestGroup { name, members: list(members) });
    }

    manifest.bindings = bindings(state, reach).filter_map(|it| binding(state, &it)).collect();
    manifest.bindings.sort_by_cached_key(|it| {
        [&it.scope, &it.group, &it.principal, &it.role].map(String::clone)
    });

    manifest.subscriptions =
        reach.subscriptions(state).iter().map(|it| subscription(state, it)).collect();
    manifest.subscriptions.sort_by(|a, b| a.name.cmp(&b.name));

    if reach.instance.is_none() {
        manifest.issuers = state.issuers().into_iter().map(issuer).collect();
        manifest
            .policies
            .extend(state.approval_policy().map(|it| policy("cluster".to_owned(), &it)));
        manifest.backups = state.machine().backups.map(scheduled::render);
    }
    manifest.policies.sort_by(|a, b| a.scope.cmp(&b.scope));
    Ok(manifest)
}

/// Returns the keys of an instance that are not deleted.
pub(super) fn keys<'a>(
    state: &'a State<'_>,
    instance: InstanceId,
) -> impl Iterator<Item = KeyRecord> + 'a {
    let ids = state.keys_of(instance, None, usize::MAX).into_iter();
    ids.filter_map(|id| state.key(id)).filter(|key| !is_deleted(key))
}

pub(super) fn is_deleted(key: &KeyRecord) -> bool {
    matches!(key.state, KeyState::PendingDeletion | KeyState::Destroyed)
}

/// Returns the lasting principals that are covered.
pub(super) fn principals(state: &State<'_>, reach: &Reach<'_>) -> Vec<PrincipalRecord> {
    let mut all = reach.principals(state);
    all.retain(|it| is_described(it) && reach.covers(state, it.instance));
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

pub(super) fn is_described(principal: &PrincipalRecord) -> bool {
    !principal.disabled && principal.until_ms.is_none()
}

/// Returns the covered role bindings that a manifest describes. The grants and access policies of AWS KMS have their own API.
pub(super) fn bindings<'a>(
    state: &'a State<'_>,
    reach: &'a Reach<'_>,
) -> impl Iterator<Item = BindingRecord> + 'a {
    let now_ms = reach.point.now.rights_ms();
    reach.bindings(state).into_iter().filter(move |it| {
        let has_subject = match it.grant.subject {
            Subject::Principal(id) => state.principal(id).is_some_and(|found| is_described(&found)),
            Subject::Group(_) => true,
        };
        it.grant.source.is_none()
            && it.is_current(now_ms)
            && has_subject
            && reach.covers(state, state.instance_containing(it.grant.scope))
            && scope_name(state, it.grant.scope).is_some()
    })
}

/// Returns `None` for a scope that is deleted.
pub(super) fn scope_name(state: &State<'_>, scope: Scope) -> Option<String> {
    Some(match scope {
        Scope::Cluster => "cluster".to_owned(),
        Scope::Instance(id) => format!("instance:{}", state.instance(id)?.name),
        Scope::Ring(id, ring) => {
            format!("ring:{}/{}", state.instance(id)?.name, state.ring(id, ring)?.name)
        }
        Scope::Key(id) => {
            let key = state.key(id).filter(|key| !is_deleted(key))?;
            match key.aliases.first() {
                Some(alias) => format!("key:{}/{alias}", state.instance(key.instance)?.name),
                None => format!("key:{id}"),
            }
        }
    })
}

/// Names a role binding for people.
pub(super) fn binding_name(state: &State<'_>, grant: &Grant) -> Option<String> {
    let subject = match &grant.subject {
        Subject::Principal(id) => state.principal(*id)?.name,
        Subject::Group(group) => format!("the group {group}"),
    };
    Some(format!("the role {} of {subject} on {}", grant.role, scope_name(state, grant.scope)?))
}

fn add_instance(
    manifest: &mut v1::Manifest,
    state: &State<'_>,
    instance: &InstanceRecord,
    now_ms: u64,
) {
    let (name, quota) = (&instance.name, instance.quota.unwrap_or_default());
    manifest.instances.push(v1::ManifestInstance {
        name: name.clone(),
        policy: Some(deletion_policy(&instance.policy)),
        keys: Some(quota.keys),
        calls_per_second: Some(quota.calls_per_second),
        login_prefixes: list(instance.login_prefixes.iter().flatten()),
    });
    manifest.policies.extend(instance.approvals.iter().map(|it| v1::ManifestPolicy {
        exclusive: Some(instance.exclusive_since.is_some()),
        // Each key that has the policy gets an entry of its own.
        existing_keys: Some(false),
        ..policy(format!("instance:{name}"), it)
    }));

    let mut rings = state.rings(instance.id);
    rings.sort_by(|a, b| a.name.cmp(&b.name));
    manifest.key_rings.extend(rings.iter().map(|ring| {
        let set = defaults::render(ring.defaults.unwrap_or_default());
        let all = v1::KeyDefaults {
            algorithm: set.algorithm,
            rotate_every_s: set.rotate_every_s.or(Some(0)),
            max_cache_age_s: set.max_cache_age_s.or(Some(0)),
            message_format: set.message_format.or(Some(1)),
        };
        v1::ManifestKeyRing { name: format!("{name}/{}", ring.name), defaults: Some(all) }
    }));

    let mut keys: Vec<_> = keys(state, instance.id).collect();
    keys.sort_by(|a, b| a.aliases.cmp(&b.aliases));
    for record in &keys {
        manifest.keys.push(key(state, instance, record, now_ms));
        let guarded = record
            .approvals
            .as_ref()
            .and_then(|it| Some(policy(scope_name(state, Scope::Key(record.id))?, it)));
        manifest.policies.extend(guarded);
    }
}

fn deletion_policy(policy: &DeletionPolicy) -> v1::PolicyChange {
    let switches = v1::PolicyChange {
        history: history(policy).to_owned(),
        lock_grants: Some(policy.locks_grants.is_some()),
        ..Default::default()
    };
    if let Some(preset) = policy.preset() {
        return v1::PolicyChange { preset: preset.name().to_owned(), ..switches };
    }

    let restore_to = match policy.restore_to {
        RestoredKeyState::AskedFrom => v1::RestoreTo::Prior,
        RestoredKeyState::Enabled => v1::RestoreTo::Enabled,
    };
    v1::PolicyChange {
        grace_s: Some(policy.grace_ms / 1_000),
        restore_window_s: Some(policy.restore_window_ms / 1_000),
        purge_floor_s: Some(policy.purge_floor_ms / 1_000),
        auto_purge_s: Some(policy.auto_purge_ms / 1_000),
        delete_now: Some(policy.delete_now),
        rotate_while_disabled: Some(policy.rotate_while_disabled),
        rotate_while_pending: Some(policy.rotate_while_pending),
        restore_to: Some(restore_to.into()),
        disable_deactivated: Some(policy.disable_deactivated),
        enable_cooldown_s: Some(policy.enable_cooldown_ms / 1_000),
        restore_cooldown_s: Some(policy.restore_cooldown_ms / 1_000),
        rotate_cooldown_s: Some(policy.rotate_cooldown_ms / 1_000),
        rotation_restarts: Some(policy.rotation_restarts),
        ..switches
    }
}

fn history(policy: &DeletionPolicy) -> &'static str {
    if policy.drops_history.is_some() { "drop" } else { "keep" }
}

/// Leaves out the settings that the key's kind does not have.
pub(super) fn key(
    state: &State<'_>,
    instance: &InstanceRecord,
    key: &KeyRecord,
    now_ms: u64,
) -> v1::ManifestKey {
    let (own, inherited) = (&key.policy, &instance.policy);
    // A new key cannot have less than its instance promises.
    let longer_s = |own_ms: u64, inherited_ms| (own_ms > inherited_ms).then_some(own_ms / 1_000);
    let keeps_more = own.drops_history.is_none() && inherited.drops_history.is_some();
    let (caches, signs) =
        (key.algorithm.spec().kind == KeyKind::Aead, !jws_algorithms(key.algorithm).is_empty());
    let publication = key.publication();

    v1::ManifestKey {
        name: format!("{}/{}", instance.name, key.aliases.first().map_or("", String::as_str)),
        id: key.id.to_string(),
        imported: key.origin().imported
            || key.object.is_some()
            || key.algorithm == Algorithm::Secret,
        algorithm: key.algorithm.name().to_owned(),
        ring: state.ring(key.instance, key.ring).map(|it| it.name).unwrap_or_default(),
        aliases: key.aliases.iter().skip(1).cloned().collect(),
        description: Some(key.description.clone()),
        labels: list(key.labels.iter().map(|(name, value)| format!("{name}={value}"))),
        exportable: Some(is_exportable(key)),
        rotate_every_s: Some(key.rotation.filter(|it| it.on).map_or(0, |it| it.every_ms / 1_000)),
        expires_at: key
            .expires_at_ms
            .is_none_or(|at_ms| at_ms > now_ms)
            .then(|| timestamp(key.expires_at_ms.unwrap_or(0))),
        max_versions: Some(key.version_limit()),
        max_uses: Some(key.usage_limit.map_or(0, |it| it.uses)),
        rotates_at_limit: key.usage_limit.map(|it| it.rotates),
        max_cache_age_s: caches.then(|| key.max_cache_age_s.unwrap_or(0)),
        message_format: caches.then(|| key.message_format.map_or(1, |it| it.number())),
        publish_ahead_s: signs.then_some(publication.ahead_ms / 1_000),
        public_jwks: signs.then_some(publication.public_jwks),
        jwt_algorithm: key.jwt_algorithm().unwrap_or_default().to_owned(),
        windows: Some(v1::PolicyChange {
            grace_s: longer_s(own.grace_ms, inherited.grace_ms),
            restore_window_s: longer_s(own.restore_window_ms, inherited.restore_window_ms),
            purge_floor_s: longer_s(own.purge_floor_ms, inherited.purge_floor_ms),
            auto_purge_s: longer_s(own.auto_purge_ms, inherited.auto_purge_ms),
            history: if keeps_more { history(own) } else { "" }.to_owned(),
            ..Default::default()
        }),
    }
}

pub(super) fn is_exportable(key: &KeyRecord) -> bool {
    key.origin().exportable && key.export_locked.is_none()
}

fn principal(state: &State<'_>, principal: &PrincipalRecord) -> v1::ManifestPrincipal {
    let [mut signing_keys, mut cert_sans, mut jwt_subjects] = [const { Vec::new() }; 3];
    for credential in principal.credentials() {
        match credential {
            Credential::SigningKey(key) => signing_keys.push(key.to_openssh()),
            Credential::Certificate(name) => cert_sans.push(name),
            Credential::Subject { issuer, subject } => {
                jwt_subjects.push(format!("{issuer}:{subject}"))
            }
            Credential::SubjectPattern { issuer, prefix } => {
                jwt_subjects.push(format!("{issuer}:{prefix}*"))
            }
        }
    }

    // The first home ring receives the principal's KMIP objects.
    let homes = principal.home_rings.iter().flatten();
    let name = |(id, ring): (&InstanceId, &RingId)| {
        Some((Some(*id) != principal.home_instance, scope_name(state, Scope::Ring(*id, *ring))?))
    };
    let mut homes: Vec<_> = homes.filter_map(name).collect();
    homes.sort();

    let mut roles = state.bindings_of(&Subject::Principal(principal.id));
    roles.retain(|it| is_plain_role(it, principal));
    v1::ManifestPrincipal {
        name: principal.name.clone(),
        email: Some(principal.mail.clone().unwrap_or_default()),
        roles: list(roles.iter().map(|it| it.grant.role)),
        signing_keys: list(signing_keys).filter(|_| !principal.is_service()),
        cert_sans: list(cert_sans),
        jwt_subjects: list(jwt_subjects),
        home_rings: homes.into_iter().map(|(_, name)| name["ring:".len()..].to_owned()).collect(),
    }
}

/// Whether the binding stands in the principal's own entry.
fn is_plain_role(binding: &BindingRecord, of: &PrincipalRecord) -> bool {
    binding.grant.scope == of.scope() && binding.until_ms.is_none() && binding.restriction.is_none()
}

/// Returns the names and IDs of each group's members.
fn members(principals: &[PrincipalRecord]) -> BTreeMap<String, Vec<&String>> {
    let mut members = BTreeMap::<_, Vec<_>>::new();
    for principal in principals {
        for group in &principal.groups {
            members.entry(group.clone()).or_default().push(&principal.name);
        }
    }
    members
}

fn binding(state: &State<'_>, binding: &BindingRecord) -> Option<v1::ManifestBinding> {
    let (principal, group) = match &binding.grant.subject {
        Subject::Principal(id) => {
            (state.principal(*id).filter(|it| !is_plain_role(binding, it))?.name, String::new())
        }
        Subject::Group(group) => (String::new(), group.clone()),
    };
    Some(v1::ManifestBinding {
        role: binding.grant.role.to_string(),
        principal,
        group,
        scope: scope_name(state, binding.grant.scope)?,
        until: Some(timestamp(binding.until_ms.unwrap_or(0))),
        restriction: Some(binding.restriction.as_deref().map(restriction).unwrap_or_default()),
    })
}

pub(super) fn issuer(issuer: IssuerRecord) -> v1::ManifestIssuer {
    let client = issuer.login_client.as_deref();
    v1::ManifestIssuer {
        algorithms: issuer.algorithms.iter().map(ToString::to_string).collect(),
        login_client_id: client.map(|it| it.id.clone()).unwrap_or_default(),
        login_scopes: client
            .iter()
            .flat_map(|it| it.scopes.split_whitespace())
            .map(str::to_owned)
            .collect(),
        name: issuer.name,
        url: issuer.url,
        audience: issuer.audience,
        jwks: issuer.keys.unwrap_or_default(),
    }
}

fn policy(scope: String, policy: &ApprovalPolicy) -> v1::ManifestPolicy {
    let (preset, actions) = match &policy.covered {
        CoveredActions::Preset(preset) => (preset.to_string(), Vec::new()),
        CoveredActions::Actions(actions) => {
            (String::new(), actions.iter().map(ToString::to_string).collect())
        }
    };
    v1::ManifestPolicy {
        scope,
        preset,
        actions,
        approvers: policy.quorum.get().into(),
        role: policy.role.to_string(),
        life_s: policy.life_ms / 1_000,
        signed: Some(policy.signing.is_required()),
        security_keys: Some(policy.signing.needs_security_key()),
        passkeys: Some(policy.signing.allows_passkeys()),
        groups: policy.groups().cloned().collect(),
        exclusive: None,
        existing_keys: None,
        grant_uses: policy.sign_grant.map_or(0, |it| it.uses),
        grant_for_s: policy.sign_grant.map_or(0, |it| it.life_ms / 1_000),
    }
}

pub(super) fn subscription(
    state: &State<'_>,
    subscription: &SubscriptionRecord,
) -> v1::ManifestSubscription {
    let team = subscription.instance.and_then(|id| state.instance(id));
    let (email, webhook) = match &subscription.to {
        NotificationDestination::Mail(address) => (address.clone(), None),
        NotificationDestination::Webhook { is_chat, .. } => {
            (String::new(), Some(v1::Webhook { chat: is_chat.is_some(), ..Default::default() }))
        }
    };
    v1::ManifestSubscription {
        name: team.map(|it| it.name + "/").unwrap_or_default() + &subscription.name,
        email,
        webhook,
        events: list(subscription.topics.iter().map(|it| it.name())),
    }
}

fn list(items: impl IntoIterator<Item = impl ToString>) -> Option<v1::ManifestList> {
    let mut items: Vec<_> = items.into_iter().map(|it| it.to_string()).collect();
    items.sort();
    Some(v1::ManifestList { items })
}
