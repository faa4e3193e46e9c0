//! Generators for instances and key rings.

use serde_json::{Value, json};

use super::{DAY_S, create_instance, create_principal, first_page, send_with_approval};
use crate::workload::calls::call::Call::*;
use crate::workload::calls::client::Actor::{Admin, Manager};
use crate::workload::calls::client::{CallClient, Step};

pub async fn settings(client: &mut CallClient) -> Step {
    let instance = create_instance(client).await?;
    let period_s = (1 + client.dice().below(365)) * DAY_S;
    let quota = 1 + client.dice().below(1_000);
    let request = json!({"instance": instance, "rules": {"rotateEveryS": period_s}});
    client.send(Admin, SetInstancePolicy, request).await?;
    client.send(Admin, SetQuota, json!({"instance": instance, "keys": quota})).await?;

    let read = client.send(Admin, GetInstance, json!({"instance": instance})).await?;
    client.check("the rotation period", &read["instance"]["rules"]["rotateEveryS"], period_s);
    client.check("the quota", &read["instance"]["quota"]["keys"], quota);
    client.send(Admin, ListInstances, first_page()).await?;
    client.send(Manager, ListInstanceSummaries, json!({})).await?;

    client.send(Admin, DeleteInstance, json!({"instance": instance})).await?;
    Ok(())
}

pub async fn closing(client: &mut CallClient) -> Step {
    let instance = create_instance(client).await?;
    let request = json!({"instance": instance});
    send_with_approval(client, CloseInstance, request.clone()).await?;

    client.send(Manager, ReopenInstance, request.clone()).await?;
    let read = client.send(Admin, GetInstance, request.clone()).await?;
    client.check("`closing` of a reopened instance", &read["instance"]["closing"], Value::Null);

    client.send(Admin, RetireInstance, request).await?;
    Ok(())
}

pub async fn key_ring(client: &mut CallClient) -> Step {
    let principal = create_principal(client).await?;
    let ring = client.new_name();
    client.send(Manager, CreateKeyRing, json!({"name": ring})).await?;
    client.send(Manager, ListKeyRings, first_page()).await?;

    client.send(Manager, SetHomeRing, json!({"principal": principal, "ring": ring})).await?;
    let read = client.send(Manager, GetHomeRing, json!({"principal": principal})).await?;
    client.check("the home ring", &read["homeRing"]["ring"], ring.as_str());

    client.send(Manager, DeleteKeyRing, json!({"ring": ring})).await?;
    Ok(())
}
