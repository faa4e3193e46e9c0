//! Fills the placeholders in advice, such as `KEY`, with the values of the failed command.

use clap::ArgMatches;
use clap::parser::ValueSource;
use conclave_client::{Error, Reason};
use conclave_conventions::advice::translate;
use conclave_core::access::roles::Action;
use conclave_formats::text::redact;

/// The command groups that act within one instance.
const INSTANCE_GROUPS: [&str; 15] = [
    "key",
    "key-ring",
    "encrypt",
    "decrypt",
    "rewrap",
    "data-key",
    "instance",
    "sign",
    "verify",
    "mac",
    "jwt",
    "decrypt-asymmetric",
    "shared-secret",
    "encapsulate",
    "decapsulate",
];

/// Translates the advice of `error`, with the values that `error` and the command line have for its placeholders.
pub(crate) fn filled_in(error: &Error, root: &ArgMatches) -> String {
    let group = root.subcommand_name().unwrap_or_default();
    let mut matches = root;
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }
    let argument = |id: &str| {
        let value = matches.try_get_raw(id).ok()??.next()?.to_str()?;
        (!value.is_empty()).then(|| value.to_owned())
    };
    let fact = |name: &str| error.metadata.get(name).cloned();
    let instance = || argument("name").filter(|_| group == "instance").or(argument("instance"));
    // An alias in the suggested command would need the same --instance; an ID does not.
    let has_flag = root.value_source("instance") == Some(ValueSource::CommandLine);
    let alias = || argument("key").or(argument("into"));
    let denied = fact("action").filter(|_| error.reason == Reason::PermissionDenied);
    let role = || denied.as_ref()?.parse::<Action>().ok()?.suggested_role();
    let key = || if has_flag { fact("key_id") } else { alias().or(fact("key_id")) };
    let value = |placeholder: &str| match placeholder {
        "KEY" => key(),
        "VERSION" => fact("version"),
        "NODE" => argument("node"),
        "INSTANCE" => instance(),
        "PRINCIPAL" => fact("principal"),
        "ROLE" => fact("role").or(role().map(|role| role.to_string())),
        "SCOPE" => match role() {
            None => argument("scope"),
            Some(role) if role.is_cluster_only() || !INSTANCE_GROUPS.contains(&group) => {
                Some("cluster".to_owned())
            }
            // A narrow role is for the one key that the command names.
            Some(role) if role.is_narrow() && key().is_some() => {
                key().map(|key| format!("key:{key}"))
            }
            Some(_) => {
                Some(format!("instance:{}", instance().unwrap_or_else(|| "default".to_owned())))
            }
        },
        _ => None,
    };
    // The user may paste the result into a shell.
    let is_word = |value: &String| {
        value.chars().all(|c| c.is_ascii_alphanumeric() || "._@:-".contains(c))
            && redact(value) == *value
    };
    translate(&error.next, &|placeholder| value(placeholder).filter(is_word))
}
