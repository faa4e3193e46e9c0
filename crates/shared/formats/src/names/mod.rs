//! Validation of names for keys, principals, clusters and labels, and parsing of the names in certificates.

use crate::limits::MAX_RING_NAME;
use std::fmt;

use uuid::Uuid;

pub mod escaped;
pub mod pkcs11;
pub mod qualified;

use crate::limits::{
    MAX_ALIAS, MAX_CLUSTER_NAME, MAX_CUSTODIAN_NAME, MAX_DESCRIPTION, MAX_ESCAPED_ALIAS,
    MAX_ESCAPED_LABEL_KEY, MAX_KEY_DESCRIPTION, MAX_LABEL_KEY, MAX_LABEL_VALUE, MAX_LABELS,
    MAX_MAIL, MAX_PRINCIPAL_NAME, MAX_RESOURCE, MIN_ALIAS,
};

/// The annotation of an instance in which a transit encryption creates no key. A restore keeps it if it is `true`.
pub const DISABLE_UPSERT: &str = "transit.disable-upsert";

/// An error from validating a name. Each message states what is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The alias has an invalid character or length.
    #[error("an alias must have {MIN_ALIAS} to {MAX_ALIAS} characters from A-Z a-z 0-9 _ -")]
    Alias,
    /// An alias that is a UUID.
    #[error("an alias must not look like a UUID, which would be mistaken for a key ID")]
    AliasIsUuid,
    /// The principal name has an invalid character or length.
    #[error(
        "a principal name must have 1 to {MAX_PRINCIPAL_NAME} characters from a-z 0-9 . _ @ - (lower case only)"
    )]
    PrincipalName,
    /// The cluster name has an invalid character or length.
    #[error(
        "a cluster name must have 1 to {MAX_CLUSTER_NAME} characters from a-z 0-9 - and begin with a letter or digit"
    )]
    ClusterName,
    /// The site name has an invalid character or length.
    #[error(
        "a site name must have 1 to {MAX_CLUSTER_NAME} characters from a-z 0-9 - and begin with a letter or digit"
    )]
    SiteName,
    /// The instance or key ring name has an invalid character or length, or is a UUID.
    #[error(
        "an instance name must have {MIN_ALIAS} to {MAX_CLUSTER_NAME} characters from a-z 0-9 -, begin with a letter or digit, and not be a UUID"
    )]
    GroupName,
    /// Not a valid key ring name.
    #[error(
        "a key ring name must have {MIN_ALIAS} to {MAX_RING_NAME} characters from A-Z a-z 0-9 _ -, and not be a UUID"
    )]
    RingName,
    /// A resource that is empty or too long.
    #[error("a resource name must have 1 to {MAX_RESOURCE} bytes")]
    Resource,
    /// A key's description that is too long.
    #[error("a key's description must have at most {MAX_KEY_DESCRIPTION} characters")]
    KeyDescription,
    /// A registered resource's description that is too long.
    #[error("a description must have at most {MAX_DESCRIPTION} characters")]
    Description,
    /// Too many labels.
    #[error("a key can have at most {MAX_LABELS} labels; remove one first")]
    LabelCount,
    /// The label key has an invalid character or length.
    #[error("a label name must have 1 to {MAX_LABEL_KEY} characters from A-Z a-z 0-9 . _ / -")]
    LabelKey,
    /// A label value that is too long.
    #[error("a label value must have at most {MAX_LABEL_VALUE} characters")]
    LabelValue,
    /// A free-form string contains an invisible character; see [`is_hidden`].
    #[error(
        "U+{code:04X} is an invisible or text-reordering character; remove it", code = u32::from(*.0)
    )]
    Hidden(char),
    /// The email address is malformed.
    #[error(
        "an email address must look like name@example.org, with at most {MAX_MAIL} characters and no spaces"
    )]
    Mail,
    /// The certificate's SAN URI is malformed.
    #[error(
        "a certificate must name its holder as `conclave://CLUSTER/node/N`, `conclave://CLUSTER/operator/NAME` or `conclave://CLUSTER/principal/NAME`"
    )]
    CertName,
    /// A custodian's name is empty, too long, or would be ambiguous in a list.
    #[error(
        "a custodian's name must have 1 to {MAX_CUSTODIAN_NAME} bytes of visible text in any script, without a semicolon or surrounding spaces"
    )]
    CustodianName,
}

