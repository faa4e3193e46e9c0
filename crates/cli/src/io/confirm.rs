//! The confirmation prompt shown before a destructive command.

use super::output::{CliResult, CommandOutput};
use super::{output, prompt};
use crate::error::CliError;
use conclave_client::Error;
use conclave_formats::text::{InputText, typed};
use serde_json::Value;
use std::cell::RefCell;
use std::rc::Rc;

const QUESTION: &str = "Continue? Type yes: ";

/// A confirmation prompt for one command, which `--yes` skips.
pub(crate) struct ConfirmationPrompt<'a> {
    /// `--yes` was given.
    pub(crate) yes: bool,
    /// The command, for example `key disable`.
    pub(crate) command: &'a str,
}

impl<'a> ConfirmationPrompt<'a> {
    /// Fails unless `--yes` was given or a terminal is available for the prompt. Call before sending any request.
    pub(crate) fn new(yes: bool, command: &'a str) -> Result<Self, CliError> {
        let question = ConfirmationPrompt { yes, command };
        question.answerable(output::can_prompt()).map(|()| question)
    }

    /// Shows `impact` and asks the user to confirm, unless `--yes` was given.
    pub(crate) async fn ask(&self, impact: &str) -> Result<(), CliError> {
        if self.yes {
            return Ok(());
        }
        output::note(impact);
        self.check(prompt::line(QUESTION).await?)
    }

    /// Asks only if a person can answer. If `stdin_has_data`, as after `age -d … |`, the controlling terminal is asked.
    pub(crate) async fn ask_if_attended(&self, stdin_has_data: bool) -> Result<(), CliError> {
        if self.yes {
            return Ok(());
        }
        if output::can_prompt() {
            return self.check(prompt::line(QUESTION).await?);
        }

        match stdin_has_data.then(prompt::controlling_terminal).flatten() {
            Some(terminal) => self.check(prompt::line_from(terminal, QUESTION).await?),
            None => Ok(()),
        }
    }

    fn check(&self, answer: Option<InputText>) -> Result<(), CliError> {
        let is_yes = |text: &str| typed(text).eq_ignore_ascii_case("yes").then_some(()).ok_or(());
        if answer.is_some_and(|answer| answer.parse(is_yes).is_ok()) {
            return Ok(());
        }
        Err(CliError::usage(format!("{} was not confirmed", self.command), "nothing was changed"))
    }

    fn answerable(&self, terminal: bool) -> Result<(), CliError> {
        if self.yes || terminal {
            return Ok(());
        }
        Err(CliError::usage(
            format!("{} requires confirmation, but no terminal is attached", self.command),
            format!("add --yes: conclave {} … --yes", self.command),
        ))
    }
}

/// Lets an offline task ask for confirmation between its checks and its changes, so that it reads its inputs only once.
#[derive(Clone, Debug)]
pub struct Confirmation {
    yes: bool,
    command: &'static str,
    /// Keeps the exit code of a refusal, which the task's error type cannot carry.
    refusal: Rc<RefCell<Option<CliError>>>,
}

impl Confirmation {
    /// Shows `impact` and asks the user to confirm, unless `--yes` was given.
    ///
    /// # Errors
    /// The user declines, or there is no terminal.
    pub async fn ask(&self, impact: &str) -> Result<(), Error> {
        let answer = async { ConfirmationPrompt::new(self.yes, self.command)?.ask(impact).await };
        answer.await.map_err(|refusal| self.refusal.borrow_mut().insert(refusal).error().clone())
    }

    pub(crate) fn new(yes: bool, command: &'static str) -> Self {
        Self { yes, command, refusal: Rc::default() }
    }

    /// Like [`Self::new`], but fails at once if nobody could answer.
    pub(crate) fn answerable(yes: bool, command: &'static str) -> Result<Self, CliError> {
        ConfirmationPrompt::new(yes, command).map(|_| Self::new(yes, command))
    }

    /// Converts the result of the task.
    pub(crate) fn output(self, result: Result<(Value, String), Error>) -> CliResult {
        let (json, text) =
            result.map_err(|error| self.refusal.take().unwrap_or_else(|| error.into()))?;
        Ok(CommandOutput::new(json, text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_terminal_yes_is_needed() {
        for (yes, terminal, good) in
            [(true, true, true), (true, false, true), (false, true, true), (false, false, false)]
        {
            let question = ConfirmationPrompt { yes, command: "key disable" };
            let outcome = question.answerable(terminal);
            assert_eq!(outcome.is_ok(), good);
            if let Err(failure) = outcome {
                assert_eq!(failure.exit_code(), 2);
                assert!(failure.error().next.contains("--yes"));
            }
        }
    }
}
