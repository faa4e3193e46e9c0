//! Tests of what a rehearsal tells its callers. `tests/programs/test_rehearsals.py` tests its isolation.

use crate::testing::{FakeCluster, TestCaller, request_id};
use conclave_proto::v1;

#[tokio::test]
async fn a_rehearsal_tells_every_caller_what_it_is_and_misses_no_backups() {
    let (cluster, admin, _) =
        FakeCluster::of(1, |config| config.is_rehearsal = true).opened().await;
    admin.key("orders").await;
    assert_eq!(admin.alarms().await, ["rehearsal"]);
    assert_eq!(TestCaller::nobody(&cluster.nodes[0]).alarms().await, ["rehearsal"]);

    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    assert_eq!(admin.alarms().await, ["backup_missing"]);
    assert!(TestCaller::nobody(&cluster.nodes[0]).alarms().await.is_empty());
}

#[tokio::test]
async fn a_rehearsal_refuses_join_tokens_and_backup_schedules() {
    let (_cluster, admin, _) =
        FakeCluster::of(1, |config| config.is_rehearsal = true).opened().await;
    let olga = admin.colleague("olga", "Operator").await;

    let invitation = v1::InviteMemberRequest { request_id: request_id(), node: 2 };
    let schedule = Some(v1::BackupSchedule { every_s: 3_600, keep: 1, folder: "/backups".into() });
    let preview = v1::PreviewBackupScheduleRequest { schedule: schedule.clone() };
    let change = v1::ScheduleBackupsRequest { request_id: request_id(), schedule };

    for error in [
        olga.invite_member(invitation).await.unwrap_err(),
        olga.preview_backup_schedule(preview).await.unwrap_err(),
        olga.schedule_backups(change).await.unwrap_err(),
    ] {
        assert!(error.message().contains("this node is a rehearsal"), "{error:?}");
    }
}
