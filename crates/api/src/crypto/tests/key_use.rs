use crate::testing::{FakeCluster, TestCaller, fact, reason};
use conclave_core::ids::KeyId;
use conclave_core::machine::command::KeyUsePurpose;
use conclave_core::mutants::Mutant;
use conclave_crypto::algorithm::aead::AeadKey;
use conclave_formats::Reason;
use conclave_proto::v1;
use conclave_service::audit::journal_writer::AuditDraft;
use conclave_service::keyring::{CachedKeyLookup, KeyUseBlocker, KeyVersionSelector};
use conclave_service::node::NodeComponents;
use conclave_service::request::call_context::CallContext;
use conclave_service::request::read_point::KeyLookup;
use conclave_service::request::validate::KeySelector;
use std::sync::Arc;
use std::sync::atomic::Ordering;

const ENCRYPT: KeyUsePurpose = KeyUsePurpose::Encrypt { bytes: 0, context: None };

/// A cluster whose follower, node 3, has warm caches after serving an administrator and a reader.
struct NodeApplyObserver {
    cluster: Arc<FakeCluster>,
    admin: TestCaller,
    /// The administrator at node 3.
    there: TestCaller,
    /// A principal with the role Reader, at node 3.
    reader: TestCaller,
    key: String,
}

/// Returns a cluster whose follower applies new entries only when a read barrier requires them.
async fn lagging_follower() -> NodeApplyObserver {
    let (cluster, admin, _) = FakeCluster::unsealed(3).await;
    let key = admin.key("orders").await;
    let there = admin.at(&cluster.nodes[2]);
    let reader = admin.colleague("reader", "Reader").await.at(&cluster.nodes[2]);
    there.encrypt_bytes(&key, b"warm").await.unwrap();
    reader.encrypt_bytes(&key, b"warm").await.unwrap();
    cluster.nodes[2].set_lagging(true);
    NodeApplyObserver { cluster, admin, there, reader, key }
}

fn draft() -> AuditDraft {
    AuditDraft::new(conclave_core::audit::journal::Operation::Encrypt, 0)
}

async fn use_after_disable() -> Result<Vec<u8>, tonic::Status> {
    let NodeApplyObserver { admin, there, key, .. } = lagging_follower().await;
    admin.disable_key(TestCaller::of_key(&key)).await.unwrap();
    there.encrypt_bytes(&key, b"too late").await
}

/// Uses a key on a follower that learned of the key's disabling through a snapshot.
async fn use_after_install() -> Result<Vec<u8>, tonic::Status> {
    let NodeApplyObserver { cluster, admin, there, key, .. } = lagging_follower().await;
    admin.disable_key(TestCaller::of_key(&key)).await.unwrap();
    cluster.nodes[2].install_newest();
    there.encrypt_bytes(&key, b"too late").await
}

async fn use_after_revocation() -> Result<Vec<u8>, tonic::Status> {
    let NodeApplyObserver { admin, reader, key, .. } = lagging_follower().await;
    let principal = "reader".to_owned();
    let request = v1::PrincipalRequest { request_id: crate::testing::request_id(), principal };
    admin.disable_principal(request).await.unwrap();
    reader.encrypt_bytes(&key, b"too late").await
}

async fn use_after_seal() -> Result<Vec<u8>, tonic::Status> {
    let NodeApplyObserver { cluster, admin, there, key, .. } = lagging_follower().await;
    // Node 3 is down while the cluster is sealed, so it has not applied the seal when the call returns.
    cluster.nodes[2].set_up(false);
    let request = v1::SealRequest { request_id: crate::testing::request_id() };
    admin.seal(request).await.unwrap();
    assert!(!cluster.nodes[2].is_sealed());
    there.encrypt_bytes(&key, b"too late").await
}

#[tokio::test]
async fn after_a_disable_no_node_uses_the_key() {
    let refused = use_after_disable().await.unwrap_err();
    assert_eq!(reason(&refused), "KEY_STATE");
    assert_eq!(fact(&refused, "state"), "Disabled");
    assert_eq!(fact(&refused, "action"), "Encrypt");
    let allowed = "Enable,Update,Alias,SetPolicy,Move,Unregister,Delete";
    assert_eq!(fact(&refused, "allowed"), allowed);
}

#[tokio::test]
async fn after_a_snapshot_with_a_disable_in_it_the_node_does_not_use_the_key() {
    assert_eq!(reason(&use_after_install().await.unwrap_err()), "KEY_STATE");
}

#[tokio::test]
async fn after_a_revocation_no_node_serves_the_principal() {
    assert_eq!(reason(&use_after_revocation().await.unwrap_err()), "UNAUTHENTICATED");
}

#[tokio::test]
async fn after_a_seal_no_node_uses_keys() {
    assert_eq!(reason(&use_after_seal().await.unwrap_err()), "SEALED");
}

