//! Benchmarks for API calls through a node's services. They include the client's encoding and decoding, which is
//! generated code that server changes do not affect.

use conclave_proto::v1;
use conclave_proto::v1::crypto_client::CryptoClient;
use conclave_proto::v1::keys_client::KeysClient;

use super::BenchmarkMeter;
use super::fixture::{BenchmarkFixture, KEY};

pub(super) fn encrypt(subject: &BenchmarkFixture, length: usize, meter: &mut impl BenchmarkMeter) {
    let mut crypto = CryptoClient::new(subject.routes.clone());
    let message = v1::EncryptRequest {
        key: KEY.to_owned(),
        plaintext: vec![7; length],
        associated_data: Vec::new(),
        ..Default::default()
    };
    let prepare = || subject.request(message.clone());
    meter.meter(prepare, |request| {
        let answer = subject.runtime.block_on(crypto.encrypt(request));
        answer.expect("the worker may encrypt")
    });
}

pub(super) fn decrypt(subject: &BenchmarkFixture, length: usize, meter: &mut impl BenchmarkMeter) {
    let mut crypto = CryptoClient::new(subject.routes.clone());
    let message = v1::EncryptRequest {
        key: KEY.to_owned(),
        plaintext: vec![7; length],
        associated_data: Vec::new(),
        ..Default::default()
    };
    let encrypted = subject.runtime.block_on(crypto.encrypt(subject.request(message)));
    let ciphertext = encrypted.expect("the worker may encrypt").into_inner().ciphertext;
    let message = v1::DecryptRequest { ciphertext, ..v1::DecryptRequest::default() };
    let prepare = || subject.request(message.clone());
    meter.meter(prepare, |request| {
        let answer = subject.runtime.block_on(crypto.decrypt(request));
        let answer = answer.expect("the worker may decrypt");
        assert_eq!(answer.get_ref().plaintext.len(), length);
        answer
    });
}

/// Disables the key and enables it again: two calls.
pub(super) fn switch(subject: &BenchmarkFixture, meter: &mut impl BenchmarkMeter) {
    let mut keys = KeysClient::new(subject.routes.clone());
    let of_key = || {
        let request_id = subject.request_id().to_string();
        subject.request(v1::KeyRequest { request_id, key: KEY.to_owned() })
    };
    let prepare = || (of_key(), of_key());
    meter.meter(prepare, |(disable, enable)| {
        let both = subject.runtime.block_on(async {
            keys.disable_key(disable).await?;
            keys.enable_key(enable).await
        });
        both.expect("the worker may switch keys")
    });
}
