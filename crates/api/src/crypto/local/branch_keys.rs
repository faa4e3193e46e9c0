//! `GetBranchKeys`: the branch keys of either format for many tenants, in one call.

use super::disclosed_uses::DisclosedUses;
use super::invalid_message;
use crate::crypto::batches::{ITEMS_PER_TURN, refusal, served};
use crate::crypto::fields::BoundData;
use crate::crypto::service::CryptoService;
use conclave_core::audit::journal::Operation;
use conclave_core::ids::KeyId;
use conclave_crypto::algorithm::branch_key::BranchKey;
use conclave_formats::ciphertext::Envelope;
use conclave_formats::ciphertext::local::{BRANCH_KEY_LEN, WRAPPED_KEY_LEN};
use conclave_proto::v1::branch_key_result::Result as ItemResult;
use conclave_proto::v1::{self, BranchKeyPurpose};
use conclave_service::audit::journal_writer::{AuditDraft, Unaudited};
use conclave_service::error::ApiError;
use conclave_service::keyring::KeyUseAuthorization;
use conclave_service::keyring::cache_permit::{BranchKeyKind, CachePermit, CacheRequest};
use conclave_service::keyring::local_encryption::BranchKeyDecision;
use conclave_service::request::batch_items::BatchItems;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::validate::{self, KeySelector};
use futures::future::{Either, join_all, ready};
use std::mem::take;
use tonic::{Request, Response, Status};

/// No item begins once the results have this many bytes. The largest result, of a key with 10,000 versions, then still fits
/// into a message.
const RESULT_BYTES: usize = 400 * 1024;

/// A validated item.
struct Item<'a> {
    key_name: &'a str,
    selector: KeySelector,
    bound: BoundData<'a>,
    /// `None` if the client wants to encrypt.
    to_read: Option<BranchKeyKind>,
    wrapped_key: Option<Envelope>,
}

/// The result of an item that was not refused.
enum Issued {
    Keys(Unaudited<ItemResult>),
    /// No key was used, so the item leaves no audit record.
    Nothing(ItemResult),
}

impl CryptoService {
    pub(in crate::crypto) async fn get_branch_keys(
        &self,
        request: Request<v1::GetBranchKeysRequest>,
    ) -> Result<Response<v1::GetBranchKeysAnswer>, Status> {
        let (items, request) = self.split_batch("GetBranchKeys", request, |all| all.items)?;
        let batch = self.begin_batch(&request, items.len()).await;

        // The items run in order, so that none is charged or audited whose result does not fit into the response.
        let mut disclosed = DisclosedUses::default();
        let mut pending = Vec::new();
        let mut bytes = 0;
        for item in &items {
            let mut draft = new_draft(item);
            let call =
                |()| batch.as_ref().map_or_else(|| self.ctx.call(&request), BatchItems::item);
            let issued = match draft.requested(&request).and_then(call) {
                Ok(call) => {
                    let issued = self.issue_item(&call, item, &mut draft, &mut disclosed).await;
                    issued.map_err(|error| draft.failed(&self.ctx, &call, error))
                }
                Err(error) => Err(error),
            };

            let mut counted = |result: ItemResult| {
                bytes += result.encoded_len();
                result
            };
            let audited = |outcome| self.journal.outcome(draft.ends(&*self.ctx.clock, outcome));
            pending.push(match issued {
                Ok(Issued::Nothing(result)) => Either::Left(ready(Ok(counted(result)))),
                Ok(Issued::Keys(result)) => Either::Right(audited(Ok(result.map(counted)))),
                Err(error) => {
                    counted(ItemResult::Refused(refusal(&error)));
                    match batch.as_ref().is_some_and(|batch| batch.repeats_limit(&error)) {
                        true => Either::Left(ready(Err(error))),
                        false => Either::Right(audited(Err(error))),
                    }
                }
            });

            if bytes >= RESULT_BYTES {
                break;
            }
            if let Some(batch) = batch.as_ref().filter(|_| pending.len() % ITEMS_PER_TURN == 0) {
                batch.turn().await;
            }
        }

        disclosed.write(&self.journal, self.ctx.clock.wall_ms()).await?;
        let results = served(join_all(pending).await)?.into_iter().map(|result| {
            let result = result.unwrap_or_else(|error| ItemResult::Refused(refusal(&error)));
            v1::BranchKeyResult { result: Some(result) }
        });
        Ok(Response::new(v1::GetBranchKeysAnswer { results: results.collect() }))
    }

