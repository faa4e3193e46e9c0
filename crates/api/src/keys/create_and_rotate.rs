//! RPCs that create keys and key versions, which need new key material.

use super::import::ImportedMaterial;
use super::{KeysService, metadata, parse_deletion_policy, parse_options};
use crate::access::parse_document::NewDocument;
use conclave_core::access::Resource;
use conclave_core::access::roles::Action;
use conclave_core::feature_levels::SAFE_DEFAULTS;
use conclave_core::ids::KeyId;
use conclave_core::instances::model::KeyDefaults;
use conclave_core::keys::model::{ImportExportFlags, KeyRecord};
use conclave_core::keys::use_purpose::sha256;
use conclave_core::machine::command::{Command, CreateKey, KeyPairPart, RotateKey};
use conclave_core::ports::platform::key_uuid;
use conclave_core::state::State;
use conclave_formats::{Algorithm, KeyKind, Reason};
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::keys::render;
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::{AppliedMutation, Mutation, unexpected_effect};
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::selector::{self, RingSelector};
use conclave_service::request::validate::{self, KeySelector};

impl KeysService {
    pub(super) async fn create_key(
        &self,
        call: &CallContext,
        request: v1::CreateKeyRequest,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::CreateKey>(&request)?;
        self.create(call, idempotency, request, None).await
    }

    /// Creates a key from generated material, or from imported material if `given` is set.
    pub(super) async fn create(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        request: v1::CreateKeyRequest,
        given: Option<ImportedMaterial>,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let (instance, alias) = call.split_instance("alias", &request.alias)?;
        let alias = validate::alias(alias)?;
        let algorithm = validate::algorithm(&request.algorithm)?;
        metadata::validate_description(call, &request.description)?;
        let labels = validate::labels("labels", request.labels)?;
        let policy = request.options.as_ref().and_then(|it| it.access_policy.as_ref());
        let policy = policy.map(NewDocument::policy).transpose()?;
        let mut options = parse_options::key_options(request.options)?;
        let ring = selector::ring_of_new_key(&request.ring)?.within(instance)?;
        let expires_at_ms = validate::time("expires_at", request.expires_at)?;
        let rotate_every_ms = match request.rotate_every_s {
            0 => None,
            seconds => Some(parse_deletion_policy::millis("rotate_every_s", seconds)?),
        };
        let (action, on) = (Action::CreateKey, AccessTarget::Ring(&ring));
        let mutation = Mutation { call, idempotency, action, on };
        if let Some(done) = self.replayed_import(&mutation, given.as_ref(), None).await? {
            return self.key_answer(call, done, None).await;
        }
        let explain = |error| self.explain_home_ring(call, &ring, error);
        let given = self.opened(call, given, action, on).await.map_err(explain)?;
        let algorithm = match &given {
            Some(given) if request.algorithm.is_empty() => given.detected()?.unwrap_or(algorithm),
            _ => algorithm,
        };
        // Only now is the length of wrapped material known.
        if let Some(given) = given.as_ref().filter(|_| algorithm.spec().kind == KeyKind::Mac)
            && let Some(transit) = options.as_mut().and_then(|it| it.transit.as_mut())
            && transit.features.key_size == 0
        {
            transit.features.key_size = u32::try_from(given.secret.len()).unwrap_or_default();
        }
        let transit = options.as_ref().and_then(|it| it.transit);
        transit.map(|it| parse_options::check_transit_key(it, algorithm)).transpose()?;
        let first = transit.map_or(1, |it| it.first_version);
        let awaits_import = options.as_ref().is_some_and(|it| it.awaits_import.is_some());
        if awaits_import && (given.is_some() || transit.is_some()) {
            return Err(ApiError::field(
                "awaits_import",
                "cannot be combined with material or transit features",
            ));
        }
        let (imported, exportable) = (
            given.is_some() || awaits_import,
            request.exportable || algorithm == Algorithm::Secret,
        );
        let origin = (imported || exportable).then_some(ImportExportFlags { imported, exportable });
        // The clients of other products expect the algorithms of those.
        let follows_ring = request.algorithm.is_empty()
            && !imported
            && transit.is_none()
            && !call.is_of_other_product();
        let key = KeyId(key_uuid(&*self.ctx.clock, &*self.entropy));
        let done = self
            .with_material(mutation, given.as_ref(), None, &|preparation, material| {
                // A key that is created on its first use must not remain if that use is refused.
                if let Some(purpose) = &call.options().lookup_purpose {
                    preparation.point.authorize_purpose(call, purpose, &preparation.state, on)?;
                }
                let in_home_ring = *ring.split().1 == RingSelector::Home;
                let (instance, ring) = preparation.ring(&ring)?;
                let follows_ring =
                    follows_ring && preparation.point.view.feature_level() >= SAFE_DEFAULTS;
                let defaults = follows_ring
                    .then(|| preparation.state.ring(instance, ring)?.defaults)
                    .flatten();
                let algorithm = defaults.map_or(algorithm, KeyDefaults::new_algorithm);

                let features = transit.map(|it| it.features).filter(|_| given.is_none());
                let material = material(algorithm)?.sized_for(&*self.entropy, features);
                let material = self.key_use.wrap(preparation.point, key, first, &material)?;
                let mut options = options.clone();
                if let Some(policy) = &policy {
                    let ring = Resource::Ring(instance, ring);
                    options.get_or_insert_default().access_policy =
                        Some(policy.resolve_for_new_key(call, preparation, ring, key)?);
                }
                if given.as_ref().is_some_and(|it| it.is_public) {
                    options.get_or_insert_default().public_only = Some(true);
                }
                if follows_ring {
                    options.get_or_insert_default().has_ring_algorithm = Some(true);
                }
                if in_home_ring {
                    options.get_or_insert_default().in_home_ring = Some(true);
                }
                if let Some(import) = given.as_ref().and_then(|it| it.file) {
                    options.get_or_insert_default().wrapped_import = Some(import);
                }
                Ok(Command::CreateKey(CreateKey {
                    key,
                    instance,
                    ring,
                    alias: alias.clone(),
                    algorithm,
                    description: request.description.clone(),
                    labels: labels.clone(),
                    expires_at_ms,
                    rotate_every_ms,
                    material,
                    origin,
                    options,
                }))
            })
            .await
            .map_err(|error| {
                taken(
                    explain(error),
                    alias
                        .as_deref()
                        .filter(|_| options.iter().all(|it| it.more_aliases.is_empty())),
                )
            })?;
        self.key_answer(call, done, Some(key)).await
    }

