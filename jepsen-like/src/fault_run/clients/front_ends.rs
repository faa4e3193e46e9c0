//! Sends actions through Vault's transit API and the AWS KMS API, once each and without an SDK's retries.

use std::fs;
use std::time::{SystemTime, UNIX_EPOCH};

use conclave_bench::sigv4;
use conclave_checker::history::{Action, ObservedResponse, Outcome};
use conclave_client::v1::CreateAccessKeyAnswer;
use conclave_formats::ciphertext::Envelope;
use data_encoding::BASE64;
use http::{Method, Request, request};
use http_body_util::{BodyExt, Full};
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::transport::{Certificate, Channel, ClientTlsConfig, Endpoint};
use tower::ServiceExt;

use super::Reply;
use super::access::{ClusterAccess, TIMEOUT};
use super::shared_keys::{MESSAGE, SharedKey, Used};
use crate::failure::{Failure, Result};
use crate::fault_run::history::CLOCK_SKEW;

type JsonReply = std::result::Result<Value, Outcome>;

/// An HTTP/2 connection to one node, which is opened again after a failure.
pub(super) struct HttpClient {
    endpoint: Endpoint,
    channel: Option<Channel>,
    address: String,
    token: String,
}

impl HttpClient {
    pub(super) fn new(access: &ClusterAccess, address: &str) -> Result<Self> {
        let tls =
            ClientTlsConfig::new().ca_certificate(Certificate::from_pem(fs::read(&access.ca)?));
        let endpoint =
            Endpoint::from_shared(format!("https://{address}")).and_then(|it| it.tls_config(tls));
        let token = fs::read_to_string(access.token_file("admin"))?.trim().to_owned();
        Ok(Self {
            endpoint: endpoint.map_err(|error| Failure::harness(error.to_string()))?,
            channel: None,
            address: address.to_owned(),
            token,
        })
    }

    pub(super) async fn transit(
        &mut self,
        action: Action,
        key: &SharedKey,
        sample: &[u8],
    ) -> Reply<Used> {
        let (name, message, sample) =
            (key.alias(), BASE64.encode(MESSAGE), String::from_utf8_lossy(sample));
        let (method, path, body) = match action {
            Action::Encrypt(_) => {
                (Method::POST, format!("encrypt/{name}"), json!({"plaintext": message}))
            }
            Action::Sign(_) => (Method::POST, format!("sign/{name}"), json!({"input": message})),
            Action::Decrypt(..) if key.signs() => (
                Method::POST,
                format!("verify/{name}"),
                json!({"input": message, "signature": sample}),
            ),
            Action::Decrypt(..) => {
                (Method::POST, format!("decrypt/{name}"), json!({"ciphertext": sample}))
            }
            Action::Disable(_) => (Method::DELETE, format!("keys/{name}/soft-delete"), json!({})),
            Action::Enable(_) => {
                (Method::POST, format!("keys/{name}/soft-delete-restore"), json!({}))
            }
            _ => (Method::POST, format!("keys/{name}/rotate"), json!({})),
        };
        let data = self
            .vault(&self.token.clone(), method, &format!("transit/{path}"), &body)
            .await?["data"]
            .take();
        let made = data["ciphertext"].as_str().or(data["signature"].as_str());
        Ok(match (action, made) {
            (Action::Decrypt(_, version), _) => at_version(
                version,
                Used::Checked(data["plaintext"] == message || data["valid"] == true),
            ),
            (_, Some(made)) => at_version(
                data["key_version"].as_u64().unwrap_or_default() as u32,
                Used::Made(made.into()),
            ),
            _ => at_version(0, Used::Nothing),
        })
    }

