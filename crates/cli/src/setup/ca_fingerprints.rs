//! The fingerprints by which people compare a cluster's CA, which the plan's hash does not cover.

use crate::error::CliError;
use crate::io::text_file;
use aws_lc_rs::digest::{SHA256, digest};
use conclave_formats::text::InputText;
use data_encoding::HEXLOWER;
use std::path::Path;

/// Returns the SHA-256 of every certificate in `text`, because each of them is trusted. Errors name it by `path`.
pub(crate) fn of(path: &Path, text: &InputText) -> Result<Vec<String>, CliError> {
    let certificates = text
        .certificates()
        .map_err(|error| text_file::invalid(path, error, "get an unchanged copy of the file"))?;
    Ok(certificates.iter().map(|der| HEXLOWER.encode(digest(&SHA256, der).as_ref())).collect())
}

/// Returns one line for each fingerprint.
pub(crate) fn text(fingerprints: &[String]) -> String {
    fingerprints.iter().map(|fingerprint| format!("CA SHA-256   {fingerprint}\n")).collect()
}
