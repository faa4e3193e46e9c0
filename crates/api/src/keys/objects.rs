//! RPCs that create, change and find objects.

use super::KeysService;
use super::new_material::{GivenMaterial, MaterialSource};
use super::state_and_metadata::KeyChangeRequest;
use conclave_core::access::roles::Action;
use conclave_core::approvals::dual_control::objects::hides_first;
use conclave_core::feature_levels;
use conclave_core::ids::{KeyId, RingId};
use conclave_core::keys::model::ImportExportFlags;
use conclave_core::keys::object::attributes::{self, Attribute, AttributeValue};
use conclave_core::keys::object::{CipherUses, NewObject, Revocation};
use conclave_core::keys::timers;
use conclave_core::limits::{ATTRIBUTE_BYTES, REVOCATION_MESSAGE_BYTES};
use conclave_core::machine::command::{Command, CreateKey, KeyOptions, ObjectChange, UpdateObject};
use conclave_core::ports::platform::key_uuid;
use conclave_core::state::State;
use conclave_crypto::algorithm::plain_aes;
use conclave_crypto::{KeyMaterial, SecretBytes};
use conclave_formats::Algorithm;
use conclave_proto::v1::create_object_request::Source;
use conclave_proto::v1::object_attribute::Value;
use conclave_proto::v1::update_object_request::Change;
use conclave_proto::{rpc, v1};
use conclave_service::error::ApiError;
use conclave_service::keys::render_object;
use conclave_service::limits::{LIST_PAGE_BYTES, LIST_SCANNED};
use conclave_service::request::call_context::{CallContext, IdempotencyKey};
use conclave_service::request::mutation::{Mutation, PrepareContext};
use conclave_service::request::read_point::AccessTarget;
use conclave_service::request::selector::{self, RingSelector};
use conclave_service::request::validate::{self, KeySelector};
use std::collections::BTreeMap;
use zeroize::Zeroizing;

impl KeysService {
    pub(super) async fn create_object(
        &self,
        call: &CallContext,
        mut request: v1::CreateObjectRequest,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let object = new_object(&request);
        // As in an import, the material stays out of the request digest.
        let given = match &mut request.source {
            Some(Source::Material(bytes)) => {
                Some(GivenMaterial::literal(&Zeroizing::new(std::mem::take(bytes))))
            }
            _ => None,
        };
        let (asked, object) = (call.asked::<rpc::CreateObject>(&request)?, object?);
        let source =
            request.source.as_ref().ok_or_else(|| ApiError::field("source", "is required"))?;
        let selector = selector::ring_of_new_key(&request.ring)?;
        let (action, on) = (Action::CreateKey, AccessTarget::Ring(&selector));
        if given.is_some() {
            self.admit_plain(call, action, on).await?;
        }
        let key = KeyId(key_uuid(&*self.ctx.clock, &*self.entropy));
        let prepare = |basis: &PrepareContext<'_>, material: &mut MaterialSource<'_>| {
            let (instance, ring) = basis.ring(&selector)?;
            let material = self.object_material(basis, ring, source, material)?;
            Ok(Command::CreateKey(CreateKey {
                key,
                instance,
                ring,
                alias: None,
                algorithm: Algorithm::Secret,
                description: String::new(),
                labels: BTreeMap::new(),
                expires_at_ms: None,
                rotate_every_ms: None,
                material: self.key_use.wrap(basis.point, key, 1, &material)?,
                origin: Some(ImportExportFlags {
                    imported: given.is_some(),
                    exportable: !request.not_exportable,
                }),
                options: Some(Box::new(KeyOptions {
                    object: Some(object.clone()),
                    in_home_ring: (selector == RingSelector::Home).then_some(true),
                    ..KeyOptions::default()
                })),
            }))
        };
        let done = self
            .with_material(Mutation { call, asked, action, on }, given.as_ref(), None, &prepare)
            .await;
        let done = done.map_err(|error| self.explain_home_ring(call, &selector, error))?;
        self.key_answer(call, done, Some(key)).await
    }

