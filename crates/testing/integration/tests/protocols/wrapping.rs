//! Wraps key material for an import, as clients do.

use crate::protocols::fixture::Node;
use aws_lc_rs::key_wrap::{AES_256, AesKek, KeyWrapPadded};
use aws_lc_rs::rsa::{OAEP_SHA256_MGF1SHA256, OaepPublicEncryptingKey, PublicEncryptingKey};
use conclave_api::testing::request_id;
use conclave_core::machine::entry::Proposal;
use conclave_core::machine::outcome::Outcome;
use conclave_proto::v1;
use data_encoding::BASE64;
use tokio::sync::OnceCell;

/// Wraps `material` with AES-KWP for an RSA public key in PEM or Base64, and returns the result in Base64.
pub fn wrap(public_key: &str, material: &[u8]) -> String {
    const TEMPORARY_KEY: [u8; 32] = [7; 32];
    let mut file = rsa_encrypt(public_key, &TEMPORARY_KEY);
    let mut buffer = vec![0; material.len() + 15];
    let kek = AesKek::new(&AES_256, &TEMPORARY_KEY).unwrap();
    file.extend_from_slice(kek.wrap_with_padding(material, &mut buffer).unwrap());
    BASE64.encode(&file)
}

/// Encrypts with RSA-OAEP for a public key in PEM or Base64.
pub fn rsa_encrypt(public_key: &str, plaintext: &[u8]) -> Vec<u8> {
    let text: String = public_key.lines().filter(|line| !line.starts_with('-')).collect();
    let public = PublicEncryptingKey::from_der(&BASE64.decode(text.as_bytes()).unwrap()).unwrap();
    let public = OaepPublicEncryptingKey::new(public).unwrap();
    let mut file = vec![0; public.ciphertext_size()];
    public.encrypt(&OAEP_SHA256_MGF1SHA256, plaintext, &mut file, None).unwrap();
    file
}

/// Gives a new node import parameters in the instance `default`, and returns their public key in Base64. All new nodes
/// have the same secrets, so they share one command, and the tests generate its RSA key only once.
pub async fn import_params(node: &Node) -> String {
    static CREATED: OnceCell<(Proposal, String)> = OnceCell::const_new();
    let create = async || {
        let node = Node::new().await;
        let request = v1::CreateImportParamsRequest {
            request_id: request_id(),
            valid_s: 7 * 86_400,
            ..Default::default()
        };
        let index = node.cluster.index();
        let params = node.admin.create_import_params(request).await.unwrap();
        (node.cluster.entries_after(index).remove(0).1.proposal, BASE64.encode(&params.public_key))
    };
    let (proposal, public_key) = CREATED.get_or_init(create).await.clone();
    let outcome = node.cluster.commit(proposal).outcome;
    assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
    public_key
}

/// Returns material of this length that passes for random.
pub fn material(length: usize) -> Vec<u8> {
    (1..=u8::MAX).cycle().take(length).collect()
}

/// An Ed25519 public key in DER, in Base64. It is the one of RFC 8032's first test vector.
pub const PUBLIC_KEY: &str = "MCowBQYDK2VwAyEA11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo=";
