//! Checks that the rewrap knows every wrapped secret. Any other would be silently lost with the old wrapping key.

use crate::TidyRule;

const CORE: &str = "crates/core/src/";
/// The files that each have one field with a wrapped secret that a wrapping-key rotation handles.
const KNOWN: [&str; 9] = [
    "approvals/record.rs",
    "command/advance_renewal.rs",
    "command/create_import_params.rs",
    "command/create_key.rs",
    "command/rotate_key.rs",
    "model/instances.rs",
    "model/keys.rs",
    "model/notices.rs",
    "proof.rs",
];

pub const SECRETS: TidyRule = TidyRule {
    name: "wrapped secrets",
    why: "add it to core's rewrap.rs as docs/adding-a-command.md says, then to the list of this rule",
    applies: |path| path.starts_with(CORE),
    broken_lines: |path, text| {
        let is_encoded = |line: &str| line.contains("#[n(") || line.contains("#[cbor(n(");
        (2..)
            .zip(text.lines().zip(text.lines().skip(1)))
            .filter(|(_, (above, line))| {
                line.contains("WrappedMaterial") && (is_encoded(above) || is_encoded(line))
            })
            .map(|(number, _)| number)
            .skip(usize::from(KNOWN.contains(&&path[CORE.len()..])))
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
