//! Checks a configuration for another host, whose files and environment are not available.

use crate::offsite::settings::OffsiteSettings;
use conclave_config::Config;
use conclave_formats::text::redact;

/// Describes each problem in a sentence that names its setting or section first.
pub fn problems(text: &str) -> Vec<String> {
    match Config::of_text(text) {
        Ok(config) => OffsiteSettings::problem(&config.offsite).into_iter().collect(),
        Err(errors) => errors.messages().iter().map(|text| redact(text).into_owned()).collect(),
    }
}
