//! Sends actions through the SDK.

use conclave_checker::history::{Action, ObservedKeyState, ObservedResponse};
use conclave_client::{Client, Error, v1};

use super::shared_keys::{MESSAGE, SharedKey, Used};
use super::{Reply, outcome_of};

/// Sends an action on a shared key. `sample` is the ciphertext or signature for `Decrypt`.
pub(super) async fn send(
    sdk: &Client,
    action: Action,
    of: &SharedKey,
    sample: &[u8],
) -> Reply<Used> {
    let (key, message) = (of.id.clone(), MESSAGE.to_vec());
    let named = || v1::KeyRequest { key: key.clone(), ..Default::default() };
    let answer = match action {
        Action::Get(_) => {
            return get(sdk, &key).await.map(|(response, ())| (response, Used::Nothing));
        }
        Action::Encrypt(_) => {
            return used(sdk.encrypt(&key, message, Vec::new()).await, |it| {
                (it.version, Used::Made(it.ciphertext))
            });
        }
        Action::Sign(_) => {
            let signed = sdk.sign(v1::SignRequest { key, message, ..Default::default() }).await;
            return used(signed, |it| (it.version, Used::Made(it.signature)));
        }
        Action::Decrypt(_, version) if of.signs() => {
            let verified = sdk
                .verify(v1::VerifyRequest {
                    key,
                    message,
                    signature: sample.to_vec(),
                    version,
                    ..Default::default()
                })
                .await;
            return used(verified, |it| (it.version, Used::Checked(it.valid)));
        }
        Action::Decrypt(..) => {
            return used(sdk.decrypt(sample.to_vec(), Vec::new(), None).await, |it| {
                (it.version, Used::Checked(it.plaintext == MESSAGE))
            });
        }
        Action::Enable(_) => sdk.enable_key(named()).await,
        Action::Disable(_) => sdk.disable_key(named()).await,
        Action::Rotate(_) => sdk.rotate_key(named()).await,
        Action::Cancel(_) => sdk.cancel_deletion(named()).await,
        Action::Delete(_) => {
            sdk.delete_key(v1::DeleteKeyRequest { key, ..Default::default() }).await
        }
        Action::Switch(_, version, enabled) => {
            sdk.set_version_enabled(v1::SetVersionEnabledRequest {
                key,
                version,
                enabled,
                ..Default::default()
            })
            .await
        }
        _ => {
            let description = Some(uuid::Uuid::new_v4().to_string());
            sdk.update_key(v1::UpdateKeyRequest { key, description, ..Default::default() }).await
        }
    };
    changed(answer).map(|(response, _)| (response, Used::Nothing))
}

pub(super) fn used<A, T>(answer: Result<A, Error>, read: impl FnOnce(A) -> (u32, T)) -> Reply<T> {
    let (version, result) = read(answer.map_err(outcome_of)?);
    Ok((ObservedResponse { version, ..Default::default() }, result))
}

/// Converts the response to a change, and returns the key's ID with it.
pub(super) fn changed(answer: Result<v1::KeyAnswer, Error>) -> Reply<String> {
    let answer = answer.map_err(outcome_of)?;
    let id = answer.key.map_or(answer.key_id, |key| key.id);
    Ok((
        ObservedResponse {
            index: answer.log_index,
            replayed: answer.replayed,
            ..Default::default()
        },
        id,
    ))
}

pub(super) async fn get(sdk: &Client, id: &str) -> Reply<()> {
    let answer = sdk.get_key(id).await.map_err(outcome_of)?;
    let key = answer.key.unwrap_or_default();
    let state = match key.state() {
        v1::KeyState::Enabled => ObservedKeyState::Enabled,
        v1::KeyState::Disabled => ObservedKeyState::Disabled,
        v1::KeyState::PendingDeletion => ObservedKeyState::PendingDeletion,
        // No workload causes the other states, so the model refuses this one.
        _ => ObservedKeyState::Destroyed,
    };
    let off = key.versions.iter().filter(|it| !it.enabled).map(|it| it.version).collect();
    Ok((
        ObservedResponse {
            index: answer.log_index,
            version: key.primary_version,
            state,
            off,
            revision: key.revision,
            replayed: false,
        },
        (),
    ))
}
