//! Validates the request fields that add to a new key or to a change of policy.

use conclave_core::approvals::policy::PolicyExtras;
use conclave_core::keys::transit::{NewTransitKey, TransitChange, TransitFeatures};
use conclave_core::limits::{MAX_FIRST_VERSION, MAX_VERSIONS_PER_KEY};
use conclave_core::machine::command::KeyOptions;
use conclave_formats::Algorithm;
use conclave_proto::v1;
use conclave_service::error::ApiError;
use conclave_service::request::validate;

pub(crate) fn extras(given: v1::PolicyExtras) -> Result<PolicyExtras, ApiError> {
    let annotations = validate::labels("annotations", given.annotations)?;
    Ok(PolicyExtras { dual_delete: given.dual_auth, annotations })
}

/// Returns `None` for the default options, which nodes of every release understand.
pub(super) fn key_options(
    given: Option<v1::KeyOptions>,
) -> Result<Option<Box<KeyOptions>>, ApiError> {
    let given = given.unwrap_or_default();
    let options = KeyOptions {
        more_aliases: given
            .more_aliases
            .iter()
            .map(|it| validate::some_alias(it))
            .collect::<Result<_, _>>()?,
        no_default_rotation: given.no_default_rotation,
        extras: extras(given.extras.unwrap_or_default())?,
        transit: given.transit.map(new_transit_key).transpose()?,
        awaits_import: given.awaits_import.then_some(true),
        wrapped_import: None,
        public_only: None,
        access_policy: None,
        in_home_ring: None,
        has_ring_algorithm: None,
        object: None,
        max_versions: (given.max_versions > 0)
            .then(|| version_limit(given.max_versions))
            .transpose()?,
    };
    Ok((options != KeyOptions::default()).then(|| Box::new(options)))
}

pub(crate) fn version_limit(given: u32) -> Result<u32, ApiError> {
    match given {
        1..=MAX_VERSIONS_PER_KEY => Ok(given),
        _ => Err(ApiError::field(
            "max_versions",
            format!("must be from 1 to {MAX_VERSIONS_PER_KEY}"),
        )),
    }
}

fn new_transit_key(given: v1::NewTransitKey) -> Result<NewTransitKey, ApiError> {
    let v1::TransitFeatures { derived, convergent, rotatable, key_size, counter_kdf } =
        given.features.unwrap_or_default();
    Ok(NewTransitKey {
        features: TransitFeatures { derived, convergent, rotatable, key_size, counter_kdf },
        first_version: validate::number(
            "first_version",
            given.first_version,
            1,
            &(1..=MAX_FIRST_VERSION),
        )?,
        allow_plaintext_backup: given.allow_plaintext_backup,
    })
}

/// Checks that a key of `algorithm` can be a transit key with these features.
pub(super) fn check_transit_key(key: NewTransitKey, algorithm: Algorithm) -> Result<(), ApiError> {
    use conclave_formats::KeyKind::{Aead, Mac, Signing};
    let TransitFeatures { derived, convergent, counter_kdf, .. } = key.features;
    let is_cipher = matches!(
        algorithm,
        Algorithm::Aes128Gcm | Algorithm::Aes256Gcm | Algorithm::ChaCha20Poly1305
    );
    let (field, problem) = match algorithm.spec().kind {
        Aead | Mac | Signing if derived && !is_cipher && algorithm != Algorithm::Ed25519 => {
            ("derived", "only AES-GCM, ChaCha20 and Ed25519 keys can be derived")
        }
        _ if convergent && !(derived && is_cipher) => {
            ("convergent_encryption", "requires a derived cipher")
        }
        _ if counter_kdf && (convergent || !is_cipher) => {
            ("counter_kdf", "requires a cipher that is not convergent")
        }
        Aead | Mac | Signing => return Ok(()),
        _ => ("algorithm", "a transit key must encrypt, sign or make MACs"),
    };
    Err(ApiError::field(field, problem))
}

pub(super) fn transit_change(given: v1::TransitChange) -> TransitChange {
    let v1::TransitChange {
        deletion_allowed,
        allow_plaintext_backup,
        exportable,
        min_encryption_version,
        min_decryption_version,
    } = given;
    TransitChange {
        deletion_allowed,
        allow_plaintext_backup,
        exportable,
        min_encryption_version,
        min_decryption_version,
    }
}