/// Validates a key alias. An alias must not parse as a UUID in any notation.
pub fn alias(name: &str) -> Result<(), NameError> {
    let allowed = |c: u8| c.is_ascii_alphanumeric() || c == b'_' || c == b'-';
    let longest = if name.starts_with(escaped::PREFIX) { MAX_ESCAPED_ALIAS } else { MAX_ALIAS };
    if !(MIN_ALIAS..=longest).contains(&name.len()) || !name.bytes().all(allowed) {
        return Err(NameError::Alias);
    }
    if Uuid::try_parse(name).is_ok() { Err(NameError::AliasIsUuid) } else { Ok(()) }
}

/// Whether a name is an alias as it is, without [`escaped::escape`].
pub fn is_plain_alias(name: &str) -> bool {
    name.len() <= MAX_ALIAS && alias(name).is_ok()
}

/// Checks the name of a principal or operator.
pub fn principal_name(name: &str) -> Result<(), NameError> {
    let allowed = |c: u8| {
        c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, b'.' | b'_' | b'@' | b'-')
    };
    let fits = (1..=MAX_PRINCIPAL_NAME).contains(&name.len()) && name.bytes().all(allowed);
    if fits { Ok(()) } else { Err(NameError::PrincipalName) }
}

/// Checks the name of a principal, or `INSTANCE/NAME` of a service.
pub fn full_principal_name(name: &str) -> Result<(), NameError> {
    match name.split_once('/') {
        Some((instance, name)) => group_name(instance).and(principal_name(name)),
        None => principal_name(name),
    }
}

/// Checks the name of a custodian. Lists of names are separated by semicolons, because a name may contain a comma.
pub fn custodian_name(name: &str) -> Result<(), NameError> {
    // Joiners and variation selectors only modify other characters.
    let is_visible = |c: char| {
        !c.is_whitespace() && !matches!(c, '\u{200c}' | '\u{200d}' | '\u{fe00}'..='\u{fe0f}')
    };

    let fits = name.len() <= MAX_CUSTODIAN_NAME
        && name.contains(is_visible)
        && !name.contains(';')
        && name.trim() == name;
    if fits { check_no_hidden_chars(name) } else { Err(NameError::CustodianName) }
}

/// Describes the custodian of a share for people, as in `Ann (share 1)`. An empty `name` is unknown.
pub fn custodian_label(share: u32, name: &str, is_self_declared: bool) -> String {
    if name.is_empty() {
        return format!("share {share}");
    }

    let origin = if is_self_declared { ", self-declared" } else { "" };
    format!("{} (share {share}{origin})", escape_hidden_chars(name))
}

/// Checks the name of a cluster.
pub fn cluster_name(name: &str) -> Result<(), NameError> {
    let allowed = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    let fits = (1..=MAX_CLUSTER_NAME).contains(&name.len())
        && name.bytes().all(allowed)
        && !name.starts_with('-');
    if fits { Ok(()) } else { Err(NameError::ClusterName) }
}

/// Validates the name of a site.
pub fn site_name(name: &str) -> Result<(), NameError> {
    cluster_name(name).map_err(|_| NameError::SiteName)
}

/// Validates the name of a key ring. The name must not parse as a UUID.
pub fn ring_name(name: &str) -> Result<(), NameError> {
    let allowed = |c: u8| c.is_ascii_alphanumeric() || c == b'_' || c == b'-';
    let fits = (MIN_ALIAS..=MAX_RING_NAME).contains(&name.len()) && name.bytes().all(allowed);
    if fits && Uuid::try_parse(name).is_err() { Ok(()) } else { Err(NameError::RingName) }
}

/// Validates the name of an instance. The name must not parse as a UUID.
pub fn group_name(name: &str) -> Result<(), NameError> {
    let allowed = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    let fits = (MIN_ALIAS..=MAX_CLUSTER_NAME).contains(&name.len())
        && name.bytes().all(allowed)
        && !name.starts_with('-');
    if fits && Uuid::try_parse(name).is_err() { Ok(()) } else { Err(NameError::GroupName) }
}

