//! Imports material into a key that was created with the origin `EXTERNAL`.

use super::time;
use crate::failure::{AwsResult, Failure, INVALID_STATE};
use crate::input::missing;
use crate::key_spec::{KeySpec, SYMMETRIC};
use crate::limits::MAX_CIPHERTEXT;
use crate::request::AwsRequest;
use conclave_core::access::roles::Action;
use conclave_formats::{Algorithm, KeyKind};
use conclave_proto::v1::ImportScheme;
use conclave_proto::v1::import_key_request::Material;
use conclave_proto::{rpc, v1};
use data_encoding::BASE64;
use serde_json::json;

/// The most bytes of imported material for an HMAC key, as in AWS KMS.
const MAX_HMAC_KEY: u32 = 128;

const SCHEMES: [(&str, Option<ImportScheme>); 6] = [
    ("RSAES_OAEP_SHA_256", Some(ImportScheme::RsaOaepSha256)),
    ("RSA_AES_KEY_WRAP_SHA_256", Some(ImportScheme::AesKwp)),
    ("RSAES_OAEP_SHA_1", None),
    ("RSA_AES_KEY_WRAP_SHA_1", None),
    ("RSAES_PKCS1_V1_5", None),
    ("SM2PKE", None),
];

async fn external_key(request: &AwsRequest) -> AwsResult<v1::Key> {
    let key = request.key_for(Action::CreateKey, &request.key_id("KeyId")?).await?;
    if key.origin() != v1::KeyOrigin::Imported {
        return Err(Failure::unsupported(
            "the key's origin is AWS_KMS; create one with the Origin EXTERNAL",
        ));
    }
    if key.state() == v1::KeyState::PendingDeletion {
        Err(Failure::pending_deletion(&request.key_arn(&key.id)))
    } else {
        Ok(key)
    }
}

/// Returns a wrapping key, and an import token: `KEY_ID PARAMETERS_ID SCHEME`.
pub(crate) async fn parameters(request: &AwsRequest) -> AwsResult {
    let input = request.input();
    let scheme =
        input.choice("WrappingAlgorithm", &SCHEMES)?.ok_or_else(|| missing("WrappingAlgorithm"))?;
    let scheme = scheme.ok_or_else(|| {
        Failure::unsupported(
            "use the WrappingAlgorithm RSAES_OAEP_SHA_256 or RSA_AES_KEY_WRAP_SHA_256",
        )
    })?;
    input
        .choice("WrappingKeySpec", &["RSA_2048", "RSA_3072", "RSA_4096"].map(|it| (it, ())))?
        .ok_or_else(|| missing("WrappingKeySpec"))?;
    let key = external_key(request).await?;
    let made =
        request.change::<rpc::CreateImportParams>(v1::CreateImportParamsRequest::default()).await?;
    Ok(json!({
        "KeyId": request.key_arn(&key.id),
        "ImportToken": BASE64.encode(format!("{} {} {}", key.id, made.id, scheme.as_str_name()).as_bytes()),
        "PublicKey": BASE64.encode(&made.public_key),
        "ParametersValidTo": time(made.expires_at),
    }))
}

pub(crate) async fn material(request: &AwsRequest) -> AwsResult {
    let input = request.input();
    let (token, material) = (
        input.blob("ImportToken", MAX_CIPHERTEXT)?,
        input.blob("EncryptedKeyMaterial", MAX_CIPHERTEXT)?,
    );
    input.refuse(
        "ValidTo",
        "imported material does not expire; use the ExpirationModel KEY_MATERIAL_DOES_NOT_EXPIRE",
    )?;
    input.refuse("KeyMaterialId", "versions have numbers only")?;
    input.refuse("KeyMaterialDescription", "describe the key instead")?;
    if input.text("ExpirationModel")? != Some("KEY_MATERIAL_DOES_NOT_EXPIRE") {
        return Err(Failure::invalid("ExpirationModel must be KEY_MATERIAL_DOES_NOT_EXPIRE"));
    }
    let is_new = input
        .choice("ImportType", &[("NEW_KEY_MATERIAL", true), ("EXISTING_KEY_MATERIAL", false)])?;
    let key = external_key(request).await?;
    let takes_more =
        is_new == Some(true) && KeySpec::of_algorithm(&key.algorithm)?.name == SYMMETRIC;
    if key.state() == v1::KeyState::Disabled {
        return Err(Failure::new(INVALID_STATE, "the key is disabled; call EnableKey first"));
    }
    if is_new == Some(false) {
        return Err(already_imported());
    }
    // This may be the retry of the call that supplied the material, which only the API can recognize.
    let has_material = !key.awaits_import && !takes_more;
    let (params, scheme) = read_token(&token, &key.id).ok_or_else(|| match has_material {
        true => already_imported(),
        false => Failure::new(
            "InvalidImportTokenException",
            "the import token is damaged or for another key; call GetParametersForImport",
        ),
    })?;
    let (min_length, max_length) = lengths(&key.algorithm);
    let call = v1::ImportKeyRequest {
        into: key.id,
        material: Some(Material::Wrapped(v1::WrappedMaterial {
            params,
            scheme: scheme.into(),
            material,
            ..Default::default()
        })),
        literal: true,
        // Of two imports that race for the first version, one fails.
        version: (!takes_more).into(),
        min_length,
        max_length,
        ..Default::default()
    };
    let done = request.change::<rpc::ImportKey>(call).await.map_err(|failure| {
        match failure.cause.as_ref().map(|cause| (cause.object(), cause.field())) {
            Some((Some("ImportParams"), _) | (_, Some(_))) if has_material => already_imported(),
            Some((Some("ImportParams"), _)) => failure.renamed("ExpiredImportTokenException"),
            Some((_, Some("wrapped"))) => failure.renamed("InvalidCiphertextException"),
            Some((_, Some("material" | "version"))) => {
                failure.renamed("IncorrectKeyMaterialException")
            }
            _ => failure,
        }
    })?;
    Ok(json!({"KeyId": request.key_arn(&done.key_id)}))
}

fn already_imported() -> Failure {
    Failure::unsupported(
        "material stays until its key is deleted, so it cannot be imported again; a symmetric key takes further material with the ImportType NEW_KEY_MATERIAL",
    )
}

/// Returns the least and the most bytes that AWS accepts for a key spec, where the algorithm accepts more; otherwise 0.
fn lengths(algorithm: &str) -> (u32, u32) {
    let Ok(algorithm) = algorithm.parse::<Algorithm>() else { return (0, 0) };
    let length = u32::try_from(algorithm.key_len()).unwrap_or_default();
    match algorithm.spec().kind {
        KeyKind::Mac => (length, MAX_HMAC_KEY),
        KeyKind::Aead => (length, length),
        _ => (0, 0),
    }
}

fn read_token(token: &[u8], key: &str) -> Option<(String, ImportScheme)> {
    let (params, scheme) =
        str::from_utf8(token).ok()?.strip_prefix(key)?.strip_prefix(' ')?.split_once(' ')?;
    Some((uuid::Uuid::try_parse(params).ok()?.to_string(), ImportScheme::from_str_name(scheme)?))
}
