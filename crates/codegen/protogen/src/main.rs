//! `cargo protogen` generates `crates/shared/proto/generated` and most of the Python and Go SDKs from `proto/`;
//! `cargo protogen --check` fails if they are out of date.
//!
//! The output is committed, so that users of the SDK build no generator and the crate can be packaged. The protos are
//! compiled by protox, so no `protoc` is needed.

#![allow(clippy::print_stderr)]
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod call_lists;
mod comments;
mod feature_levels;
mod go;
mod openapi;
mod python;
mod redacted_debug;
mod rpc_types;
mod secrets;

use prost::Message;
use prost_types::{FileDescriptorProto, FileDescriptorSet};
use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

const PROTOS: [&str; 12] = [
    "conclave/v1/keys.proto",
    "conclave/v1/instances.proto",
    "conclave/v1/crypto.proto",
    "conclave/v1/operator.proto",
    "conclave/v1/access.proto",
    "conclave/v1/approvals.proto",
    "conclave/v1/audit.proto",
    "conclave/v1/events.proto",
    "conclave/v1/manifests.proto",
    "conclave/v1/watch.proto",
    "conclave/v1/bench.proto",
    "peer/v1/peer.proto",
];
/// The API guard's list of what the previous release's protos declare.
const RELEASED: &str = "tests/api/protos.txt";
const PYTHON: &str = "sdk/python/conclave";
const GO: &str = "sdk/go";
const GENERATED: &str = "crates/shared/proto/generated";
/// Messages that must keep the `Eq` and `Hash` of earlier releases. prost omits these once a message contains a map
/// or a list of messages.
const HASHABLE: [&str; 15] = [
    "InitRequest",
    "SetupPlan",
    "ListKeysRequest",
    "CreateInstanceRequest",
    "SetInstancePolicyRequest",
    "SetKeyPolicyRequest",
    "PolicyExtras",
    "Binding",
    "BindingAnswer",
    "CheckRoleRequest",
    "Restriction",
    "NodeStatus",
    "Appointment",
    "Recovery",
    "SubmitProofRequest",
];

/// A generated file: its path from the repository root, and its contents.
type GeneratedFile = (String, Vec<u8>);

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("protogen: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let check = match arguments.as_slice() {
        [] => false,
        [flag] if flag == "--check" => true,
        _ => return Err("usage: cargo protogen [--check]".into()),
    };
    // Read at run time, because two clones may share a target folder.
    let root = Path::new(&std::env::var("CARGO_MANIFEST_DIR")?).join("../../..");
    for (name, contents) in generate(&root)? {
        let path = root.join(&name);
        if fs::read(&path).is_ok_and(|committed| committed == contents) {
            continue;
        }
        if check {
            return Err(format!("{name} does not match proto/; run `cargo protogen`").into());
        }
        fs::write(path, contents)?;
        eprintln!("wrote {name}");
    }
    Ok(())
}

fn generate(root: &Path) -> Result<Vec<GeneratedFile>, Box<dyn Error>> {
    let descriptors = compile(&root.join("proto"))?;
    let public: Vec<_> = descriptors.file.iter().filter(|file| is_public(file)).cloned().collect();
    let unary = without_streaming_services(&public);
    let openapi = openapi::describe(&unary, env!("CARGO_PKG_VERSION"));
    let openapi = (serde_json::to_string_pretty(&openapi)? + "\n").into_bytes();
    let levels = feature_levels::read(&unary, &fs::read_to_string(root.join(RELEASED))?)?;
    let all_unary = without_streaming_services(&descriptors.file);
    let lists = call_lists::read(&unary);
    let calls = rpc_types::generate(&all_unary, &unary, &levels)? + &rpc_types::call_lists(&lists);
    let redacted = redacted_debug::messages(&descriptors.file);
    let mut outputs = vec![
        (format!("{GENERATED}/debug.rs"), redacted_debug::generate(&redacted).into_bytes()),
        (format!("{GENERATED}/openapi.json"), openapi),
        (format!("{GENERATED}/calls.rs"), calls.into_bytes()),
        (format!("{PYTHON}/v1.py"), python::messages(&public).into_bytes()),
        (format!("{PYTHON}/services.py"), python::services(&unary).into_bytes()),
        (format!("{PYTHON}/async_services.py"), python::async_services(&unary).into_bytes()),
        (format!("{PYTHON}/errors.py"), python::errors().into_bytes()),
        (format!("{PYTHON}/_required_levels.py"), python::levels(&levels).into_bytes()),
        (format!("{PYTHON}/_call_lists.py"), python::call_lists(&lists).into_bytes()),
        (format!("{GO}/internal/transport/call_lists.go"), go::call_lists(&lists).into_bytes()),
        (format!("{GO}/internal/transport/required_levels.go"), go::levels(&levels).into_bytes()),
        (format!("{GO}/conclavev1/messages.go"), go::messages(&public).into_bytes()),
        (format!("{GO}/conclave/services.go"), go::services(&unary).into_bytes()),
        (format!("{GO}/conclaveerr/reasons.go"), go::reasons().into_bytes()),
        (format!("{GENERATED}/public.fds"), FileDescriptorSet { file: public }.encode_to_vec()),
    ];

    let out = tempfile::tempdir()?;
    let derive = |builder: tonic_prost_build::Builder, name: &str| {
        builder.type_attribute(format!(".conclave.v1.{name}"), "#[derive(Eq, Hash)]")
    };
    HASHABLE
        .into_iter()
        .fold(tonic_prost_build::configure(), derive)
        .out_dir(out.path())
        // Use ordered maps, so that equal messages encode to equal bytes.
        .btree_map(".")
        .codec_path("crate::codec::SmallBuffers")
        .skip_debug(redacted.iter().map(|message| format!(".conclave.v1.{}", message.name())))
        .compile_fds(descriptors)?;
    for name in ["conclave.v1.rs", "peer.v1.rs"] {
        outputs.push((format!("{GENERATED}/{name}"), fs::read(out.path().join(name))?));
    }
    Ok(outputs)
}

/// Compiles those of [`PROTOS`] that are in `folder`. The previous release may lack some.
fn compile(folder: &Path) -> Result<FileDescriptorSet, String> {
    // The Debug form of this error has the file and the line.
    protox::compile(PROTOS, [folder]).map_err(|error| format!("{error:?}"))
}

/// Whether reflection and the OpenAPI description include the file. Only development nodes serve `bench.proto`.
fn is_public(file: &FileDescriptorProto) -> bool {
    file.package() != "peer.v1" && file.name() != "conclave/v1/bench.proto"
}

/// Leaves out the services with streaming calls. OpenAPI cannot describe those, and the SDKs send them with code of their own.
fn without_streaming_services(files: &[FileDescriptorProto]) -> Vec<FileDescriptorProto> {
    let mut files = files.to_vec();
    for file in &mut files {
        file.service.retain(|service| !service.method.iter().any(|call| call.server_streaming()));
    }
    files
}
