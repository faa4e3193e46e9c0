//! The keys that a node returns are those of `docs/design/local-messages.md`, for every cipher.

use super::world::{Tenant, WRAPPED_KEY, World, outcome, summary, wrapped};
use aws_lc_rs::hmac;
use conclave_formats::ciphertext::inspect::inspect;
use conclave_formats::ciphertext::local::MessageKeys;
use conclave_formats::stream::StreamHeader;
use conclave_formats::{Algorithm, KeyKind, ciphertext};
use conclave_proto::v1;
use serde_json::json;
use std::collections::BTreeSet;
use uuid::Uuid;

fn mac(key: &[u8], parts: &[&[u8]]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), &parts.concat()).as_ref().to_vec()
}

/// Derives the branch key of version 1 from HMAC alone.
fn branch_key(material: &[u8], key_id: Uuid, tenant: &Tenant) -> Vec<u8> {
    let label = b"conclave/branch-key/v2";
    let fields: [&[u8]; 5] =
        [label, key_id.as_bytes(), &[0, 0, 0, 1], &tenant.context, &tenant.associated_data];
    let info = fields.map(|field| [&(field.len() as u32).to_be_bytes()[..], field].concat());

    mac(&mac(label, &[material]), &[&info.concat(), &[1]])
}

#[tokio::test]
async fn every_cipher_derives_the_documented_keys() {
    let mut world = World::with_format(1).await;
    world.tenant.context = b"eu".to_vec();
    world.tenant.associated_data = vec![7; conclave_formats::limits::MAX_ASSOCIATED_DATA];

    for algorithm in
        Algorithm::ALL.iter().filter(|algorithm| algorithm.spec().kind == KeyKind::Aead)
    {
        let id = world.node.admin.key_of(algorithm.name()).await.unwrap();
        world.tenant.key = id.clone();
        world.set_format(2).await;
        let tenant = &world.tenant;

        let export = v1::ExportKeyRequest { key: id.clone(), version: 1 };
        let material = world.node.admin.export_key(export).await.unwrap().material;
        let branch_key = branch_key(&material, id.parse().unwrap(), tenant);

        let message = tenant.generate().await.unwrap();
        let (start, commitment) = message.header.split_at(57);
        let label = b"conclave/message-key/v2";
        assert_eq!(message.plaintext, mac(&branch_key, &[label, start, &[1]]));
        assert_eq!(commitment, mac(&branch_key, &[&message.plaintext, label, start, &[2]]));
        assert_eq!(message.nonce, start[25..37]);
        assert!(!tenant.reads(&message).await);
        assert_ne!(tenant.generate().await.unwrap().plaintext, message.plaintext);

        let index_key = mac(&branch_key, &[b"conclave/index-key/v2", b"email", &[1]]);
        let expected = [vec![0, 0, 0, 1], mac(&index_key, &[b"ada"])].concat();
        assert_eq!(tenant.index("email").await.unwrap().index_value, expected);

        assert_eq!(tenant.offers().await, ["message keys"; 2]);
        if algorithm.spec().max_uses.is_none() {
            world.change("SetCacheAge", json!({"maxCacheAgeS": 60})).await;
            assert_eq!(tenant.derived().await.versions[0].plaintext, branch_key);
        }
    }
}

#[tokio::test]
async fn other_kinds_of_key_are_refused() {
    let world = World::with_format(2).await;
    let mut header = world.tenant.generate().await.unwrap().header;

    let mut requests: Vec<_> = ["ed25519", "hmac-sha256", "x25519", "ml-kem-768", "secret"]
        .map(|algorithm| ("Keys/CreateKey", json!({"algorithm": algorithm})))
        .into();
    requests.push((
        "Keys/CreateKey",
        json!({"algorithm": "rsa-2048", "options": {"transit": {"features": {}}}}),
    ));
    requests.push((
        "Keys/CreateObject",
        json!({"randomBytes": 32, "encrypts": true, "decrypts": true, "activeFrom": "1970-01-01T00:00:00Z"}),
    ));

    for (rpc, request) in requests {
        let key = world.call(rpc, request).await["keyId"].as_str().unwrap().to_owned();
        header[5..21].copy_from_slice(key.parse::<Uuid>().unwrap().as_bytes());

        Tenant { key, ..world.tenant.clone() }.is_refused(&header, "KEY_KIND").await;
    }
}

