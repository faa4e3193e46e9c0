//! Runs the Rust SDK for the conformance suite. `tests/conformance/README.md` describes the protocol.

#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout)]

mod calls;
mod operations;
mod protocol;
mod session;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use protocol::{Fields, response};
use session::Session;

/// The open clients, by the number that the suite has given them.
static SESSIONS: Mutex<BTreeMap<u64, Arc<Session>>> = Mutex::new(BTreeMap::new());

fn main() {
    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line.unwrap()).unwrap();
        std::thread::spawn(move || {
            let mut response = catch_unwind(AssertUnwindSafe(|| serve(Fields(&request))))
                .unwrap_or_else(|_| json!({"crash": "a panic; see the standard error"}));
            response["id"] = request["id"].clone();
            println!("{response}");
        });
    }
}

fn serve(request: Fields<'_>) -> Value {
    let number = request.number("client").unwrap();
    match request.text("op") {
        "connect" => response(Session::connect(request).map(|session| {
            SESSIONS.lock().unwrap().insert(number, Arc::new(session));
            Value::Null
        })),
        "close" => {
            let session = SESSIONS.lock().unwrap().remove(&number);
            drop(session);
            response(Ok(Value::Null))
        }
        _ => {
            let session = SESSIONS.lock().unwrap().get(&number).cloned();
            session.expect("the client is open").run(request)
        }
    }
}
