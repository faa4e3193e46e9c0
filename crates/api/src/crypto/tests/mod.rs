mod batches;
mod cluster_time;
mod jwt_and_csr;
mod key_pairs;
mod key_use;
mod signatures;
mod usage_reservation;
mod verify;

use crate::testing::{FakeCluster, TestCaller, fact, reason, request_id};
use conclave_core::audit::journal::Operation;
use conclave_formats::limits::{MAX_ASSOCIATED_DATA, MAX_PLAINTEXT};
use conclave_proto::v1;

fn encrypt(plaintext: &[u8], associated_data: &[u8]) -> v1::EncryptRequest {
    v1::EncryptRequest {
        key: "orders".to_owned(),
        plaintext: plaintext.to_vec(),
        associated_data: associated_data.to_vec(),
        ..Default::default()
    }
}

fn decrypt(ciphertext: &[u8], associated_data: &[u8], key: &str) -> v1::DecryptRequest {
    v1::DecryptRequest {
        ciphertext: ciphertext.to_vec(),
        associated_data: associated_data.to_vec(),
        key: key.to_owned(),
        ..Default::default()
    }
}

#[tokio::test]
async fn what_one_node_encrypts_every_node_decrypts() {
    let (cluster, admin, _) = FakeCluster::unsealed(3).await;
    let key = admin.key("orders").await;
    for len in [0, 1, 1_024, MAX_PLAINTEXT] {
        let plaintext = vec![7; len];
        let made = admin.encrypt(encrypt(&plaintext, b"aad")).await.unwrap();
        assert_eq!((made.key_id.as_str(), made.version), (key.as_str(), 1));
        for node in &cluster.nodes {
            let back = admin.at(node).decrypt(decrypt(&made.ciphertext, b"aad", "")).await.unwrap();
            assert!(back.plaintext == plaintext);
            assert_eq!((back.key_id.as_str(), back.version), (key.as_str(), 1));
        }
    }
}

#[tokio::test]
async fn old_versions_decrypt_and_new_data_goes_under_the_primary_one() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let old = admin.encrypt_bytes("orders", b"old").await.unwrap();
    admin.rotate_key(TestCaller::of_key("orders")).await.unwrap();
    let new = admin.encrypt(encrypt(b"new", b"")).await.unwrap();
    assert_eq!(new.version, 2);
    assert_eq!(admin.decrypt_bytes(&old).await.unwrap(), b"old");
    assert_eq!(admin.decrypt_bytes(&new.ciphertext).await.unwrap(), b"new");
}

#[tokio::test]
async fn reencryption_uses_the_newest_version() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let old = admin.encrypt(encrypt(b"plain", b"aad")).await.unwrap().ciphertext;
    admin.rotate_key(TestCaller::of_key("orders")).await.unwrap();
    let rewrap = |associated_data: &[u8], key: &str| v1::RewrapRequest {
        ciphertext: old.clone(),
        associated_data: associated_data.to_vec(),
        key: key.to_owned(),
        ..Default::default()
    };
    let new = admin.rewrap(rewrap(b"aad", "")).await.unwrap();
    assert_eq!((new.from_version, new.version), (1, 2));
    let back = admin.decrypt(decrypt(&new.ciphertext, b"aad", "")).await.unwrap();
    assert_eq!((&back.plaintext[..], back.version, back.primary_version), (&b"plain"[..], 2, 2));
    let before = admin.decrypt(decrypt(&old, b"aad", "")).await.unwrap();
    assert_eq!((before.version, before.primary_version), (1, 2));

    admin.key("other").await;
    let refused = async |request| reason(&admin.rewrap(request).await.unwrap_err());
    assert_eq!(refused(rewrap(b"dad", "")).await, "CIPHERTEXT_INVALID");
    assert_eq!(refused(rewrap(b"aad", "other")).await, "CIPHERTEXT_WRONG_KEY");
    admin.disable_key(TestCaller::of_key("orders")).await.unwrap();
    assert_eq!(refused(rewrap(b"aad", "")).await, "KEY_STATE");
}

