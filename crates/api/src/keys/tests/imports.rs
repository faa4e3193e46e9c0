//! Tests for importing key material.

use crate::testing::{FakeCluster, TestCaller, reason, request_id};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::rsa::{OAEP_SHA256_MGF1SHA256, OaepPublicEncryptingKey, PublicEncryptingKey};
use conclave_proto::v1;
use conclave_proto::v1::import_key_request::Material;

const KEY: [u8; 32] = [7; 32];
const IV: [u8; 12] = [1; 12];

async fn params(admin: &TestCaller, retrievals: u32) -> v1::ImportParamsAnswer {
    let request =
        v1::CreateImportParamsRequest { request_id: request_id(), valid_s: 60, retrievals };
    admin.create_import_params(request).await.unwrap()
}

fn wrapped(params: &v1::ImportParamsAnswer, key: &[u8]) -> v1::WrappedMaterial {
    let public = PublicEncryptingKey::from_der(&params.public_key).unwrap();
    let public = OaepPublicEncryptingKey::new(public).unwrap();
    let mut material = vec![0; public.ciphertext_size()];
    public.encrypt(&OAEP_SHA256_MGF1SHA256, key, &mut material, None).unwrap();
    let scheme = v1::ImportScheme::RsaOaepSha256.into();
    v1::WrappedMaterial { params: params.id.clone(), scheme, material, ..Default::default() }
}

fn import(alias: &str, material: Material) -> v1::ImportKeyRequest {
    v1::ImportKeyRequest {
        request_id: request_id(),
        alias: alias.to_owned(),
        exportable: true,
        material: Some(material),
        ..Default::default()
    }
}

async fn exported(admin: &TestCaller, key: &str) -> Vec<u8> {
    let request = v1::ExportKeyRequest { key: key.to_owned(), version: 0 };
    admin.export_key(request).await.unwrap().material
}

#[tokio::test]
async fn wrapped_material_arrives_and_whoever_wrapped_it_can_prove_it() {
    let (cluster, admin, _) = FakeCluster::unsealed(2).await;
    let made = params(&admin, 0).await;
    let mut sealed = made.nonce.clone();
    let cipher = LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &KEY).unwrap());
    let iv = Nonce::assume_unique_for_key(IV);
    cipher.seal_in_place_append_tag(iv, Aad::empty(), &mut sealed).unwrap();
    let proven =
        |nonce: Vec<u8>| v1::WrappedMaterial { nonce, iv: IV.to_vec(), ..wrapped(&made, &KEY) };
    let other = admin.at(&cluster.nodes[1]);
    other.import_key(import("good", Material::Wrapped(proven(sealed.clone())))).await.unwrap();
    assert_eq!(exported(&admin, "good").await, KEY);

    sealed[0] ^= 1;
    let before = cluster.index();
    let cases = [
        proven(sealed),
        v1::WrappedMaterial { scheme: v1::ImportScheme::AesKwp.into(), ..wrapped(&made, &KEY) },
        v1::WrappedMaterial { scheme: 0, ..wrapped(&made, &KEY) },
        wrapped(&made, &[7; 33]),
    ];
    for case in cases {
        let refused = admin.import_key(import("bad", Material::Wrapped(case))).await.unwrap_err();
        assert_eq!(reason(&refused), "INVALID_ARGUMENT");
    }
    assert_eq!(cluster.index(), before, "nothing of it was proposed");
}

#[tokio::test]
async fn parameters_are_looked_at_so_often_and_end() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let get = async || {
        admin.get_import_params(v1::GetImportParamsRequest { request_id: request_id() }).await
    };
    assert_eq!(reason(&get().await.unwrap_err()), "NOT_FOUND");
    let made = params(&admin, 1).await;
    assert_eq!((made.retrievals, made.retrievals_left), (1, 1));
    let found = get().await.unwrap();
    assert_eq!((&found.public_key, found.retrievals_left), (&made.public_key, 0));
    assert_eq!(reason(&get().await.unwrap_err()), "NOT_FOUND");
    cluster.clock.advance_ms(60_000);
    let late = import("late", Material::Wrapped(wrapped(&made, &KEY)));
    assert_eq!(reason(&admin.import_key(late).await.unwrap_err()), "NOT_FOUND");
}

/// The log holds a digest of each request. A reader of the log must not be able to brute-force short secrets from it.
#[tokio::test]
async fn no_digest_of_a_plain_secret_is_stored() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let id = request_id();
    let with = |secret: &[u8]| v1::ImportKeyRequest {
        request_id: id.clone(),
        algorithm: "secret".to_owned(),
        ..import("pin", Material::Plain(secret.to_vec()))
    };
    let first = admin.import_key(with(b"1234")).await.unwrap();
    let again = admin.import_key(with(b"9999")).await.unwrap();
    assert!(again.replayed && !first.replayed);
    assert_eq!(exported(&admin, "pin").await, b"1234");
    assert!(!format!("{:?}", cluster.entries_after(0)).contains("[49, 50, 51, 52]"));
}

/// A partner wraps a key for an instance. Others who obtain the wrapped material must not be able to import it.
#[tokio::test]
async fn whoever_cannot_get_the_parameters_cannot_open_what_was_wrapped_under_them() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let made = params(&admin, 0).await;
    let material = || Material::Wrapped(wrapped(&made, &KEY));
    let plain = || Material::Plain(KEY.to_vec());
    admin.ring("own").await;
    let inside = admin.colleague_in("ring:own", "wendy", "Writer").await;
    let into_ring =
        |material| v1::ImportKeyRequest { ring: "own".to_owned(), ..import("stolen", material) };
    let refused = inside.import_key(into_ring(material())).await.unwrap_err();
    assert_eq!(reason(&refused), "NOT_FOUND", "{refused:?}");
    inside.import_key(into_ring(plain())).await.unwrap();

    admin.instance("shop", v1::PolicyChange::default()).await;
    let outside = admin.colleague_in("instance:shop", "max", "Writer").await;
    let own = outside.in_instance("shop").import_key(import("mine", plain())).await.unwrap();
    let into = |material| v1::ImportKeyRequest {
        into: own.key.clone().unwrap().id,
        exportable: false,
        ..import("", material)
    };
    assert_eq!(reason(&outside.import_key(into(material())).await.unwrap_err()), "NOT_FOUND");
    outside.import_key(into(plain())).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn parameters_outlive_their_wrapping_key() {
    let (cluster, admin, shares) = FakeCluster::current(1).await;
    let made = params(&admin, 0).await;
    cluster.rotate_wrapping_key(&admin, &shares).await;
    admin.import_key(import("late", Material::Wrapped(wrapped(&made, &KEY)))).await.unwrap();
    assert_eq!(exported(&admin, "late").await, KEY);
}
