//! Generators for approval policies. Each uses a new instance, so that no other request needs approval.

use serde_json::json;

use super::{create_instance, create_principal, first_page, send_with_approval};
use crate::workload::calls::call::Call::*;
use crate::workload::calls::client::Actor::{Admin, Manager};
use crate::workload::calls::client::{CallClient, PENDING_APPROVAL, Step};

const PRESET: &str = "dual-delete";

pub async fn rejection(client: &mut CallClient) -> Step {
    let scope = guarded_scope(client).await?;
    client.send(Admin, ListApprovalPolicies, json!({})).await?;
    client.send(Manager, ListKeyApprovalPolicies, first_page()).await?;

    let pending = client.send(Admin, RemoveApprovalPolicy, json!({"scope": scope})).await?;
    let approval = json!({"id": pending[PENDING_APPROVAL]});
    client.send(Manager, RejectApproval, approval.clone()).await?;
    let read = client.send(Admin, GetApproval, approval).await?;
    client.check("the state of a rejected request", &read["approval"]["state"], "rejected");
    let read = client.send(Admin, GetApprovalPolicy, json!({"scope": scope})).await?;
    client.check("the policy after a rejected removal", &read["policy"]["preset"], PRESET);

    send_with_approval(client, RemoveApprovalPolicy, json!({"scope": scope})).await
}

pub async fn new_approver(client: &mut CallClient) -> Step {
    let scope = guarded_scope(client).await?;

    // The principal gets no credential, so its role on the cluster affects no other client.
    let principal = create_principal(client).await?;
    client.send(Admin, BindRole, json!({"principal": principal, "role": "Manager"})).await?;
    client.send(Admin, ListUnacceptedApprovers, json!({"scope": scope})).await?;

    let request = json!({"scope": scope, "principals": [principal]});
    send_with_approval(client, AcceptApprovers, request).await
}

/// Creates an instance with an approval policy, and returns its scope.
async fn guarded_scope(client: &mut CallClient) -> Step<String> {
    let instance = create_instance(client).await?;
    let scope = format!("instance:{instance}");
    client.send(Admin, SetApprovalPolicy, json!({"scope": scope, "preset": PRESET})).await?;
    Ok(scope)
}
