//! Tests for the progress of slow erasure passes, and for the alarm `erasure_overdue`. The interval is ten minutes.

use crate::testing::{FakeCluster, SlowEraser, TestCaller};
use conclave_proto::v1;
use std::sync::Arc;
use std::time::Duration;

/// A cluster whose instance `brief` erases a key when it is deleted.
struct Erasing {
    cluster: Arc<FakeCluster>,
    admin: TestCaller,
    auditor: TestCaller,
}

impl Erasing {
    async fn new(nodes: u32) -> Self {
        let (cluster, admin, _) = FakeCluster::unsealed(nodes).await;
        let zero = Some(0);
        let at_once =
            v1::PolicyChange { grace_s: zero, restore_window_s: zero, ..Default::default() };
        admin.instance("brief", at_once).await;
        let auditor = admin.colleague("audrey", "Auditor").await;
        cluster.tick();
        Self { cluster, admin, auditor }
    }

    /// Erases a new key from the state, and returns its ID.
    async fn erase_key(&self) -> String {
        let key = self.admin.in_instance("brief").key("").await;
        self.admin.delete(&key, false).await.unwrap();
        self.cluster.clock.advance_ms(1);
        self.cluster.tick();
        key
    }

    /// Lets minutes pass for the nodes' clock and for their tasks.
    async fn wait(&self, minutes: u64) {
        for _ in 0..minutes * 6 {
            self.cluster.clock.advance_ms(10_000);
            tokio::time::sleep(Duration::from_secs(10)).await;
        }
    }

    async fn status(&self) -> v1::StatusAnswer {
        self.admin.status(v1::StatusRequest::default()).await.unwrap()
    }

    /// Returns the text of the overdue alarm.
    async fn alarm(&self) -> Option<String> {
        let alarms = self.status().await.cluster.unwrap().alarms;
        alarms.into_iter().find(|alarm| alarm.kind == "erasure_overdue").map(|alarm| alarm.text)
    }

    /// Waits, and checks after each minute that there is no overdue alarm.
    async fn wait_without_alarm(&self, minutes: u64) {
        for minute in 1..=minutes {
            self.wait(1).await;
            assert_eq!(self.alarm().await, None, "after {minute} of {minutes} minutes");
        }
    }

    async fn assert_alarm(&self, cause: &str) {
        let text = self.alarm().await.unwrap_or_default();
        assert!(text.contains(cause), "{cause:?} is not in {text:?}");
    }

    async fn erasure(&self, key: &str) -> v1::ErasureAnswer {
        let request = v1::GetErasureRequest { key: key.to_owned(), wrapping_key: 0 };
        self.auditor.get_erasure(request).await.unwrap()
    }

