//! Sends a single attempt of an operation and converts the reply for the history.

use conclave_core::ids::KeyId;
use conclave_proto::v1;
use uuid::Uuid;

use super::setup::bind;
use super::{Ciphertext, MAX_KEPT_CIPHERTEXTS, Workload, WorkloadClient};
use crate::cluster::Reply;
use crate::history::{Action, KeyNo, ObservedKeyState, ObservedResponse};

/// A reply, reduced to the fields that the history records.
pub(super) type HistoryReply = Reply<ObservedResponse>;

impl WorkloadClient {
    pub(super) async fn send_encrypt(&mut self, node: u32, key: KeyNo) -> HistoryReply {
        let plaintext = self.dice.bytes(24);
        let request = v1::EncryptRequest {
            key: alias(key),
            plaintext: plaintext.clone(),
            associated_data: Vec::new(),
        };
        match self.workload.worker.encrypt(node, request).await {
            Reply::Answer(answer) => {
                self.workload.archive.add(&answer, &plaintext);
                let version = answer.version;
                let mut ciphertexts = self.workload.ciphertexts.lock().unwrap();
                let kept = &mut ciphertexts[key as usize];
                if kept.len() == MAX_KEPT_CIPHERTEXTS {
                    kept.remove(self.dice.below(MAX_KEPT_CIPHERTEXTS as u64) as usize);
                }
                kept.push(Ciphertext { bytes: answer.ciphertext, version, plaintext });
                Reply::Answer(ObservedResponse { version, ..ObservedResponse::default() })
            }
            other => without_answer(other),
        }
    }

    /// Sends one attempt of a mutation to `node`.
    pub(super) async fn send(&mut self, node: u32, action: Action, request: Uuid) -> HistoryReply {
        if let Action::Short(key, what) = action {
            return self.send_short(node, key, what, request).await;
        }
        let request_id = request.to_string();
        let of_key = |key| v1::KeyRequest { request_id: request_id.clone(), key: alias(key) };
        let Workload { worker, admin, guests, .. } = &self.workload;
        let key_answer = match action {
            Action::Create(key) => {
                let alias = alias(key);
                let create = v1::CreateKeyRequest { request_id, alias, ..Default::default() };
                worker.create_key(node, create).await
            }
            Action::Enable(key) => worker.enable_key(node, of_key(key)).await,
            Action::Disable(key) => worker.disable_key(node, of_key(key)).await,
            Action::Rotate(key) => worker.rotate_key(node, of_key(key)).await,
            Action::Update(key) => {
                let update = v1::UpdateKeyRequest {
                    key: alias(key),
                    description: Some(format!("changed by {request_id}")),
                    request_id,
                    ..Default::default()
                };
                worker.update_key(node, update).await
            }
            Action::Delete(key) => {
                let key = alias(key);
                let delete = v1::DeleteKeyRequest { request_id, key, force: false };
                worker.delete_key(node, delete).await
            }
            Action::Cancel(key) => worker.cancel_deletion(node, of_key(key)).await,
            Action::Switch(key, version, enabled) => {
                let key = alias(key);
                let switch = v1::SetVersionEnabledRequest { request_id, key, version, enabled };
                worker.set_version_enabled(node, switch).await
            }
            Action::Revoke(token) => {
                let token_id = guests[token as usize].id.clone();
                let revoke = v1::RevokeTokenRequest { request_id, token_id };
                return indexed(admin.revoke_token(node, revoke).await, |answer| {
                    (answer.log_index, answer.replayed)
                });
            }
            Action::BindSelf => {
                // Use the Reader role, because binding Manager would require approval.
                let bind = bind(request_id, "Reader", "admin");
                return indexed(admin.bind_role(node, bind).await, |answer| {
                    (answer.log_index, answer.replayed)
                });
            }
            Action::Seal => {
                let seal = admin.seal(node, v1::SealRequest { request_id }).await;
                return indexed(seal, |answer| (answer.log_index, false));
            }
            other => panic!("{other:?} is no mutation"),
        };
        match key_answer {
            Reply::Answer(answer) => {
                self.learn(action, &answer);
                let ObservedResponse { index, replayed, .. } = told(&answer);
                Reply::Answer(ObservedResponse { index, replayed, ..ObservedResponse::default() })
            }
            other => without_answer(other),
        }
    }

    fn learn(&self, action: Action, answer: &v1::KeyAnswer) {
        let (Some(number), Some(key)) = (action.key(), &answer.key) else { return };
        match Uuid::parse_str(&key.id) {
            Ok(id) => self.workload.recorder.learn_key(number, KeyId(id)),
            Err(_) => self.absurd(format!("{:?} is no key id", key.id)),
        }
    }

    pub(super) fn absurd(&self, what: String) {
        self.workload.recorder.absurd(what);
    }
}

pub(super) fn alias(key: KeyNo) -> String {
    format!("key-{key}")
}

pub(super) fn told(answer: &v1::KeyAnswer) -> ObservedResponse {
    let key = answer.key.as_ref();
    let versions = key.into_iter().flat_map(|key| &key.versions);
    ObservedResponse {
        index: answer.log_index,
        version: key.map_or(0, |key| key.primary_version),
        state: key.map_or(ObservedKeyState::Purged, |key| state(key.state())),
        off: versions.filter(|version| !version.enabled).map(|version| version.version).collect(),
        revision: key.map_or(0, |key| key.revision),
        replayed: answer.replayed,
    }
}

/// Converts a key state from the API. States that never occur in a run map to `Disabled`.
fn state(state: v1::KeyState) -> ObservedKeyState {
    match state {
        v1::KeyState::Enabled => ObservedKeyState::Enabled,
        v1::KeyState::PendingDeletion => ObservedKeyState::PendingDeletion,
        v1::KeyState::Destroyed => ObservedKeyState::Destroyed,
        v1::KeyState::Disabled | v1::KeyState::Deactivated | v1::KeyState::Unspecified => {
            ObservedKeyState::Disabled
        }
    }
}

fn indexed<T>(reply: Reply<T>, read: impl FnOnce(&T) -> (u64, bool)) -> HistoryReply {
    match reply {
        Reply::Answer(answer) => {
            let (index, replayed) = read(&answer);
            Reply::Answer(ObservedResponse { index, replayed, ..ObservedResponse::default() })
        }
        other => without_answer(other),
    }
}

/// Converts a reply for the history, discarding the body of a successful response.
pub(super) fn without_answer<T>(reply: Reply<T>) -> HistoryReply {
    match reply {
        Reply::Answer(_) => Reply::Answer(ObservedResponse::default()),
        Reply::Refused(reason) => Reply::Refused(reason),
        Reply::NotReached => Reply::NotReached,
        Reply::Unknown => Reply::Unknown,
    }
}
