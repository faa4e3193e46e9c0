//! The options of a list that is shown whole unless a page is asked for.

use clap::Args;
use serde_json::{Value, json};

use crate::output::Answer;

/// The size of a page if only `--cursor` is given.
const DEFAULT_LIMIT: u32 = 100;

/// Which page of a list is wanted.
#[derive(Debug, Args)]
pub struct PageArgs {
    /// Show one page with at most this many entries, 1 to 1000 [default: the whole list]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1000))]
    limit: Option<u32>,
    /// Where to continue: `next_cursor` of the previous page
    #[arg(long)]
    cursor: Option<u64>,
}

impl PageArgs {
    /// The limit and the cursor of the page; `None`: the whole list.
    pub(crate) fn wanted(&self) -> Option<(u32, Option<u64>)> {
        let limit = self.limit.or(self.cursor.map(|_| DEFAULT_LIMIT))?;
        Some((limit, self.cursor))
    }
}

/// The output for the entries of a list, which stand under `name` in JSON.
pub(crate) fn answer(name: &str, entries: &[Value], mut text: String, next: Option<u64>) -> Answer {
    if let Some(next) = next {
        text.push_str(&format!("there are more {name}; next page: --cursor {next}\n"));
    }
    // A string, because many JSON parsers round large numbers.
    let next = next.map(|next| next.to_string());
    Answer::new(json!({ name: entries, "next_cursor": next }), text)
}