    fn object_material(
        &self,
        basis: &PrepareContext<'_>,
        ring: RingId,
        source: &Source,
        material: &mut MaterialSource<'_>,
    ) -> Result<KeyMaterial, ApiError> {
        let bytes = match source {
            Source::Material(_) => return material(Algorithm::Secret),
            Source::RandomBytes(len @ 16..=128) => {
                SecretBytes::generate(&*self.entropy, *len as usize)
            }
            Source::RandomBytes(_) => {
                return Err(ApiError::field("random_bytes", "must be from 16 to 128"));
            }
            Source::RsaBits(bits) => {
                let algorithm =
                    Algorithm::ALL.into_iter().find(|it| it.rsa_bits() == Some(*bits as usize));
                material(
                    algorithm
                        .ok_or_else(|| ApiError::field("rsa_bits", "must be 2048, 3072 or 4096"))?,
                )?
                .export()
            }
            Source::PublicKeyOf(private) => {
                let selector = validate::key(private)?;
                let private = basis.key(&selector)?;
                if private.ring != ring {
                    return Err(AccessTarget::Key(&selector).missing(basis.call));
                }
                SecretBytes::copy_from(&self.key_use.public_key_of_object(
                    basis.point,
                    &basis.state,
                    &private,
                )?)
            }
        };
        KeyMaterial::from_secret(Algorithm::Secret, bytes)
            .map_err(|error| ApiError::field("source", error))
    }

    pub(super) async fn update_object(
        &self,
        call: &CallContext,
        request: v1::UpdateObjectRequest,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let asked = call.asked::<rpc::UpdateObject>(&request)?;
        let (key, change) = (validate::key(&request.key)?, change(request.change)?);
        let request = KeyChangeRequest { asked, key: &key, action: change.action() };
        self.change_key(call, request, &|_, key| {
            Ok(Command::UpdateObject(UpdateObject { key, change: change.clone() }))
        })
        .await
    }

    /// Whether a deletion is a KMIP client's Destroy that hides its object without waiting. The state machine checks this again.
    pub(super) fn hides_before_deletion(&self, call: &CallContext, key: &KeySelector) -> bool {
        let point = self.ctx.local();
        if !point.view.approval_policy().is_some_and(|policy| policy.is_dual_control()) {
            return false;
        }

        let snapshot = self.ctx.replica().state();
        let state = State(&*snapshot);
        point.key(call, &state, key).filter(|key| key.object.is_some()).is_some_and(|object| {
            point.authenticate(call).is_ok_and(|who| hides_first(&state, &who, &object))
        })
    }

    pub(super) async fn hide_object(
        &self,
        call: &CallContext,
        asked: IdempotencyKey,
        key: &KeySelector,
    ) -> Result<v1::KeyAnswer, ApiError> {
        let request = KeyChangeRequest { asked, key, action: ObjectChange::Hide.action() };
        self.change_key(call, request, &|_, key| {
            Ok(Command::UpdateObject(UpdateObject { key, change: ObjectChange::Hide }))
        })
        .await
    }

    pub(super) async fn locate_objects(
        &self,
        call: &CallContext,
        request: v1::LocateObjectsRequest,
    ) -> Result<v1::LocateObjectsAnswer, ApiError> {
        let (limit, from) =
            (validate::limit(request.limit)?, validate::cursor(&request.cursor)?.map(KeyId));
        let (wanted, ring) =
            (parse_attributes(&request.attributes)?, selector::ring_of_new_key(&request.ring)?);
        let point = self.ctx.fresh(call).await?;
        let snapshot = self.ctx.replica().state();
        let (state, on) = (State(&*snapshot), AccessTarget::Ring(&ring));
        point.authorize_on(call, Action::ListKeys, &state, on)?;
        point.check_level(feature_levels::OBJECTS)?;
        let (_, ring) = point.ring(call, &state, &ring).ok_or_else(|| on.missing(call))?;
        let (ids, mut next) = state.locate_objects(ring, &wanted, from, limit, LIST_SCANNED);
        let (mut objects, mut bytes) = (Vec::new(), 0);
        for key in ids.into_iter().filter_map(|id| timers::as_of(&state.key(id)?, point.now.at_ms))
        {
            if bytes >= LIST_PAGE_BYTES {
                next = Some(key.id);
                break;
            }
            bytes += key.metadata_bytes();
            objects.extend(render_object::object(&key, point.now.at_ms));
        }
        Ok(v1::LocateObjectsAnswer {
            objects,
            next_cursor: next.map(|id| id.to_string()).unwrap_or_default(),
        })
    }
}