/// A stored secret cannot encrypt or decrypt, and other keys can be exported only if they were created exportable.
#[tokio::test]
async fn key_material_is_exported_only_where_permitted() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let export = |key: &str, version| v1::ExportKeyRequest { key: key.to_owned(), version };
    for (alias, algorithm, exportable) in
        [("orders", "", false), ("open", "", true), ("secret", "secret", false)]
    {
        let request = v1::CreateKeyRequest {
            request_id: request_id(),
            alias: alias.to_owned(),
            algorithm: algorithm.to_owned(),
            exportable,
            ..Default::default()
        };
        let made = admin.create_key(request).await.unwrap().key.unwrap();
        assert_eq!(made.exportable, alias != "orders");
    }
    let refused = admin.export_key(export("orders", 0)).await.unwrap_err();
    assert_eq!(
        (reason(&refused), fact(&refused, "problem")),
        ("KEY_KIND".into(), "NotExportable".into())
    );
    let refused = admin.encrypt_bytes("secret", b"x").await.unwrap_err();
    assert_eq!((reason(&refused), fact(&refused, "problem")), ("KEY_KIND".into(), "Secret".into()));

    let first = admin.export_key(export("secret", 0)).await.unwrap();
    assert_eq!((first.material.len(), first.version, &first.algorithm[..]), (32, 1, "secret"));
    admin.rotate_key(TestCaller::of_key("secret")).await.unwrap();
    let second = admin.export_key(export("secret", 0)).await.unwrap();
    assert_eq!(second.version, 2);
    assert_ne!(second.material, first.material);
    assert_eq!(admin.export_key(export("secret", 1)).await.unwrap(), first);
    let missing = admin.export_key(export("secret", 3)).await.unwrap_err();
    assert_eq!(reason(&missing), "NOT_FOUND");
    let uses = cluster.nodes[0].journal.take();
    let exports = uses.iter().filter(|it| it.operation == Operation::ExportKey);
    assert_eq!(exports.count(), 5, "each is recorded, refused ones too");
}

#[tokio::test]
async fn a_changed_ciphertext_and_wrong_associated_data_get_one_answer() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let made = admin.encrypt(encrypt(b"plain", b"aad")).await.unwrap().ciphertext;
    let wrong = admin.decrypt(decrypt(&made, b"dad", "")).await.unwrap_err();
    assert_eq!(reason(&wrong), "CIPHERTEXT_INVALID");
    // Flip a bit in each byte after the key id: version, nonce, body and tag.
    for at in 22..made.len() {
        let mut changed = made.clone();
        changed[at] ^= 1;
        let refused = admin.decrypt(decrypt(&changed, b"aad", "")).await.unwrap_err();
        assert_eq!(reason(&refused), "CIPHERTEXT_INVALID", "byte {at}");
        assert_eq!(refused.message(), wrong.message(), "byte {at}");
    }
    // Corrupt the magic, format and algorithm bytes; then truncate the ciphertext.
    for at in 0..6 {
        let mut changed = made.clone();
        changed[at] ^= 0x80;
        let refused = admin.decrypt(decrypt(&changed, b"aad", "")).await.unwrap_err();
        assert_eq!(reason(&refused), "CIPHERTEXT_INVALID", "byte {at}");
    }
    for len in 0..made.len() {
        let refused = admin.decrypt(decrypt(&made[..len], b"aad", "")).await.unwrap_err();
        assert_eq!(reason(&refused), "CIPHERTEXT_INVALID", "{len} bytes");
    }
}

#[tokio::test]
async fn a_ciphertext_names_its_key() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    let key = admin.key("orders").await;
    admin.key("invoices").await;
    let made = admin.encrypt_bytes("orders", b"plain").await.unwrap();
    for only in [key.as_str(), "orders"] {
        assert!(admin.decrypt(decrypt(&made, b"", only)).await.is_ok());
    }
    let other = admin.decrypt(decrypt(&made, b"", "invoices")).await.unwrap_err();
    assert_eq!(reason(&other), "CIPHERTEXT_WRONG_KEY");
    let unknown = admin.decrypt(decrypt(&made, b"", "nothing")).await.unwrap_err();
    assert_eq!(reason(&unknown), "NOT_FOUND");
    let mut foreign = made;
    foreign[10] ^= 1;
    assert_eq!(reason(&admin.decrypt_bytes(&foreign).await.unwrap_err()), "NOT_FOUND");
}

#[tokio::test]
async fn a_disabled_key_neither_encrypts_nor_decrypts() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let made = admin.encrypt_bytes("orders", b"plain").await.unwrap();
    admin.disable_key(TestCaller::of_key("orders")).await.unwrap();
    let refused = admin.decrypt_bytes(&made).await.unwrap_err();
    assert_eq!(reason(&refused), "KEY_STATE");
    assert_eq!(
        (fact(&refused, "state"), fact(&refused, "action")),
        ("Disabled".into(), "Decrypt".into())
    );
    assert_eq!(refused.code(), tonic::Code::FailedPrecondition);
    admin.enable_key(TestCaller::of_key("orders")).await.unwrap();
    assert_eq!(admin.decrypt_bytes(&made).await.unwrap(), b"plain");
}

