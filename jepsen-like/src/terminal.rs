//! A command at a terminal, as a person has it: what is shown is read, what is typed is sent.

use parking_lot::Mutex;
use std::io::{Read, Write};
use std::process::{Child, ChildStdin};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::cli::{Cli, exit_code};
use crate::failure::{Failure, Result};
use crate::wait::wait_until;

/// `script` gives the command a terminal and passes on what goes in and comes out. Whoever runs the tests in
/// the background ignores Ctrl-C, and so would the command.
const AT_TERMINAL: [&str; 4] =
    ["sh", "-c", r#"exec env --default-signal=INT script -qefc "$*" /dev/null"#, "sh"];
/// No question and no end takes longer.
const ANSWERS_WITHIN: Duration = Duration::from_secs(60);

/// A running command and its terminal.
pub struct Terminal {
    child: Child,
    keys: ChildStdin,
    shown: Arc<Mutex<Vec<u8>>>,
    /// Reads the screen until the terminal is gone.
    reader: JoinHandle<()>,
    /// How much of it was waited for.
    seen: usize,
}

impl Terminal {
    /// Starts a command of `cli`, whose arguments hold nothing that a shell would take apart.
    pub fn start(cli: &Cli, args: &[&str]) -> Result<Terminal> {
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

    /// Waits until `text` is shown, after what was waited for before.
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

    /// Waits for the end; gives the exit code and everything that was shown.
    pub fn end(mut self) -> Result<(i32, String)> {
        let status =
            wait_until(ANSWERS_WITHIN, "the end of a command at a terminal", || {
                match self.child.try_wait() {
                    Ok(Some(status)) => Ok(status),
                    _ => Err(screen(&self.shown)),
                }
            });
        if status.is_err() {
            // Only the process that was started here; its terminal goes with it.
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
        // What was still on its way.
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
    use crate::binary::Binary;

    #[test]
    fn a_command_has_a_terminal_and_feels_its_keys() {
        let dir = tempfile::tempdir().unwrap();
        let cli = Cli::new(Binary::new("/bin/cat").unwrap(), dir.path());
        let mut terminal = Terminal::start(&cli, &["-"]).unwrap();
        terminal.press("hello\n").unwrap();
        terminal.wait_for("hello").unwrap();
        // Once by the terminal's echo, once by the command.
        terminal.wait_for("hello").unwrap();
        terminal.press("\x03").unwrap();
        let (code, _) = terminal.end().unwrap();
        assert_eq!(code, 130);
    }
}
