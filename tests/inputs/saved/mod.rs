//! Tests of input as people save, paste and type it.

mod canary;
mod files;
mod forms;
mod property;
mod table;
mod values;
