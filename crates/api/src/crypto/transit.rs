//! `UseTransitKey`: the operations in the formats of Vault's transit engine.

use super::batches::{charge_items, in_turns, refusal, served};
use super::fields::{version_of, within};
use super::service::CryptoService;
use super::signatures::{SignPurpose, input};
use conclave_core::keys::model::KeyRecord;
use conclave_core::keys::operation::Operation;
use conclave_core::keys::use_purpose::{KeyUsePurpose, sha256};
use conclave_crypto::KeyMaterial;
use conclave_crypto::algorithm::LoadedKey;
use conclave_crypto::algorithm::aead::AeadKey;
use conclave_crypto::algorithm::signing::SignatureRequest;
use conclave_crypto::transit::cipher::{self, CipherOptions};
use conclave_crypto::transit::hash::{TransitHash, mac_key};
use conclave_crypto::transit::signature::{SignatureOptions, derive_ed25519};
use conclave_formats::limits::{
    MAX_ASSOCIATED_DATA, MAX_MESSAGE, MAX_PUBLIC_VALUE, MAX_SIGNED_MESSAGE,
};
use conclave_formats::{Algorithm, KeyKind};
use conclave_proto::v1::{self, TransitItem, TransitOperation, TransitOutput};
use conclave_service::audit::journal_writer::{AuditDraft, Unaudited};
use conclave_service::error::ApiError;
use conclave_service::keyring::purpose::LazyKeyUsePurpose;
use conclave_service::keyring::{KeyUseAuthorization, not_authentic, wrong_kind};
use conclave_service::limits::{DATA_KEY_BYTES, DATA_KEY_DEFAULT};
use conclave_service::request::call_context::CallContext;
use conclave_service::request::validate;
use data_encoding::HEXLOWER;
use std::mem::take;
use tonic::{Request, Response, Status};
use zeroize::Zeroizing;

type Outcome<T = TransitOutput> = Result<Unaudited<T>, ApiError>;

/// One item, with the options of its request.
struct ItemUse {
    kind: TransitOperation,
    options: SignatureOptions,
    item: TransitItem,
}

impl CryptoService {
    pub(super) async fn use_transit_key(
        &self,
        mut request: Request<v1::TransitRequest>,
    ) -> Result<Response<v1::TransitAnswer>, Status> {
        use v1::transit_result::Result::{Done, Refused};
        let mut shared = take(request.get_mut());
        let (items, request) =
            self.split_batch("UseTransitKey", request, |_| take(&mut shared.items))?;
        // The items of these two are the versions of one key, and no inputs of the client.
        if !matches!(shared.operation(), TransitOperation::PublicKey | TransitOperation::Export) {
            charge_items(&request, items.len());
        }
        let batch = self.begin_batch(&request, items.len()).await;
        let (request, shared) = (&request, &shared);
        let run = |item: TransitItem| {
            let draft = AuditDraft::new(operation(shared.operation()), item.data.len());
            self.one_of(request, batch.as_ref(), draft, async move |call, draft| {
                self.transit_item(call, shared, item, draft).await
            })
        };
        let results = in_turns(batch.as_ref(), operation(shared.operation()), items, run).await;
        let results = served(results)?.into_iter().map(|item| v1::TransitResult {
            result: Some(item.map_or_else(|error| Refused(refusal(&error)), Done)),
        });
        Ok(Response::new(v1::TransitAnswer { results: results.collect() }))
    }