    pub(super) async fn aws(
        &mut self,
        access_key: &CreateAccessKeyAnswer,
        action: Action,
        key: &SharedKey,
        sample: &[u8],
    ) -> Reply<Used> {
        let (message, sample, scheme) =
            (BASE64.encode(MESSAGE), BASE64.encode(sample), "ED25519_SHA_512");
        let (operation, mut body) = match action {
            Action::Encrypt(_) => ("Encrypt", json!({"Plaintext": message})),
            Action::Sign(_) => ("Sign", json!({"Message": message, "SigningAlgorithm": scheme})),
            Action::Decrypt(..) if key.signs() => (
                "Verify",
                json!({"Message": message, "SigningAlgorithm": scheme, "Signature": sample}),
            ),
            Action::Decrypt(..) => ("Decrypt", json!({"CiphertextBlob": sample})),
            Action::SetEnabled(_, true) => ("EnableKey", json!({})),
            Action::SetEnabled(_, false) => ("DisableKey", json!({})),
            Action::Delete(_) => ("ScheduleKeyDeletion", json!({})),
            Action::Cancel(_) => ("CancelKeyDeletion", json!({})),
            _ => ("RotateKeyOnDemand", json!({})),
        };
        body["KeyId"] = key.id.clone().into();
        let answer = self.kms(access_key, operation, &body).await?;
        let bytes = |field: &str| {
            BASE64.decode(answer[field].as_str().unwrap_or_default().as_bytes()).unwrap_or_default()
        };
        Ok(match action {
            Action::Encrypt(_) => {
                let ciphertext = bytes("CiphertextBlob");
                at_version(
                    Envelope::decode(&ciphertext).map_or(0, |it| it.version),
                    Used::Made(ciphertext),
                )
            }
            // The response names no version, so this protocol signs only with keys that are never rotated.
            Action::Sign(_) => at_version(1, Used::Made(bytes("Signature"))),
            Action::Decrypt(_, version) => at_version(
                version,
                Used::Checked(answer["Plaintext"] == message || answer["SignatureValid"] == true),
            ),
            _ => at_version(0, Used::Nothing),
        })
    }

    /// Sends a request below `/v1/`.
    pub(super) async fn vault(
        &mut self,
        token: &str,
        method: Method,
        path: &str,
        body: &Value,
    ) -> JsonReply {
        let request = Request::builder()
            .method(method)
            .uri(format!("/v1/{path}"))
            .header("x-vault-token", token);
        let (is_success, answer) = self.exchange(request, body.to_string()).await?;
        let message =
            answer["errors"].as_array().and_then(|all| all.last()?.as_str()).unwrap_or_default();
        if is_success { Ok(answer) } else { Err(refusal(message)) }
    }

    pub(super) async fn kms(
        &mut self,
        access_key: &CreateAccessKeyAnswer,
        operation: &str,
        body: &Value,
    ) -> JsonReply {
        let (body, now) =
            (body.to_string(), SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default());
        let headers = sigv4::sign(
            access_key,
            &self.address,
            operation,
            body.as_bytes(),
            now.as_secs().cast_signed(),
        );
        let request = headers
            .into_iter()
            .fold(Request::post("/"), |request, (name, value)| request.header(name, value));
        let (is_success, answer) = self.exchange(request, body).await?;
        let message = answer["message"].as_str().unwrap_or_default();
        Err(refusal(match answer["__type"].as_str().unwrap_or_default() {
            _ if is_success => return Ok(answer),
            "DisabledException" => "KEY_STATE",
            "KMSInvalidStateException" if message.ends_with("pending deletion.") => "KEY_STATE",
            "NotFoundException" => "NOT_FOUND",
            "UnrecognizedClientException" => "UNAUTHENTICATED",
            "InvalidSignatureException" if message.contains("from the node's clock") => CLOCK_SKEW,
            _ => message,
        }))
    }

    async fn exchange(
        &mut self,
        request: request::Builder,
        body: String,
    ) -> std::result::Result<(bool, Value), Outcome> {
        let channel = match self.channel.take() {
            Some(channel) => channel,
            None => timeout(TIMEOUT, self.endpoint.connect())
                .await
                .ok()
                .and_then(|it| it.ok())
                .ok_or_else(|| refusal("UNREACHABLE"))?,
        };
        let sent = async {
            let response = channel
                .clone()
                .oneshot(request.body(tonic::body::Body::new(Full::from(body))).ok()?)
                .await
                .ok()?;
            let is_success = response.status().is_success();
            Some((
                is_success,
                serde_json::from_slice(&response.into_body().collect().await.ok()?.to_bytes())
                    .unwrap_or_default(),
            ))
        };
        let answer = timeout(TIMEOUT, sent).await.ok().flatten().ok_or(Outcome::Unknown)?;
        self.channel = Some(channel);
        Ok(answer)
    }
}

/// Both front ends begin a message with Conclave's reason.
fn refusal(message: &str) -> Outcome {
    match message.split(':').next().unwrap_or_default() {
        "OUTCOME_UNKNOWN" => Outcome::Unknown,
        reason => Outcome::Refused(reason.to_owned()),
    }
}

fn at_version(version: u32, used: Used) -> (ObservedResponse, Used) {
    (ObservedResponse { version, ..Default::default() }, used)
}
