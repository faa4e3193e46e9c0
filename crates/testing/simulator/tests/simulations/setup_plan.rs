//! The first ceremony of a cluster with a setup plan, with wrong confirmations and with the loss of its collector.
#![allow(deprecated, reason = "age prefers post-quantum keys, but custodians have X25519 keys")]

use age::x25519::Identity;
use conclave_core::ports::replica::Replica;
use conclave_core::state::State;
use conclave_proto::{rpc, v1};
use conclave_simulator::cluster::{CLUSTER, Reply, SimCluster};
use conclave_simulator::plan::SimulationPlan;
use conclave_simulator::workload::api_client::SimApiClient;
use conclave_testkit::scale;
use conclave_testkit::trace::Trace;
use std::fmt::Debug;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const PATIENCE: Duration = Duration::from_secs(8);
const PEOPLE: [&str; 3] = ["ann", "bob", "cyd"];

/// Three nodes whose plan waits for two of three shares.
struct PendingCluster {
    cluster: SimCluster,
    custodian: SimApiClient,
    request: v1::InitRequest,
    hash: String,
    shares: Vec<String>,
    token: String,
}

impl PendingCluster {
    async fn new(seed: u64) -> Self {
        let layout =
            SimulationPlan { seed, voters: 3, learners: 0, ..SimulationPlan::from_seed(15) };
        let cluster = SimCluster::new(&layout, Trace::new(false));
        cluster.form().await;

        let keys = PEOPLE.map(|_| Identity::generate());
        let request = v1::InitRequest { plan: Some(plan(&keys)), ..Default::default() };
        let custodian = SimApiClient::nobody(&cluster, 1, PATIENCE);
        let operator = custodian.clone().as_operator();
        let init = answer(operator.send::<rpc::InitWithPlan>(1, request.clone()).await);
        assert_eq!(init.admin_token, "");

        let decrypt = |key: &Identity, file: &str| {
            String::from_utf8(age::decrypt(key, file.as_bytes()).unwrap()).unwrap()
        };
        let shares =
            keys.iter().zip(&init.shares).map(|(key, share)| decrypt(key, &share.text)).collect();
        let token = decrypt(&keys[2], &init.tokens[2].encrypted_token).trim().to_owned();
        Self { cluster, custodian, request, hash: init.plan_hash, shares, token }
    }

    async fn submit(&self, node: u32, person: usize, hash: &str) -> Reply<v1::SubmitShareAnswer> {
        let share = self.shares[person].clone();
        let request =
            v1::SubmitShareRequest { share, plan_hash: hash.into(), ..Default::default() };
        self.custodian.submit_share(node, request).await
    }

    /// Whether a node has applied the plan. Panics if it has applied a part, or anything twice.
    fn is_applied(&self, node: u32) -> bool {
        let records = self.cluster.life(node).unwrap().raft.state();
        let state = State(&*records);
        let is_applied = state.seal().is_some_and(|seal| seal.pending_plan().is_none());

        let audit = state.audit(0, usize::MAX);
        let created = audit.iter().filter(|record| record.action == "CreatePrincipal").count();
        assert_eq!(created, if is_applied { PEOPLE.len() } else { 0 });
        assert_eq!(state.tokens(None, usize::MAX).len(), created);
        assert_eq!(state.machine().approvals.is_some(), is_applied);
        assert_eq!(state.machine().backups.is_some(), is_applied);
        is_applied
    }

    async fn use_token(&self, node: u32) -> Reply<v1::RandomAnswer> {
        let person = self.custodian.clone().showing(&self.token);
        person.send::<rpc::Random>(node, v1::RandomRequest::default()).await
    }
}

fn plan(keys: &[Identity]) -> v1::SetupPlan {
    let people = PEOPLE.iter().zip(keys).map(|(name, key)| v1::PlannedPerson {
        name: (*name).into(),
        recipient: key.to_public().to_string(),
        custodian: true,
        roles: vec!["Administrator".into(), "Manager".into()],
        ..Default::default()
    });

    v1::SetupPlan {
        cluster_name: CLUSTER.into(),
        threshold: 2,
        people: people.collect(),
        backups: Some(v1::BackupSchedule { every_s: 3_600, keep: 1, folder: "/backups".into() }),
        ..Default::default()
    }
}

