use crate::testing::{DAY, FakeCluster, ObservedError, TestCaller, reason, request_id};
use aws_lc_rs::rsa::{OAEP_SHA256_MGF1SHA256, OaepPublicEncryptingKey, PublicEncryptingKey};
use conclave_core::ids::KeyId;
use conclave_formats::Algorithm;
use conclave_proto::v1;
use tonic::Status;

async fn public_key(caller: &TestCaller, key: &str) -> Vec<u8> {
    caller
        .get_public_key(v1::GetPublicKeyRequest { key: key.into(), version: 0 })
        .await
        .unwrap()
        .der
}

async fn import(caller: &TestCaller, algorithm: &str, material: Vec<u8>) -> Result<String, Status> {
    let material = Some(v1::import_key_request::Material::Plain(material));
    let request = v1::ImportKeyRequest {
        request_id: request_id(),
        algorithm: algorithm.into(),
        material,
        ..Default::default()
    };
    Ok(caller.import_key(request).await?.key_id)
}

#[tokio::test]
async fn an_exported_key_pair_can_be_imported_but_not_when_it_is_damaged() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    for name in Algorithm::ALL
        .into_iter()
        .filter(|it| it.is_key_pair() && it.rsa_bits() <= Some(2_048))
        .map(Algorithm::name)
    {
        let key = admin.key_of(name).await.unwrap();
        let material =
            admin.export_key(v1::ExportKeyRequest { key, version: 0 }).await.unwrap().material;
        let copy = import(&admin, name, material.clone()).await.unwrap();
        assert_eq!(public_key(&admin, &copy).await, public_key(&admin, name).await, "{name}");
        for len in [0, 1, material.len() / 2, material.len() - 1] {
            assert_eq!(
                reason(&import(&admin, name, material[..len].to_vec()).await.unwrap_err()),
                "INVALID_ARGUMENT",
                "{name}"
            );
        }
    }
}

#[tokio::test]
async fn all_failures_of_a_decryption_look_the_same() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let key = admin.key_of("rsa-oaep-2048").await.unwrap();
    let public = OaepPublicEncryptingKey::new(
        PublicEncryptingKey::from_der(&public_key(&admin, &key).await).unwrap(),
    )
    .unwrap();
    let ciphertext =
        public.encrypt(&OAEP_SHA256_MGF1SHA256, b"secret", &mut [0; 256], None).unwrap().to_vec();
    let good = v1::DecryptAsymmetricRequest {
        key: key.clone(),
        ciphertext: ciphertext.clone(),
        ..Default::default()
    };
    assert_eq!(admin.decrypt_asymmetric(good.clone()).await.unwrap().plaintext, b"secret");
    let mut flipped = ciphertext.clone();
    flipped[100] ^= 1;
    let damaged = [
        flipped,
        Vec::new(),
        vec![0; 256],
        vec![0xff; 256],
        ciphertext[1..].to_vec(),
        [&[0], &ciphertext[..]].concat(),
    ];
    let mut bad = damaged
        .map(|ciphertext| v1::DecryptAsymmetricRequest { ciphertext, ..good.clone() })
        .to_vec();
    bad.push(v1::DecryptAsymmetricRequest { label: b"label".into(), ..good.clone() });
    bad.push(v1::DecryptAsymmetricRequest { hash: "sha1".into(), ..good });
    let mut errors = Vec::new();
    for request in bad {
        errors.push(ObservedError::of(&admin.decrypt_asymmetric(request).await.unwrap_err(), &key));
    }
    errors.dedup();
    assert_eq!(
        errors.iter().map(ObservedError::reason).collect::<Vec<_>>(),
        ["CIPHERTEXT_INVALID"]
    );
}

