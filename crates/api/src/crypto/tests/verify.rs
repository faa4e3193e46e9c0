use crate::testing::{FakeCluster, TestCaller, fact, reason};
use aws_lc_rs::signature::{self, UnparsedPublicKey};
use conclave_core::limits::VERSIONS_PER_KEY;
use conclave_formats::signature::SignatureText;
use conclave_formats::{Algorithm, KeyKind};
use conclave_proto::v1;

const MESSAGE: &[u8] = b"release";

fn to_sign(key: &str) -> v1::SignRequest {
    v1::SignRequest { key: key.into(), message: MESSAGE.into(), ..Default::default() }
}

/// Returns a request that verifies `signature`, and names no version.
fn to_verify(key: &str, signature: Vec<u8>) -> v1::VerifyRequest {
    v1::VerifyRequest { key: key.into(), message: MESSAGE.into(), signature, ..Default::default() }
}

fn tampered(request: &v1::VerifyRequest) -> v1::VerifyRequest {
    v1::VerifyRequest { message: b"malware".into(), ..request.clone() }
}

fn with_version(request: &v1::VerifyRequest, version: u32) -> v1::VerifyRequest {
    v1::VerifyRequest { version, ..request.clone() }
}

async fn signed(caller: &TestCaller, key: &str) -> v1::VerifyRequest {
    let signature = if key.starts_with("hmac") {
        caller
            .mac(v1::MacRequest { key: key.into(), message: MESSAGE.into(), version: 0 })
            .await
            .unwrap()
            .mac
    } else {
        caller.sign(to_sign(key)).await.unwrap().signature
    };
    to_verify(key, signature)
}

async fn rotate(caller: &TestCaller, key: &str) {
    caller.rotate_key(TestCaller::of_key(key)).await.unwrap();
}

/// Returns the result and its version, or the reason of the error and the version or field that it names.
async fn outcome(caller: &TestCaller, request: &v1::VerifyRequest) -> String {
    match caller.verify(request.clone()).await {
        Ok(answer) => format!("{} {}", answer.valid, answer.version),
        Err(error) => {
            format!("{} {}{}", reason(&error), fact(&error, "version"), fact(&error, "field"))
        }
    }
}

#[tokio::test]
async fn every_algorithm_verifies_after_a_rotation_without_a_version() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let verifies = |it: &Algorithm| matches!(it.spec().kind, KeyKind::Signing | KeyKind::Mac);
    for algorithm in
        Algorithm::ALL.into_iter().filter(|it| verifies(it) && it.rsa_bits() <= Some(2_048))
    {
        let key = algorithm.name();
        admin.key_of(key).await.unwrap();
        let old = signed(&admin, key).await;
        rotate(&admin, key).await;
        assert_eq!(outcome(&admin, &old).await, "true 1", "{key}");
        assert_eq!(outcome(&admin, &signed(&admin, key).await).await, "true 2", "{key}");
        assert_eq!(outcome(&admin, &tampered(&old)).await, "false 2", "{key}");
        assert_eq!(outcome(&admin, &with_version(&old, 2)).await, "false 2", "{key}");
    }
}

#[tokio::test]
async fn a_search_reaches_the_oldest_version_and_has_one_audit_record() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let key = "hmac-sha256";
    admin.key_of(key).await.unwrap();
    let oldest = signed(&admin, key).await;
    for _ in 1..VERSIONS_PER_KEY {
        rotate(&admin, key).await;
    }
    let newest = signed(&admin, key).await;
    cluster.nodes[0].journal.take();
    let items = vec![oldest.clone(), tampered(&oldest), newest];
    let results = admin.batch_verify(v1::BatchVerifyRequest { items }).await.unwrap().results;
    let results = results.into_iter().map(|it| match it.result {
        Some(v1::verify_result::Result::Done(it)) => (it.valid, it.version, it.versions_tried),
        other => panic!("{other:?}"),
    });
    let all = VERSIONS_PER_KEY;
    assert_eq!(results.collect::<Vec<_>>(), [(true, 1, all), (false, all, all), (true, all, 1)]);
    let mut audited: Vec<_> = cluster.nodes[0].journal.take().iter().map(|it| it.version).collect();
    audited.sort_unstable();
    assert_eq!(audited, [Some(1), Some(all), Some(all)]);
}

