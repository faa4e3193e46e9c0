//! The help for the commands and options that are hidden because a newer form has replaced them.
//!
//! It explains old scripts, and `.ci/api` reads it to check that they keep working.

use clap::{Arg, Command};

const VARIABLE: &str = "CONCLAVE_HELP";

pub(super) fn are_wanted() -> bool {
    std::env::var_os(VARIABLE).is_some_and(|value| value == "all")
}

/// Shows all commands and options below `command`, with the aliases of the options.
pub(super) fn revealed(command: Command) -> Command {
    command.hide(false).mut_args(revealed_option).mut_subcommands(revealed)
}

fn revealed_option(option: Arg) -> Arg {
    let Some(aliases) = option.get_all_aliases() else { return option.hide(false) };

    let help = option.get_long_help().or(option.get_help()).cloned().unwrap_or_default();
    let help = format!("{help} [older names: {}]", aliases.join(", "));
    option.hide(false).long_help(help)
}
