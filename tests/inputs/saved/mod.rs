//! Tests of input as people save, paste and type it.

mod binary;
mod canary;
mod files;
mod forms;
mod property;
mod signatures;
mod table;
mod values;
