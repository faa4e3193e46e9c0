//! Generators for sites, witnesses and the bucket. They leave the layout of the running nodes as the plan has it.

use serde_json::json;

use crate::workload::calls::call::Call::*;
use crate::workload::calls::client::Actor::Operator;
use crate::workload::calls::client::{CallClient, Interruption, Step};

/// The ID of a witness that no plan starts.
const ABSENT_WITNESS: u32 = 98;

pub async fn layout(client: &mut CallClient) -> Step {
    let site = client.new_name();
    client.send(Operator, InviteWitness, json!({"node": ABSENT_WITNESS})).await?;
    client.send(Operator, SetSite, json!({"node": ABSENT_WITNESS, "site": site})).await?;

    let preferred = client.cluster().plan().sites.preferred.clone().unwrap_or_default();
    client.send(Operator, PreferSite, json!({"site": preferred})).await?;
    client.send(Operator, RecordSiteDrill, json!({"site": preferred})).await?;
    Ok(())
}

pub async fn claim(client: &mut CallClient) -> Step {
    let cluster = client.cluster().clone();
    if cluster.plan().offsite.is_none() {
        return Err(Interruption::Skipped("the plan has no bucket"));
    }

    let request = json!({"claim": cluster.claim().await.to_string()});
    loop {
        match client.send(Operator, ClearClaim, request.clone()).await {
            // No reachable node has seen the claim yet.
            Err(Interruption::Refused(_, reason)) if reason == "NOT_FOUND" => client.pause().await,
            result => return result.map(drop),
        }
    }
}

pub async fn end_of_uploads(client: &mut CallClient) -> Step {
    if client.cluster().plan().offsite.is_some() {
        return Err(Interruption::Skipped("the nodes still upload"));
    }

    client.send(Operator, EndOffsiteBackups, json!({})).await?;
    Ok(())
}