    async fn issue_item(
        &self,
        call: &CallContext,
        request: &v1::BranchKeyRequest,
        draft: &mut AuditDraft,
        disclosed: &mut DisclosedUses,
    ) -> Result<Issued, ApiError> {
        let item = Item::parse(request)?;
        let associated_data = item.bound.associated_data;
        let decision = self
            .key_use
            .decide_branch_keys(call, item.to_read, &item.selector, associated_data, draft)
            .await?;

        match decision {
            BranchKeyDecision::UseMessageKeys(key, cause) => {
                let cause = cause.message().to_owned();
                let result = v1::UseMessageKeys { key_id: key.to_string(), cause };
                Ok(Issued::Nothing(ItemResult::UseMessageKeys(result)))
            }
            BranchKeyDecision::Cache(BranchKeyKind::Derived, permit) => {
                let keys = self.issue_derived(call, &item, &permit).await?;
                draft.recorded.details.is_derived = true;
                disclosed.add(&permit, &draft.recorded);
                Ok(Issued::Keys(keys.map(ItemResult::Derived)))
            }
            BranchKeyDecision::Cache(_, permit) => {
                let key = match &item.wrapped_key {
                    Some(wrapped) => self.issue_unwrapped(call, &item, &permit, wrapped)?,
                    None => self.issue_new(call, &item, &permit).await?,
                };
                Ok(Issued::Keys(key.map(ItemResult::Wrapped)))
            }
        }
    }

    async fn issue_derived(
        &self,
        call: &CallContext,
        item: &Item<'_>,
        permit: &CachePermit,
    ) -> Result<Unaudited<v1::DerivedBranchKeys>, ApiError> {
        let CachePermit { key, decision, point, .. } = permit;
        let secrets =
            self.with_derived_keys(&permit.versions, item.bound, BranchKey::export).await?;

        let numbers: Vec<u32> = permit.versions.iter().map(KeyUseAuthorization::version).collect();
        let current = key.index_version(&numbers, point.now);
        let index_after_ms = |version| match Some(version) == current {
            true => 0,
            false => key.known_to_all_in_ms(version, point.now),
        };

        Ok(secrets.map(|secrets| {
            let versions =
                numbers.iter().zip(secrets).map(|(&version, secret)| v1::DerivedBranchKey {
                    version,
                    plaintext: secret.expose().to_vec(),
                    index_after_ms: index_after_ms(version),
                });

            v1::DerivedBranchKeys {
                key_id: key.id.to_string(),
                versions: versions.collect(),
                primary_version: key.primary_version,
                message_format: key.message_format().number(),
                max_cache_age_s: decision.cache_age_s,
                cached_use: Some(self.cached_use(call, item, permit)),
                reencrypt_after_ms: key.written_by_all_in_ms(key.primary_version, point.now),
            }
        }))
    }

