//! Checks that the rewrap knows every wrapped secret. Any other would be silently lost with the old wrapping key.

use crate::tidy::TidyRule;

const CORE: &str = "crates/core/src/";
/// The files with fields that hold a wrapped secret, once for each field that a wrapping-key rotation handles.
const KNOWN: [&str; 12] = [
    "access/model.rs",
    "approvals/request_record.rs",
    "events/model.rs",
    "instances/model.rs",
    "keys/commands/mod.rs",
    "keys/commands/mod.rs",
    "keys/commands/mod.rs",
    "keys/model.rs",
    "seal/command_signing_key.rs",
    "seal/commands/mod.rs",
    // The retired login keys, which the last step of a rotation encrypts again.
    "seal/commands/mod.rs",
    "seal/model.rs",
];

pub const SECRETS: TidyRule = TidyRule {
    name: "wrapped secrets",
    why: "add it to core's seal/rewrap.rs as docs/development/extending.md says, then to the list of this rule",
    applies: |path| path.starts_with(CORE),
    broken_lines: |path, text| {
        let is_encoded = |line: &str| line.contains("#[n(") || line.contains("#[cbor(n(");
        (2..)
            .zip(text.lines().zip(text.lines().skip(1)))
            .filter(|(_, (above, line))| {
                line.contains("WrappedMaterial") && (is_encoded(above) || is_encoded(line))
            })
            .map(|(number, _)| number)
            .skip(KNOWN.iter().filter(|known| **known == &path[CORE.len()..]).count())
            .collect()
    },
    planted: (
        "crates/core/src/keys/model.rs",
        "#[n(0)]\na: WrappedMaterial,\n#[n(1)]\nb: WrappedMaterial,",
    ),
    clean: (
        "crates/core/src/keys/model.rs",
        "#[n(0)]\na: WrappedMaterial,\n}\nfn f(b: WrappedMaterial) {}",
    ),
};
