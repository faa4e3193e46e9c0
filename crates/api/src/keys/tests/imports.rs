//! Tests for importing key material.

use crate::testing::{FakeCluster, TestCaller, fact, reason, request_id};
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::key_wrap::{AES_256, AesKek, KeyWrapPadded};
use aws_lc_rs::rsa::{OAEP_SHA256_MGF1SHA256, OaepPublicEncryptingKey, PublicEncryptingKey};
use conclave_formats::{Algorithm, KeyKind};
use conclave_proto::v1;
use conclave_proto::v1::import_key_request::Material;
use tonic::Status;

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

/// Returns a request for a key that is not exportable.
fn protected(alias: &str, material: Material) -> v1::ImportKeyRequest {
    v1::ImportKeyRequest { exportable: false, ..import(alias, material) }
}

fn import_into(key: &str, version: u32, material: Material) -> v1::ImportKeyRequest {
    v1::ImportKeyRequest { into: key.to_owned(), version, ..protected("", material) }
}

fn of_algorithm(algorithm: &str, request: v1::ImportKeyRequest) -> v1::ImportKeyRequest {
    v1::ImportKeyRequest { algorithm: algorithm.to_owned(), ..request }
}

fn for_transit(request: v1::ImportKeyRequest) -> v1::ImportKeyRequest {
    let transit = Some(v1::NewTransitKey::default());
    v1::ImportKeyRequest {
        options: Some(v1::KeyOptions { transit, ..Default::default() }),
        ..request
    }
}

/// Returns 32 different bytes.
fn bytes(first: u8) -> Vec<u8> {
    (first..first + 32).collect()
}

/// Wraps `material` under the temporary key [`KEY`].
fn wrapped_with_aes(params: &v1::ImportParamsAnswer, material: &[u8]) -> v1::WrappedMaterial {
    let mut file = wrapped(params, &KEY);
    let mut buffer = vec![0; material.len() + 15];
    let kek = AesKek::new(&AES_256, &KEY).unwrap();
    file.material.extend_from_slice(kek.wrap_with_padding(material, &mut buffer).unwrap());
    v1::WrappedMaterial { scheme: v1::ImportScheme::AesKwp.into(), ..file }
}

async fn make_exportable(admin: &TestCaller, key: &str) -> Result<v1::KeyAnswer, Status> {
    let transit = Some(v1::TransitChange { exportable: true, ..Default::default() });
    admin
        .set_key_policy(v1::SetKeyPolicyRequest { key: key.into(), transit, ..Default::default() })
        .await
}

#[track_caller]
fn assert_problem(result: Result<v1::KeyAnswer, Status>, problem: &str) {
    let refused = result.unwrap_err();
    assert_eq!(reason(&refused), "KEY_KIND", "{refused:?}");
    assert_eq!(fact(&refused, "problem"), problem);
}

async fn exported(admin: &TestCaller, key: &str) -> Vec<u8> {
    let request = v1::ExportKeyRequest { key: key.to_owned(), version: 0 };
    admin.export_key(request).await.unwrap().material
}

