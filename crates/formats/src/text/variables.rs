//! Reads files of `NAME=VALUE` lines: settings, profiles of the AWS CLI, and scripts that only set variables.

use zeroize::Zeroizing;

use super::error::InputError;
use super::pasted::{is_fence, plain, unquote};

/// How POSIX shells, `cmd.exe` and PowerShell begin an assignment, in any letter case.
const SHELL_PREFIXES: [&str; 4] = ["export ", "declare -x ", "set ", "$env:"];

const UNCLOSED_QUOTE: &str = "a quote is not closed";
const TRAILING_TEXT: &str =
    "text follows the value; write one variable on each line, and put # before a comment";

/// One assignment. Its value is parsed on demand, because a script may set other variables in ways that only a shell can read.
pub struct Variable<'a> {
    /// The line number, from 1.
    pub line: usize,
    /// The text before the equals sign.
    pub name: &'a str,
    /// Whether the line is written for a shell, as with `export`.
    pub is_exported: bool,
    /// The rest of the line, which may be secret.
    raw_value: &'a str,
}

/// Returns an item for each line that is neither empty nor a comment. Call it within [`super::InputText::parse_exact`].
pub fn variables(text: &str) -> impl Iterator<Item = Result<Variable<'_>, InputError>> {
    let is_skipped = |content: &str| {
        content.is_empty()
            || content.starts_with(['#', ';'])
            || content.starts_with("unset ")
            || is_fence(content)
    };

    (1..)
        .zip(text.lines().map(unquote))
        .filter(move |(_, content)| !is_skipped(content))
        .map(|(line, content)| Variable::parse(line, content))
}

impl<'a> Variable<'a> {
    fn parse(line: usize, content: &'a str) -> Result<Self, InputError> {
        let exported = SHELL_PREFIXES.iter().find_map(|prefix| after_prefix(content, prefix));
        let assignment = exported.unwrap_or(content).split_once('=');
        let (name, raw_value) =
            assignment.ok_or(InputError::Line { line, problem: "expected NAME=VALUE" })?;

        let name = name.trim_matches(is_blank);
        Ok(Self { line, name, is_exported: exported.is_some(), raw_value })
    }

    /// Returns the value without its quotes, and without the comment after it. Variables in it are not expanded.
    pub fn value(&self) -> Result<Zeroizing<String>, InputError> {
        let start = self.raw_value.trim_start_matches(is_blank);
        let value = match start.starts_with(is_quote) {
            true => quoted_value(start),
            false => self.bare_value(),
        };

        value.map_err(|problem| self.error(problem))
    }

    /// Whether a shell would take the value from another variable or from a command.
    pub fn is_substitution(&self) -> bool {
        let unquoted = self.raw_value.trim_start_matches(|c| is_blank(c) || plain(c) == Some('"'));
        self.is_exported && unquoted.starts_with(['$', '`'])
    }

    /// Returns an error that names the line.
    pub fn error(&self, problem: &'static str) -> InputError {
        InputError::Line { line: self.line, problem }
    }

    fn bare_value(&self) -> Result<Zeroizing<String>, &'static str> {
        let mut value = without_comment(self.raw_value);
        if self.is_exported {
            value = value.trim_end_matches(';');
            if value.split_whitespace().skip(1).any(|word| word.contains('=')) {
                return Err(TRAILING_TEXT);
            }
        }

        Ok(Zeroizing::new(value.to_owned()))
    }
}

/// Reads a word that begins with a quote. As in a shell, adjacent parts are joined: `'it'\''s'` is one value.
fn quoted_value(text: &str) -> Result<Zeroizing<String>, &'static str> {
    // It never grows, so no copy is left behind.
    let mut value = Zeroizing::new(String::with_capacity(text.len()));
    let mut characters = text.chars();
    while let Some(c) = characters.next().filter(|c| !is_blank(*c) && *c != ';') {
        match c {
            '#' => return Ok(value),
            '\\' => value.extend(characters.next()),
            open if is_quote(open) => {
                // Within ASCII quotes, typographic ones are part of the value.
                let closes = |c| c == open || !open.is_ascii() && plain(c) == plain(open);
                let (part, rest) = characters.as_str().split_once(closes).ok_or(UNCLOSED_QUOTE)?;
                value.push_str(part);
                characters = rest.chars();
            }
            _ => value.push(c),
        }
    }

    match characters.find(|c| !is_blank(*c)) {
        None | Some('#' | ';') => Ok(value),
        Some(_) => Err(TRAILING_TEXT),
    }
}

/// A comment begins only after a space, because a password may contain these characters.
fn without_comment(text: &str) -> &str {
    let is_comment = |at: &usize| {
        let (before, rest) = text.split_at(*at);
        // In `secret = #abc`, the first word is the value.
        let is_first_word = before.chars().all(is_blank) && !rest[1..].starts_with(is_blank);
        before.ends_with(char::is_whitespace) && !is_first_word
    };
    let end = text.match_indices(['#', ';']).map(|(at, _)| at).find(is_comment);

    text[..end.unwrap_or(text.len())].trim_matches(is_blank)
}

fn after_prefix<'a>(text: &'a str, prefix: &str) -> Option<&'a str> {
    let mut characters = text.chars();
    let is_next = |wanted: char| {
        characters.next().and_then(plain).is_some_and(|c| c.eq_ignore_ascii_case(&wanted))
    };

    prefix.chars().all(is_next).then_some(characters.as_str())
}

fn is_blank(c: char) -> bool {
    matches!(plain(c), None | Some(' '))
}

fn is_quote(c: char) -> bool {
    matches!(plain(c), Some('"' | '\''))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn value_of_a(line: &str) -> Result<String, InputError> {
        let text = format!("# A=old\n; A=old\n{line}\n");
        let variable = variables(&text).next().unwrap()?;

        assert_eq!(variable.name, "A", "{line}");
        variable.value().map(|value| value.to_string())
    }

    #[test]
    fn every_way_to_write_a_variable_gives_the_same_value() {
        for line in [
            "A=b/c+=",
            "  A = b/c+= ; backups",
            "> A\u{a0}=\u{a0}b/c+=\u{200b}",
            "export\tA=b/c+=;\t# backups",
            "export A=\"b/c+=\" # the team's",
            "export A='b/c+=';",
            "declare -x A=\"b\"/c+=",
            "A=“b/c+=”",
            "A = „b/c+=“",
            "SET A=b/c+=",
            "$Env:A = \"b/c+=\"",
        ] {
            assert_eq!(value_of_a(line).as_deref(), Ok("b/c+="), "{line}");
        }
    }

    #[test]
    fn punctuation_within_a_value_is_kept() {
        for (line, expected) in [
            ("A=b#c;d;", "b#c;d;"),
            ("A = #b", "#b"),
            ("A = # none", ""),
            ("A=\"b # “c” – d\"", "b # “c” – d"),
            (r"export A='it'\''s'", "it's"),
            ("A=b, c", "b, c"),
        ] {
            assert_eq!(value_of_a(line).as_deref(), Ok(expected), "{line}");
        }
    }

    #[test]
    fn an_unclear_line_is_refused_with_its_number() {
        for line in ["A", "A='b", "A=\"b\", \"c\"", "export A=b C=d", "export A='b'; export C=d"] {
            assert!(matches!(value_of_a(line), Err(InputError::Line { line: 3, .. })), "{line}");
        }
    }
}
