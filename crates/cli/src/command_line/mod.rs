//! Parses the command line of the process, and applies the checks that span all commands.

pub(crate) mod completions;
mod hints;
pub(crate) mod man_pages;
pub(crate) mod own_input;

use clap::error::ErrorKind;
use clap::{ArgMatches, Command, FromArgMatches};

use crate::help_footer::with_help;

/// Parses the command line of the process as `command`, the definition of `C`. Also returns the arguments by name, for [`crate::run()`].
///
/// # Errors
/// Returns an error for an invalid command line, and also for `--help` and `--version`: see [`crate::usage_error`].
pub fn parse<C: FromArgMatches>(command: Command) -> Result<(C, ArgMatches), clap::Error> {
    let mut command = with_help(conclave_bench::without_empty_variables(command));
    let matches = command.try_get_matches_from_mut(std::env::args_os());
    let matches = matches.map_err(|error| hints::add(error, &command, std::env::args_os()))?;
    own_input::check(&command, &matches)
        .map_err(|message| clap::Error::raw(ErrorKind::ArgumentConflict, format!("{message}\n")))?;
    let parsed = C::from_arg_matches(&matches).map_err(|error| error.format(&mut command))?;
    Ok((parsed, matches))
}