#[tokio::test]
async fn only_get_key_and_a_named_version_reach_beyond_the_newest_hundred() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let key = "hmac-sha256";
    admin.key_of(key).await.unwrap();
    let limit =
        v1::SetVersionLimitRequest { key: key.into(), max_versions: 200, ..Default::default() };
    admin.set_version_limit(limit).await.unwrap();
    let first = signed(&admin, key).await;
    rotate(&admin, key).await;
    let second = signed(&admin, key).await;
    for _ in 2..100 {
        rotate(&admin, key).await;
    }
    let rotated = admin.rotate_key(TestCaller::of_key(key)).await.unwrap().key.unwrap();
    assert_eq!(outcome(&admin, &second).await, "true 2");
    assert_eq!(outcome(&admin, &first).await, "VERSION_STATE 1");
    assert_eq!(outcome(&admin, &with_version(&first, 1)).await, "true 1");

    let listed = admin.list_keys(v1::ListKeysRequest::default()).await.unwrap().keys.remove(0);
    let shown = |key: v1::Key| (key.versions[0].version, key.versions.len(), key.version_count);
    let keys = [rotated, listed, admin.look(key).await.unwrap()];
    assert_eq!(keys.map(shown), [(2, 100, 101), (2, 100, 101), (1, 101, 101)]);
}

#[tokio::test]
async fn a_version_that_cannot_be_tried_makes_a_mismatch_an_error() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let key = "ed25519";
    admin.key_of(key).await.unwrap();
    let first = signed(&admin, key).await;
    rotate(&admin, key).await;
    let second = signed(&admin, key).await;
    rotate(&admin, key).await;
    let switch = |enabled| v1::SetVersionEnabledRequest {
        key: key.into(),
        version: 2,
        enabled,
        ..Default::default()
    };
    admin.set_version_enabled(switch(false)).await.unwrap();
    assert_eq!(outcome(&admin, &first).await, "true 1");
    assert_eq!(outcome(&admin, &second).await, "VERSION_STATE 2");
    assert_eq!(outcome(&admin, &with_version(&tampered(&first), 1)).await, "false 1");

    admin.set_version_enabled(switch(true)).await.unwrap();
    let (min_encryption_version, min_decryption_version) = (Some(2), Some(2));
    let transit = Some(v1::TransitChange {
        min_encryption_version,
        min_decryption_version,
        ..Default::default()
    });
    let policy = v1::SetKeyPolicyRequest { key: key.into(), transit, ..Default::default() };
    admin.set_key_policy(policy).await.unwrap();
    assert_eq!(outcome(&admin, &first).await, "VERSION_STATE 1");
    assert_eq!(outcome(&admin, &second).await, "true 2");

    admin.disable_key(TestCaller::of_key(key)).await.unwrap();
    assert_eq!(outcome(&admin, &second).await, "KEY_STATE ");
}

#[tokio::test]
async fn erased_versions_do_not_turn_a_wrong_signature_into_an_error() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let key = "hmac-sha256";
    let transit = Some(v1::NewTransitKey {
        features: Some(v1::TransitFeatures { rotatable: true, ..Default::default() }),
        first_version: 1_000_000_000,
        ..Default::default()
    });
    let import = v1::ImportKeyRequest {
        alias: key.into(),
        algorithm: key.into(),
        material: Some(v1::import_key_request::Material::Plain(random(&admin).await)),
        options: Some(v1::KeyOptions { transit, ..Default::default() }),
        ..Default::default()
    };
    admin.import_key(import).await.unwrap();
    let old = signed(&admin, key).await;
    rotate(&admin, key).await;
    assert_eq!(outcome(&admin, &old).await, "true 1000000000");
    assert_eq!(outcome(&admin, &tampered(&old)).await, "false 1000000001");
}

async fn random(caller: &TestCaller) -> Vec<u8> {
    caller.random(v1::RandomRequest { bytes: 32 }).await.unwrap().bytes
}