#[tokio::test]
async fn both_parties_derive_one_secret_and_invalid_points_are_refused() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let derive = async |key: &str, peer_public_key| {
        admin
            .derive_shared_secret(v1::DeriveSharedSecretRequest {
                key: key.into(),
                peer_public_key,
                version: 0,
            })
            .await
    };
    let foreign = public_key(&admin, &admin.key_of("ecdsa-secp256k1").await.unwrap()).await;
    for name in ["ecdh-p256", "ecdh-p384", "ecdh-p521", "x25519"] {
        let ann = admin.key_of(name).await.unwrap();
        let bob = admin
            .key_with(v1::CreateKeyRequest { algorithm: name.into(), ..Default::default() })
            .await
            .unwrap();
        let (of_ann, mut of_bob) = (public_key(&admin, &ann).await, public_key(&admin, &bob).await);
        assert_eq!(
            derive(&ann, of_bob.clone()).await.unwrap().plaintext,
            derive(&bob, of_ann).await.unwrap().plaintext
        );
        // Zeros are off the NIST curves, and of small order on Curve25519.
        of_bob.last_chunk_mut::<32>().unwrap().fill(0);
        for peer in [of_bob, foreign.clone(), Vec::new()] {
            assert!(
                derive(&ann, peer).await.unwrap_err().message().contains("not a valid point"),
                "{name}"
            );
        }
    }
}

#[tokio::test]
async fn an_encapsulated_secret_is_recovered_after_a_scheduled_rotation() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let request = v1::CreateKeyRequest {
        algorithm: "ml-kem-1024".into(),
        rotate_every_s: DAY / 1_000,
        ..Default::default()
    };
    let key = admin.key_with(request).await.unwrap();
    let made = admin.encapsulate(v1::EncapsulateRequest { key: key.clone() }).await.unwrap();
    cluster.clock.advance_ms(DAY);
    cluster.tick();
    let node = cluster.nodes[0].shared();
    assert!(
        node.rotations()
            .rotate_by_schedule(&node.ctx.local(), KeyId(key.parse().unwrap()))
            .await
            .unwrap()
    );
    let open = async |version| {
        admin
            .decapsulate(v1::DecapsulateRequest {
                key: key.clone(),
                ciphertext: made.ciphertext.clone(),
                version,
            })
            .await
    };
    assert_eq!(open(made.version).await.unwrap().plaintext, made.plaintext);
    assert_ne!(open(2).await.unwrap().plaintext, made.plaintext);
}

#[tokio::test]
async fn a_data_key_pair_is_wrapped_under_its_context() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let request = v1::GenerateDataKeyPairRequest {
        key: admin.key("orders").await,
        algorithm: "ecdsa-p256".into(),
        context: b"ann".into(),
        ..Default::default()
    };
    let pair = admin.generate_data_key_pair(request).await.unwrap();
    assert_eq!(
        public_key(&admin, &import(&admin, "", pair.plaintext.clone()).await.unwrap()).await,
        pair.public_key
    );
    let rewrap = v1::RewrapRequest {
        ciphertext: pair.wrapped,
        context: b"ann".into(),
        ..Default::default()
    };
    let ciphertext = admin.rewrap(rewrap).await.unwrap().ciphertext;
    let open = |context: &str| {
        admin.decrypt(v1::DecryptRequest {
            ciphertext: ciphertext.clone(),
            context: context.into(),
            ..Default::default()
        })
    };
    assert_eq!(open("ann").await.unwrap().plaintext, pair.plaintext);
    for other in ["bob", ""] {
        assert_eq!(reason(&open(other).await.unwrap_err()), "CIPHERTEXT_INVALID");
    }
}

#[tokio::test]
async fn an_approval_is_for_one_context() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let (key, max) = (admin.key("orders").await, admin.colleague("max", "Manager").await);
    admin.guard("Encrypt").await;
    let encrypt = |context: &str| {
        admin.encrypt(v1::EncryptRequest {
            key: key.clone(),
            context: context.into(),
            ..Default::default()
        })
    };
    max.agree(&encrypt("ann").await.unwrap_err()).await.unwrap();
    assert_eq!(reason(&encrypt("bob").await.unwrap_err()), "APPROVAL_REQUIRED");
    encrypt("ann").await.unwrap();
}
