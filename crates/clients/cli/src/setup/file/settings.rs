//! Reads `[settings]`, whose fields go into the nodes' configuration as they are.

use super::values;
use crate::toml_file::findings::Findings;
use crate::toml_file::lines::{ancestors, child};
use crate::toml_file::section::Section;
use toml::{Table, Value};

/// The settings that follow from other fields, each with the field to use instead.
const DERIVED: [(&str, &str); 11] = [
    ("cluster", "[cluster] and [[host]]"),
    ("node.id", "id in [[host]]"),
    ("api.listen", "listen and api_port in [[host]]"),
    ("api.advertise", "name and api_port in [[host]]"),
    ("peer.listen", "listen and peer_port in [[host]]"),
    ("peer.advertise", "name and peer_port in [[host]]"),
    ("local.listen", "local_port in [[host]]"),
    ("metrics.listen", "metrics in [cluster] and metrics_port in [[host]]"),
    ("tls.cert", "the bundle"),
    ("tls.key", "the bundle"),
    ("tls.ca", "the bundle"),
];

/// Takes the settings out of the file's top level or out of a `[[host]]`.
pub(super) fn read(section: &mut Section<'_>, findings: &Findings) -> Table {
    let settings = section.table("settings");
    check_table(&settings, "", &child(&section.place, "settings"), findings);
    settings
}

/// Whether the setting follows from other fields of the file.
pub(super) fn is_derived(name: &str) -> bool {
    ancestors(name).any(|outer| DERIVED.iter().any(|(derived, _)| *derived == outer))
}

fn check_table(table: &Table, prefix: &str, base: &str, findings: &Findings) {
    for (key, value) in table {
        let name = child(prefix, key);
        let place = child(base, &name);

        if let Some((_, source)) = DERIVED.iter().find(|(derived, _)| *derived == name) {
            findings.mistake(&place, &format!("{name} comes from {source}; remove it here"));
        } else if let Value::Table(inner) = value {
            check_table(inner, &name, base, findings);
        } else if key.ends_with("_file")
            && let Err(problem) = values::path(value)
        {
            findings.mistake(&place, &format!("{name}: {problem}"));
        }
    }
}