/// Validates an email address. It is inserted into SMTP commands, so characters that could inject one are rejected.
pub fn mail(address: &str) -> Result<(), NameError> {
    let parts = address.rsplit_once('@').filter(|_| address.len() <= MAX_MAIL);
    let (name, domain) = parts.ok_or(NameError::Mail)?;
    let is_name = |c: u8| c.is_ascii_alphanumeric() || b".!#$%&'*+/=?^_`{|}~-".contains(&c);
    let is_domain = |c: u8| c.is_ascii_alphanumeric() || c == b'-';
    let good = !name.is_empty()
        && name.bytes().all(is_name)
        && name.split('.').all(|part| !part.is_empty())
        && domain.split('.').all(|part| !part.is_empty() && part.bytes().all(is_domain));
    if good { Ok(()) } else { Err(NameError::Mail) }
}

/// Checks the name of a registered resource.
pub fn resource(name: &str) -> Result<(), NameError> {
    if !(1..=MAX_RESOURCE).contains(&name.len()) {
        return Err(NameError::Resource);
    }
    check_no_hidden_chars(name)
}

/// Checks a key's description: first its length, then its characters.
pub fn key_description(text: &str) -> Result<(), NameError> {
    if text.chars().count() > MAX_KEY_DESCRIPTION {
        return Err(NameError::KeyDescription);
    }
    check_no_hidden_chars(text)
}

/// Checks the description of a registered resource.
pub fn description(text: &str) -> Result<(), NameError> {
    if text.chars().count() > MAX_DESCRIPTION {
        return Err(NameError::Description);
    }
    check_no_hidden_chars(text)
}

/// Checks all labels of a key.
pub fn labels<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<(), NameError> {
    for (count, (key, value)) in labels.into_iter().enumerate() {
        if count == MAX_LABELS {
            return Err(NameError::LabelCount);
        }
        label(key, value)?;
    }
    Ok(())
}

/// Checks one label.
pub fn label(key: &str, value: &str) -> Result<(), NameError> {
    let allowed = |c: u8| c.is_ascii_alphanumeric() || matches!(c, b'.' | b'_' | b'/' | b'-');
    let longest =
        if key.starts_with(escaped::PREFIX) { MAX_ESCAPED_LABEL_KEY } else { MAX_LABEL_KEY };
    if !(1..=longest).contains(&key.len()) || !key.bytes().all(allowed) {
        return Err(NameError::LabelKey);
    }
    if value.chars().count() > MAX_LABEL_VALUE {
        return Err(NameError::LabelValue);
    }
    check_no_hidden_chars(value)
}

/// Whether a name is a label key as it is, without [`escaped::escape`].
pub fn is_plain_label_key(name: &str) -> bool {
    name.len() <= MAX_LABEL_KEY && label(name, "").is_ok()
}

/// Replaces the characters for which [`is_hidden`] is true with Unicode escapes, for safe display. Nodes refuse them in
/// most texts, but not in a key's description from the AWS KMS API.
pub fn escape_hidden_chars(value: &str) -> String {
    let mut text = String::with_capacity(value.len());
    for c in value.chars() {
        match is_hidden(c) {
            true => text.extend(c.escape_unicode()),
            false => text.push(c),
        }
    }
    text
}

fn check_no_hidden_chars(text: &str) -> Result<(), NameError> {
    text.chars().find(|c| is_hidden(*c)).map_or(Ok(()), |c| Err(NameError::Hidden(c)))
}

/// Whether a character can disguise the meaning of a string: control characters, bidirectional controls, line breaks
/// and zero-width characters. Joiners and variation selectors are allowed, because Persian, Hindi and many symbols need
/// them.
pub fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(c,
            // Soft hyphen, grapheme joiner, directional marks, fillers and Khmer inherent vowels.
            '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}' | '\u{17b4}' | '\u{17b5}'
            | '\u{180e}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{3164}' | '\u{feff}' | '\u{ffa0}'
            // Line and paragraph separators; bidirectional embeddings and overrides.
            | '\u{2028}'..='\u{202e}'
            // Word joiner, invisible operators, bidirectional isolates and deprecated format characters.
            | '\u{2060}'..='\u{206f}'
            // Interlinear annotation characters, and code points reserved for similar ones.
            | '\u{fff0}'..='\u{fffb}'
            // Shorthand and musical formatting.
            | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}'
            // Tag characters, which can hide an entire string.
            | '\u{e0000}'..='\u{e0fff}')
}

