//! Generates the references for the API and for names. `UPDATE_REFERENCE=1` writes the pages.

mod alarms;
mod api;
mod names;
