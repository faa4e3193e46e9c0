//! Reads TOML files that people write. Reading continues after a mistake, so that one run reports them all, each with its line.

pub(crate) mod findings;
pub(crate) mod lines;
pub(crate) mod secrets;
pub(crate) mod section;

use crate::error::CliError;
use crate::io::text_file;
use conclave_formats::text::InputText;
use findings::Findings;
use std::path::Path;
use toml::Table;

/// Parses a file that must not hold a secret. `next` is the advice after a syntax error.
pub(crate) fn parse(
    path: &Path,
    text: &InputText,
    next: &str,
) -> Result<(Table, Findings), CliError> {
    secrets::refuse(path, text)?;
    let (table, lines) =
        lines::parse(text).map_err(|error| text_file::invalid(path, error, next))?;
    Ok((table, Findings::new(lines)))
}
