//! Startup progress output for `conclave dev`: a spinner on a terminal, otherwise one plain line per step.

use std::io::IsTerminal;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

/// The spinner's tick interval.
const TURN: Duration = Duration::from_millis(100);

/// Shows the startup steps on stderr.
pub struct Progress {
    spinner: Option<ProgressBar>,
}

impl Progress {
    /// Creates the progress display, with a spinner if stderr is a terminal.
    pub fn new() -> Progress {
        let spinner = std::io::stderr().is_terminal().then(|| {
            let bar = ProgressBar::new_spinner();
            let style = ProgressStyle::with_template("{spinner} {msg} ({elapsed})");
            bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_spinner()));
            bar.enable_steady_tick(TURN);
            bar
        });
        Progress { spinner }
    }

    /// Shows the description of the step that is starting.
    pub fn step(&self, what: &str) {
        match &self.spinner {
            Some(bar) => bar.set_message(what.to_owned()),
            None => super::say_on_stderr(what),
        }
    }

    /// Clears the spinner line.
    pub fn done(&self) {
        if let Some(bar) = &self.spinner {
            bar.finish_and_clear();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.done();
    }
}
