//! A finished report: its rows in a spool, the page and the JSON that are written from them, and the reader of both.

mod cell;
mod entry;
mod error;
mod history_cells;
mod json;
mod page;
mod report;
mod saved;
mod section;
mod spool;
mod statement_cells;
mod wording;

pub(crate) use entry::Entry;
pub use error::ReportError;
pub use json::read_json;
pub(crate) use report::RELEASE;
pub use report::{Format, Header, Report};
pub use saved::{read_piped, read_saved};
pub use section::Section;
pub use spool::{MemoryBudget, Spool};
