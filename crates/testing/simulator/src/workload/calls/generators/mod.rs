//! The generators of the table of calls, and the steps that several of them share.
//!
//! A generator creates the objects that it changes, and reads its changes back. It may generate only keys that come from
//! the node's seeded entropy: symmetric, Ed25519 and X25519 keys. It must import any other key.

pub(super) mod access;
pub(super) mod approvals;
pub(super) mod ceremonies;
pub(super) mod crypto;
mod fixtures;
pub(super) mod instances;
pub(super) mod keys;
pub(super) mod operator;
pub(super) mod sites;
pub(super) mod teams;

use data_encoding::BASE64;
use serde_json::{Value, json};

use super::call::Call;
use super::client::Actor::{Admin, Manager};
use super::client::{CallClient, Interruption, PENDING_APPROVAL, Step};

const DAY_S: u64 = 86_400;
/// A time that no simulated clock reaches.
const FAR_FUTURE: &str = "2030-01-01T00:00:00Z";

/// Creates a key and returns its ID.
async fn create_key(client: &mut CallClient, request: Value) -> Step<String> {
    let created = client.send(Manager, Call::CreateKey, request).await?;
    Ok(string(&created["keyId"]).to_owned())
}

/// Creates a principal and returns its name.
async fn create_principal(client: &mut CallClient) -> Step<String> {
    let name = client.new_name();
    client.send(Admin, Call::CreatePrincipal, json!({"name": name})).await?;
    Ok(name)
}

/// Creates an instance and returns its name.
async fn create_instance(client: &mut CallClient) -> Step<String> {
    let name = client.new_name();
    client.send(Admin, Call::CreateInstance, json!({"name": name})).await?;
    Ok(name)
}

/// Requests a change as the Administrator, and approves it as a Manager.
async fn send_with_approval(client: &mut CallClient, call: Call, request: Value) -> Step {
    let pending = client.send(Admin, call, request).await?;
    let decision = json!({"id": pending[PENDING_APPROVAL]});
    let approved = client.send(Manager, Call::Approve, decision).await?;

    let approval = &approved["approval"];
    if approval["state"] != "executed" {
        return Err(Interruption::Refused(call, string(&approval["failure"]).to_owned()));
    }
    Ok(())
}

/// Returns a request for the start of a list. Whole lists would only cost time.
fn first_page() -> Value {
    json!({"limit": 3})
}

fn string(field: &Value) -> &str {
    field.as_str().expect("the response has this string field")
}

fn bytes(field: &Value) -> Vec<u8> {
    BASE64.decode(string(field).as_bytes()).expect("bytes are in base64")
}
