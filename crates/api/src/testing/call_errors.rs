//! The errors that the API reference lists for each call. Every error that a [`super::TestCaller`] receives is compared with
//! them, so a test that provokes an unlisted one fails.

use conclave_formats::Reason;
use http::Response;
use parking_lot::Mutex;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::sync::LazyLock;
use tonic::Status;
use tonic::codegen::Bytes;
use tonic_types::StatusExt;

/// Read when a test runs, so that a new line does not rebuild every crate above this one.
const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/testing/call_errors.txt");

macro_rules! paths {
    (; $($method:ident($request:ident) -> $answer:ident: $rpc:ident;)*) => {
        const PATHS: &[&str] = &[$(<conclave_proto::rpc::$rpc as conclave_proto::rpc::Rpc>::PATH),*];
    };
}
conclave_proto::public_calls! { paths }

static LISTED: LazyLock<Mutex<CallErrors>> = LazyLock::new(|| Mutex::new(CallErrors::read()));

/// The reason codes on each line of `call_errors.txt`, by the name of the call.
pub struct CallErrors(pub BTreeMap<String, BTreeSet<String>>);

impl CallErrors {
    /// The name of the line with the errors that the reference explains once for all calls.
    pub const COMMON: &str = "*";

    pub fn read() -> CallErrors {
        let text = fs::read_to_string(FILE).unwrap();
        let line = |line: &str| {
            let mut words = line.split_whitespace().map(str::to_owned);
            Some((words.next()?, words.collect()))
        };
        CallErrors(text.lines().filter_map(line).collect())
    }

    pub(super) fn check_status(call: &str, status: &Status) {
        if let Some(info) = status.get_details_error_info() {
            Self::check(call, &info.reason);
        }
    }

    /// Checks the response to an HTTP request for `path`, if that is a call of the native API in gRPC or JSON.
    pub(super) fn check_response(path: &str, response: &Response<Bytes>) {
        let call = path.strip_prefix("/conclave.v1.").and_then(|it| it.split_once('/'));
        let Some((_, call)) = call.filter(|_| PATHS.contains(&path)) else { return };
        if let Some(status) = Status::from_header_map(response.headers()) {
            Self::check_status(call, &status);
        } else if !response.status().is_success()
            && let Ok(body) = serde_json::from_slice::<Value>(response.body())
            && let Some(reason) = body["details"][0]["debug"]["reason"].as_str()
        {
            Self::check(call, reason);
        }
    }

    fn check(call: &str, reason: &str) {
        // `INTERNAL` is no stable reason, and a fuzzer looks for other faults than an incomplete page.
        if cfg!(fuzzing) || Reason::ALL.iter().all(|it| it.as_str() != reason) {
            return;
        }
        let mut listed = LISTED.lock();
        let has = |line: &str| listed.0.get(line).is_some_and(|it| it.contains(reason));
        if has(Self::COMMON) || has(call) {
            return;
        }
        assert!(
            std::env::var_os("UPDATE_REFERENCE").is_some(),
            "the API reference does not list {reason} for {call}. If that error is right, run this test with \
             UPDATE_REFERENCE=1, which adds it to {FILE}"
        );
        // Another test process may have added to the file.
        *listed = CallErrors::read();
        listed.0.entry(call.to_owned()).or_default().insert(reason.to_owned());
        let line = |(call, reasons): (&String, &BTreeSet<String>)| {
            reasons.iter().fold(call.clone(), |line, reason| line + " " + reason) + "\n"
        };
        fs::write(FILE, listed.0.iter().map(line).collect::<String>()).unwrap();
    }
}
