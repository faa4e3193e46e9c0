//! Resends an HTTPS request recorded with an earlier release, and compares the responses.

use std::net::Ipv4Addr;

use conclave_bench::sigv4;
use conclave_harness::cluster::network::API_PORT;
use conclave_harness::{Result, ensure};
use conclave_proto::v1::CreateAccessKeyAnswer;
use serde::Deserialize;
use serde_json::Value;

use super::fixture::UnpackedFixture;
use super::probe::compare;
use crate::https;

/// A request to a front end of node 1, with the response that an earlier release gave.
#[derive(Deserialize)]
pub struct RecordedRequest {
    /// The method and the path, or the name of an AWS KMS operation.
    route: String,
    body: Option<Value>,
    headers: Vec<(String, String)>,
    /// The ID and the secret that sign an AWS KMS operation.
    access_key: Option<(String, String)>,
    status: u16,
    /// The expected body, or null for an error.
    json: Value,
}

/// Sends all requests in order. Reports every difference.
pub fn check_all(requests: &[RecordedRequest], fixture: &UnpackedFixture) -> Result<()> {
    let mut failures = Vec::new();
    for request in requests {
        let (status, body) = request.send(fixture)?;
        let mut found = Vec::new();
        if status != request.status {
            found.push(format!("the status was {} and is {status}: {body}", request.status));
        } else if !request.json.is_null() {
            let json = serde_json::from_str(&body).unwrap_or(Value::String(body));
            compare("", &request.corrected(), &json, &mut found);
        }
        failures.extend(found.iter().map(|it| format!("{}: {it}", request.route)));
    }
    ensure(failures.is_empty(), || failures.join("\n"))
}

/// Empties the description of each mount in a list, which is repeated under `data`.
fn clear_descriptions(mounts: &mut Value) {
    for (path, mount) in mounts.as_object_mut().into_iter().flatten() {
        match path.as_str() {
            "data" => clear_descriptions(mount),
            _ => mount["description"] = "".into(),
        }
    }
}

impl RecordedRequest {
    /// Returns the expected body. Release d65ea7e5 wrongly reported a description for mounts that were given none.
    fn corrected(&self) -> Value {
        let mut json = self.json.clone();
        if self.route == "GET /v1/sys/mounts" {
            clear_descriptions(&mut json);
        }
        json
    }

    fn send(&self, fixture: &UnpackedFixture) -> Result<(u16, String)> {
        let body = self.body.as_ref().map(Value::to_string).unwrap_or_default().into_bytes();
        let signature = self.access_key.clone().map(|(access_key_id, secret)| {
            let key = CreateAccessKeyAnswer { access_key_id, secret, ..Default::default() };
            let host = format!("{}:{API_PORT}", fixture.cluster.network().ip(1));
            sigv4::sign(&key, &host, &self.route, &body, fixture.now_s())
        });
        let recorded = self.headers.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let signed =
            signature.iter().flatten().map(|(name, value)| (*name, value.to_str().unwrap()));
        let headers: Vec<_> = recorded.chain(signed).collect();
        let route = if signature.is_some() { "POST /" } else { &self.route };
        https::post_with_status(&fixture.cluster, Ipv4Addr::LOCALHOST, route, &headers, body)
    }
}
