//! Parses single values into their canonical form, so that spelling affects neither comparisons nor the plan's hash.

use crate::access::signing_key_file;
use crate::pki;
use conclave_core::access::roles::Role;
use conclave_core::approvals::signing::SigningKey;
use conclave_crypto::seal::share_encryption::check_recipient;
use conclave_formats::names::is_hidden;
use conclave_formats::text::typed;
use conclave_formats::values::duration;
use conclave_formats::values::name::choose;
use std::fmt::Display;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use toml::Value;

/// How the example's placeholders for age keys begin, in lower case.
const PLACEHOLDER: &str = "age-public-key-";

/// A string exactly as it is written, such as a label.
pub(crate) fn text(value: &Value) -> Result<String, String> {
    value.as_str().map(str::to_owned).ok_or_else(|| "expected one string in quotes".to_owned())
}

/// An ASCII string, without the invisible and typographic characters that pasting adds.
pub(crate) fn word(value: &Value) -> Result<String, String> {
    text(value).map(|text| typed(&text))
}

pub(crate) fn flag(value: &Value) -> Result<bool, String> {
    match (value.as_bool(), word(value).unwrap_or_default().to_lowercase().as_str()) {
        (Some(flag), _) => Ok(flag),
        (_, "true" | "yes" | "on") => Ok(true),
        (_, "false" | "no" | "off") => Ok(false),
        _ => Err("expected true or false".to_owned()),
    }
}

pub(crate) fn number<T: TryFrom<i64> + PartialOrd + Display>(
    range: RangeInclusive<T>,
) -> impl Fn(&Value) -> Result<T, String> {
    move |value| {
        let number = value.as_integer().or_else(|| word(value).ok()?.parse().ok());
        number
            .and_then(|number| T::try_from(number).ok())
            .filter(|number| range.contains(number))
            .ok_or_else(|| format!("expected an integer from {} to {}", range.start(), range.end()))
    }
}

pub(crate) fn duration_ms(value: &Value) -> Result<u64, String> {
    let text =
        value.as_str().ok_or("expected a duration with a unit, such as \"6h\" or \"90d\"")?;
    let duration = duration::parse(text).map_err(|error| error.to_string())?;
    if duration.subsec_nanos() != 0 {
        return Err("expected a whole number of seconds".to_owned());
    }
    Ok(duration.as_millis().try_into().unwrap_or(u64::MAX))
}

pub(crate) fn role(value: &Value) -> Result<Role, String> {
    choose("role", &word(value)?, Role::ALL).map_err(|error| error.to_string())
}

pub(crate) fn site(value: &Value) -> Result<String, String> {
    pki::parse_site(&word(value)?)
}

pub(crate) fn ip_address(value: &Value) -> Result<IpAddr, String> {
    let parsed = word(value)?.trim_matches(['[', ']']).parse();
    parsed.map_err(|_| "expected an IP address without a port, such as \"0.0.0.0\"".to_owned())
}

/// A DNS name, which may have a wildcard, or an IP address.
pub(crate) fn certificate_name(value: &Value) -> Result<String, String> {
    if let Ok(address) = ip_address(value) {
        return Ok(address.to_string());
    }

    let name = word(value)?.trim_end_matches('.').to_ascii_lowercase();
    let is_mistyped_address = name.chars().all(|c| c.is_ascii_digit() || c == '.');
    if is_mistyped_address || pki::issue::host_san(&name).is_err() {
        return Err(format!(
            "{name:?} is neither a DNS name nor an IP address; write one, without a scheme or a port"
        ));
    }
    Ok(name)
}

/// The name or address at which other machines reach a host.
pub(crate) fn host_name(value: &Value) -> Result<String, String> {
    let name = certificate_name(value)?;
    if name.starts_with('*') || name.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
        return Err(format!(
            "{name} is a wildcard; write the name at which clients reach the host"
        ));
    }
    Ok(name)
}

/// An age public key. It may be wrapped, and may follow the words `Public key:`, as `age-keygen` prints it.
pub(crate) fn age_key(value: &Value) -> Result<String, String> {
    let joined: String = word(value)?.to_ascii_lowercase().split_whitespace().collect();
    let key = joined.trim_start_matches('#').trim_start_matches("publickey:");
    if key.starts_with(PLACEHOLDER) {
        return Err("replace the placeholder with the output of: age-keygen -y KEY".to_owned());
    }

    check_recipient(key).map_err(|error| error.to_string())?;
    Ok(key.to_owned())
}

pub(crate) fn signing_key(value: &Value) -> Result<SigningKey, String> {
    signing_key_file::public_key_in_text(&word(value)?)
}

/// A path on the hosts. The error does not quote the value, which may be a password in place of its file.
pub(crate) fn path(value: &Value) -> Result<String, String> {
    match text(value) {
        Ok(path) if path.contains(is_hidden) || path != path.trim() => {
            Err("the path has an invisible character; type it again".to_owned())
        }
        Ok(path) if path.starts_with('/') => Ok(path),
        _ => Err("expected an absolute path on the hosts, which begins with /".to_owned()),
    }
}
