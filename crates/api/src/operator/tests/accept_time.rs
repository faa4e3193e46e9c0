use crate::testing::{DAY, FakeCluster, reason, request_id};
use conclave_proto::v1;
use std::sync::atomic::Ordering;
use tonic_types::StatusExt;

#[tokio::test]
async fn a_clock_jump_is_reported_and_accepted_by_two_principals() {
    let (cluster, admin, _) = FakeCluster::unsealed(3).await;
    let max = admin.colleague("max", "Manager").await;
    let jump = async || {
        let cluster = admin.status(v1::StatusRequest::default()).await.unwrap().cluster.unwrap();
        let alarms: Vec<_> = cluster.alarms.into_iter().map(|it| (it.node, it.kind)).collect();
        (cluster.time_jump.map(|jump| jump.held_s), alarms)
    };
    assert_eq!(jump().await, (None, vec![]));

    cluster.ahead_ms.store(4 * DAY, Ordering::SeqCst);
    cluster.tick();
    let alarm = (0, "time_held".to_owned());
    assert_eq!(jump().await, (Some(4 * DAY / 1_000), vec![alarm]));
    let refused = admin.token("max", 60).await.unwrap_err();
    assert_eq!(reason(&refused), "TOO_EARLY");

    let accept = |ahead_s| v1::AcceptTimeRequest { request_id: request_id(), ahead_s };
    assert_eq!(reason(&admin.accept_time(accept(0)).await.unwrap_err()), "INVALID_ARGUMENT");
    assert_eq!(reason(&max.accept_time(accept(1)).await.unwrap_err()), "PERMISSION_DENIED");
    let waits = admin.accept_time(accept(4 * DAY / 1_000)).await.unwrap_err();
    assert_eq!(reason(&waits), "APPROVAL_REQUIRED");
    let id = waits.get_details_error_info().unwrap().metadata["approval"].clone();
    let agree = v1::ApproveRequest { request_id: request_id(), id, signature: None };
    let done = max.approve(agree).await.unwrap().approval.unwrap();
    assert_eq!(done.state, "executed");
    assert!(
        done.description.starts_with("move cluster time forward by 96 h"),
        "{}",
        done.description
    );
    cluster.ahead_ms.store(0, Ordering::SeqCst);
    assert_eq!(jump().await, (None, vec![]));
    assert!(admin.token("max", 60).await.is_ok());
}
