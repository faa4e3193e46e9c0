//! Verifies a copy: Conclave encrypts, signs and makes HMACs with each version, and the source decrypts or verifies them.

use super::copy_key::{CopyError, KeyCopier};
use conclave_formats::KeyKind;
use conclave_proto::v1::transit_result::Result::{Done, Refused};
use conclave_proto::v1::{self, TransitOperation};
use conclave_transit::portable::PortableKey;
use data_encoding::BASE64;
use serde_json::{Value, json};
use std::ops::RangeInclusive;

/// The plaintext, the message and the context of a verification.
const PROBE: &[u8] = b"conclave migrate vault";

/// The number of versions in one batch, on both sides.
const VERSIONS_PER_BATCH: usize = 100;

pub(super) const ANOTHER_KEY: &str = "another key has its name in Conclave; keep that key, since data may need it, but give it another alias and run again";

/// Verifies these versions of `target`. Those that may no longer protect data were verified before that was set.
pub(super) async fn versions(
    copier: &KeyCopier<'_>,
    key: &PortableKey,
    target: &v1::Key,
    versions: RangeInclusive<u32>,
) -> Result<(), CopyError> {
    let settings = target.transit.unwrap_or_default();
    let versions: Vec<u32> = versions
        .filter(|it| *it >= settings.min_encryption_version.max(settings.min_decryption_version))
        .collect();
    if versions.is_empty() {
        return Err(CopyError::Key("it cannot be verified, because its minimum versions in Conclave exclude all versions of the source".to_owned()));
    }
    for part in versions.chunks(VERSIONS_PER_BATCH) {
        batch(copier, key, target, part).await?;
    }
    Ok(())
}

async fn batch(
    copier: &KeyCopier<'_>,
    key: &PortableKey,
    target: &v1::Key,
    versions: &[u32],
) -> Result<(), CopyError> {
    let own = match key.algorithm.spec().kind {
        KeyKind::Aead => Some((TransitOperation::Encrypt, "ciphertext")),
        KeyKind::Signing => Some((TransitOperation::Sign, "signature")),
        _ => None,
    };
    let (probe, context) = (BASE64.encode(PROBE), if key.features.derived { PROBE } else { &[] });
    for (operation, field) in own.into_iter().chain([(TransitOperation::Hmac, "hmac")]) {
        let item = |version: &u32| v1::TransitItem {
            version: *version,
            data: PROBE.to_vec(),
            context: context.to_vec(),
            ..Default::default()
        };
        let request = v1::TransitRequest {
            key: target.id.clone(),
            operation: operation.into(),
            items: versions.iter().map(item).collect(),
            ..Default::default()
        };
        let made = copier.client.use_transit_key(request).await?.results.into_iter().map(|it| {
            match it.result {
                Some(Done(output)) => {
                    let text = format!("vault:v{}:{}", output.version, BASE64.encode(&output.data));
                    Ok(json!({ field: text, "input": probe, "context": BASE64.encode(context) }))
                }
                Some(Refused(refusal)) => {
                    Err(format!("it cannot be verified: {}; {}", refusal.message, refusal.next))
                }
                None => Err("it cannot be verified".to_owned()),
            }
        });
        let body = json!({ "batch_input": made.collect::<Result<Vec<Value>, _>>().map_err(CopyError::Key)? });
        let answer = match operation {
            TransitOperation::Encrypt => copier.source.decrypt(&key.name, &body).await,
            _ => copier.source.verify(&key.name, &body).await,
        };
        let results =
            &answer.map_err(|error| copier.of_source("verify the copy", error))?["batch_results"];
        let differs = |(at, _): &(usize, &u32)| {
            results[*at]["valid"] != true && results[*at]["plaintext"] != probe.as_str()
        };
        if let Some((_, version)) = versions.iter().enumerate().find(differs) {
            return Err(CopyError::Key(format!(
                "version {version} in Conclave differs from the source's: it was rotated on both sides, or {ANOTHER_KEY}"
            )));
        }
    }
    Ok(())
}
