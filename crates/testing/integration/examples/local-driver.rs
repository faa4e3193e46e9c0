//! Runs the Rust SDK's local encryption for `tests/programs/test_local_encryption.py`, which describes the protocol.

#![allow(clippy::unwrap_used, clippy::print_stdout)]

use conclave_client::{Client, Error};
use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use tokio::runtime::{Builder, Runtime};

fn main() {
    let variable = |name| std::env::var(name).unwrap();
    let builder = Client::builder()
        .addrs(variable("CONCLAVE_ADDR").split(','))
        .ca_cert(variable("CONCLAVE_CA_CERT"));
    let (client, runtime) =
        (builder.token_file(variable("CONCLAVE_TOKEN_FILE")).build().unwrap(), runtime());
    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line.unwrap()).unwrap();
        match request["op"] == "fork" {
            true => encrypt_in_child(&client, &request),
            false => respond(runtime.block_on(run(&client, &request))),
        }
    }
}

/// The runtime runs only during a request, so a withdrawal must arrive without it.
fn runtime() -> Runtime {
    Builder::new_current_thread().enable_all().build().unwrap()
}

fn respond(outcome: Result<Vec<u8>, Error>) {
    let failed = |error: Error| json!({"error": error.reason.to_string()});
    println!("{}", outcome.map_or_else(failed, |data| json!({"data": HEXLOWER.encode(&data)})));
}

async fn run(client: &Client, request: &Value) -> Result<Vec<u8>, Error> {
    let text = |name: &str| request[name].as_str().unwrap();
    let (key, data, record) =
        (text("key"), HEXLOWER.decode(text("data").as_bytes()).unwrap(), text("record").as_bytes());
    let local = client
        .with_context(text("context").into())
        .local(key)
        .with_associated_data(text("aad").into());
    let caller = async |_| {
        let mut last = Vec::new();
        for _ in 0..request["times"].as_u64().unwrap() {
            last = match text("op") {
                "decrypt" => local.decrypt_record(&data, record).await?,
                "remote" => client.encrypt(key, data.clone(), Vec::new()).await?.ciphertext,
                _ => local.encrypt_record(&data, record).await?,
            };
        }
        Ok::<_, Error>(last)
    };
    Ok(futures::future::try_join_all((0..request["callers"].as_u64().unwrap()).map(caller))
        .await?
        .remove(0))
}

#[allow(unsafe_code)]
fn encrypt_in_child(client: &Client, request: &Value) {
    // SAFETY: the only other thread is the SDK's watcher, and glibc's allocator stays usable in the child.
    if unsafe { libc::fork() } == 0 {
        let runtime = runtime();
        match runtime.block_on(run(client, request)) {
            Err(error) if error.message.contains("forked") => {
                respond(runtime.block_on(run(&client.detached(), request)))
            }
            inherited => respond(inherited),
        }
        std::process::exit(0);
    }
}