#[tokio::test]
async fn wrapped_material_is_imported_with_proof_of_possession() {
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
async fn import_parameters_have_a_read_limit_and_expire() {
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
    admin.import_key(with(b"1234")).await.unwrap();
    let (other, other_admin, _) = FakeCluster::unsealed(1).await;
    other_admin.import_key(with(b"9999")).await.unwrap();
    let digest = |of: &FakeCluster| of.entries_after(0).pop().unwrap().1.proposal.request_digest;
    assert_eq!(digest(&cluster), digest(&other));
    assert_eq!(exported(&admin, "pin").await, b"1234");
    assert!(!format!("{:?}", cluster.entries_after(0)).contains("[49, 50, 51, 52]"));
}

/// A partner wraps a key for an instance. Others who obtain the wrapped material must not be able to import it.
#[tokio::test]
async fn importing_wrapped_material_requires_access_to_its_parameters() {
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
    let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
    let made = params(&admin, 0).await;
    cluster.rotate_wrapping_key(&admin, &shares).await;
    admin.import_key(import("late", Material::Wrapped(wrapped(&made, &KEY)))).await.unwrap();
    assert_eq!(exported(&admin, "late").await, KEY);
}

#[tokio::test]
async fn a_wrapped_file_cannot_be_read_by_importing_it_again() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let made = params(&admin, 0).await;
    admin.import_key(import("open", Material::Plain(bytes(200)))).await.unwrap();
    admin.import_key(protected("rotated", Material::Plain(bytes(200)))).await.unwrap();
    let files = [wrapped(&made, &bytes(1)), wrapped_with_aes(&made, &bytes(2))];
    for (number, file) in files.into_iter().enumerate() {
        let file = || Material::Wrapped(file.clone());
        let name = |name: &str| format!("{name}{number}");
        let first = match number {
            0 => protected("partner", file()),
            _ => import_into("rotated", 0, file()),
        };
        admin.import_key(first).await.unwrap();
        for readable in [
            import("stolen", file()),
            of_algorithm("secret", protected("stolen", file())),
            import_into("open", 0, file()),
        ] {
            assert_problem(admin.import_key(readable).await, "ImportedBefore");
        }

        // A copy is accepted, but nobody can make it exportable later.
        admin.import_key(for_transit(protected(&name("copy"), file()))).await.unwrap();
        assert_problem(make_exportable(&admin, &name("copy")).await, "HoldsCopy");
        let own = for_transit(protected(&name("own"), Material::Plain(bytes(200))));
        admin.import_key(own).await.unwrap();
        admin.import_key(import_into(&name("own"), 0, file())).await.unwrap();
        assert_problem(make_exportable(&admin, &name("own")).await, "HoldsCopy");
    }
    assert_eq!(exported(&admin, "open").await, bytes(200));
    assert_eq!(reason(&admin.look("stolen").await.unwrap_err()), "NOT_FOUND");

    // The first 512 bytes of a file are the temporary key, with which anybody could unwrap the rest.
    let mut head = wrapped_with_aes(&made, &bytes(2));
    head.material.truncate(512);
    head.scheme = v1::ImportScheme::RsaOaepSha256.into();
    let secret = of_algorithm("secret", import("stolen", Material::Wrapped(head)));
    assert_problem(admin.import_key(secret).await, "ImportedBefore");
}

#[tokio::test]
async fn a_copy_of_a_wrapped_file_does_not_bypass_an_approval_policy() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.colleague("max", "Manager").await;
    let made = params(&admin, 0).await;
    for (first, action) in [(1, "ExportKey"), (2, "Decrypt")] {
        let (file, alias) =
            (|| Material::Wrapped(wrapped(&made, &bytes(first))), action.to_lowercase());
        admin.import_key(import(&alias, file())).await.unwrap();
        let policy = v1::SetApprovalPolicyRequest {
            scope: format!("key:{alias}"),
            actions: vec![action.into()],
            approvers: 2,
            role: "Manager".into(),
            ..Default::default()
        };
        admin.set_approval_policy(policy).await.unwrap();
        for copy in [import("copy", file()), protected("copy", file())] {
            assert_problem(admin.import_key(copy).await, "ImportedBefore");
        }
    }
}

#[tokio::test]
async fn repeated_imports_that_reveal_nothing_are_accepted() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let made = params(&admin, 0).await;
    // All of these files share one temporary key.
    let file = |first| Material::Wrapped(wrapped_with_aes(&made, &bytes(first)));
    for request in [
        for_transit(protected("closed", file(1))),
        import_into("closed", 0, file(1)),
        protected("copy", file(1)),
        import("open", file(2)),
        of_algorithm("secret", protected("secret", file(2))),
    ] {
        admin.import_key(request).await.unwrap();
    }
    assert_eq!(exported(&admin, "secret").await, bytes(2));
    make_exportable(&admin, "closed").await.unwrap();
    // The owner of the material decides again by wrapping it under other parameters.
    admin.import_key(protected("third", file(3))).await.unwrap();
    let again = wrapped(&params(&admin, 0).await, &bytes(3));
    admin.import_key(import("fourth", Material::Wrapped(again))).await.unwrap();
}

