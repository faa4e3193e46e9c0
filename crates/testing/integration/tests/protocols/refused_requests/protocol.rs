//! How a generated request is sent in each protocol, and how its response is read.

use super::world::World;
use crate::protocols::aws_client;
use crate::protocols::browser::{Browser, confirmation};
use crate::protocols::fixture::Reply;
use crate::protocols::kmip_client;
use conclave_api::testing::request_id;
use conclave_proto::{rpc, v1};
use serde_json::{Value, json};
use std::fmt;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Protocol {
    Native,
    Transit,
    AwsKms,
    KeyProtect,
    Console,
    Kmip,
}

#[derive(Clone, Copy, PartialEq)]
pub enum Outcome {
    Done,
    /// Refused until it has enough approvals.
    Waits,
    Refused,
}

/// A request without its credential and instance, which the [`World`] has selected.
pub struct Request {
    /// The method and the path, or the name of an AWS or KMIP operation.
    line: String,
    /// The JSON body, or the fields of a form. `null` stands for an absent field.
    pub body: Value,
    pub can_succeed: bool,
    pub is_slow: bool,
    pub stages_key: bool,
    /// Whether sending it again only returns the approval request that it has opened.
    pub repeat_is_lookup: bool,
}

impl Request {
    pub fn new(line: impl Into<String>, body: Value) -> Request {
        Request {
            line: line.into(),
            body,
            can_succeed: true,
            is_slow: false,
            stages_key: false,
            repeat_is_lookup: false,
        }
    }

    /// Marks a request that needs a state which the generator does not build.
    pub fn always_refused(self) -> Request {
        Request { can_succeed: false, ..self }
    }

    /// Marks a request that generates an RSA key. It succeeds only once in a run.
    pub fn slow(self) -> Request {
        Request { is_slow: true, ..self }
    }

    /// Marks a request that is documented to create the key for which it then asks for approval.
    pub fn staging_a_key(self) -> Request {
        Request { stages_key: true, ..self }
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {:.400}", self.line, without_nulls(&self.body).to_string())
    }
}

/// A token, session or access key. Its ID is empty if the caller could not get one.
pub struct Credential {
    id: String,
    secret: String,
}

impl Protocol {
    /// The instances in which the protocol works. One that is listed twice has more keys, and is drawn more often.
    pub fn instances(self) -> &'static [&'static str] {
        match self {
            Self::Native | Self::Console => &["default", "shop", "soft", "zero"],
            Self::Transit => &["shop", "shop", "default", "zero"],
            Self::AwsKms => &["default", "default", "soft", "zero"],
            Self::Kmip => &["default", "default", "zero"],
            Self::KeyProtect => &["soft", "soft", "zero", "default"],
        }
    }

    pub async fn credential(self, world: &World) -> Credential {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        match self {
            Self::AwsKms => {
                let request = json!({"principal": world.caller_name()});
                let made = world.prepare::<rpc::CreateAccessKey>(request).await;
                Credential { id: text(&made["accessKeyId"]), secret: text(&made["secret"]) }
            }
            Self::Console => {
                let made = world.call::<rpc::SignIn>(&world.token(), json!({})).await;
                Credential { id: text(&made["token"]["id"]), secret: text(&made["secret"]) }
            }
            _ => Credential { id: world.caller_name().to_owned(), secret: world.token() },
        }
    }

    pub async fn send(self, world: &World, credential: &Credential, request: &Request) -> Reply {
        let (node, body) = (&world.node, without_nulls(&request.body));
        let (method, path) = request.line.split_once(' ').unwrap_or(("POST", &request.line));
        let to =
            |prefix: &str| http::Request::builder().method(method).uri(format!("{prefix}{path}"));
        let (Credential { id, secret }, instance) = (credential, world.instance());
        let (head, text) = match self {
            Self::Native => return world.send_native(secret, path, &body).await,
            Self::AwsKms => {
                let who = v1::CreateAccessKeyAnswer {
                    access_key_id: id.clone(),
                    secret: secret.clone(),
                    ..Default::default()
                };
                return aws_client::send(node, &who, path, body).await;
            }
            Self::Kmip => return kmip_client::send(node, secret, path, body).await,
            Self::Transit => (to("/v1/").header("x-vault-token", secret), body.to_string()),
            Self::KeyProtect => {
                let head = to("").header("authorization", format!("Bearer {secret}"));
                let head = head.header("bluemix-instance", instance);
                (head.header("prefer", "return=representation"), body.to_string())
            }
            Self::Console => {
                let mut form = form_urlencoded::Serializer::new(String::new());
                form.append_pair("request_id", &request_id()).append_pair("session", id);
                for (name, value) in body.as_object().into_iter().flatten() {
                    form.append_pair(
                        name,
                        &value.as_str().map_or(value.to_string(), str::to_owned),
                    );
                }

                let browser = Browser { node, cookie: format!("__Host-conclave={secret}") };
                let page = browser.post(&format!("/{path}"), &form.finish()).await;
                return match confirmation(&page, &[("token", &world.token())]) {
                    Some((path, form)) => browser.post(&path, &form).await,
                    None => page,
                };
            }
        };
        node.send(&node.nobody, head, &text).await
    }

    pub fn outcome(self, request: &Request, reply: &Reply) -> Outcome {
        let (text, location) = (reply.text(), reply.header("location"));
        // A batch is refused if none of its items has succeeded.
        let is_refused = match self {
            Self::Native if text.contains("\"results\"") => {
                let results = reply.json()["results"].take();
                results.as_array().unwrap().iter().all(|item| item.get("refused").is_some())
            }
            Self::Transit if text.contains("batch_results") => {
                let results = reply.json()["data"]["batch_results"].take();
                results.as_array().unwrap().iter().all(|item| item.get("error").is_some())
            }
            // That is the result of a verification.
            Self::AwsKms if text.contains("KMSInvalidSig") || text.contains("KMSInvalidMac") => {
                false
            }
            Self::Console
                if location.contains("/approvals/") && !request.line.starts_with("approvals/") =>
            {
                return Outcome::Waits;
            }
            Self::Console if location.contains("sign-in?to=") => true,
            Self::Kmip if text.contains("conclave approval approve") => return Outcome::Waits,
            _ => reply.0.status().as_u16() >= 400,
        };
        let waiting = ["APPROVAL_REQUIRED", "AUTHORIZATIONS_NOT_MET", "has not been executed yet"];
        match waiting.iter().any(|it| text.contains(it)) {
            _ if !is_refused => Outcome::Done,
            true => Outcome::Waits,
            false => Outcome::Refused,
        }
    }

    /// Whether a refusal must be in the audit log. That excludes outages, and requests that could not be decoded. The
    /// service records a native call itself, and the tests of `conclave-api` cover that.
    pub fn is_audited(self, credential: &Credential, reply: &Reply) -> bool {
        self != Self::Native
            && !credential.id.is_empty()
            && reply.0.status() != 503
            && !reply.text().contains("batch_results")
            && !reply.text().contains("This page does not exist")
            && (self != Self::Kmip || reply.json()["Operation"].is_string())
    }
}

pub fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().filter(|it| !it.is_null()).map(without_nulls).collect(),
        Value::Object(fields) => {
            let given = fields.iter().filter(|it| !it.1.is_null());
            given.map(|(name, value)| (name.clone(), without_nulls(value))).collect()
        }
        other => other.clone(),
    }
}
