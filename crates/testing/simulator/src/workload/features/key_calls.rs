//! A principal without roles and a key of its own, on which narrowed bindings and grants are tried.

use std::collections::BTreeMap;

use conclave_proto::v1;
use conclave_testkit::SeededRng;

use super::CLIENT;
use super::observer::outcome_of;
use crate::cluster::Reply;
use crate::feature_history::{KeyAction, KeyCall, OK, Rights};
use crate::workload::GUEST_KEY;
use crate::workload::api_client::SimApiClient;
use crate::workload::setup::{WorkloadSetup, expect};

const TENANTS: [Option<&str>; 2] = [Some("acme"), Some("globex")];
const PLAINTEXT: &[u8] = b"a tenant's record";

/// Sends the calls of the principal.
#[derive(Clone)]
pub(super) struct KeyCaller {
    pub(super) api: SimApiClient,
    key: &'static str,
    /// A ciphertext for each tenant, and one without a context.
    ciphertexts: BTreeMap<Option<&'static str>, Vec<u8>>,
}

impl KeyCaller {
    /// Creates a principal and a key, which both have this name.
    pub(super) async fn prepare(setup: &mut WorkloadSetup<'_>, name: &'static str) -> KeyCaller {
        let api = setup.caller_without_role(CLIENT, name).await;
        setup.key(name).await;

        let mut ciphertexts = BTreeMap::new();
        for tenant in [TENANTS[0], TENANTS[1], None] {
            let answer = expect(setup.admin.encrypt(1, encryption(name, tenant)).await);
            ciphertexts.insert(tenant, answer.ciphertext);
        }
        KeyCaller { api, key: name, ciphertexts }
    }

    pub(super) async fn send(&self, node: u32, call: KeyCall) -> Reply<&'static str> {
        let key = if call.on_other_key { GUEST_KEY } else { self.key };
        match call.action {
            KeyAction::Encrypt => {
                self.api.encrypt(node, encryption(key, call.tenant)).await.map(|_| OK)
            }
            KeyAction::Decrypt => {
                let request = v1::DecryptRequest {
                    key: key.to_owned(),
                    ciphertext: self.ciphertexts[&call.tenant].clone(),
                    associated_data: associated_data(call.tenant),
                    ..Default::default()
                };
                let reply = self.api.decrypt(node, request).await;
                reply.map(|answer| outcome_of(answer.plaintext == PLAINTEXT))
            }
            KeyAction::UpdateKey => {
                let request = v1::UpdateKeyRequest {
                    key: key.to_owned(),
                    description: Some(format!("updated on node {node}")),
                    ..Default::default()
                };
                self.api.update_key(node, request).await.map(|_| OK)
            }
        }
    }
}

/// Returns both tenants in a random order.
pub(super) fn tenants(dice: &mut SeededRng) -> [Option<&'static str>; 2] {
    let mut tenants = TENANTS;
    tenants.rotate_left(dice.below(2) as usize);
    tenants
}

/// Returns a call on the principal's own key.
pub(super) fn call(action: KeyAction, tenant: Option<&'static str>) -> KeyCall {
    KeyCall { action, tenant, on_other_key: false }
}

pub(super) fn restriction(rights: Rights) -> v1::Restriction {
    let pair =
        |tenant: &str| v1::ContextPair { name: "tenant".to_owned(), value: tenant.to_owned() };
    v1::Restriction {
        actions: rights.actions.iter().map(|action| format!("{action:?}")).collect(),
        context: rights.tenant.map(pair).into_iter().collect(),
        exact_context: false,
    }
}

fn encryption(key: &str, tenant: Option<&str>) -> v1::EncryptRequest {
    v1::EncryptRequest {
        key: key.to_owned(),
        plaintext: PLAINTEXT.to_vec(),
        associated_data: associated_data(tenant),
        ..Default::default()
    }
}

/// The pair `row` is in no condition, and must not matter.
pub(super) fn associated_data(tenant: Option<&str>) -> Vec<u8> {
    tenant.map_or_else(Vec::new, |tenant| format!(r#"{{"row":"7","tenant":"{tenant}"}}"#).into())
}
