//! The position of a key in a listing by alias. It does not depend on the instance, so such listings can be merged.

/// Starts a cursor that has passed all aliases, and continues by ID with the keys that no alias has found. It sorts after
/// every character of an alias.
pub const UNNAMED: &str = "~";

/// Returns the alias under which a search for `text` lists a key. A key with several matching aliases is listed once.
pub fn listed_alias<'a>(aliases: &'a [String], text: &str) -> Option<&'a str> {
    aliases.iter().map(String::as_str).filter(|alias| contains(alias, text)).min()
}

/// Returns whether `name` contains `text`, ignoring ASCII case.
pub fn contains(name: &str, text: &str) -> bool {
    let mut parts = name.as_bytes().windows(text.len().max(1));
    text.is_empty() || parts.any(|part| part.eq_ignore_ascii_case(text.as_bytes()))
}
