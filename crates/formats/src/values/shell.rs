//! Writes values into command lines that people paste into a POSIX shell.

/// Quotes a word, if it needs that.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-.,:/@=".contains(c);
    match word.chars().all(is_plain) && !word.starts_with('=') {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// Formats options as ` --NAME VALUE`, and leaves out those with an empty value.
pub fn options<'a>(options: impl IntoIterator<Item = (&'a str, String)>) -> String {
    let mut text = String::new();
    for (name, value) in options.into_iter().filter(|(_, value)| !value.is_empty()) {
        // On its own, a value that begins with a dash would be read as an option.
        let separator = if value.starts_with('-') { '=' } else { ' ' };
        text += &format!(" --{name}{separator}{}", quoted(&value));
    }
    text
}
