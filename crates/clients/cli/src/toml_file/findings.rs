//! Collects the mistakes and warnings of a file, and reports them by line.

use super::lines::{Lines, ancestors};
use crate::error::CliError;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// Sentences, each with a cause and its correction, by their place in the file.
type ByPlace = RefCell<BTreeMap<String, Vec<String>>>;

pub(crate) struct Findings {
    lines: Lines,
    mistakes: ByPlace,
    warnings: ByPlace,
}

impl Findings {
    pub(crate) fn new(lines: Lines) -> Self {
        Self { lines, mistakes: ByPlace::default(), warnings: ByPlace::default() }
    }

    pub(crate) fn mistake(&self, place: &str, text: &str) {
        self.mistakes.borrow_mut().entry(place.to_owned()).or_default().push(text.to_owned());
    }

    /// Records a mistake, unless the value could not be read and the mistake is therefore about its default.
    pub(crate) fn mistake_if_first(&self, place: &str, text: &str) {
        if !self.has_mistake_in(place) {
            self.mistake(place, text);
        }
    }

    pub(crate) fn warning(&self, place: &str, text: &str) {
        self.warnings.borrow_mut().entry(place.to_owned()).or_default().push(text.to_owned());
    }

    pub(crate) fn has_mistakes(&self) -> bool {
        !self.mistakes.borrow().is_empty()
    }

    /// Whether there is a mistake at `place` or within it.
    pub(crate) fn has_mistake_in(&self, place: &str) -> bool {
        let mistakes = self.mistakes.borrow();
        let mut candidates =
            mistakes.range(place.to_owned()..).take_while(|(found, _)| found.starts_with(place));
        candidates.any(|(found, _)| ancestors(found).any(|outer| outer == place))
    }

    /// Whether the file has anything at `place`.
    pub(crate) fn is_written(&self, place: &str) -> bool {
        self.lines.of(place).is_some()
    }

    /// The line of `place`. For a missing field, that is the line of its section.
    pub(crate) fn line(&self, place: &str) -> usize {
        ancestors(place).find_map(|outer| self.lines.of(outer)).unwrap_or(1)
    }

    /// Returns the warnings, or an error that lists all mistakes.
    pub(crate) fn conclude(&self, path: &Path, next: String) -> Result<Vec<String>, CliError> {
        let name = path.display().to_string();
        let message = match self.by_line(&self.mistakes).as_slice() {
            [] => {
                let warnings = self.by_line(&self.warnings);
                return Ok(warnings.iter().map(|warning| format!("{name}: {warning}")).collect());
            }
            [only] => format!("{name}: {only}"),
            all => format!("{name} has {} mistakes:\n  {}", all.len(), all.join("\n  ")),
        };

        Err(CliError::usage(message, next))
    }

    /// Sorts by line, and drops repetitions: each host's check finds a mistake in the settings of all hosts.
    fn by_line(&self, findings: &ByPlace) -> Vec<String> {
        let mut sorted = BTreeSet::new();
        for (place, texts) in findings.borrow().iter() {
            sorted.extend(texts.iter().map(|text| (self.line(place), text.clone())));
        }
        sorted.iter().map(|(line, text)| format!("line {line}: {text}")).collect()
    }
}
