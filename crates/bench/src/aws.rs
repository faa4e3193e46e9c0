//! The workload that encrypts through the AWS KMS API.

use crate::json::post_with;
use crate::load::BenchWorkload;
use crate::plan::NodeSelector;
use crate::workloads::{ClusterConnections, KEY, PAYLOAD, refused};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use conclave_client::Error;
use conclave_proto::v1::{self, access_client::AccessClient};
use data_encoding::{BASE64, HEXLOWER};
use http::HeaderValue;
use std::cell::RefCell;

const TARGET: &str = "TrentService.Encrypt";
const SIGNED: &str = "host;x-amz-date;x-amz-target";
/// The lifetime of the access key, which is left to expire.
const TTL_S: u64 = 3_600;

type Headers = [(&'static str, HeaderValue); 3];

/// Sends signed `Encrypt` requests to the leader, which verifies each signature in full.
pub(crate) struct EncryptAwsWorkload<'a> {
    wires: &'a ClusterConnections,
    host: &'a str,
    access_key: v1::CreateAccessKeyAnswer,
    body: String,
    /// The second in which the request was last signed, and the result.
    signed: RefCell<Option<(i64, Headers)>>,
}

impl<'a> EncryptAwsWorkload<'a> {
    /// Creates an access key for the caller. `host` is the leader's address.
    pub(crate) async fn new(wires: &'a ClusterConnections, host: &'a str) -> Result<Self, Error> {
        let mut access = AccessClient::new(wires.channel(NodeSelector::Leader, 0));
        let principal = access
            .get_caller(wires.request(v1::GetCallerRequest {}))
            .await
            .map_err(refused)?
            .into_inner()
            .principal;
        let request = v1::CreateAccessKeyRequest { principal, ttl_s: TTL_S, ..Default::default() };
        let access_key =
            access.create_access_key(wires.request(request)).await.map_err(refused)?.into_inner();
        let body =
            format!(r#"{{"KeyId":"alias/{KEY}","Plaintext":"{}"}}"#, BASE64.encode(&PAYLOAD));
        Ok(Self { wires, host, access_key, body, signed: RefCell::default() })
    }

    fn sign(&self, now: jiff::Timestamp) -> Headers {
        let hash = |text: &str| HEXLOWER.encode(digest(&SHA256, text.as_bytes()).as_ref());
        let date = now.strftime("%Y%m%dT%H%M%SZ").to_string();
        let scope = format!("{}/us-east-1/kms/aws4_request", &date[..8]);
        let headers = format!("host:{}\nx-amz-date:{date}\nx-amz-target:{TARGET}\n", self.host);
        let request = hash(&format!("POST\n/\n\n{headers}\n{SIGNED}\n{}", hash(&self.body)));
        let text = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{request}");
        let mac = |key: Vec<u8>, part: &str| {
            hmac::sign(&hmac::Key::new(HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
        };
        let signature = scope
            .split('/')
            .chain([text.as_str()])
            .fold(format!("AWS4{}", self.access_key.secret).into(), mac);
        let (id, signature) = (&self.access_key.access_key_id, HEXLOWER.encode(&signature));
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={SIGNED}, Signature={signature}"
        );
        [
            ("authorization", authorization),
            ("x-amz-date", date),
            ("x-amz-target", TARGET.to_owned()),
        ]
        .map(|(name, value)| (name, value.try_into().expect("it is ASCII")))
    }
}

impl BenchWorkload for EncryptAwsWorkload<'_> {
    async fn call(&self, slot: usize) -> Result<(), Error> {
        let now = jiff::Timestamp::now();
        let current = self.signed.take().filter(|(second, _)| *second == now.as_second());
        let headers = current.map_or_else(|| self.sign(now), |(_, headers)| headers);
        self.signed.replace(Some((now.as_second(), headers.clone())));
        let channel = self.wires.channel(NodeSelector::Leader, slot);
        post_with(channel, "/", &headers, self.body.clone()).await.map(drop)
    }
}
