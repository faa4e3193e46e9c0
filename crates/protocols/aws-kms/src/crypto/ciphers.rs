//! Encryption, decryption, data keys and random bytes.

use super::{base64, secret_base64};
use crate::failure::{AwsResult, Failure, INVALID_STATE};
use crate::input::missing;
use crate::key_spec::{ENCRYPT, KeySpec, SYMMETRIC};
use crate::keys;
use crate::limits::{MAX_CIPHERTEXT, MAX_PLAINTEXT};
use crate::request::AwsRequest;
use conclave_core::access::front_end_calls::LookupPurpose;
use conclave_core::access::roles::Action;
use conclave_crypto::algorithm::rsa_oaep::{OaepHash, encrypt_with_hash};
use conclave_formats::ciphertext::Envelope;
use conclave_formats::limits::{MAX_DATA_KEY, MIN_DATA_KEY};
use conclave_formats::signature::Hash;
use conclave_proto::{rpc, v1};
use serde_json::json;
use zeroize::Zeroizing;

const SCHEMES: [(&str, Scheme); 3] = [
    (SYMMETRIC, Scheme { name: SYMMETRIC, oaep: None }),
    ("RSAES_OAEP_SHA_1", Scheme { name: "RSAES_OAEP_SHA_1", oaep: Some(("sha1", OaepHash::Sha1)) }),
    (
        "RSAES_OAEP_SHA_256",
        Scheme { name: "RSAES_OAEP_SHA_256", oaep: Some(("sha256", OaepHash::Sha2(Hash::Sha256))) },
    ),
];

/// An encryption algorithm, with the hash of an asymmetric one.
#[derive(Clone, Copy)]
struct Scheme {
    name: &'static str,
    oaep: Option<(&'static str, OaepHash)>,
}

/// The key, the algorithm and the associated data of one encryption or decryption.
struct Cipher {
    /// Empty if the ciphertext names the key.
    key: String,
    scheme: Scheme,
    associated_data: Vec<u8>,
}

impl Cipher {
    /// Reads the parameters with these names. Only a symmetric decryption can do without a key.
    fn read(
        request: &AwsRequest,
        [key, scheme, context]: [&str; 3],
        decrypts: bool,
    ) -> AwsResult<Self> {
        let input = request.input();
        let (scheme, associated_data) =
            (input.choice(scheme, &SCHEMES)?.unwrap_or(SCHEMES[0].1), input.context(context)?);
        if scheme.oaep.is_some() && !associated_data.is_empty() {
            return Err(Failure::invalid(format!(
                "{context} is not supported with an asymmetric algorithm"
            )));
        }
        let has_key = !decrypts || scheme.oaep.is_some() || input.text(key)?.is_some();
        Ok(Self {
            key: if has_key { request.key(key)? } else { String::new() },
            scheme,
            associated_data,
        })
    }

    /// Returns the ciphertext and the key's ID.
    async fn encrypt(
        self,
        request: &AwsRequest,
        plaintext: Vec<u8>,
    ) -> AwsResult<(Vec<u8>, String)> {
        if let Some((_, hash)) = self.scheme.oaep {
            return Box::pin(self.encrypt_with_public_key(
                request,
                hash,
                Zeroizing::new(plaintext),
            ))
            .await;
        }
        let Self { key, associated_data, .. } = self;
        let made = request
            .call::<rpc::Encrypt>(v1::EncryptRequest {
                key,
                plaintext,
                associated_data,
                ..Default::default()
            })
            .await?;
        Ok((made.ciphertext, made.key_id))
    }

    async fn encrypt_with_public_key(
        self,
        request: &AwsRequest,
        hash: OaepHash,
        plaintext: Zeroizing<Vec<u8>>,
    ) -> AwsResult<(Vec<u8>, String)> {
        let key = request.key_for(Action::Encrypt, &self.key).await?;
        KeySpec::for_use(&key, ENCRYPT, self.scheme.name)?;
        if key.state() == v1::KeyState::Deactivated {
            return Err(Failure::new(INVALID_STATE, "the key has expired, and only decrypts"));
        }
        let public = request
            .attaching(LookupPurpose::required([Action::Encrypt]))
            .call::<rpc::GetPublicKey>(v1::GetPublicKeyRequest { key: key.id, version: 0 })
            .await?;
        let too_long = || {
            Failure::invalid(
                "the plaintext is too long for this key and algorithm; encrypt a data key instead",
            )
        };
        Ok((encrypt_with_hash(&public.der, hash, &plaintext).ok_or_else(too_long)?, public.key_id))
    }

