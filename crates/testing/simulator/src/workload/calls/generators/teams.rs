//! Generators for teams that run their own instance, and for grants of several signatures.

use serde_json::json;

use super::access::holder;
use super::{DAY_S, create_instance, create_key};
use crate::workload::calls::call::Call::*;
use crate::workload::calls::client::Actor::{Admin, Manager};
use crate::workload::calls::client::{CallClient, Interruption, PENDING_APPROVAL, Step};

const GRANT_USES: u32 = 2;

pub async fn self_service(client: &mut CallClient) -> Step {
    let (team, name) = (create_instance(client).await?, client.new_name());
    let role = |role| json!({"role": role, "scope": format!("instance:{team}")});
    let people = json!([{"name": name, "roles": [role("Administrator"), role("KeyAdmin")]}]);
    client.send(Admin, OnboardTeam, json!({"instance": team, "people": people})).await?;
    let token = client.send(Admin, CreateToken, json!({"principal": name})).await?;
    let lead = holder(&token)?;

    let service = format!("{team}/app");
    client.send(lead, CreatePrincipal, json!({"name": service})).await?;
    let leaked = client.send(lead, CreateToken, json!({"principal": service})).await?;
    let listed = client.send(lead, ListPrincipals, json!({})).await?;
    client.check_length("principals that a team sees", &listed["principals"], 1);
    if let Some(id) = leaked["token"]["id"].as_str() {
        client.send(lead, RevokeToken, json!({"tokenId": id})).await?;
    }

    // Another node creates the key, and must know the ring's algorithm by then.
    let ring = format!("{team}/default");
    let defaults = json!({"algorithm": "ed25519", "rotateEveryS": 900 * DAY_S});
    client.send(lead, SetKeyRingDefaults, json!({"ring": ring, "defaults": defaults})).await?;
    let created = client.send(lead, CreateKey, json!({"ring": ring})).await?;
    client.check("the algorithm of the ring's key", &created["key"]["algorithm"], "ed25519");

    client.send(Admin, GetInstanceReport, json!({})).await?;
    Ok(())
}

/// A pipeline proposes keys, a service and its roles. Whatever fails meanwhile, the instance has all of them or none.
pub async fn manifest(client: &mut CallClient) -> Step {
    let (team, pipeline) = (create_instance(client).await?, client.new_name());
    let roles = json!([{"role": "Proposer", "scope": format!("instance:{team}")}]);
    client.send(Admin, OnboardPrincipal, json!({"name": pipeline, "roles": roles})).await?;
    let token = client.send(Admin, CreateToken, json!({"principal": pipeline})).await?;
    let pipeline = holder(&token)?;

    let request = json!({"manifest": {
        "instance": team,
        "keys": [{"name": format!("{team}/first")}, {"name": format!("{team}/second")}],
        "principals": [{"name": format!("{team}/app"), "roles": {"items": ["Encrypter"]}}],
    }});
    let proposed = client.send(pipeline, ApplyManifest, request.clone()).await?;
    let approved = client.send(Admin, Approve, json!({"id": proposed[PENDING_APPROVAL]})).await;

    let difference = client.send(Admin, DiffManifest, request).await?;
    let left = difference["difference"]["changes"].as_array().map_or(0, Vec::len);
    client.check(
        "the changes that are left",
        &(if approved.is_ok() { left } else { left % 4 }).into(),
        0,
    );

    let exported = client.send(Admin, ExportManifest, json!({"instance": team})).await?;
    if approved.is_ok() {
        client.check_length("exported keys", &exported["manifest"]["keys"], 2);
    }
    Ok(())
}

/// A lost response can cost a use, but nothing may add one.
pub async fn sign_grant(client: &mut CallClient) -> Step {
    let key = create_key(client, json!({"algorithm": "ed25519"})).await?;
    let policy = json!({"scope": format!("key:{key}"), "actions": ["Sign"], "grantUses": GRANT_USES, "grantForS": 3_600});
    client.send(Admin, SetApprovalPolicy, policy).await?;

    let mut signatures = 0;
    for attempt in 0..=GRANT_USES + 1 {
        let request = json!({"key": key, "message": client.random_bytes(24)});
        let response = client.send(Admin, Sign, request).await?;
        match response.get(PENDING_APPROVAL) {
            Some(id) if attempt == 0 => {
                drop(client.send(Manager, Approve, json!({"id": id})).await?)
            }
            Some(id) => drop(client.send(Admin, WithdrawApproval, json!({"id": id})).await?),
            None => signatures += 1,
        }
        client.pause().await;
    }

    client.check("the excess of signatures", &signatures.max(GRANT_USES).into(), GRANT_USES);
    if signatures == 0 {
        Err(Interruption::Skipped("no use of the grant got a response"))
    } else {
        Ok(())
    }
}