/// The common name of a CA from `conclave pki` is this text, followed by the name of the cluster.
pub const CA_NAME_PREFIX: &str = "Conclave CA of ";

/// Returns the text form of the IP address in a subject alternative name.
pub fn ip_address_text(octets: &[u8]) -> Option<String> {
    let address = match <[u8; 4]>::try_from(octets) {
        Ok(v4) => std::net::IpAddr::from(v4),
        Err(_) => <[u8; 16]>::try_from(octets).ok()?.into(),
    };
    Some(address.to_string())
}

/// The identity in a certificate's single URI subject alternative name (SAN).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum CertName {
    /// `conclave://CLUSTER/node/N`: the node with this id, from 1.
    Node {
        /// The name of the cluster.
        cluster: String,
        /// `node.id` of the configuration.
        id: u64,
    },
    /// `conclave://CLUSTER/operator/NAME`: a person who may initialise the cluster.
    Operator {
        /// The name of the cluster.
        cluster: String,
        /// The operator's name.
        name: String,
    },
    /// `conclave://CLUSTER/principal/NAME`: a principal.
    Principal {
        /// The name of the cluster.
        cluster: String,
        /// The principal's name.
        name: String,
    },
}

impl CertName {
    /// Parses a SAN URI. Each identity has exactly one valid spelling.
    pub fn parse(uri: &str) -> Result<CertName, NameError> {
        let rest = uri.strip_prefix("conclave://").ok_or(NameError::CertName)?;
        let mut parts = rest.split('/');
        let (Some(cluster), Some(kind), Some(name), None) =
            (parts.next(), parts.next(), parts.next(), parts.next())
        else {
            return Err(NameError::CertName);
        };
        cluster_name(cluster).map_err(|_| NameError::CertName)?;
        let cluster = cluster.to_owned();
        if kind == "node" {
            let id = node_id(name).ok_or(NameError::CertName)?;
            return Ok(CertName::Node { cluster, id });
        }
        principal_name(name).map_err(|_| NameError::CertName)?;
        let name = name.to_owned();
        match kind {
            "operator" => Ok(CertName::Operator { cluster, name }),
            "principal" => Ok(CertName::Principal { cluster, name }),
            _ => Err(NameError::CertName),
        }
    }

    /// The cluster that the certificate is for.
    pub fn cluster(&self) -> &str {
        match self {
            CertName::Node { cluster, .. }
            | CertName::Operator { cluster, .. }
            | CertName::Principal { cluster, .. } => cluster,
        }
    }
}

impl fmt::Display for CertName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CertName::Node { cluster, id } => write!(f, "conclave://{cluster}/node/{id}"),
            CertName::Operator { cluster, name } => {
                write!(f, "conclave://{cluster}/operator/{name}")
            }
            CertName::Principal { cluster, name } => {
                write!(f, "conclave://{cluster}/principal/{name}")
            }
        }
    }
}

/// Parses a positive decimal number without a sign or leading zeros.
fn node_id(text: &str) -> Option<u64> {
    let plain = text.bytes().all(|c| c.is_ascii_digit()) && !text.starts_with('0');
    plain.then(|| text.parse().ok()).flatten()
}

/// Returns the instance of the Vault mount at `path`: `default` for `transit`, and otherwise the path in lower case, with `-` for
/// `/`, `_` and `.`.
pub fn instance_of_mount(path: &str) -> Result<String, &'static str> {
    let path = path.trim_matches('/');
    if path == "transit" {
        return Ok("default".to_owned());
    }
    let name = path.to_ascii_lowercase().replace(['/', '_', '.'], "-");
    match (2..=63).contains(&name.len())
        && name.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-')
    {
        true => Ok(name),
        false => Err("a mount's path has 2 to 63 letters, digits, -, _, . and /"),
    }
}

#[cfg(test)]
mod tests;