    async fn open(&self, key: &str) -> Vec<u32> {
        self.erasure(key).await.erasure.unwrap().open
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_pass_shows_its_progress_and_raises_no_alarm() {
    let test = Erasing::new(2).await;
    let nodes = &test.cluster.nodes;
    nodes[0].spawn_erasure_job(SlowEraser::taking(0));
    nodes[1].spawn_erasure_job(SlowEraser::taking(40));
    let key = test.erase_key().await;
    test.wait_without_alarm(21).await;

    let v1::ErasureAnswer { erasure, passes, .. } = test.erasure(&key).await;
    let [pass] = &passes[..] else { panic!("only node 2 is open: {passes:?}") };
    assert_eq!((pass.node, pass.step.as_str(), pass.percent), (2, "copy_state", Some(50)));
    assert_eq!(pass.text, "copying the state file, 50%");
    assert_eq!(pass.log_index, erasure.unwrap().log_index);
    let listed = test.auditor.list_erasures(v1::ListErasuresRequest::default()).await.unwrap();
    assert_eq!(listed.passes, passes);
    let in_status = test.status().await.nodes.into_iter().map(|node| node.erasure_pass);
    assert_eq!(in_status.collect::<Vec<_>>(), [None, Some(pass.clone())]);
    let metrics = nodes[1].services().metrics().await;
    assert!(
        metrics.contains("conclave_erasure_progress_ratio{step=\"copy_state\"} 0.5\n"),
        "{metrics}"
    );
    assert!(!metrics.contains("erasure_overdue"), "{metrics}");

    test.wait_without_alarm(20).await;
    let done = test.erasure(&key).await;
    assert_eq!((done.erasure.unwrap().attested, done.passes), (vec![1, 2], Vec::new()));
    assert_eq!(test.status().await.nodes[1].erasure_pass, None);
}

#[tokio::test(start_paused = true)]
async fn steady_erasures_neither_restart_a_pass_nor_raise_the_alarm() {
    let test = Erasing::new(1).await;
    test.cluster.nodes[0].spawn_erasure_job(SlowEraser::taking(20));
    let mut keys = Vec::new();
    for _ in 0..21 {
        keys.push(test.erase_key().await);
        test.wait_without_alarm(5).await;
        // An erasure waits for the running pass at most, and then for its own.
        if let Some(earlier) = keys.len().checked_sub(9) {
            assert!(test.open(&keys[earlier]).await.is_empty(), "key {earlier}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_restarts_after_a_long_pass_may_wait_out_its_interval() {
    let test = Erasing::new(2).await;
    let nodes = &test.cluster.nodes;
    nodes[0].spawn_erasure_job(SlowEraser::taking(0));
    let job = nodes[1].spawn_erasure_job(SlowEraser::taking(20));
    test.erase_key().await;
    test.wait(1).await;
    let key = test.erase_key().await;
    test.wait(20).await;
    job.abort();
    nodes[1].restart();
    nodes[1].spawn_erasure_job(SlowEraser::taking(20));
    test.wait_without_alarm(8).await;
    assert_eq!(test.erasure(&key).await.passes[0].text, "waiting for the next pass");
    test.wait_without_alarm(23).await;
    assert!(test.open(&key).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_pass_that_stops_advancing_raises_the_alarm_after_five_minutes() {
    let test = Erasing::new(1).await;
    let node = &test.cluster.nodes[0];
    node.spawn_erasure_job(SlowEraser { hangs_after: Some(20), ..SlowEraser::taking(40) });
    test.erase_key().await;
    test.wait_without_alarm(25).await;
    test.wait(1).await;
    let expected = "node 1 has not attested an erasure within 15 minutes: node 1 has stalled (copying the state file, \
                    50%, no progress for 5 minutes)";
    assert_eq!(test.alarm().await.as_deref(), Some(expected));
    let metrics = node.services().metrics().await;
    assert!(
        metrics.contains("conclave_alarm{kind=\"erasure_overdue\",node=\"0\"} 1\n"),
        "{metrics}"
    );
    assert!(metrics.contains("conclave_erasure_idle_seconds 350.0\n"), "{metrics}");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_is_down_reports_nothing_or_starts_no_pass_is_overdue_after_fifteen_minutes() {
    let test = Erasing::new(4).await;
    let nodes = &test.cluster.nodes;
    nodes[0].spawn_erasure_job(SlowEraser::taking(40));
    nodes[1].set_up(false);
    nodes[3].spawn_erasure_job(SlowEraser::taking(0)).abort();
    test.erase_key().await;
    test.wait_without_alarm(14).await;
    test.wait(1).await;
    let expected = "nodes 2, 3, 4 have not attested an erasure within 15 minutes: node 2 is not responding; node 3 runs \
                    a release that reports no progress; node 4 has not started its pass";
    assert_eq!(test.alarm().await.as_deref(), Some(expected));
}

#[tokio::test(start_paused = true)]
async fn a_step_that_keeps_starting_over_is_no_progress() {
    let test = Erasing::new(1).await;
    let eraser = SlowEraser { interrupted_after: Some(10), ..SlowEraser::taking(40) };
    test.cluster.nodes[0].spawn_erasure_job(eraser);
    test.erase_key().await;
    // The first attempt and the first retry count.
    test.wait_without_alarm(25).await;
    for _ in 0..30 {
        test.wait(1).await;
        test.assert_alarm("node 1 has stalled (copying the state file").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_keeps_restarting_raises_the_alarm_until_it_attests() {
    let test = Erasing::new(2).await;
    let nodes = &test.cluster.nodes;
    nodes[0].spawn_erasure_job(SlowEraser::taking(0));
    test.erase_key().await;
    for _ in 0..3 {
        let job = nodes[1].spawn_erasure_job(SlowEraser::taking(10));
        test.wait_without_alarm(8).await;
        job.abort();
        nodes[1].restart();
    }
    nodes[1].spawn_erasure_job(SlowEraser::taking(10));
    test.wait(1).await;
    test.assert_alarm("node 2 has restarted its pass at least 3 times").await;
    test.wait(10).await;
    assert_eq!(test.alarm().await, None);
}

#[tokio::test(start_paused = true)]
async fn endless_progress_holds_the_alarm_back_for_a_day() {
    let test = Erasing::new(1).await;
    test.cluster.nodes[0].spawn_erasure_job(SlowEraser::taking(u64::MAX));
    test.erase_key().await;
    test.wait(24 * 60).await;
    test.wait_without_alarm(9).await;
    test.wait(1).await;
    test.assert_alarm("node 1 is over 24 hours late (copying the state file, 0%)").await;
}
