//! Certificates for tests. They are not signed, because a node checks only public keys and names.

use super::TestCaller;
use conclave_crypto::key_pair::der::{encode_identifier, identifier};
use conclave_crypto::x509::chain::pem;
use conclave_formats::Algorithm;
use conclave_proto::v1;
use conclave_service::testing::START_MS;

impl TestCaller {
    /// Returns a certificate in PEM for a key version, valid for the first 90 days of a test. It is empty if the caller
    /// cannot read the public key.
    pub async fn certificate(
        &self,
        key: &str,
        version: u32,
        subject: &str,
        issuer: &str,
    ) -> String {
        let request = v1::DescribeKeyPairRequest { key: key.into(), version };
        let Ok(pair) = self.describe_key_pair(request).await else { return String::new() };
        let name = |text: &str| {
            der(
                0x30,
                &[&der(0x31, &[&der(0x30, &[&[6, 3, 0x55, 4, 3], &der(12, &[text.as_bytes()])])])],
            )
        };
        let time = |ms: u64| {
            let time = jiff::Timestamp::from_millisecond(ms.cast_signed()).unwrap();
            der(0x17, &[time.strftime("%y%m%d%H%M%SZ").to_string().as_bytes()])
        };
        let scheme = encode_identifier(&identifier(Algorithm::Ed25519));
        let validity = der(0x30, &[&time(START_MS), &time(START_MS + 90 * super::DAY)]);
        let content = der(
            0x30,
            &[&[2, 1, 1], &scheme, &name(issuer), &validity, &name(subject), &pair.public_key],
        );
        pem([&der(0x30, &[&content, &scheme, &[3, 2, 0, 0]])[..]])
    }

    /// Stores a chain with the version that it certifies.
    pub async fn store_chain(
        &self,
        key: &str,
        chain: &str,
    ) -> Result<v1::KeyAnswer, tonic::Status> {
        self.set_certificate(v1::SetCertificateRequest {
            key: key.into(),
            chain: chain.into(),
            ..Default::default()
        })
        .await
    }
}

fn der(tag: u8, fields: &[&[u8]]) -> Vec<u8> {
    let content = fields.concat();
    let header = match u16::try_from(content.len()).unwrap().to_be_bytes() {
        [0, low @ ..0x80] => vec![tag, low],
        [0, low] => vec![tag, 0x81, low],
        [high, low] => vec![tag, 0x82, high, low],
    };
    [header, content].concat()
}
