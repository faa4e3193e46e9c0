//! The command and the arguments that the user has typed.

use clap::ArgMatches;
use clap::parser::ValueSource;

/// The innermost subcommand of a command line.
pub(super) struct TypedCommand<'a> {
    /// The command's words, such as `key create`.
    pub(super) name: String,
    /// The command's own arguments, and the global options.
    arguments: &'a ArgMatches,
}

impl<'a> TypedCommand<'a> {
    pub(super) fn of(mut arguments: &'a ArgMatches) -> Self {
        let mut words = Vec::new();
        while let Some((word, inner)) = arguments.subcommand() {
            words.push(word);
            arguments = inner;
        }
        Self { name: words.join(" "), arguments }
    }

    /// Returns the IDs of the arguments that come neither from a default nor from the environment.
    pub(super) fn ids(&self) -> impl Iterator<Item = &'a str> {
        let arguments = self.arguments;
        let ids = arguments.ids().map(clap::Id::as_str);
        ids.filter(move |id| arguments.value_source(id) == Some(ValueSource::CommandLine))
    }

    pub(super) fn has(&self, id: &str) -> bool {
        self.ids().any(|typed| typed == id)
    }

    /// Returns the first value of an argument, if the command has that argument.
    pub(super) fn text(&self, id: &str) -> Option<&'a str> {
        self.arguments.try_get_raw(id).ok()??.next()?.to_str()
    }
}