#[tokio::test]
async fn oversized_input_is_refused_with_the_limit() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let plaintext = admin.encrypt(encrypt(&vec![0; MAX_PLAINTEXT + 1], b"")).await.unwrap_err();
    let data = vec![0; MAX_ASSOCIATED_DATA + 1];
    let associated = admin.encrypt(encrypt(b"", &data)).await.unwrap_err();
    let mut long = admin.encrypt_bytes("orders", &vec![0; MAX_PLAINTEXT]).await.unwrap();
    long.push(0);
    let ciphertext = admin.decrypt_bytes(&long).await.unwrap_err();
    for (refused, limit) in [(plaintext, 65_536), (associated, 65_536), (ciphertext, 65_590)] {
        assert_eq!(reason(&refused), "TOO_LARGE");
        assert_eq!(fact(&refused, "limit"), limit.to_string());
        assert_eq!(fact(&refused, "given"), (limit + 1).to_string());
        assert!(refused.message().contains(&limit.to_string()));
    }
}

#[tokio::test]
async fn a_data_key_comes_plain_and_wrapped() {
    let (_, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    let ask = |bytes| v1::GenerateDataKeyRequest {
        key: "orders".to_owned(),
        bytes,
        associated_data: b"aad".to_vec(),
        ..Default::default()
    };
    for (asked, given) in [(0, 32), (16, 16), (64, 64)] {
        let made = admin.generate_data_key(ask(asked)).await.unwrap();
        assert_eq!(made.plaintext.len(), given);
        let back = admin.decrypt(decrypt(&made.wrapped, b"aad", "")).await.unwrap();
        assert_eq!(back.plaintext, made.plaintext);
        let other = admin.generate_data_key(ask(asked)).await.unwrap();
        assert_ne!(other.plaintext, made.plaintext);
    }
}

#[tokio::test]
async fn random_bytes_need_a_credential_and_nothing_else() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    let nobody = admin.colleague("nobody", "").await;
    for (asked, given) in [(0, 32), (1, 1), (1_024, 1_024)] {
        let bytes = nobody.random(v1::RandomRequest { bytes: asked }).await.unwrap().bytes;
        assert_eq!(bytes.len(), given);
    }
    cluster.nodes[0].restart();
    assert!(nobody.random(v1::RandomRequest { bytes: 8 }).await.is_ok());
    let anonymous = TestCaller::nobody(&cluster.nodes[0]);
    let refused = anonymous.random(v1::RandomRequest { bytes: 8 }).await.unwrap_err();
    assert_eq!(reason(&refused), "UNAUTHENTICATED");
}

#[tokio::test]
async fn a_sealed_and_an_uninitialized_node_say_so() {
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    cluster.nodes[0].restart();
    assert_eq!(reason(&admin.encrypt_bytes("orders", b"").await.unwrap_err()), "SEALED");
    let empty = FakeCluster::new(1);
    let early = admin.at(&empty.nodes[0]);
    assert_eq!(reason(&early.encrypt_bytes("orders", b"").await.unwrap_err()), "NOT_INITIALIZED");
}

#[tokio::test]
async fn one_bad_item_of_a_batch_spoils_none_of_the_others() {
    use v1::decrypt_result::Result as Decrypted;
    use v1::encrypt_result::Result as Encrypted;
    let (cluster, admin, _) = FakeCluster::unsealed(1).await;
    admin.key("orders").await;
    cluster.nodes[0].journal.take();
    let unknown = v1::EncryptRequest { key: "unknown".to_owned(), ..encrypt(b"b", b"") };
    let items = vec![encrypt(b"a", b""), unknown, encrypt(b"c", b"")];
    let made = admin.batch_encrypt(v1::BatchEncryptRequest { items }).await.unwrap().results;
    let made: Vec<_> = made.into_iter().filter_map(|it| it.result).collect();
    let [Encrypted::Done(a), Encrypted::Refused(b), Encrypted::Done(c)] = &made[..] else {
        panic!("another order: {made:?}");
    };
    assert_eq!(b.reason, "NOT_FOUND");
    // Each item has its own audit record, and all records share one write.
    let writes = cluster.nodes[0].journal.take_writes();
    assert_eq!((writes.iter().sum::<usize>(), writes.len()), (3, 1));

    let items = [a, c, a].map(|it| decrypt(&it.ciphertext, b"", "")).into();
    let back = admin.batch_decrypt(v1::BatchDecryptRequest { items }).await.unwrap().results;
    let text = |it: v1::DecryptResult| match it.result {
        Some(Decrypted::Done(answer)) => answer.plaintext,
        other => panic!("{other:?}"),
    };
    assert_eq!(back.into_iter().map(text).collect::<Vec<_>>(), [b"a", b"c", b"a"]);

    for items in [vec![], vec![encrypt(b"a", b""); 1_001]] {
        let refused = admin.batch_encrypt(v1::BatchEncryptRequest { items }).await.unwrap_err();
        assert_eq!(reason(&refused), "INVALID_ARGUMENT");
    }
    // On a sealed node the whole call fails, so that the client can retry on another node.
    cluster.nodes[0].restart();
    let items = vec![encrypt(b"a", b""); 2];
    let refused = admin.batch_encrypt(v1::BatchEncryptRequest { items }).await.unwrap_err();
    assert_eq!(reason(&refused), "SEALED");
}