#[tokio::test]
async fn the_retry_of_an_import_is_replayed_although_it_could_not_run_again() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let made = params(&admin, 0).await;
    let requests = [
        import("partner", Material::Wrapped(wrapped(&made, &bytes(1)))),
        import_into("partner", 0, Material::Wrapped(wrapped(&made, &bytes(2)))),
        import_into("partner", 3, Material::Plain(bytes(3))),
    ];
    for request in requests.clone() {
        assert!(!admin.import_key(request).await.unwrap().replayed);
    }
    cluster.clock.advance_ms(60_000);
    for request in requests {
        assert!(admin.import_key(request.clone()).await.unwrap().replayed);
        let new = v1::ImportKeyRequest { request_id: request_id(), ..request };
        admin.import_key(new).await.unwrap_err();
    }
    assert_eq!(admin.look("partner").await.unwrap().primary_version, 3);
}

#[tokio::test(start_paused = true)]
async fn a_request_id_with_other_plain_material_is_refused() {
    let (cluster, admin, shares) = FakeCluster::unsealed(1).await;
    let mut pairs = Vec::new();
    for _ in 0..2 {
        let request = v1::CreateKeyRequest {
            algorithm: "ed25519".into(),
            exportable: true,
            ..Default::default()
        };
        pairs.push(exported(&admin, &admin.key_with(request).await.unwrap()).await);
    }
    let plain = |bytes: &[u8]| Material::Plain(bytes.to_vec());
    let with = |request: &v1::ImportKeyRequest, other: &[u8]| v1::ImportKeyRequest {
        material: Some(plain(other)),
        ..request.clone()
    };
    let secret = of_algorithm("secret", import("pin", plain(b"1234")));
    let version = import_into("pin", 0, plain(b"2345"));
    let pair = import("pair", plain(&pairs[0]));
    let mac = v1::ImportKeyRequest { mac_key: bytes(1), ..for_transit(import("mac", plain(&KEY))) };
    let cases = [
        (with(&secret, b"9999"), secret),
        (with(&version, b"1234"), version),
        (with(&pair, &pairs[1]), pair.clone()),
        (with(&pair, b"no key"), pair),
        (v1::ImportKeyRequest { mac_key: bytes(2), ..mac.clone() }, mac),
    ];
    for (_, first) in &cases {
        admin.import_key(first.clone()).await.unwrap();
    }
    cluster.rotate_wrapping_key(&admin, &shares).await;
    for (other, first) in cases {
        assert_eq!(reason(&admin.import_key(other).await.unwrap_err()), "REQUEST_ID_REUSED");
        assert!(admin.import_key(first).await.unwrap().replayed);
    }
    assert_eq!(exported(&admin, "pin").await, b"2345");
}

#[tokio::test]
async fn a_request_id_with_other_plain_material_is_refused_before_and_after_its_approval() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let max = admin.colleague("max", "Manager").await;
    admin.guard("CreateKey").await;
    let first = import("partner", Material::Plain(bytes(1)));
    let other = v1::ImportKeyRequest { material: Some(Material::Plain(bytes(2))), ..first.clone() };
    let retry = async || {
        let refused = admin.import_key(other.clone()).await.unwrap_err();
        assert_eq!(reason(&refused), "REQUEST_ID_REUSED");
        let waits = admin.import_key(first.clone()).await.unwrap_err();
        assert_eq!(reason(&waits), "APPROVAL_REQUIRED");
    };
    let waits = admin.import_key(first.clone()).await.unwrap_err();
    retry().await;
    max.agree(&waits).await.unwrap();
    retry().await;
    assert_eq!(exported(&admin, "partner").await, bytes(1));
}