    pub(super) async fn rotate_key(
        &self,
        call: &CallContext,
        request: v1::KeyRequest,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let idempotency = call.idempotency_key::<rpc::RotateKey>(&request)?;
        self.rotate(call, idempotency, &validate::key(&request.key)?, None, None).await
    }

    /// Creates a key version from generated material, or from imported material if `given` is set.
    pub(super) async fn rotate(
        &self,
        call: &CallContext,
        idempotency: IdempotencyKey,
        selector: &KeySelector,
        given: Option<ImportedMaterial>,
        expected: Option<u32>,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let (action, on) = (Action::RotateKey, AccessTarget::Key(selector));
        let mutation = Mutation { call, idempotency, action, on };
        if let Some(done) = self.replayed_import(&mutation, given.as_ref(), expected).await? {
            return self.key_answer(call, done, None).await;
        }
        let given = self.opened(call, given, action, on).await?;
        let done = self
            .with_material(mutation, given.as_ref(), expected, &|preparation, material| {
                let key = preparation.key(selector)?;
                let features = key.transit().features.filter(|_| given.is_none());
                let material = material(key.algorithm)?.sized_for(&*self.entropy, features);
                let (completed, part) = match &given {
                    Some(given) if given.is_public => {
                        (None, Some(KeyPairPart::Public(sha256(given.secret.expose()))))
                    }
                    Some(_) => {
                        let completed =
                            self.completed_version(preparation, &key, expected, &material)?;
                        let part = completed.as_ref().map(|_| KeyPairPart::Private);
                        (completed, part)
                    }
                    None => (None, None),
                };
                let (version, material, is_renewal) = match completed {
                    Some((version, material)) => (version, material, false),
                    None => match self.renewed_version(preparation, &key, expected, &material)? {
                        Some(version) => (version, material, true),
                        None => (new_version(&key, expected)?, material, false),
                    },
                };
                let terms = super::renewal::import_terms(preparation, &key, is_renewal);
                let key = key.id;
                let material = self.key_use.wrap(preparation.point, key, version, &material)?;
                let imported = given.is_some().then_some(true);
                let wrapped_import = given.as_ref().and_then(|it| it.file);
                Ok(Command::RotateKey(RotateKey {
                    key,
                    version,
                    material,
                    imported,
                    wrapped_import,
                    part,
                    terms,
                }))
            })
            .await?;
        self.key_answer(call, done, None).await
    }

    /// Builds the response to a key mutation. `made` is the key id that this call generated: if the effect has that id,
    /// the response is not marked as replayed, even if the proposal was sent twice.
    pub(super) async fn key_answer(
        &self,
        call: &CallContext,
        done: AppliedMutation,
        made: Option<KeyId>,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let snapshot = call.visible_state(self.ctx.state_at(done.index, &call.deadline).await?);
        let view = self.ctx.view.load();
        let (id, key) = render::key_after(&State(&*snapshot), &view, &done.effect)
            .ok_or_else(unexpected_effect)?;

        let object = key.as_ref().and_then(|key| key.object.as_ref());
        let warnings = object.map(|object| object.name_warnings.clone()).unwrap_or_default();
        Ok(v1::KeyAnswer {
            key,
            log_index: done.index,
            replayed: made.map_or(done.replayed, |made| made != id),
            key_id: id.to_string(),
            warnings,
            check_value: String::new(),
        })
    }
}

/// Returns the number of a key's new version: the next one, or a lost one that the request names.
fn new_version(key: &KeyRecord, requested: Option<u32>) -> Result<u32, ApiError> {
    let next = key.version_to_write();
    match requested.filter(|version| *version != next) {
        None => Ok(next),
        Some(lost) if key.awaits_import.is_none() && key.can_reimport(lost) => Ok(lost),
        Some(_) => Err(ApiError::field("version", format!("the key's next version is {next}"))
            .with_next("name that version, or one that a restore lost and no trim has removed")),
    }
}

/// Adds the conflicting alias to an `ALREADY_EXISTS` error from key creation.
pub(super) fn taken(error: ApiError, alias: Option<&str>) -> ApiError {
    match (alias, error.reason()) {
        (Some(alias), Some(Reason::AlreadyExists)) => error.naming(alias),
        _ => error,
    }
}
