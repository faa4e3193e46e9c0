//! Runs a command in a pseudo-terminal, so that a test can read its prompts and type input like a user.

use parking_lot::Mutex;
use std::io::{Read, Write};
use std::process::{Child, ChildStdin};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::cli::{CliRunner, exit_code};
use crate::failure::{Failure, Result};
use crate::wait::wait_until;

/// Wrapper that runs a command in a pseudo-terminal with `script`. It resets SIGINT, because a test runner in the
/// background ignores that signal and the command would inherit this.
const AT_TERMINAL: [&str; 4] =
    ["sh", "-c", r#"exec env --default-signal=INT script -qefc "$*" /dev/null"#, "sh"];
/// Time allowed for a prompt to appear or for the command to exit.
const ANSWERS_WITHIN: Duration = Duration::from_secs(60);

/// A running command and its terminal.
pub struct Terminal {
    child: Child,
    keys: ChildStdin,
    shown: Arc<Mutex<Vec<u8>>>,
    /// Thread that collects the terminal's output until it closes.
    reader: JoinHandle<()>,
    /// Offset in the output after the last match of `wait_for`.
    seen: usize,
}

impl Terminal {
    /// Starts a `cli` command in a pseudo-terminal. The arguments must not contain shell metacharacters or spaces.
    pub fn start(cli: &CliRunner, args: &[&str]) -> Result<Terminal> {
        let cli = cli.clone().prefix(AT_TERMINAL.map(str::to_owned).to_vec());
        let mut child = cli.spawn(args)?;
        let missing = || Failure::harness("the command has no pipe");
        let keys = child.stdin.take().ok_or_else(missing)?;
        let mut output = child.stdout.take().ok_or_else(missing)?;
        let shown = Arc::new(Mutex::new(Vec::new()));
        let written = Arc::clone(&shown);
        let reader = thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(count @ 1..) = output.read(&mut bytes) {
                let mut written = written.lock();
                written.extend_from_slice(&bytes[..count]);
            }
        });
        Ok(Terminal { child, keys, shown, reader, seen: 0 })
    }

    /// Waits until `text` appears in the output after the previous match.
    pub fn wait_for(&mut self, text: &str) -> Result<()> {
        self.seen = wait_until(ANSWERS_WITHIN, &format!("{text:?} on the terminal"), || {
            let shown = screen(&self.shown);
            let new = shown.get(self.seen..).unwrap_or_default();
            let place = new.find(text).ok_or_else(|| new.to_owned())?;
            Ok(self.seen + place + text.len())
        })?;
        Ok(())
    }

    /// Types on the keyboard; `\x03` is Ctrl-C.
    pub fn press(&mut self, keys: &str) -> Result<()> {
        Ok(self.keys.write_all(keys.as_bytes())?)
    }

    /// Waits for the command to exit, and returns its exit code and all terminal output.
    pub fn end(mut self) -> Result<(i32, String)> {
        let status =
            wait_until(ANSWERS_WITHIN, "the end of a command at a terminal", || {
                match self.child.try_wait() {
                    Ok(Some(status)) => Ok(status),
                    _ => Err(screen(&self.shown)),
                }
            });
        if status.is_err() {
            // Kill only the child that was started here; its terminal closes with it.
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
        // Wait for the reader thread to drain the remaining output.
        drop(self.reader.join());
        Ok((exit_code(status?), screen(&self.shown)))
    }
}

fn screen(shown: &Mutex<Vec<u8>>) -> String {
    let shown = shown.lock();
    String::from_utf8_lossy(&shown).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::binary::BinaryUnderTest;

    #[test]
    fn a_command_has_a_terminal_and_receives_key_presses() {
        let dir = tempfile::tempdir().unwrap();
        let cli = CliRunner::new(BinaryUnderTest::new("/bin/cat").unwrap(), dir.path());
        let mut terminal = Terminal::start(&cli, &["-"]).unwrap();
        terminal.press("hello\n").unwrap();
        terminal.wait_for("hello").unwrap();
        // The input appears twice: echoed by the terminal, then printed by the command.
        terminal.wait_for("hello").unwrap();
        terminal.press("\x03").unwrap();
        let (code, _) = terminal.end().unwrap();
        assert_eq!(code, 130);
    }
}