#[tokio::test]
async fn each_version_context_and_associated_data_has_its_own_key() {
    let world = World::with_format(2).await;
    world.rotate().await;

    let mut keys = BTreeSet::new();
    for (context, data) in [("", ""), ("", "abc"), ("a", "bc"), ("ab", "c"), ("abc", "")] {
        let tenant = Tenant {
            context: context.into(),
            associated_data: data.into(),
            ..world.tenant.clone()
        };
        keys.extend(tenant.derived().await.versions.into_iter().map(|version| version.plaintext));
    }

    assert_eq!(keys.len(), 5 * 2);
}

#[tokio::test]
async fn a_changed_header_of_format_2_yields_no_key() {
    let world = World::with_format(2).await;
    let tenant = &world.tenant;
    world.rotate().await;
    let header = tenant.generate().await.unwrap().header;

    for position in 0..header.len() {
        // This also turns format 2 into 1, and version 2 into 1.
        let mut changed = header.clone();
        changed[position] ^= 3;
        let expected =
            if (5..21).contains(&position) { "CIPHERTEXT_WRONG_KEY" } else { "CIPHERTEXT_INVALID" };

        assert_eq!(outcome(tenant.decrypt(&changed).await), expected, "byte {position}");
        assert_eq!(outcome(tenant.decrypt(&header[..position]).await), "CIPHERTEXT_INVALID");
    }

    for other in [tenant.named("b"), Tenant { context: b"eu".to_vec(), ..tenant.clone() }] {
        assert_eq!(outcome(other.decrypt(&header).await), "CIPHERTEXT_INVALID");
    }
    let whole_message = tenant.decrypt(&[header, vec![0; 16]].concat()).await.unwrap_err();
    assert!(whole_message.message().contains("first 89 bytes"), "{whole_message}");
}

#[tokio::test]
async fn a_message_key_of_format_1_follows_from_its_branch_key() {
    let world = World::with_format(1).await;
    let tenant = &world.tenant;
    let message = tenant.generate().await.unwrap();

    let branch_key = wrapped(tenant.unwrap_key(&message.header[WRAPPED_KEY]).await);
    let salt = message.header[WRAPPED_KEY.end..].try_into().unwrap();
    let (key, nonce) = MessageKeys::new(&branch_key.plaintext).derive(salt);
    assert_eq!((&key[..], &nonce[..]), (&message.plaintext[..], &message.nonce[..]));
    assert!(tenant.reads(&message).await);

    let other = tenant.named("b");
    assert_eq!(outcome(other.decrypt(&message.header).await), "CIPHERTEXT_INVALID");
    assert_eq!(
        summary(&other.unwrap_key(&message.header[WRAPPED_KEY]).await),
        "CIPHERTEXT_INVALID"
    );
}

#[tokio::test]
async fn every_kind_of_ciphertext_names_its_key_and_version() {
    let world = World::with_format(1).await;
    world.rotate().await;
    let first = world.tenant.generate().await.unwrap();
    world.set_format(2).await;
    let second = world.tenant.generate().await.unwrap();

    let key_id: Uuid = first.key_id.parse().unwrap();
    let remote = world.node.admin.encrypt_bytes("orders", b"").await.unwrap();
    let stream = StreamHeader {
        algorithm: Algorithm::Aes256GcmSiv,
        chunk_size: 1024,
        key_id,
        nonce_prefix: [0; 7],
        wrapped_data_key: remote.clone(),
    };

    for (kind, bytes) in [
        ("remote", ciphertext::text_of(&remote).into_bytes()),
        ("remote", remote),
        ("stream", stream.encode().unwrap()),
        ("local-1", [first.header, vec![0; 16]].concat()),
        ("local-2", [second.header, vec![0; 16]].concat()),
    ] {
        let info = inspect(&bytes).unwrap();
        assert_eq!((info.kind.as_str(), info.key_id, info.version), (kind, key_id, 2));
        assert!((0..bytes.len()).all(|end| inspect(&bytes[..end]).is_err()), "{kind}");
    }
}
