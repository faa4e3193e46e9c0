//! The module's settings, from a file or from the variables of the command line.

use conclave_client::environment::{ADDR, CA_CERT, CLIENT_CERT, CLIENT_KEY, INSTANCE, TOKEN_FILE};
use conclave_client::{Client, ClientBuilder};
use conclave_formats::text::{InputError, InputText};
use conclave_formats::values::duration;
use rustix::process::{getegid, geteuid, getgid, getuid};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

const DEFAULT_FILE: &str = "/etc/conclave/pkcs11.conf";
const FILE_VARIABLE: &str = "CONCLAVE_PKCS11_CONFIG";
const TIMEOUT: &str = "CONCLAVE_TIMEOUT";
const KEYS: &str = "CONCLAVE_PKCS11_KEYS";
const LOG: &str = "CONCLAVE_PKCS11_LOG";
const NAMES: [&str; 9] =
    [ADDR, CA_CERT, TOKEN_FILE, CLIENT_CERT, CLIENT_KEY, INSTANCE, TIMEOUT, KEYS, LOG];
/// A busy node can need longer for an RSA key than the default timeout allows.
const GENERATION_TIMEOUT: Duration = Duration::from_secs(60);

type Values = BTreeMap<&'static str, String>;

/// What a process and its forked children share.
pub(crate) struct Settings {
    /// It never connects. Each process detaches a client of its own from it.
    pub(crate) client: Client,
    pub(crate) generation_timeout: Duration,
    /// The labels that a listing shows; empty for all keys.
    pub(crate) listed_keys: Vec<String>,
    pub(crate) log_file: Option<PathBuf>,
}

impl Settings {
    /// Reads the named file, or else the variables if they have an address, or else the default file. The sources are never
    /// mixed, so that one cluster's token cannot be sent to another.
    pub(crate) fn load() -> Result<Self, String> {
        // The variables of a setuid program belong to a less privileged user.
        let is_trusted = getuid() == geteuid() && getgid() == getegid();
        let variable = |name| std::env::var(name).ok().filter(|it| is_trusted && !it.is_empty());
        match variable(FILE_VARIABLE) {
            Some(file) => Self::from_file(Path::new(&file)),
            None if variable(ADDR).is_some() => {
                let values = NAMES.into_iter().filter_map(|name| Some((name, variable(name)?)));
                Self::from_values(&values.collect(), Path::new("."))
            }
            None => Self::from_file(Path::new(DEFAULT_FILE)).map_err(|problem| {
                format!("neither {ADDR} nor {FILE_VARIABLE} is set, and {problem}")
            }),
        }
    }

    fn from_file(file: &Path) -> Result<Self, String> {
        let name = file.display();
        let text =
            InputText::read(file).map_err(|error| format!("{name} cannot be read: {error}"))?;
        let values = text.parse_exact(parse).map_err(|error| format!("{name}: {error}"))?;
        Self::from_values(&values, file.parent().unwrap_or(file))
            .map_err(|problem| format!("{name}: {problem}"))
    }

    /// Relative paths start at `directory`. They are made absolute, because a daemon changes its directory.
    fn from_values(values: &Values, directory: &Path) -> Result<Self, String> {
        let path = |name: &str| std::path::absolute(directory.join(values.get(name)?)).ok();
        let list = |name| -> Vec<String> {
            let items = values.get(name).into_iter().flat_map(|text| text.split(','));
            items.map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect()
        };
        if let Some(name) = [ADDR, CA_CERT].into_iter().find(|name| !values.contains_key(name)) {
            return Err(format!("{name} is not set"));
        }

        let variable = |name: &str| match name {
            ADDR => Some(list(ADDR).join(",").into()),
            INSTANCE => values.get(name).map(Into::into),
            _ => path(name).map(Into::into),
        };
        let builder = ClientBuilder::from_variables(variable).map_err(|error| error.message)?;
        let mut builder = builder.resolve_on_calling_thread();

        let mut generation_timeout = GENERATION_TIMEOUT;
        if let Some(text) = values.get(TIMEOUT) {
            let timeout = duration::parse(text)
                .ok()
                .filter(|timeout| !timeout.is_zero() && timeout.as_secs() <= 86_400)
                .ok_or(format!("{TIMEOUT} must be a duration of at most a day, such as 10s"))?;
            builder = builder.timeout(timeout);
            generation_timeout = timeout;
        }

        let client = builder.build().map_err(|error| error.message)?;
        Ok(Self { client, generation_timeout, listed_keys: list(KEYS), log_file: path(LOG) })
    }
}

/// Parses lines of `NAME=VALUE`. A line with `export` is from a shell script, which may also set other variables.
fn parse(text: &str) -> Result<Values, InputError> {
    let mut values = Values::new();
    for (line, text) in (1..).zip(text.lines().map(str::trim)) {
        if text.is_empty() || text.starts_with('#') || text.starts_with("unset ") {
            continue;
        }
        let (exported, invalid) =
            (text.strip_prefix("export "), |problem| InputError::Line { line, problem });
        let (name, value) =
            exported.unwrap_or(text).split_once('=').ok_or(invalid("expected NAME=VALUE"))?;
        match NAMES.into_iter().find(|known| *known == name.trim()) {
            Some(name) => values
                .insert(name, unquoted(value).ok_or(invalid("a quote is not closed"))?.to_owned()),
            None if exported.is_some() => None,
            None => return Err(invalid("the module has no setting of this name")),
        };
    }
    values.retain(|_, value| !value.is_empty());
    Ok(values)
}

/// Returns a value without its quotes, and without the comment after it.
fn unquoted(value: &str) -> Option<&str> {
    let quotes = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];
    match quotes
        .into_iter()
        .find_map(|(open, close)| Some((value.trim().strip_prefix(open)?, close)))
    {
        Some((rest, close)) => Some(rest.split_once(close)?.0),
        None => value.split(" #").next().map(str::trim),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_may_have_comments_quotes_and_exports() {
        let text = "\u{feff}# Shop\r\nexport CONCLAVE_ADDR='a:1,b:2'\r\nexport PATH=/bin\r\n\r\n\
            CONCLAVE_CA_CERT = “my #1.pem”\r\nCONCLAVE_INSTANCE=shop # Ours\r\nCONCLAVE_TIMEOUT=";
        let expected = [(ADDR, "a:1,b:2"), (CA_CERT, "my #1.pem"), (INSTANCE, "shop")];
        assert_eq!(
            InputText::from(text).parse_exact(parse),
            Ok(expected.map(|(name, it)| (name, it.to_owned())).into())
        );
    }

    #[test]
    fn a_mistake_is_reported_with_its_line() {
        for mistake in ["CONCLAVE_ADRR=a:1", "a:1", "CONCLAVE_ADDR='a:1"] {
            assert!(
                matches!(parse(&format!("\n{mistake}")), Err(InputError::Line { line: 2, .. })),
                "{mistake}"
            );
        }
    }
}
