//! Creates, replaces and removes overlapping grants and access policies while their grantee uses the key.

use conclave_proto::v1;

use super::driver::{Driver, FeatureClient};
use super::key_calls::{KeyCaller, call, restriction, tenants};
use super::observer::Observer;
use crate::feature_history::KeyAction::{Decrypt, Encrypt, UpdateKey};
use crate::feature_history::{DocumentChange, KeyCall, Rights};
use crate::workload::api_client::SimApiClient;
use crate::workload::setup::WorkloadSetup;

/// The name of the principal and of its key.
const GRANTEE: &str = "feature-granted";

#[derive(Clone)]
pub(super) struct GrantClient {
    admin: SimApiClient,
    grantee: KeyCaller,
}

impl FeatureClient for GrantClient {
    const NAME: &'static str = "grants";
    type Change = DocumentChange;
    type Probe = KeyCall;
    type Target = KeyCall;

    async fn round(&mut self, driver: &mut Driver<Self>) -> Option<()> {
        let [first, second] = tenants(driver.dice());

        self.put_policy(driver, Rights { actions: &[Encrypt], tenant: first }).await?;
        driver.probe(self, &[call(Encrypt, first), call(UpdateKey, None)]);

        let policy =
            self.put_policy(driver, Rights { actions: &[Decrypt], tenant: second }).await?;
        driver.probe(self, &[call(Encrypt, first), call(Decrypt, second)]);

        let wide =
            self.grant(driver, Rights { actions: &[Encrypt, Decrypt], tenant: None }).await?;
        let elsewhere = KeyCall { on_other_key: true, ..call(Encrypt, None) };
        driver.probe(self, &[call(Encrypt, second), elsewhere]);

        // The end of the wide grant must leave what the other two documents allow.
        let narrow = self.grant(driver, Rights { actions: &[Encrypt], tenant: first }).await?;
        self.end_grant(driver, &wide).await?;
        driver.probe(self, &[call(Encrypt, second), call(Encrypt, first), call(Decrypt, second)]);

        let remove =
            |node, request_id| self.admin.remove_access_policy(node, document(request_id, &policy));
        driver.change(DocumentChange::SetPolicy(None), remove).await?;
        driver.probe(self, &[call(Decrypt, second)]);

        self.end_grant(driver, &narrow).await?;
        driver.probe(self, &[call(Encrypt, first)]);
        Some(())
    }

    async fn probe(&self, observer: &Observer<Self>, node: u32, call: KeyCall) -> bool {
        let start = observer.begin_probe(node);
        observer.end_probe(start, call, self.grantee.send(node, call).await)
    }
}

impl GrantClient {
    pub(super) async fn prepare(setup: &mut WorkloadSetup<'_>) -> GrantClient {
        GrantClient {
            admin: setup.admin.clone(),
            grantee: KeyCaller::prepare(setup, GRANTEE).await,
        }
    }

    /// Replaces the access policy, and returns the new one's ID.
    async fn put_policy(&self, driver: &mut Driver<Self>, rights: Rights) -> Option<String> {
        let put = |node, request_id| {
            let text = format!("{rights:?}");
            let policy = Some(v1::AccessPolicy { text, allowances: vec![allowance(rights)] });
            let request =
                v1::PutAccessPolicyRequest { request_id, key: GRANTEE.to_owned(), policy };
            self.admin.put_access_policy(node, request)
        };
        Some(driver.change(DocumentChange::SetPolicy(Some(rights)), put).await?.id)
    }

    /// Creates a grant, and returns its ID.
    async fn grant(&self, driver: &mut Driver<Self>, rights: Rights) -> Option<String> {
        // A retry finds a named grant by its contents, and any other only by the request ID.
        let name = *driver.dice().pick(&["", "named"]);
        let create = |node, request_id| {
            let request = v1::CreateGrantRequest {
                request_id,
                key: GRANTEE.to_owned(),
                text: format!("{rights:?}"),
                allowance: Some(allowance(rights)),
                grantee_may_retire: true,
                name: name.to_owned(),
                ..Default::default()
            };
            self.admin.create_grant(node, request)
        };
        Some(driver.change(DocumentChange::CreateGrant(rights), create).await?.id)
    }

    /// Revokes the oldest grant, which has this ID, or has its grantee retire it.
    async fn end_grant(&self, driver: &mut Driver<Self>, id: &str) -> Option<()> {
        let retires = driver.dice().chance(50);
        let end = |node, request_id| async move {
            if retires {
                self.grantee.api.retire_grant(node, document(request_id, id)).await
            } else {
                self.admin.revoke_grant(node, document(request_id, id)).await
            }
        };
        driver.change(DocumentChange::EndOldestGrant, end).await.map(drop)
    }
}

fn allowance(rights: Rights) -> v1::Allowance {
    let v1::Restriction { actions, context, exact_context } = restriction(rights);
    v1::Allowance {
        principal: GRANTEE.to_owned(),
        actions,
        context,
        exact_context,
        held_actions: Vec::new(),
    }
}

fn document(request_id: String, id: &str) -> v1::AccessDocumentRequest {
    v1::AccessDocumentRequest { request_id, key: GRANTEE.to_owned(), id: id.to_owned() }
}
