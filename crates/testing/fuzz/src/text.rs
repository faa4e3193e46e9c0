//! Targets for the text reader, and for the text files that people give to commands.

use crate::input::{Files, parts};
use conclave_core::approvals::description::{NameResolver, describe};
use conclave_core::codec;
use conclave_core::machine::command::Command;
use conclave_core::seal::plan::PlanHash;
use conclave_formats::names::{self, CertName, escaped};
use conclave_formats::text::{self, InputError, InputText};
use conclave_formats::values::address::Address;
use conclave_formats::values::duration;
use conclave_formats::values::time::UtcTime;
use conclave_formats::{approval_reason, nearest};

/// The reader for files and prompts, and the parsers of typed values.
pub fn text(input: &[u8]) -> bool {
    let decoded = InputText::decode(input);
    let never = |_: &str| Err::<(), _>(InputError::Empty);
    let _ = (decoded.parse(never), decoded.parse_structured(never), decoded.password());
    let _ = (decoded.missing("value").to_string(), approval_reason::decode(input));

    let value = String::from_utf8_lossy(input);
    let _ = (text::redact(&value), text::typed(&value), nearest(&value, &["enabled", "disabled"]));
    let _ = (
        names::alias(&value),
        names::mail(&value),
        names::label(&value, &value),
        names::instance_of_mount(&value),
    );
    let _ = escaped::unescape(&value, names::is_plain_alias);
    if let Ok(header) = approval_reason::encode(&value) {
        approval_reason::decode(header.as_bytes()).unwrap();
    }
    [
        decoded.certificates().is_ok(),
        decoded.private_key().is_ok(),
        duration::parse(&value).is_ok(),
        UtcTime::parse(&value, UtcTime::from_unix(1_800_000_000, 0).unwrap()).is_ok(),
        Address::parse(&value).is_ok(),
        CertName::parse(&value).is_ok(),
        value.parse::<PlanHash>().is_ok(),
    ]
    .contains(&true)
}

/// A node's configuration file, and its proxy variables.
pub fn configuration(input: &[u8]) -> bool {
    let [proxy, exceptions] = parts(input).map(String::from_utf8_lossy);
    conclave_node::fuzzing::proxy_variables(&proxy, &exceptions);
    let config = conclave_config::Config::load(&Files::new().write("conclave.toml", input));
    config.map_err(|errors| errors.to_string()).is_ok()
}

/// A manifest.
pub fn manifests(input: &[u8]) -> bool {
    conclave_cli::fuzzing::manifest(&Files::new().write("manifest.toml", input))
}

/// The file of `conclave setup`.
pub fn cluster_files(input: &[u8]) -> bool {
    conclave_cli::fuzzing::cluster_file(&Files::new().write("cluster.toml", input))
}

/// The input of `conclave setup install`.
pub fn host_bundles(input: &[u8]) -> bool {
    conclave_cli::fuzzing::host_bundle(input)
}

/// The inputs of `conclave login`.
pub fn login(input: &[u8]) -> bool {
    conclave_cli::fuzzing::login_input(input)
}

/// An approval bundle and its trust file, or the command inside a bundle.
pub fn bundles(input: &[u8]) -> bool {
    struct NoNames;
    impl NameResolver for NoNames {
        fn time(&self, at_ms: u64) -> String {
            at_ms.to_string()
        }
    }
    let (files, [bundle, trust]) = (Files::new(), parts(input));
    codec::decode::<Command>(input).is_ok_and(|command| !describe(&command, &NoNames).is_empty())
        || conclave_cli::fuzzing::approval_bundle(
            &files.write("bundle", bundle),
            &files.write("trust", trust),
        )
}

/// A bundle of erasure receipts and its trust file.
pub fn receipts(input: &[u8]) -> bool {
    let (files, [bundle, trust]) = (Files::new(), parts(input));
    conclave_cli::fuzzing::erasure_bundle(
        &files.write("bundle", bundle),
        &files.write("trust", trust),
    )
}
