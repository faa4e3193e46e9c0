//! A client that signs requests for the AWS KMS front end.

use crate::protocols::fixture::{Node, Reply};
use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::hmac::{self, HMAC_SHA256};
use conclave_formats::values::time::UtcTime;
use conclave_proto::v1;
use data_encoding::HEXLOWER;
use http::Request;
use serde_json::Value;

pub(super) type Credentials = v1::CreateAccessKeyAnswer;

/// A signed request that a test can still change.
#[derive(Clone)]
pub(super) struct Signed {
    pub(super) host: String,
    pub(super) date: String,
    pub(super) target: String,
    pub(super) authorization: String,
    pub(super) session_token: String,
    pub(super) body: String,
}

pub(super) struct Api(pub(super) Node);

impl Api {
    pub(super) fn sign(
        &self,
        who: &Credentials,
        skew_s: i64,
        operation: &str,
        body: &Value,
    ) -> Signed {
        let now_ms = conclave_core::ports::platform::Clock::wall_ms(&*self.0.cluster.clock);
        let date = UtcTime::from_unix_ms(now_ms.saturating_add_signed(skew_s * 1_000))
            .unwrap()
            .format("%Y%m%dT%H%M%SZ");
        let (target, body) = (format!("TrentService.{operation}"), body.to_string());
        let hash = |text: &str| HEXLOWER.encode(digest(&SHA256, text.as_bytes()).as_ref());
        let (scope, names) =
            (format!("{}/eu-west-1/kms/aws4_request", &date[..8]), "host;x-amz-date;x-amz-target");
        let request = format!(
            "POST\n/\n\nhost:kms\nx-amz-date:{date}\nx-amz-target:{target}\n\n{names}\n{}",
            hash(&body)
        );
        let text = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{}", hash(&request));
        let mac = |key: Vec<u8>, part: &str| {
            hmac::sign(&hmac::Key::new(HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec()
        };
        let signature = HEXLOWER.encode(
            &scope
                .split('/')
                .chain([text.as_str()])
                .fold(format!("AWS4{}", who.secret).into(), mac),
        );
        let authorization = format!(
            "AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={signature}",
            who.access_key_id
        );
        Signed {
            host: "kms".into(),
            date,
            target,
            authorization,
            session_token: String::new(),
            body,
        }
    }

    pub(super) async fn send_signed(&self, signed: Signed) -> Reply {
        let request = Request::post("/")
            .header("host", signed.host)
            .header("x-amz-date", signed.date)
            .header("x-amz-target", signed.target)
            .header("x-amz-security-token", signed.session_token)
            .header("amz-sdk-invocation-id", invocation(&signed.body))
            .header("authorization", signed.authorization);
        self.0.send(&self.0.nobody, request, &signed.body).await
    }

    pub(super) async fn send(&self, who: &Credentials, operation: &str, body: Value) -> Reply {
        self.send_signed(self.sign(who, 0, operation, &body)).await
    }

    /// Returns "ok" or the type of the error.
    pub(super) async fn outcome(&self, who: &Credentials, operation: &str, body: Value) -> String {
        self.send(who, operation, body).await.json()["__type"].as_str().unwrap_or("ok").to_owned()
    }
}

/// Signs and sends a request.
pub(super) async fn send(node: &Node, who: &Credentials, operation: &str, body: Value) -> Reply {
    Api(node.clone()).send(who, operation, body).await
}

/// Like [`send`], with temporary credentials.
pub(super) async fn send_in_session(
    node: &Node,
    who: &Credentials,
    session_token: &str,
    operation: &str,
    body: Value,
) -> Reply {
    let api = Api(node.clone());
    let signed = api.sign(who, 0, operation, &body);
    api.send_signed(Signed { session_token: session_token.to_owned(), ..signed }).await
}

/// Requests that mention a retry count as attempts of one call.
fn invocation(body: &str) -> &'static str {
    if body.contains("retry") { "0b5e4f2a-6c1d-4e7b-9a3f-2d8c5b1e7f40" } else { "" }
}