    async fn issue_new(
        &self,
        call: &CallContext,
        item: &Item<'_>,
        permit: &CachePermit,
    ) -> Result<Unaudited<v1::WrappedBranchKey>, ApiError> {
        let CachePermit { key, decision, point, .. } = permit;
        let branch_key = self.random_branch_key(decision, item.bound)?;

        // The client knows the key anyway, so the right to decrypt with it discloses nothing and needs no audit record.
        let request = CacheRequest {
            kind: BranchKeyKind::Wrapped { key: key.id, version: decision.version() },
            selector: &item.selector,
            associated_data: Some(item.bound.associated_data),
        };
        let mut unwritten = AuditDraft::new(Operation::Decrypt, 0);
        let reading =
            self.key_use.permit_caching_at(call, request, point.clone(), &mut unwritten).await;

        Ok(branch_key.map(|mut branch_key| v1::WrappedBranchKey {
            plaintext: take(&mut *branch_key.plaintext),
            wrapped_key: branch_key.wrapped,
            encrypt_use: Some(self.cached_use(call, item, permit)),
            decrypt_use: reading.ok().map(|reading| self.cached_use(call, item, &reading)),
            reencrypt_after_ms: key.written_by_all_in_ms(decision.version(), point.now),
            ..wrapped_by(decision)
        }))
    }

    fn issue_unwrapped(
        &self,
        call: &CallContext,
        item: &Item<'_>,
        permit: &CachePermit,
        wrapped: &Envelope,
    ) -> Result<Unaudited<v1::WrappedBranchKey>, ApiError> {
        let plaintext = self.unwrap_branch_key(&permit.decision, wrapped, item.bound)?;

        Ok(plaintext.map(|mut plaintext| v1::WrappedBranchKey {
            plaintext: take(&mut *plaintext),
            decrypt_use: Some(self.cached_use(call, item, permit)),
            ..wrapped_by(&permit.decision)
        }))
    }

    fn cached_use(
        &self,
        call: &CallContext,
        item: &Item<'_>,
        permit: &CachePermit,
    ) -> v1::CachedUse {
        self.ctx.issue_cached_use(call, permit, item.key_name, item.bound.associated_data)
    }
}

impl<'a> Item<'a> {
    fn parse(request: &'a v1::BranchKeyRequest) -> Result<Self, ApiError> {
        let bound = BoundData::new(&request.associated_data, &request.context)?;
        let selector = validate::key(&request.key)?;
        let item =
            Self { key_name: &request.key, selector, bound, to_read: None, wrapped_key: None };

        match (request.purpose(), request.wrapped_key.len()) {
            (BranchKeyPurpose::Encrypt, 0) => Ok(item),
            (BranchKeyPurpose::Derive, 0) => {
                Ok(Self { to_read: Some(BranchKeyKind::Derived), ..item })
            }
            (BranchKeyPurpose::Unwrap, WRAPPED_KEY_LEN) => {
                let wrapped = Envelope::decode(&request.wrapped_key).map_err(invalid_message)?;
                let kind =
                    BranchKeyKind::Wrapped { key: KeyId(wrapped.key_id), version: wrapped.version };
                Ok(Self { to_read: Some(kind), wrapped_key: Some(wrapped), ..item })
            }
            (BranchKeyPurpose::Unspecified, _) => {
                let allowed = "expected BRANCH_KEY_PURPOSE_ENCRYPT, BRANCH_KEY_PURPOSE_UNWRAP or BRANCH_KEY_PURPOSE_DERIVE";
                Err(ApiError::field("purpose", allowed))
            }
            (_, length) => {
                let allowed = format!(
                    "expected {WRAPPED_KEY_LEN} bytes for BRANCH_KEY_PURPOSE_UNWRAP and none otherwise, got {length}"
                );
                Err(ApiError::field("wrapped_key", allowed))
            }
        }
    }
}

fn new_draft(item: &v1::BranchKeyRequest) -> AuditDraft {
    let operation = match item.purpose() {
        BranchKeyPurpose::Encrypt => Operation::GenerateDataKey,
        _ => Operation::Decrypt,
    };

    let mut draft = AuditDraft::new(operation, BRANCH_KEY_LEN);
    draft.name_call("native:GetBranchKeys");
    draft.is_essential = true;
    draft
}

/// Returns the fields of a result that name the wrapping version.
fn wrapped_by(decision: &KeyUseAuthorization) -> v1::WrappedBranchKey {
    v1::WrappedBranchKey {
        key_id: decision.key().to_string(),
        version: decision.version(),
        max_cache_age_s: decision.cache_age_s,
        ..Default::default()
    }
}