#[tokio::test]
async fn a_version_that_a_restore_lost_decrypts_once_it_is_imported_again() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.import_key(protected("partner", Material::Plain(bytes(1)))).await.unwrap();
    let restore = cluster.backup();
    admin.import_key(import_into("partner", 0, Material::Plain(bytes(2)))).await.unwrap();
    let ciphertext = admin.encrypt_bytes("partner", b"hello").await.unwrap();
    restore();
    assert_eq!(reason(&admin.decrypt_bytes(&ciphertext).await.unwrap_err()), "NOT_FOUND");

    admin.import_key(import_into("partner", 0, Material::Plain(bytes(9)))).await.unwrap();
    let again = import_into("partner", 2, Material::Plain(bytes(2)));
    admin.import_key(again.clone()).await.unwrap();
    assert_eq!(admin.decrypt_bytes(&ciphertext).await.unwrap(), b"hello");
    assert!(admin.import_key(again).await.unwrap().replayed);
    for taken_or_future in [1, 2, 101, 103] {
        let request = import_into("partner", taken_or_future, Material::Plain(bytes(3)));
        assert_eq!(fact(&admin.import_key(request).await.unwrap_err(), "field"), "version");
    }
    let key = admin.look("partner").await.unwrap();
    let versions: Vec<_> = key.versions.iter().map(|it| it.version).collect();
    assert_eq!((key.primary_version, versions), (101, vec![1, 2, 101]));
}

/// Returns what two algorithms have in common if their keys are interchangeable.
fn key_type(algorithm: Algorithm) -> String {
    algorithm.name().replace("oaep-", "").replace("ecdh", "ecdsa")
}

#[tokio::test]
async fn a_key_file_is_material_only_for_its_own_kind_of_key_or_for_a_secret() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let send = async |request: v1::ImportKeyRequest| {
        let result = admin.import_key(v1::ImportKeyRequest { literal: true, ..request }).await;
        result.map_err(|refused| assert_eq!(fact(&refused, "field"), "material", "{refused:?}"))
    };
    let mac = of_algorithm("hmac-sha256", import("mac", Material::Plain(bytes(1))));
    admin.import_key(mac).await.unwrap();
    let pem = |label: &str, der: &[u8]| {
        let text = data_encoding::BASE64.encode(der);
        format!("-----BEGIN {label} KEY-----\n{text}\n-----END {label} KEY-----\n").into_bytes()
    };
    for own in
        Algorithm::ALL.into_iter().filter(|it| it.is_key_pair() && it.rsa_bits() <= Some(2_048))
    {
        let key = admin.key_of(own.name()).await.unwrap();
        let private = exported(&admin, &key).await;
        let request = v1::GetPublicKeyRequest { key, ..Default::default() };
        let public = admin.get_public_key(request).await.unwrap().der;
        for declared in Algorithm::ALL {
            let fits =
                declared.spec().kind == KeyKind::Secret || key_type(declared) == key_type(own);
            let request =
                of_algorithm(declared.name(), import("", Material::Plain(private.clone())));
            assert_eq!(send(request).await.is_ok(), fits, "{own} as {declared}");
        }
        for file in [pem("PRIVATE", &private), pem("PUBLIC", &public), private, public] {
            let new = of_algorithm("hmac-sha512", import("", Material::Plain(file.clone())));
            for request in [new, import_into("mac", 0, Material::Plain(file))] {
                assert!(send(request).await.is_err(), "{own}");
            }
        }
    }
    // The outlines of a certificate, and of an RSA public key in PKCS #1.
    let certificate = [&b"\x30\x27\x30\x00\x30\x00\x03\x21\x00"[..], &bytes(1)].concat();
    let public = [&b"\x30\x27\x02\x20"[..], &bytes(1), b"\x02\x03\x01\x00\x01"].concat();
    for file in [certificate, public] {
        assert!(send(import_into("mac", 0, Material::Plain(file))).await.is_err());
    }
}