    async fn transit_item(
        &self,
        call: &CallContext,
        request: &v1::TransitRequest,
        item: TransitItem,
        draft: &mut AuditDraft,
    ) -> Outcome {
        let (key, wanted) = (validate::key(&request.key)?, ItemUse::parse(request, item)?);
        let decision = self
            .key_use
            .permit_use(call, &wanted, &version_of(&key, wanted.item.version), draft)
            .await?;
        let done = TransitOutput { version: decision.version(), ..TransitOutput::default() };
        match wanted.kind {
            TransitOperation::Encrypt => Ok(self
                .transit_encrypt(&decision, &wanted.item, &wanted.item.data)?
                .map(|data| TransitOutput { data, ..done })),
            TransitOperation::DataKey => {
                draft.bytes(wanted.item.bytes);
                let mut plaintext = vec![0; wanted.item.bytes as usize];
                self.entropy.fill(&mut plaintext);
                Ok(self
                    .transit_encrypt(&decision, &wanted.item, &plaintext)?
                    .map(|data| TransitOutput { data, plaintext, ..done }))
            }
            TransitOperation::Decrypt => {
                let decrypted = self.transit_decrypt(&decision, &wanted.item).await?;
                let decrypted =
                    decrypted.inspect(|plaintext| self.ctx.decrypted_probes.note(plaintext));
                Ok(decrypted.map(|mut plaintext| TransitOutput {
                    plaintext: take(&mut *plaintext),
                    ..done
                }))
            }
            TransitOperation::Rewrap => {
                let newest = decision.for_newest().ok_or_else(|| {
                    ApiError::alarm("no permit was issued for the primary version")
                })?;
                let decrypted = self.transit_decrypt(&decision, &wanted.item).await?;
                let encrypted = decrypted
                    .map(Ok)
                    .then(|plaintext| self.transit_encrypt(&newest, &wanted.item, &plaintext))?;
                Ok(encrypted.map(|data| TransitOutput { data, version: newest.version(), ..done }))
            }
            // Boxed, so that the future of an encryption stays small.
            _ => Box::pin(self.transit_other(&decision, wanted, done)).await,
        }
    }

    fn transit_encrypt(
        &self,
        decision: &KeyUseAuthorization,
        item: &TransitItem,
        plaintext: &[u8],
    ) -> Outcome<Vec<u8>> {
        if decision.transit.is_some_and(|features| features.convergent)
            && !item.associated_data.is_empty()
        {
            let problem = "a convergent key's nonce does not depend on it, so two values would let anybody forge ciphertexts";
            return Err(ApiError::field("associated_data", problem)
                .with_next("put the value into the context instead"));
        }

        let encrypt = |key: &LoadedKey| {
            cipher_options(decision, item).encrypt(key, &*self.entropy, plaintext)
        };
        let too_long = || {
            ApiError::field("plaintext", "is too long for the RSA key")
                .with_next("encrypt the data with a data key")
        };
        self.key_use.with_key(decision, |key| encrypt(key).ok_or_else(too_long))?.transpose()
    }

    async fn transit_decrypt(
        &self,
        decision: &KeyUseAuthorization,
        item: &TransitItem,
    ) -> Outcome<Zeroizing<Vec<u8>>> {
        if decision.algorithm().is_cipher() {
            let decrypt = |key: &AeadKey| cipher_options(decision, item).decrypt(key, &item.data);
            return self
                .key_use
                .with_key(decision, decrypt)?
                .transpose()
                .map_err(|_| not_authentic());
        }
        let ciphertext = item.data.clone();
        let decrypt = move |material: &KeyMaterial| {
            cipher::decrypt_rsa(material, &ciphertext).map_err(|_| not_authentic())
        };
        self.key_use.with_material(decision, 0, decrypt).await
    }

    async fn transit_other(
        &self,
        decision: &KeyUseAuthorization,
        wanted: ItemUse,
        done: TransitOutput,
    ) -> Outcome {
        let (algorithm, bytes) = (decision.algorithm(), wanted.item.data.len());
        let is_derived =
            decision.transit.is_some_and(|it| it.derived) && !wanted.item.context.is_empty();
        if wanted.needs_key_pair() && !is_derived {
            let work = move |key: &LoadedKey| wanted.with_key_pair(algorithm, key, done);
            return self.key_use.with_any_key(decision, bytes, work).await;
        }
        let work = move |material: &KeyMaterial| {
            let (hash, TransitItem { data, signature, context, .. }) =
                (wanted.options.hash, &wanted.item);
            let public_key = |key: &LoadedKey| key.public_key().unwrap_or_default().to_vec();
            Ok(match wanted.kind {
                TransitOperation::Hmac => TransitOutput { data: hash.hmac(material, data), ..done },
                TransitOperation::VerifyHmac => {
                    TransitOutput { valid: hash.verify_hmac(material, data, signature), ..done }
                }
                TransitOperation::Export => TransitOutput {
                    plaintext: match material.is_public_only() {
                        true => Vec::new(),
                        false => material.duplicate().export().expose().to_vec(),
                    },
                    mac_key: mac_key(material).expose().to_vec(),
                    public_key: LoadedKey::new(material)
                        .as_ref()
                        .map(public_key)
                        .unwrap_or_default(),
                    ..done
                },
                _ => {
                    let key = derive_ed25519(material, context).ok_or_else(wrong_kind)?;
                    wanted.with_key_pair(
                        algorithm,
                        &key,
                        TransitOutput { public_key: public_key(&key), ..done },
                    )?
                }
            })
        };
        self.key_use.with_material(decision, bytes, work).await
    }
}

