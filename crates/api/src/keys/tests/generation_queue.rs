use crate::testing::{FakeCluster, TestCaller, reason};
use conclave_core::ids::InstanceId;
use conclave_proto::v1;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, poll};
use std::pin::pin;
use std::sync::{Arc, Barrier};
use tokio::sync::Notify;

async fn create_rsa_key(caller: &TestCaller) -> Result<String, tonic::Status> {
    let algorithm = "rsa-2048".to_owned();
    caller.key_with(v1::CreateKeyRequest { algorithm, ..Default::default() }).await
}

#[tokio::test]
async fn an_instance_that_fills_the_rsa_queue_does_not_block_another() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    for name in ["shop", "bank"] {
        admin.instance(name, v1::PolicyChange::default()).await;
    }
    let (shop, bank) = (admin.in_instance("shop"), admin.in_instance("bank"));
    // Occupy the thread, so that the calls stay in the queue.
    let (started, released) = (Arc::new(Notify::new()), Arc::new(Barrier::new(2)));
    let (key_use, signals) =
        (cluster.nodes[0].shared().key_use, (started.clone(), released.clone()));
    let block = move || {
        signals.0.notify_one();
        signals.1.wait();
    };
    let mut blocker = pin!(key_use.generation.run(InstanceId(uuid::Uuid::max()), block));
    assert!(poll!(&mut blocker).is_pending());
    started.notified().await;

    let mut flood: FuturesUnordered<_> = (0..17).map(|_| create_rsa_key(&shop)).collect();
    assert_eq!(reason(&flood.next().await.unwrap().unwrap_err()), "RATE_LIMITED");
    let mut other = pin!(create_rsa_key(&bank));
    tokio::select! {
        early = &mut other => panic!("the other instance got no place: {early:?}"),
        displaced = flood.next() => assert_eq!(reason(&displaced.unwrap().unwrap_err()), "RATE_LIMITED"),
    }
    drop(flood);
    released.wait();
    other.await.unwrap();
}