/// Checks that the stale-read tests are effective: they must fail when these mutants are active.
#[cfg(debug_assertions)]
#[test]
fn mutants_that_ignore_a_disable_revocation_or_seal_are_caught() {
    for mutant in [Mutant::NoReadBarrier, Mutant::AuthorizeBeforeBarrier] {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        conclave_core::mutants::with(mutant, || {
            assert!(runtime.block_on(use_after_disable()).is_ok(), "{mutant:?} and a disable");
            assert!(
                runtime.block_on(use_after_revocation()).is_ok(),
                "{mutant:?} and a revocation"
            );
            // Even a late read barrier applies the seal, which wipes the keys.
            let no_barrier = mutant == Mutant::NoReadBarrier;
            assert_eq!(runtime.block_on(use_after_seal()).is_ok(), no_barrier, "{mutant:?}");
        });
    }
}

#[cfg(debug_assertions)]
#[test]
fn cache_mutants_that_use_a_disabled_key_are_caught() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    conclave_core::mutants::with(Mutant::InsertAfterEvict, || {
        assert!(runtime.block_on(use_after_disable()).is_ok());
    });
    conclave_core::mutants::with(Mutant::KeepCacheOnInstall, || {
        assert!(runtime.block_on(use_after_install()).is_ok());
        assert!(runtime.block_on(use_after_disable()).is_err(), "entries still evict");
    });
}

#[tokio::test]
async fn a_request_that_waits_for_its_barrier_sees_what_is_acknowledged_meanwhile() {
    let NodeApplyObserver { cluster, admin, there, key, .. } = lagging_follower().await;
    let node = &cluster.nodes[2];
    node.barriers_open.send_replace(false);
    let before = node.barriers.load(Ordering::SeqCst);
    let waiting = tokio::spawn({
        let (there, key) = (there.clone(), key.clone());
        async move { there.encrypt_bytes(&key, b"waits").await }
    });
    while node.barriers.load(Ordering::SeqCst) == before {
        tokio::task::yield_now().await;
    }
    admin.disable_key(TestCaller::of_key(&key)).await.unwrap();
    node.barriers_open.send_replace(true);
    assert_eq!(reason(&waiting.await.unwrap().unwrap_err()), "KEY_STATE");
}

#[tokio::test]
async fn key_use_fails_without_a_quorum() {
    let (cluster, admin, _) = FakeCluster::unsealed(3).await;
    let key = admin.key("orders").await;
    let ciphertext = admin.encrypt_bytes(&key, b"plain").await.unwrap();
    cluster.quorum.store(false, Ordering::SeqCst);
    assert_eq!(reason(&admin.encrypt_bytes(&key, b"plain").await.unwrap_err()), "NO_QUORUM");
    assert_eq!(reason(&admin.decrypt_bytes(&ciphertext).await.unwrap_err()), "NO_QUORUM");
    cluster.quorum.store(true, Ordering::SeqCst);
    assert_eq!(admin.decrypt_bytes(&ciphertext).await.unwrap(), b"plain");
}

fn call(shared: &NodeComponents, actor: &TestCaller) -> CallContext {
    shared.ctx.call(&actor.request(())).unwrap()
}

/// A key use must not be authorized from a record newer than the view, or from a state older than the view.
#[tokio::test]
async fn view_and_key_are_one_state() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let key = admin.key("orders").await;
    let shared = cluster.nodes[0].shared();
    let call = call(&shared, &admin);
    let selector = KeySelector::Alias("orders".to_owned());
    let target = KeyVersionSelector::Primary(&selector);
    let old = shared.ctx.local();
    admin.rotate_key(TestCaller::of_key(&key)).await.unwrap();

    let newer_record =
        shared.key_use.try_decide(&call, &ENCRYPT, None, &target, &old, &mut draft());
    assert!(matches!(newer_record, Err(KeyUseBlocker::Behind)));

    let decided = shared.key_use.decide(&call, &ENCRYPT, &target, old, &mut draft()).await.unwrap();
    assert_eq!(decided.version(), 2);
    assert_eq!(decided.as_of, cluster.index());
}

#[tokio::test]
async fn a_state_behind_the_view_is_not_read() {
    let (cluster, admin, _) = FakeCluster::unsealed(2).await;
    let key = KeyId(admin.key("orders").await.parse().unwrap());
    let [ahead, behind] = [0, 1].map(|node: usize| cluster.nodes[node].shared());
    assert!(CachedKeyLookup(&behind.key_use, &ahead.ctx.local()).key_of(key).is_ok());
    cluster.nodes[1].set_lagging(true);
    admin.key("invoices").await;
    behind.key_use.tables.clear(0);
    assert!(CachedKeyLookup(&behind.key_use, &behind.ctx.local()).key_of(key).is_ok());
    behind.key_use.tables.clear(0);
    assert!(matches!(
        CachedKeyLookup(&behind.key_use, &ahead.ctx.local()).key_of(key),
        Err(KeyUseBlocker::Behind)
    ));
}