fn cipher_options<'a>(decision: &KeyUseAuthorization, item: &'a TransitItem) -> CipherOptions<'a> {
    CipherOptions {
        features: decision.transit.unwrap_or_default(),
        context: &item.context,
        associated_data: &item.associated_data,
    }
}

/// Returns the operation that is authorized and audited.
fn operation(kind: TransitOperation) -> Operation {
    match kind {
        TransitOperation::Encrypt | TransitOperation::Unspecified => Operation::Encrypt,
        TransitOperation::Decrypt => Operation::Decrypt,
        TransitOperation::Rewrap => Operation::Rewrap,
        TransitOperation::DataKey => Operation::GenerateDataKey,
        TransitOperation::Sign => Operation::Sign,
        TransitOperation::Verify | TransitOperation::VerifyHmac => Operation::Verify,
        TransitOperation::Hmac => Operation::Mac,
        TransitOperation::PublicKey => Operation::GetPublicKey,
        TransitOperation::Export => Operation::ExportKey,
    }
}

impl ItemUse {
    fn parse(request: &v1::TransitRequest, mut item: TransitItem) -> Result<Self, ApiError> {
        let kind = request.operation();
        let hash =
            TransitHash::named(&request.hash).map_err(|error| ApiError::field("hash", error))?;
        let mut max_data = MAX_SIGNED_MESSAGE;
        match kind {
            TransitOperation::Unspecified => {
                return Err(ApiError::field("operation", "is required"));
            }
            TransitOperation::DataKey => {
                item.bytes =
                    validate::number("bytes", item.bytes, DATA_KEY_DEFAULT, &DATA_KEY_BYTES)?
            }
            // Existing data may come from Vault, which has no limit of its own.
            TransitOperation::Decrypt
            | TransitOperation::Rewrap
            | TransitOperation::Verify
            | TransitOperation::VerifyHmac => max_data = MAX_MESSAGE,
            _ => {}
        }
        within("data", item.data.len(), max_data)?;
        within("context", item.context.len(), MAX_ASSOCIATED_DATA)?;
        within("associated_data", item.associated_data.len(), MAX_ASSOCIATED_DATA)?;
        within("signature", item.signature.len(), MAX_PUBLIC_VALUE)?;
        within("signature_algorithm", request.signature_algorithm.len(), MAX_OPTION)?;
        within("salt_length", request.salt_length.len(), MAX_OPTION)?;
        let options = SignatureOptions {
            hash,
            prehashed: request.prehashed,
            signature_algorithm: request.signature_algorithm.clone(),
            salt_length: request.salt_length.clone(),
            jws: request.jws,
        };
        Ok(Self { kind, options, item })
    }

    fn needs_key_pair(&self) -> bool {
        matches!(
            self.kind,
            TransitOperation::Sign | TransitOperation::Verify | TransitOperation::PublicKey
        )
    }

    fn signature_request(&self, algorithm: Algorithm) -> Result<SignatureRequest, ApiError> {
        self.options
            .request(algorithm, &self.item.data)
            .map_err(|(field, problem)| ApiError::field(field, problem))
    }

