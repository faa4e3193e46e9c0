//! Announces that an output option will replace a secret or a backup.

use crate::command_line::own_input::OUTPUTS;
use crate::error::CliError;
use crate::io::output_file::is_same_file;
use crate::io::{confirm, overwrite};
use crate::options::typed::TypedCommand;

/// The commands that include their files in a question of their own.
const ASKING: [&str; 2] = ["data-key", "key export"];

/// The commands and options that refuse to replace any file.
const REFUSING: [(&str, &str); 4] = [
    ("access-key create", "out"),
    ("audit export", "out"),
    ("audit report", "out"),
    ("encapsulate", "wrapped-out"),
];

pub(super) async fn announce(command: &TypedCommand<'_>, yes: bool) -> Result<(), CliError> {
    let name = command.name.as_str();
    if ASKING.contains(&name) {
        return Ok(());
    }

    let replacing = OUTPUTS.into_iter().filter(|option| !REFUSING.contains(&(name, *option)));
    let warnings: Vec<String> = replacing
        .filter_map(|option| command.path(&option.replace('-', "_")))
        // A file that is encrypted in place is not lost.
        .filter(|path| command.path("file").is_none_or(|input| !is_same_file(input, path)))
        .filter_map(overwrite::warning)
        .collect();

    confirm::announce(&warnings, yes).await
}