#[tokio::test]
async fn a_permit_made_before_a_disable_does_not_fill_the_keyring() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let key = admin.key("orders").await;
    let shared = cluster.nodes[0].shared();
    let selector = KeySelector::Alias("orders".to_owned());
    let target = KeyVersionSelector::Primary(&selector);
    let call = call(&shared, &admin);
    let decision = shared.key_use.permit_use(&call, &ENCRYPT, &target, &mut draft()).await.unwrap();
    admin.disable_key(TestCaller::of_key(&key)).await.unwrap();
    // The request was ordered before the disable and may finish, but must not leave the key cached.
    shared.key_use.with_key(&decision, |_: &AeadKey| ()).unwrap();
    assert_eq!(shared.key_use.unwrapped.len(), 0);

    admin.enable_key(TestCaller::of_key(&key)).await.unwrap();
    let decision = shared.key_use.permit_use(&call, &ENCRYPT, &target, &mut draft()).await.unwrap();
    shared.key_use.with_key(&decision, |_: &AeadKey| ()).unwrap();
    assert_eq!(shared.key_use.unwrapped.len(), 1);
    admin.disable_key(TestCaller::of_key(&key)).await.unwrap();
    assert_eq!(shared.key_use.unwrapped.len(), 0);
}

#[tokio::test]
async fn a_decision_made_before_a_seal_finds_no_key_after_it() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let shared = cluster.nodes[0].shared();
    let selector = KeySelector::Alias("orders".to_owned());
    let call = call(&shared, &admin);
    let target = KeyVersionSelector::Primary(&selector);
    let decision = shared.key_use.permit_use(&call, &ENCRYPT, &target, &mut draft()).await.unwrap();
    let request_id = crate::testing::request_id();
    admin.seal(v1::SealRequest { request_id }).await.unwrap();
    let refused = shared.key_use.with_key(&decision, |_: &AeadKey| ()).err().unwrap();
    assert_eq!(refused.reason(), Some(Reason::Sealed));
    assert_eq!(shared.key_use.unwrapped.len(), 0);
}

#[tokio::test]
async fn an_installed_snapshot_empties_what_is_cached_and_keeps_the_node_open() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let key = admin.key("orders").await;
    admin.encrypt_bytes(&key, b"plain").await.unwrap();
    let node = &cluster.nodes[0];
    let shared = node.shared();
    assert_eq!(shared.key_use.unwrapped.len(), 1);
    let state = shared.ctx.replica().state();
    shared.observer().installed(&*state, cluster.index());
    assert_eq!(shared.key_use.unwrapped.len(), 0);
    assert!(!node.is_sealed());
    admin.encrypt_bytes(&key, b"plain").await.unwrap();
    assert_eq!(shared.key_use.unwrapped.len(), 1);
}

/// Threads race to fill the record and key caches while the key is repeatedly disabled and enabled. No cache entry may
/// outlive a disable.
#[test]
fn a_disable_holds_under_concurrent_load() {
    const ROUNDS: usize = 200;
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let (cluster, admin, _) = runtime().block_on(FakeCluster::unsealed(3));
    let key = runtime().block_on(admin.key("orders"));
    let stop = std::sync::atomic::AtomicBool::new(false);
    let used = std::thread::scope(|scope| {
        let load = |node: usize| {
            let (there, key, stop) = (admin.at(&cluster.nodes[node]), &key, &stop);
            scope.spawn(move || {
                let runtime = runtime();
                let mut used = 0;
                while !stop.load(Ordering::SeqCst) {
                    used +=
                        usize::from(runtime.block_on(there.encrypt_bytes(key, b"load")).is_ok());
                }
                used
            })
        };
        let loads = [load(0), load(1), load(2), load(2)];
        let runtime = runtime();
        for round in 0..ROUNDS {
            runtime.block_on(admin.disable_key(TestCaller::of_key(&key))).unwrap();
            let there = admin.at(&cluster.nodes[round % 3]);
            let late = runtime.block_on(there.encrypt_bytes(&key, b"late"));
            assert_eq!(reason(&late.unwrap_err()), "KEY_STATE", "round {round}");
            runtime.block_on(admin.enable_key(TestCaller::of_key(&key))).unwrap();
        }
        stop.store(true, Ordering::SeqCst);
        loads.map(|load| load.join().unwrap())
    });
    // Confirm that the load threads really used the key.
    assert!(used.iter().sum::<usize>() > ROUNDS, "{used:?}");
}
