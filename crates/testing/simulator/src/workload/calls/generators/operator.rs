//! Generators for the operation of the cluster. They do not compare its settings with what they have written, because an
//! abandoned request can still change those.

use serde_json::json;

use super::{DAY_S, FAR_FUTURE, first_page};
use crate::workload::calls::call::Call::*;
use crate::workload::calls::client::Actor::{Admin, Node, Operator};
use crate::workload::calls::client::{CallClient, Interruption, Step};

/// The ID of a node that no plan starts.
const ABSENT_NODE: u32 = 99;

pub async fn inspection(client: &mut CallClient) -> Step {
    for call in [ListDeadlines, Status, Diagnose, Reload] {
        client.send(Operator, call, json!({})).await?;
    }
    client.send(Node, FindMembers, json!({})).await?;

    client.send(Admin, ListAudit, first_page()).await?;
    client.send(Admin, ReadAudit, json!({"filter": first_page()})).await?;
    client.send(Admin, ReadReportData, json!({"part": "REPORT_PART_KEYS"})).await?;
    Ok(())
}

pub async fn settings(client: &mut CallClient) -> Step {
    client.send(Operator, InviteMember, json!({"node": ABSENT_NODE})).await?;
    let certificate = json!({"sha256": client.random_bytes(32), "expiresAt": FAR_FUTURE});
    client.send(Operator, RevokeCertificate, certificate).await?;

    // The deletion windows of all other clients are longer.
    client.send(Admin, SetDeletionFloor, json!({"floorS": 1})).await?;
    client.send(Admin, GetDeletionFloor, json!({})).await?;
    client.send(Admin, ConfirmRestore, json!({})).await?;
    Ok(())
}

pub async fn backups(client: &mut CallClient) -> Step {
    if client.cluster().plan().maintenance.erasure.is_some() {
        return Err(Interruption::Skipped(
            "an erasure pass would wait for the unfinished download",
        ));
    }

    let keep = 1 + client.dice().below(10);
    let request = json!({"schedule": {"everyS": DAY_S, "keep": keep, "folder": "/backups"}});
    client.send(Operator, PreviewBackupSchedule, request.clone()).await?;
    client.send(Operator, ScheduleBackups, request).await?;
    client.send(Operator, GetBackupSchedule, json!({})).await?;

    client.send(Operator, ReadBackup, json!({})).await?;
    Ok(())
}

pub async fn subscription(client: &mut CallClient) -> Step {
    let name = client.new_name();
    let secret = format!("whsec_{}", client.random_bytes(24));
    let request = if client.dice().chance(50) {
        json!({"name": name, "webhook": {"url": "https://hooks.invalid/", "secret": secret}})
    } else {
        json!({"name": name, "email": "operator@example.org"})
    };
    client.send(Operator, AddSubscription, request).await?;

    client.send(Operator, TestSubscription, json!({"name": name})).await?;
    client.send(Operator, ListSubscriptions, first_page()).await?;
    client.send(Operator, RemoveSubscription, json!({"name": name})).await?;
    Ok(())
}

pub async fn deleted_objects(client: &mut CallClient) -> Step {
    client.send(Operator, ListDeletedObjects, json!({})).await?;

    // The cluster ignores an ID without an unacknowledged deletion. The listed ones belong to the objects client, which
    // acknowledges them itself and checks their alarms.
    let key = "00000000-0000-4000-8000-000000000001";
    client.send(Admin, AcknowledgeDeletions, json!({"keyIds": [key]})).await?;
    Ok(())
}
