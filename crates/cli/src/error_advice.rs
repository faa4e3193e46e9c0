//! Fills the placeholders in advice, such as `KEY`, with the values of the failed command.

use clap::ArgMatches;
use conclave_client::{Error, Reason};
use conclave_conventions::advice::translate;
use conclave_core::access::roles::Action;
use conclave_formats::text::redact;
use conclave_formats::values::shell;

use crate::io::typed_options;

/// Translates the advice of `error`, with the values that `error` and the command line have for its placeholders.
pub(crate) fn filled_in(error: &Error, root: &ArgMatches) -> String {
    let group = root.subcommand_name().unwrap_or_default();
    let mut matches = root;
    while let Some((_, inner)) = matches.subcommand() {
        matches = inner;
    }

    // A value that begins with a dash would be read as an option.
    let is_usable = |value: &str| !value.is_empty() && !value.starts_with('-');
    let argument = |id: &str| {
        let value = matches.try_get_raw(id).ok()??.next()?.to_str()?;
        is_usable(value).then(|| value.to_owned())
    };
    let fact = |name: &str| error.metadata.get(name).filter(|value| is_usable(value)).cloned();
    let key = || argument("key").or(argument("into")).or(fact("key_id"));

    let is_denial = error.reason == Reason::PermissionDenied;
    let denied = fact("action").filter(|_| is_denial).and_then(|name| name.parse::<Action>().ok());
    let role = denied.and_then(Action::suggested_role);

    let value = |placeholder: &str| match placeholder {
        "KEY" => key(),
        "VERSION" => fact("version"),
        "NODE" => argument("node"),
        "INSTANCE" => argument("name").filter(|_| group == "instance").or(argument("instance")),
        "PRINCIPAL" => fact("principal"),
        "ROLE" => fact("role").or(role.map(|role| role.to_string())),
        // A node that knows the scope of a denial writes the whole command. Otherwise, never guess a wider scope.
        "SCOPE" => match role {
            None => argument("scope"),
            Some(role) if role.is_cluster_only() => Some("cluster".to_owned()),
            Some(_) if denied == Some(Action::CreateKey) => {
                argument("ring").map(|ring| format!("ring:{ring}"))
            }
            Some(_) => key().map(|key| format!("key:{key}")),
        },
        _ => None,
    };

    let next = translate(&error.next, &|placeholder| {
        let value = value(placeholder).filter(|value| redact(value) == *value)?;
        Some(shell::quoted(&value))
    });

    // Credentials that were refused will not do for the remedy either.
    match error.reason {
        Reason::PermissionDenied | Reason::Unauthenticated | Reason::TokenExpired => {
            typed_options::added_for_others(&next)
        }
        _ => typed_options::added_to(&next),
    }
}