fn new_object(request: &v1::CreateObjectRequest) -> Result<NewObject, ApiError> {
    let ciphers = CipherUses { encrypts: request.encrypts, decrypts: request.decrypts };
    let len = match &request.source {
        Some(Source::Material(bytes)) => bytes.len(),
        Some(Source::RandomBytes(len)) => *len as usize,
        _ => 0,
    };
    if ciphers != CipherUses::default() && !plain_aes::KEY_LENS.contains(&len) {
        return Err(ApiError::field("source", "an AES key must have 16, 24 or 32 bytes"));
    }
    if request.not_exportable && !ciphers.decrypts {
        return Err(ApiError::field(
            "not_exportable",
            "only an AES key that decrypts is of use without an export",
        ));
    }
    Ok(NewObject {
        attributes: parse_attributes(&request.attributes)?,
        ciphers,
        active_from_ms: validate::time("active_from", request.active_from)?,
    })
}

fn change(given: Option<Change>) -> Result<ObjectChange, ApiError> {
    let within = |field, text: String, limit| match text.len() {
        len if len > limit => Err(ApiError::too_large(field, len, limit)),
        _ => Ok(text),
    };
    Ok(match given {
        Some(Change::AddAttribute(it)) => {
            ObjectChange::AddAttribute(parse_attributes(&[it])?.remove(0))
        }
        Some(Change::ModifyAttribute(it)) => {
            ObjectChange::ModifyAttribute(parse_attributes(&[it])?.remove(0))
        }
        Some(Change::DeleteAttribute(it)) => {
            ObjectChange::DeleteAttribute(within("name", it.name, ATTRIBUTE_BYTES)?, it.index)
        }
        Some(Change::Activate(true)) => ObjectChange::Activate(None),
        Some(Change::ActivateAt(at)) => {
            ObjectChange::Activate(validate::time("activate_at", Some(at))?)
        }
        Some(Change::Revoke(it)) => ObjectChange::Revoke(
            Revocation {
                code: it.code,
                compromised_at_ms: validate::time("compromised_at", it.compromised_at)?,
            },
            within("message", it.message, REVOCATION_MESSAGE_BYTES)?,
        ),
        Some(Change::Reinstate(true)) => ObjectChange::Reinstate,
        Some(Change::Activate(false) | Change::Reinstate(false)) | None => {
            return Err(ApiError::field("change", "is required"));
        }
    })
}

fn parse_attributes(given: &[v1::ObjectAttribute]) -> Result<Vec<Attribute>, ApiError> {
    let parse = |it: &v1::ObjectAttribute| {
        let value = match it.value.clone().filter(|_| !it.name.is_empty())? {
            Value::Text(it) => AttributeValue::Text(it),
            Value::Integer(it) => AttributeValue::Integer(it),
            Value::Boolean(it) => AttributeValue::Boolean(it),
            Value::TimeS(it) => AttributeValue::Time(it),
            Value::Data(it) => AttributeValue::Bytes(it),
        };
        Some(Attribute {
            name: it.name.clone(),
            index: it.index,
            value,
            format: it.format,
            is_fixed: it.fixed,
        })
    };
    let all: Vec<_> = given
        .iter()
        .map(parse)
        .collect::<Option<_>>()
        .ok_or_else(|| ApiError::field("attributes", "each needs a name and a value"))?;
    attributes::check_limits(&all)?;
    Ok(all)
}
