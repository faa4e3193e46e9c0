use super::*;
use crate::testing::reason;
use conclave_proto::v1;
use conclave_service::offsite::unattended_bucket;

async fn alarm(caller: &TestCaller, kind: AlarmKind) -> Option<String> {
    // Nodes share the members' reports for a moment.
    sleep(ROUND).await;
    let status = caller.status(v1::StatusRequest::default()).await.unwrap();
    let mut alarms = status.cluster.unwrap().alarms.into_iter();
    alarms.find(|alarm| alarm.kind == kind.as_str()).map(|alarm| alarm.text)
}

#[tokio::test(start_paused = true)]
async fn differing_recipients_raise_an_alarm_that_names_the_nodes() {
    const KIND: AlarmKind = AlarmKind::OffsiteRecipientsDiffer;
    let mut fixture = Fixture::on(FakeCluster::new(3)).await;

    fixture.start_node(0, "age1qqqqqqqq", fixture.bucket.clone()).await;
    fixture.start_node(1, "AGE1QQQQQQQQ", fixture.bucket.clone()).await;
    assert_eq!(alarm(&fixture.admin, KIND).await, None);

    fixture.start_node(2, "age1zzzzzzzz", fixture.bucket.clone()).await;
    let text = alarm(&fixture.admin, KIND).await.unwrap();
    assert!(text.ends_with("age1…qqqqqqqq (node 1, node 2), age1…zzzzzzzz (node 3)"), "{text}");
}

#[tokio::test(start_paused = true)]
async fn the_loss_of_the_last_uploader_shows_until_an_operator_ends_the_uploads() {
    const KIND: AlarmKind = AlarmKind::OffsiteUploaderMissing;
    let mut fixture = Fixture::on(FakeCluster::new(3)).await;
    let olga = fixture.admin.colleague("olga", "Operator").await;
    let end = v1::EndOffsiteBackupsRequest::default;
    let ctx = fixture.cluster.nodes[0].shared().ctx;
    assert_eq!(alarm(&olga, KIND).await, None);

    fixture.start_node(2, "age1first", fixture.bucket.clone()).await;
    assert_eq!(alarm(&olga, KIND).await, None);
    assert_eq!(unattended_bucket(&ctx).await, None);
    assert_eq!(reason(&olga.end_offsite_backups(end()).await.unwrap_err()), "INVALID_ARGUMENT");

    fixture.jobs.shutdown().await;
    fixture.cluster.nodes[2].set_up(false);
    assert!(alarm(&olga, KIND).await.unwrap().contains(MemoryBucket::URL));

    // The node returns without a bucket, and knows of the uploads only from the state.
    fixture.cluster.nodes[2].set_up(true);
    fixture.cluster.nodes[2].restart();
    assert!(alarm(&olga.at(&fixture.cluster.nodes[2]), KIND).await.is_some());
    assert_eq!(unattended_bucket(&ctx).await.unwrap().name, MemoryBucket::URL);

    let refused = fixture.admin.end_offsite_backups(end()).await.unwrap_err();
    assert_eq!(reason(&refused), "PERMISSION_DENIED");
    olga.end_offsite_backups(end()).await.unwrap();
    assert_eq!(alarm(&olga, KIND).await, None);
}
