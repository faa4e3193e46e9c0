//! The present place of each page and section that has moved.

use super::page::linked_page;

/// The book's configuration. Its table of redirects serves this command too.
pub(super) const BOOK: &str = include_str!("../../../../book/book.toml");

/// A page by its name, or one of its sections.
pub(super) struct Place {
    pub(super) page: String,
    /// Empty for the whole page.
    pub(super) anchor: &'static str,
}

pub(super) struct Redirect {
    pub(super) from: Place,
    pub(super) to: Place,
}

/// Reads the lines of the form `"/guide/old.html" = "new.html#section"`.
pub(super) fn parse(book: &'static str) -> Vec<Redirect> {
    let redirect = |line: &'static str| {
        let (from, to) = line.strip_prefix("\"/")?.strip_suffix('"')?.split_once("\" = \"")?;
        Some(Redirect { from: place("", from)?, to: place(from, to)? })
    };
    book.lines().filter_map(redirect).collect()
}

/// Returns the place that a link in the book's file `base` leads to.
fn place(base: &str, link: &'static str) -> Option<Place> {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let source = file.replace("index.html", "README.md").replace(".html", ".md");
    Some(Place { page: linked_page(base, &source)?, anchor })
}