    fn with_key_pair(
        &self,
        algorithm: Algorithm,
        key: &LoadedKey,
        done: TransitOutput,
    ) -> Result<TransitOutput, ApiError> {
        if self.kind == TransitOperation::PublicKey {
            return Ok(TransitOutput {
                public_key: key.public_key().ok_or_else(wrong_kind)?.to_vec(),
                ..done
            });
        }
        let LoadedKey::Signing(key) = key else { return Err(wrong_kind()) };
        let request = self.signature_request(algorithm)?;
        let input = input(&request, algorithm)?;
        if self.kind == TransitOperation::Verify {
            let signature = self.options.decode(algorithm, &self.item.signature);
            let signature = signature.ok_or_else(|| {
                ApiError::field("signature", "is no ECDSA signature in this marshaling")
            })?;
            return Ok(TransitOutput { valid: key.verify(&input, &signature), ..done });
        }
        let signature = key.sign(&input).and_then(|it| self.options.encode(algorithm, it));
        Ok(TransitOutput {
            data: signature.ok_or_else(|| ApiError::alarm("signing failed"))?,
            ..done
        })
    }
}

/// The longest value of an option, which is copied for each item.
const MAX_OPTION: usize = 32;

impl LazyKeyUsePurpose for ItemUse {
    fn operation(&self) -> Operation {
        operation(self.kind)
    }

    /// A public key alone is exported with its key for HMACs, and with an empty `plaintext`.
    fn needs_private_key(&self) -> bool {
        self.kind != TransitOperation::Export && self.operation().needs_private_key()
    }

    fn associated_data(&self) -> Option<&[u8]> {
        use TransitOperation::{DataKey, Decrypt, Encrypt, Rewrap};
        let is_authenticated = matches!(self.kind, Encrypt | Decrypt | Rewrap | DataKey);
        is_authenticated.then_some(&self.item.associated_data)
    }

    fn check(&self, key: &KeyRecord) -> Result<(), ApiError> {
        use TransitOperation::{Export, Hmac, PublicKey, Sign, Verify, VerifyHmac};
        let (features, kind) = (key.transit().features, key.algorithm.spec().kind);
        match self.kind {
            Hmac | VerifyHmac if features.is_none() && kind != KeyKind::Mac => Err(wrong_kind()),
            Hmac | VerifyHmac | Export | PublicKey => Ok(()),
            Sign | Verify if kind != KeyKind::Signing => Err(wrong_kind()),
            _ if features.is_some_and(|it| it.derived) && self.item.context.is_empty() => {
                Err(ApiError::field("context", "is required, because the key is derived"))
            }
            Sign if key.algorithm.rsa_bits().is_some() => {
                self.signature_request(key.algorithm).map(drop)
            }
            Sign | Verify => Ok(()),
            _ if kind != KeyKind::Aead && !self.item.associated_data.is_empty() => {
                Err(ApiError::field("associated_data", "an RSA key cannot authenticate it"))
            }
            _ => Ok(()),
        }
    }

    fn full_purpose(&self, algorithm: Algorithm, version: u32) -> Result<KeyUsePurpose, ApiError> {
        let TransitItem { data, signature, context, bytes, .. } = &self.item;
        let context = (!context.is_empty()).then(|| sha256(context));
        Ok(match self.kind {
            TransitOperation::Encrypt | TransitOperation::Unspecified => {
                KeyUsePurpose::Encrypt { bytes: data.len() as u64, context }
            }
            TransitOperation::DataKey => KeyUsePurpose::DataKey { bytes: (*bytes).into(), context },
            TransitOperation::Decrypt => KeyUsePurpose::decrypt(data),
            TransitOperation::Rewrap => KeyUsePurpose::rewrap(data),
            TransitOperation::Sign => {
                let mut purpose = SignPurpose(&self.signature_request(algorithm)?)
                    .full_purpose(algorithm, version)?;
                if let (KeyUsePurpose::Sign { scheme, .. }, Some(context)) = (&mut purpose, context)
                {
                    *scheme =
                        format!("{scheme}, context with SHA-256 {}", HEXLOWER.encode(&context));
                }
                purpose
            }
            TransitOperation::Verify | TransitOperation::VerifyHmac => KeyUsePurpose::Verify {
                signature: sha256(signature),
                version,
                message: sha256(data),
            },
            TransitOperation::Hmac => KeyUsePurpose::Mac { version, message: sha256(data) },
            TransitOperation::PublicKey => KeyUsePurpose::PublicKey { version },
            TransitOperation::Export => KeyUsePurpose::Export { version },
        })
    }
}
