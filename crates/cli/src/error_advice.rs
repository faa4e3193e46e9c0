//! Fills the placeholders in advice, such as `KEY`, with the values of the failed command.

use clap::ArgMatches;
use conclave_client::{Error, Reason};
use conclave_conventions::advice::translate;
use conclave_core::access::roles::Action;
use conclave_formats::names::{self, NameError, qualified};
use conclave_formats::text::redact;
use conclave_formats::values::shell;

use crate::io::key_argument::with_instance;
use crate::io::{expiry, typed_options};
use crate::options::typed::TypedCommand;

/// Translates the advice of `error`, with the values that `error` and the command line have for its placeholders.
pub(crate) fn filled_in(error: &Error, root: &ArgMatches) -> String {
    if let Some((instance, name)) = unsupported_name(error, &TypedCommand::of(root)) {
        return format!(
            "this node does not accept INSTANCE/NAME yet: write {name} and add --instance {instance}, or upgrade all nodes"
        );
    }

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
        "KEY" => key().map(|key| with_instance(&key, argument("instance").as_deref())),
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

    let next = expiry::retry_advice(error, next);

    // Credentials that were refused will not do for the remedy either.
    match error.reason {
        Reason::PermissionDenied | Reason::Unauthenticated | Reason::TokenExpired => {
            typed_options::added_for_others(&next)
        }
        _ => typed_options::added_to(&next),
    }
}

/// Returns the parts of a valid `INSTANCE/NAME` that a node of release 0.2.0 has refused for its slash.
pub(crate) fn unsupported_name<'a>(
    error: &Error,
    command: &TypedCommand<'a>,
) -> Option<(&'a str, &'a str)> {
    let says = |problem: NameError| {
        error.reason == Reason::InvalidArgument && error.message.contains(&problem.to_string())
    };

    let (typed, are_valid) = if says(NameError::Alias) {
        let scopes = command.texts("scope").into_iter().chain(command.texts("roles"));
        let scopes = scopes.filter_map(|scope| Some(scope.split_once("key:")?.1));
        let keys = ["key", "into", "alias"].into_iter().filter_map(|id| command.text(id));
        let keys: Vec<_> = keys.chain(scopes).map(qualified::split_key).collect();
        let are_valid = keys.iter().all(|(_, name)| names::alias(name) != Err(NameError::Alias));
        (keys, are_valid)
    } else if says(NameError::RingName) {
        let ring = command.text("ring").or(command.text("home_ring"));
        let ring = ring.or(command.text("name").filter(|_| command.name.starts_with("key-ring")));
        let ring = qualified::split_ring(ring?);
        (vec![ring], names::ring_name(ring.1).is_ok())
    } else {
        return None;
    };

    let found = typed.into_iter().find_map(|(instance, name)| Some((instance?, name)));
    found.filter(|(instance, _)| are_valid && names::group_name(instance).is_ok())
}
