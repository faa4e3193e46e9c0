//! Improves usage errors. Above all, suggests the command that a user meant: one in another group, or one that other
//! tools call differently.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Words that other tools use, each with the names that it may stand for here.
const SYNONYMS: [(&[&str], &[&str]); 12] = [
    (&["get", "describe", "info", "read", "inspect"], &["show"]),
    (&["ls"], &["list"]),
    (&["rm", "remove", "destroy", "delete"], &["delete", "remove", "revoke"]),
    (&["new", "add", "create", "generate"], &["create", "add"]),
    (&["edit", "set"], &["update"]),
    (&["undelete"], &["cancel-deletion", "restore"]),
    (&["backup", "backups"], &["snapshot"]),
    (&["grant"], &["bind"]),
    (&["revoke"], &["unbind"]),
    (&["user", "users"], &["principal"]),
    (&["login", "auth"], &["token"]),
    (&["nodes", "peers"], &["members"]),
];
const MAX_SUGGESTIONS: usize = 4;

/// Rewrites a missing choice of options, which clap shows as `<--a <A>|--b <B>>`, as a list of their names.
pub(super) fn shorten_choices(mut error: clap::Error) -> clap::Error {
    let shorten = |missing: &String| match missing.strip_prefix("<--") {
        Some(choice) => {
            let names = choice.split("|--").filter_map(|option| option.split([' ', '>']).next());
            format!("one of --{}", names.collect::<Vec<_>>().join(", --"))
        }
        None => missing.clone(),
    };
    if error.kind() == ErrorKind::MissingRequiredArgument
        && let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg)
    {
        let missing = missing.iter().map(shorten).collect();
        error.insert(ContextKind::InvalidArg, ContextValue::Strings(missing));
    }
    error
}

/// Adds suggestions to the error for an unknown subcommand. `args` is the command line that `root` has refused.
pub(super) fn add(
    mut error: clap::Error,
    root: &Command,
    args: impl Iterator<Item = OsString>,
) -> clap::Error {
    let word = error.get(ContextKind::InvalidSubcommand).map(ToString::to_string);
    let Some(word) = word.filter(|_| error.kind() == ErrorKind::InvalidSubcommand) else {
        return error;
    };
    let (mut group, mut path) = (root, root.get_name().to_owned());
    for arg in args.skip(1).take_while(|arg| *arg != *word) {
        if let Some(sub) = group.find_subcommand(arg) {
            (group, path) = (sub, format!("{path} {}", sub.get_name()));
        }
    }
    let word = word.to_lowercase();
    let synonyms = SYNONYMS.iter().filter(|(words, _)| words.contains(&word.as_str()));
    let names: Vec<&str> =
        synonyms.flat_map(|(_, names)| *names).copied().chain([&*word]).collect();
    let mut found = named(group, &path, &names);
    if found.is_empty() {
        found = named(root, root.get_name(), &[&word]);
    }
    found.truncate(MAX_SUGGESTIONS);
    if !found.is_empty() {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(found));
    }
    error
}

/// Returns the full commands below `group` that have one of the `names`, from the highest level that has any.
fn named(group: &Command, path: &str, names: &[&str]) -> Vec<String> {
    let full = |sub: &Command| format!("{path} {}", sub.get_name());
    let subcommands = || group.get_subcommands().filter(|sub| sub.get_name() != "help");
    let direct: Vec<_> =
        subcommands().filter(|sub| names.contains(&sub.get_name())).map(full).collect();
    match direct.is_empty() {
        true => subcommands().flat_map(|sub| named(sub, &full(sub), names)).collect(),
        false => direct,
    }
}
