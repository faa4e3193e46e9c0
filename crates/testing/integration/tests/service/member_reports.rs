//! Tests of how callers share a round of member reports.

use conclave_service::limits::REPORT_TIMEOUT;

use conclave_api::testing::FakeCluster;

#[tokio::test]
async fn waiting_callers_share_the_next_round_of_reports() {
    let cluster = FakeCluster::new(3);
    let watch = cluster.nodes[0].shared().watch;
    let mut running = watch.last_reports.lock().await;
    let mut waiting = std::pin::pin!(watch.reports(REPORT_TIMEOUT));
    assert!(futures::poll!(waiting.as_mut()).is_pending());
    // Simulate another caller's round of reports that started after this request arrived.
    *running = Some((watch.ctx.clock.elapsed_ms() + 1, Vec::new()));
    drop(running);
    assert!(waiting.await.is_empty());
    cluster.clock.advance_ms(2);
    let fresh = watch.reports(REPORT_TIMEOUT).await;
    assert_eq!(fresh.len(), 3, "a round that began before the request is not reused");
}
