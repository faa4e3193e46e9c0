//! Refuses a command whose output would destroy one of its own inputs.

use std::fs::File;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Command};

use crate::io::output_file::is_same_file;

/// The options whose file a command replaces. Token and share files are never overwritten, so they need no check.
const OUTPUTS: [&str; 5] = ["out", "plain-out", "wrapped-out", "bundle", "json"];

/// Returns a message if an output option or stdout is a file that the command also reads.
pub(super) fn check(mut command: &Command, mut matches: &ArgMatches) -> Result<(), String> {
    while let Some((name, inner)) = matches.subcommand() {
        let Some(sub) = command.find_subcommand(name) else { break };
        (command, matches) = (sub, inner);
    }
    let files = command.get_arguments().flat_map(|arg| {
        let paths = matches.try_get_many::<PathBuf>(arg.get_id().as_str()).ok().flatten();
        paths.into_iter().flatten().map(move |path| (arg, path.as_path()))
    });
    let (outputs, inputs): (Vec<_>, Vec<_>) =
        files.partition(|(arg, _)| arg.get_long().is_some_and(|name| OUTPUTS.contains(&name)));
    // The file that encrypt, decrypt or rewrap transforms may be replaced: the complete result takes its place.
    for (input, path) in inputs.iter().filter(|(arg, _)| !arg.is_positional()) {
        if let Some((output, _)) = outputs.iter().find(|(_, out)| is_same_file(path, out)) {
            let (output, input, path) = (option(output), option(input), path.display());
            return Err(format!(
                "{output} would overwrite {path}, the file of {input}; choose another output file"
            ));
        }
    }
    check_stdout(inputs.iter().map(|(_, path)| *path))
}

fn option(arg: &Arg) -> String {
    format!("--{}", arg.get_long().unwrap_or_default())
}

/// In `conclave encrypt KEY f > f`, the shell empties `f` first. Encrypting nothing must not look like success.
fn check_stdout<'a>(mut inputs: impl Iterator<Item = &'a Path>) -> Result<(), String> {
    let id = |found: std::fs::Metadata| found.is_file().then(|| (found.dev(), found.ino()));
    let id_of =
        |fd: BorrowedFd<'_>| id(File::from(fd.try_clone_to_owned().ok()?).metadata().ok()?);
    let Some(stdout) = id_of(std::io::stdout().as_fd()) else { return Ok(()) };
    let name = match inputs.find(|path| path.metadata().ok().and_then(id) == Some(stdout)) {
        Some(path) => path.display().to_string(),
        None if id_of(std::io::stdin().as_fd()) == Some(stdout) => "the file on stdin".to_owned(),
        None => return Ok(()),
    };
    Err(format!(
        "{name} is both an input and the target of `>` or `>>`; with `>`, the shell has already emptied it, so restore it \
         from a copy. To replace a file safely, use --out"
    ))
}
