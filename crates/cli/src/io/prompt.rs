//! Terminal prompts: the prompt is written to stderr and the reply is read from stdin.

use conclave_formats::text::InputText;
use std::fs::File;
use std::io::{self, BufRead, BufReader};

use conclave_client::{Error, Reason};
use rustix::termios::{
    LocalModes, OptionalActions, QueueSelector, Termios, tcflush, tcgetattr, tcsetattr,
};
use zeroize::Zeroizing;

use super::blocking::blocking;
use super::output;
use crate::error::CliError;

/// Prints the prompt `question` and reads one line; `None` at the end of input.
pub(crate) async fn line(question: &str) -> Result<Option<InputText>, CliError> {
    ask(question, || read_line(io::stdin().lock(), "stdin")).await
}

/// Opens the controlling terminal, if there is one and the user would see a prompt.
pub(crate) fn controlling_terminal() -> Option<File> {
    output::stderr_is_terminal().then(|| File::open("/dev/tty").ok()).flatten()
}

/// Like [`line()`], but reads from `terminal`.
pub(crate) async fn line_from(
    terminal: File,
    question: &str,
) -> Result<Option<InputText>, CliError> {
    ask(question, move || read_line(BufReader::new(terminal), "the terminal")).await
}

async fn ask(
    question: &str,
    read: impl FnOnce() -> Result<Option<InputText>, Error> + Send + 'static,
) -> Result<Option<InputText>, CliError> {
    output::note_raw(question);
    let open = PromptLineGuard;
    let line = blocking(read).await;
    std::mem::forget(open);
    line
}

/// A guard for a prompt that is awaiting its reply. Dropping it prints a newline, so that output after an interruption
/// starts on its own line.
struct PromptLineGuard;

impl Drop for PromptLineGuard {
    fn drop(&mut self) {
        output::note_raw("\n");
    }
}

/// A guard that keeps terminal echo off until it is dropped, which also happens on Ctrl-C.
pub(crate) struct NoEchoGuard {
    before: Termios,
}

impl NoEchoGuard {
    /// Turns off echo on stdin, which must be a terminal.
    pub(crate) fn start() -> Result<Self, CliError> {
        let failed = |error: rustix::io::Errno| {
            let text = format!("cannot turn off terminal echo: {error}");
            CliError::from(Error::new(
                Reason::LocalFile,
                text,
                "use another terminal, or pass the secret in a file",
            ))
        };
        let before = tcgetattr(io::stdin()).map_err(failed)?;
        let mut hidden = before.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        hidden.local_modes.insert(LocalModes::ECHONL);
        tcsetattr(io::stdin(), OptionalActions::Flush, &hidden).map_err(failed)?;
        Ok(Self { before })
    }
}

impl Drop for NoEchoGuard {
    fn drop(&mut self) {
        // Flush unread input, so that a pasted secret does not reach the shell. If restoring the settings fails,
        // nothing more can be done.
        tcsetattr(io::stdin(), OptionalActions::Flush, &self.before).ok();
    }
}

/// Discards what has been typed or pasted but not read yet.
pub(crate) fn discard_pending_input() {
    // If this fails, the pending lines are rejected one by one.
    tcflush(io::stdin(), QueueSelector::IFlush).ok();
}

fn read_line(mut input: impl BufRead, name: &str) -> Result<Option<InputText>, Error> {
    let mut line = Zeroizing::new(Vec::with_capacity(4096));
    match input.read_until(b'\n', &mut line) {
        Ok(0) => Ok(None),
        Ok(_) => Ok(Some(InputText::decode(&line))),
        Err(error) => {
            Err(Error::new(Reason::LocalFile, format!("cannot read {name}: {error}"), ""))
        }
    }
}
