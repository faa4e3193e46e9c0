use crate::testing::{FakeCluster, TestCaller, fact};
use conclave_core::limits::{MANIFEST_BYTES, MANIFEST_KEY_PAIRS, MANIFEST_PARTS};
use conclave_proto::v1;
use tonic::Status;

fn keys(count: usize, algorithm: &str) -> v1::Manifest {
    let key = |at| v1::ManifestKey {
        name: format!("default/key-{at}"),
        algorithm: algorithm.into(),
        ..Default::default()
    };
    v1::Manifest { keys: (0..count).map(key).collect(), ..Default::default() }
}

async fn apply(
    caller: &TestCaller,
    manifest: v1::Manifest,
    first_step: bool,
) -> Result<(usize, bool), Status> {
    let request =
        v1::ApplyManifestRequest { manifest: Some(manifest), first_step, ..Default::default() };
    let difference = caller.apply_manifest(request).await?.difference.unwrap();
    Ok((difference.changes.len(), difference.has_more))
}

#[tokio::test(start_paused = true)]
async fn the_material_of_a_waiting_request_follows_the_wrapping_key() {
    let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
    let (pipeline, mary) =
        (admin.colleague("pipeline", "Proposer").await, admin.colleague("mary", "Manager").await);
    let waits = apply(&pipeline, keys(300, ""), false).await.unwrap_err();

    cluster.rotate_wrapping_key(&admin, &shares).await;
    assert_eq!(mary.agree(&waits).await.unwrap(), "executed");
    for key in ["key-0", "key-299"] {
        let ciphertext = admin.encrypt_bytes(key, b"hello").await.unwrap();
        assert_eq!(admin.decrypt_bytes(&ciphertext).await.unwrap(), b"hello");
    }
}

#[tokio::test(start_paused = true)]
async fn a_manifest_beyond_the_limits_is_refused_or_applied_in_steps() {
    for (limit, algorithm) in [(MANIFEST_PARTS, ""), (MANIFEST_KEY_PAIRS, "ed25519")] {
        let (_cluster, admin, _) = FakeCluster::unsealed(1).await;
        let manifest = || keys(limit + 1, algorithm);
        let refused = apply(&admin, manifest(), false).await.unwrap_err();
        assert!(
            refused.message().contains("up to 1000 changes") && admin.look("key-0").await.is_err()
        );

        for expected in [(limit, true), (1, false), (0, false)] {
            assert_eq!(apply(&admin, manifest(), true).await.unwrap(), expected);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn one_principal_cannot_fill_the_queue_of_manifests() {
    let (_cluster, admin, _) = FakeCluster::unsealed(1).await;
    let pipeline = admin.colleague("pipeline", "Proposer").await;
    let diff = async |caller: &TestCaller| {
        let request = v1::DiffManifestRequest { manifest: Some(keys(1, "")) };
        caller.diff_manifest(request).await.map(drop).map_err(|status| status.code())
    };

    let callers = std::iter::repeat_n(&pipeline, 200).chain([&admin]);
    let results = futures::future::join_all(callers.map(diff)).await;
    assert!(results.contains(&Err(tonic::Code::ResourceExhausted)));
    assert!(results[..200].contains(&Ok(())));
    assert_eq!(results[200], Ok(()));
}

#[tokio::test(start_paused = true)]
async fn the_export_of_a_closed_instance_says_that_it_is_closed() {
    let (_cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.instance("shop", v1::PolicyChange::default()).await;
    let instance = || "shop".to_owned();
    let mary = admin.colleague("mary", "Manager").await;
    let waits = admin
        .close_instance(v1::InstanceRequest { instance: instance(), ..Default::default() })
        .await
        .unwrap_err();
    mary.agree(&waits).await.unwrap();

    let refused = admin.export_manifest(v1::ExportManifestRequest { instance: instance() }).await;
    assert!(refused.unwrap_err().message().contains("is closed"));
}

#[tokio::test(start_paused = true)]
async fn large_changes_fill_a_request_sooner() {
    let (_cluster, admin, _) = FakeCluster::unsealed(1).await;
    let mut manifest = keys(MANIFEST_PARTS, "");
    let items: Vec<_> = (0..16).map(|at| format!("label-{at}={}", "v".repeat(60))).collect();
    for key in &mut manifest.keys {
        key.labels = Some(v1::ManifestList { items: items.clone() });
    }

    let (changes, has_more) = apply(&admin, manifest, true).await.unwrap();
    assert!(has_more && (MANIFEST_BYTES / 2_000..MANIFEST_PARTS).contains(&changes), "{changes}");
}

#[tokio::test(start_paused = true)]
async fn a_purged_key_gets_no_new_material() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    apply(&admin, keys(2, ""), false).await.unwrap();
    let exported = admin.export_manifest(Default::default()).await.unwrap().manifest.unwrap();
    admin.delete("key-1", false).await.unwrap();

    for days in [0, 200] {
        cluster.clock.advance_ms(days * 86_400_000);
        cluster.tick();
        for manifest in [keys(2, ""), exported.clone()] {
            assert_eq!(
                fact(&apply(&admin, manifest, false).await.unwrap_err(), "entry"),
                "keys[1]"
            );
        }
    }
    assert!(admin.look("key-1").await.is_err());

    let mut renaming = keys(1, "");
    renaming.keys[0].aliases.push("key-1".into());
    assert!(
        apply(&admin, renaming, false).await.unwrap_err().message().contains("belonged to a key")
    );
}