    /// Returns the plaintext and the key's ID.
    async fn decrypt(
        self,
        request: &AwsRequest,
        ciphertext: Vec<u8>,
    ) -> AwsResult<(Vec<u8>, String)> {
        let Self { key, scheme, associated_data } = self;
        if let Some((hash, _)) = scheme.oaep {
            let call = v1::DecryptAsymmetricRequest {
                key,
                ciphertext,
                hash: hash.to_owned(),
                ..Default::default()
            };
            let made = Box::pin(request.call::<rpc::DecryptAsymmetric>(call)).await?;
            return Ok((made.plaintext, made.key_id));
        }
        let made = request
            .call::<rpc::Decrypt>(v1::DecryptRequest {
                key,
                ciphertext,
                associated_data,
                ..Default::default()
            })
            .await?;
        Ok((made.plaintext, made.key_id))
    }
}

const PARAMETERS: [&str; 3] = ["KeyId", "EncryptionAlgorithm", "EncryptionContext"];

/// Formats the response of `Encrypt` or `Decrypt`, in which nothing needs escaping.
fn answer(request: &AwsRequest, field: &str, data: &str, key: &str, scheme: &str) -> String {
    format!(
        r#"{{"{field}":"{data}","KeyId":"{}","EncryptionAlgorithm":"{scheme}"}}"#,
        request.key_arn(key)
    )
}

pub(crate) async fn encrypt(request: &AwsRequest) -> AwsResult<String> {
    let (plaintext, cipher) = (
        request.input().blob("Plaintext", MAX_PLAINTEXT)?,
        Cipher::read(request, PARAMETERS, false)?,
    );
    let scheme = cipher.scheme.name;
    let (ciphertext, key) = cipher.encrypt(request, plaintext).await?;
    Ok(answer(request, "CiphertextBlob", &base64(&ciphertext), &key, scheme))
}

pub(crate) async fn decrypt(request: &AwsRequest) -> AwsResult<String> {
    let (ciphertext, cipher) = (
        request.input().blob("CiphertextBlob", MAX_CIPHERTEXT)?,
        Cipher::read(request, PARAMETERS, true)?,
    );
    let scheme = cipher.scheme.name;
    let (plaintext, key) = cipher.decrypt(request, ciphertext).await?;
    Ok(answer(request, "Plaintext", &Zeroizing::new(secret_base64(plaintext)), &key, scheme))
}

pub(crate) async fn re_encrypt(request: &AwsRequest) -> AwsResult {
    let ciphertext = request.input().blob("CiphertextBlob", MAX_CIPHERTEXT)?;
    let from = Cipher::read(
        request,
        ["SourceKeyId", "SourceEncryptionAlgorithm", "SourceEncryptionContext"],
        true,
    )?;
    let to = Cipher::read(
        request,
        ["DestinationKeyId", "DestinationEncryptionAlgorithm", "DestinationEncryptionContext"],
        false,
    )?;
    let schemes = (from.scheme.name, to.scheme.name);
    // Look first, so that a wrong destination does not use up an approval of the decryption.
    let (destination, rewraps) = destination(request, &from, &to, &ciphertext).await?;
    KeySpec::for_use(&destination, ENCRYPT, to.scheme.name)?;
    keys::check_enabled(request, &destination)?;
    let (source, (ciphertext, key)) = if rewraps {
        let Cipher { key, associated_data, .. } = from;
        let call = v1::RewrapRequest { key, ciphertext, associated_data, ..Default::default() };
        let made = request.call::<rpc::Rewrap>(call).await?;
        (made.key_id.clone(), (made.ciphertext, made.key_id))
    } else {
        let (plaintext, source) = from.decrypt(request, ciphertext).await?;
        (source, to.encrypt(request, plaintext).await?)
    };
    Ok(json!({
        "CiphertextBlob": base64(&ciphertext),
        "SourceKeyId": request.key_arn(&source),
        "KeyId": request.key_arn(&key),
        "SourceEncryptionAlgorithm": schemes.0,
        "DestinationEncryptionAlgorithm": schemes.1,
    }))
}

/// Returns the destination key of `ReEncrypt`, and whether to rewrap instead of decrypting and encrypting.
///
/// Within one key and context, `Rewrap` is enough. A caller who can decrypt and encrypt does that even then, so that an
/// approval policy on either action guards all its calls alike.
async fn destination(
    request: &AwsRequest,
    from: &Cipher,
    to: &Cipher,
    ciphertext: &[u8],
) -> AwsResult<(v1::Key, bool)> {
    let look_up = async |purpose: LookupPurpose| request.look_up_key(purpose, &to.key).await;
    let is_symmetric = from.scheme.oaep.is_none() && to.scheme.oaep.is_none();
    if is_symmetric && from.associated_data == to.associated_data {
        let both = LookupPurpose::optional([Action::Decrypt, Action::Encrypt]);
        if let found @ Some(_) = look_up(both.with_associated_data(&to.associated_data)).await? {
            return Ok((request.existing(found)?, false));
        }
        let source = Envelope::decode(ciphertext).ok().map(|it| it.key_id.to_string());
        let found = look_up(LookupPurpose::optional([Action::Rewrap])).await?;
        if let found @ Some(_) = found.filter(|key| Some(&key.id) == source.as_ref()) {
            return Ok((request.existing(found)?, true));
        }
    }
    let encrypt = LookupPurpose::required([Action::Encrypt]);
    let found = look_up(encrypt.with_associated_data(&to.associated_data)).await?;
    Ok((request.existing(found)?, false))
}

pub(crate) async fn data_key(request: &AwsRequest, with_plaintext: bool) -> AwsResult {
    let input = request.input();
    let (key, associated_data) = (request.key("KeyId")?, input.context("EncryptionContext")?);
    let bytes = input
        .number("NumberOfBytes", 1..=1024)?
        .xor(input.choice("KeySpec", &[("AES_256", 32), ("AES_128", 16)])?);
    let bytes = bytes
        .ok_or_else(|| Failure::invalid("Please specify either number of bytes or key spec."))?;
    let (plaintext, ciphertext, key) = if (MIN_DATA_KEY..=MAX_DATA_KEY).contains(&(bytes as usize))
    {
        let call = v1::GenerateDataKeyRequest { key, bytes, associated_data, ..Default::default() };
        let made = request.call::<rpc::GenerateDataKey>(call).await?;
        (Zeroizing::new(made.plaintext), made.wrapped, made.key_id)
    } else {
        let plaintext =
            Zeroizing::new(request.call::<rpc::Random>(v1::RandomRequest { bytes }).await?.bytes);
        let cipher = Cipher { key, scheme: SCHEMES[0].1, associated_data };
        let (ciphertext, key) = cipher.encrypt(request, plaintext.to_vec()).await?;
        (plaintext, ciphertext, key)
    };
    let mut answer = json!({"CiphertextBlob": base64(&ciphertext), "KeyId": request.key_arn(&key)});
    if with_plaintext {
        answer["Plaintext"] = base64(&plaintext).into();
    }
    Ok(answer)
}

pub(crate) async fn random(request: &AwsRequest) -> AwsResult {
    request.input().refuse("CustomKeyStoreId", keys::NO_KEY_STORES)?;
    let bytes = request
        .input()
        .number("NumberOfBytes", 1..=1024)?
        .ok_or_else(|| missing("NumberOfBytes"))?;
    Ok(
        json!({"Plaintext": secret_base64(request.call::<rpc::Random>(v1::RandomRequest { bytes }).await?.bytes)}),
    )
}
