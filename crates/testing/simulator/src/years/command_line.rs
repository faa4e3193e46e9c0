//! Splits the `conclave …` command line of a warning into words and options, as a shell and the client would.

use std::collections::BTreeMap;

/// A command line without the program's name.
#[derive(Default)]
pub(super) struct CommandLine {
    /// The subcommands and positional arguments.
    pub(super) words: Vec<String>,
    options: BTreeMap<String, String>,
}

impl CommandLine {
    /// Parses a line in which every option but `--renew` and `--rsa` has a value.
    pub(super) fn parse(line: &str) -> Result<CommandLine, String> {
        let mut words = line.split('\'').enumerate().flat_map(|(position, part)| {
            let is_quoted = position % 2 == 1;
            if is_quoted { vec![part] } else { part.split_whitespace().collect() }
        });
        if words.next() != Some("conclave") {
            return Err("it is no command line".to_owned());
        }
        let mut parsed = CommandLine::default();
        while let Some(word) = words.next() {
            match word.strip_prefix("--") {
                Some(flag @ ("renew" | "rsa")) => {
                    drop(parsed.options.insert(flag.to_owned(), String::new()))
                }
                Some(name) => {
                    let value = words.next().ok_or(format!("--{name} has no value"))?;
                    parsed.options.insert(name.to_owned(), value.to_owned());
                }
                None => parsed.words.push(word.to_owned()),
            }
        }
        Ok(parsed)
    }

    /// Returns the value of an option, and marks the option as understood.
    pub(super) fn take(&mut self, option: &str) -> Option<String> {
        self.options.remove(option)
    }

    /// Like [`CommandLine::take`], for an option without which the client would refuse the line.
    pub(super) fn require(&mut self, option: &str) -> Result<String, String> {
        self.take(option).ok_or(format!("--{option} is missing"))
    }

    /// Fails if an option was not understood.
    pub(super) fn finish(self) -> Result<(), String> {
        self.options.keys().next().map_or(Ok(()), |name| Err(format!("--{name} is unknown")))
    }
}

/// Returns the command line with which `next` begins, and then those that its comment names.
pub(super) fn all_in(next: &str) -> Vec<&str> {
    let (first, comment) = next.split_once(" #").unwrap_or((next, ""));
    let later = comment.split([';', ',']).filter_map(|part| Some(&part[part.find("conclave ")?..]));
    [first].into_iter().chain(later).collect()
}