#[track_caller]
fn answer<T: Debug>(reply: Reply<T>) -> T {
    match reply {
        Reply::Answer(answer) => answer,
        other => panic!("expected a response: {other:?}"),
    }
}

#[track_caller]
fn assert_invalid<T: Debug>(reply: &Reply<T>) {
    assert!(matches!(reply, Reply::Refused(reason) if reason == "INVALID_ARGUMENT"), "{reply:?}");
}

#[tokio::test(start_paused = true)]
async fn only_shares_with_the_hash_of_the_plan_count() {
    let pending = PendingCluster::new(15).await;
    let other_hash = "0".repeat(64);
    answer(pending.submit(1, 0, &pending.hash).await);

    // Node 1 collects the shares, and node 2 would forward them.
    for node in [1, 2] {
        for hash in ["", "no hash", &other_hash] {
            assert_invalid(&pending.submit(node, 1, hash).await);
        }
    }
    assert!(matches!(pending.use_token(1).await, Reply::Refused(_)));

    answer(pending.submit(2, 1, &pending.hash).await);
    answer(pending.use_token(3).await);

    assert_invalid(&pending.submit(3, 2, &other_hash).await);
    assert!(!answer(pending.submit(3, 2, "").await).proved);
    assert!(answer(pending.submit(3, 2, &pending.hash).await).proved);

    let (_, seal) = pending.cluster.newest_seal().unwrap();
    assert_eq!(seal.proven_ms().flatten().count(), PEOPLE.len());
    pending.cluster.dismantle();
}

#[tokio::test(start_paused = true)]
async fn an_invalid_request_leaves_the_pending_plan() {
    let pending = PendingCluster::new(15).await;
    let operator = pending.custodian.clone().as_operator();
    assert_invalid(&operator.init(1, pending.request.clone()).await);

    let mistakes: [fn(&mut v1::SetupPlan); 6] = [
        |plan| plan.cluster_name = "other".into(),
        |plan| plan.people[1].recipient = plan.people[0].recipient.to_uppercase(),
        |plan| plan.people[1].recipient.push('q'),
        |plan| plan.people[1].signing_key = vec![1; 31],
        |plan| plan.threshold = 256 + 2,
        |plan| plan.backups = None,
    ];
    let mut requests =
        vec![v1::InitRequest::default(), v1::InitRequest { shares: 5, ..pending.request.clone() }];
    for mistake in mistakes {
        let mut request = pending.request.clone();
        mistake(request.plan.as_mut().unwrap());
        requests.push(request);
    }

    for request in requests {
        assert_invalid(&operator.send::<rpc::InitWithPlan>(1, request).await);
    }
    answer(pending.submit(1, 0, &pending.hash).await);
    pending.cluster.dismantle();
}

#[tokio::test(start_paused = true)]
async fn a_plan_is_applied_once_although_its_collector_is_lost() {
    let mut left_pending = 0;

    for seed in 0..scale::pick(4, 100) {
        let pending = PendingCluster::new(seed).await;
        let cluster = &pending.cluster;
        answer(pending.submit(1, 0, &pending.hash).await);

        // The collector unseals its peers before it records the unseal.
        let crash = async {
            while cluster.up().iter().any(|life| life.services.is_sealed()) {
                sleep(Duration::from_millis(1)).await;
            }
            if seed % 2 == 1 {
                sleep(Duration::from_millis(seed)).await;
            }
            cluster.crash(1, seed);
        };
        let (_, crashed) =
            tokio::join!(pending.submit(1, 1, &pending.hash), timeout(PATIENCE, crash));
        crashed.unwrap();

        sleep(PATIENCE).await;
        left_pending += usize::from(!pending.is_applied(2));
        for person in [1, 2] {
            answer(pending.submit(2, person, &pending.hash).await);
        }

        for node in [2, 3] {
            answer(pending.use_token(node).await);
            assert!(pending.is_applied(node), "seed {seed}");
        }
        cluster.dismantle();
    }
    assert!(left_pending > 0, "no crash came before the unseal was recorded");
}