#[tokio::test]
async fn an_approval_covers_one_version_and_a_mismatch_asks_for_the_version() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let (ann, max) =
        (admin.colleague("ann", "Manager").await, admin.colleague("max", "Manager").await);
    let key = "ed25519";
    admin.key_of(key).await.unwrap();
    let old = signed(&admin, key).await;
    rotate(&admin, key).await;
    let new = signed(&admin, key).await;
    admin.guard("Verify").await;
    for (request, expected) in
        [(new, "true 2"), (with_version(&old, 1), "true 1"), (old, "INVALID_ARGUMENT version")]
    {
        max.agree(&ann.verify(request.clone()).await.unwrap_err()).await.unwrap();
        assert_eq!(outcome(&ann, &request).await, expected);
    }
    let requests = max.list_approvals(v1::ListApprovalsRequest::default()).await.unwrap().approvals;
    assert!(requests.iter().all(|it| it.state != "open"), "{requests:?}");
}

#[tokio::test]
async fn the_text_form_supplies_version_hash_and_padding() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let key = "rsa-2048";
    for key in [key, "ed25519"] {
        admin.key_of(key).await.unwrap();
    }
    let request =
        v1::SignRequest { hash: "sha512".into(), padding: "pkcs1".into(), ..to_sign(key) };
    let made = admin.sign(request).await.unwrap();
    let text =
        SignatureText::of_response(&made.key_id, 1, "sha512", "pkcs1", made.signature.clone());
    rotate(&admin, key).await;
    let line = to_verify(key, format!("{text}\n").into());
    let raw = v1::VerifyRequest { hash: "sha512".into(), ..to_verify(key, made.signature) };
    let elsewhere = SignatureText { key_id: uuid::Uuid::from_u128(7), version: 9, ..text };
    let padded = |request: &v1::VerifyRequest| v1::VerifyRequest {
        padding: "pss".into(),
        ..request.clone()
    };
    for (case, (request, expected)) in [
        (line.clone(), "true 1"),
        (tampered(&line), "false 1"),
        (with_version(&line, 2), "false 2"),
        (padded(&line), "false 1"),
        (v1::VerifyRequest { raw_only: true, ..line.clone() }, "false 2"),
        (v1::VerifyRequest { key: "ed25519".into(), ..line.clone() }, "false 1"),
        (to_verify(key, elsewhere.to_string().into()), "true 1"),
        (to_verify(key, line.signature[..40].into()), "INVALID_ARGUMENT signature"),
        (padded(&raw), "false 2"),
        (raw, "true 1"),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(outcome(&admin, &request).await, expected, "case {case}");
    }
}

#[tokio::test]
async fn ecdsa_signatures_are_made_and_read_in_the_form_of_jws() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    for (key, fixed) in [
        ("ecdsa-p256", &signature::ECDSA_P256_SHA256_FIXED),
        ("ecdsa-p384", &signature::ECDSA_P384_SHA384_FIXED),
        ("ecdsa-p521", &signature::ECDSA_P521_SHA512_FIXED),
        ("ecdsa-secp256k1", &signature::ECDSA_P256K1_SHA256_FIXED),
    ] {
        admin.key_of(key).await.unwrap();
        let public = v1::GetPublicKeyRequest { key: key.into(), version: 1 };
        let public = UnparsedPublicKey::new(fixed, admin.get_public_key(public).await.unwrap().der);
        // Three of four P-521 signatures have a number with a leading zero byte.
        for _ in 0..8 {
            let made = admin.sign(v1::SignRequest { jws: true, ..to_sign(key) }).await.unwrap();
            assert!(made.jws && public.verify(MESSAGE, &made.signature).is_ok(), "{key}");
            let request = to_verify(key, made.signature);
            assert_eq!(outcome(&admin, &request).await, "true 1", "{key}");
            assert_eq!(outcome(&admin, &tampered(&request)).await, "false 1", "{key}");
            let raw_only = v1::VerifyRequest { raw_only: true, ..request };
            assert_eq!(outcome(&admin, &raw_only).await, "false 1", "{key}");
        }
    }
}
