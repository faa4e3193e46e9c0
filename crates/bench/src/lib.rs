//! `conclave bench` and `conclave-bench`: what calls cost, as ratios to baselines that are measured beside them.
//!
//! Absolute times say as much about the machine as about the program. So every round measures each
//! subject and its baseline one after the other, several rounds are made, and what is reported is the
//! median of the rounds and of their ratios. The baselines: *echo*, a call of the same server behind
//! the same TLS, runtime and boundary that does nothing; *fsync*, a record appended to a file on the
//! same disk; *cipher*, the bare AEAD call; *etcd*, three nodes on loopback, if its program is found;
//! *OpenBao*, one node on loopback, likewise.
//!
//! Reading order: [`plan`] (what is measured, against what), [`rounds`], [`report`]; then the subjects.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::panic))]

mod args;
mod bao;
mod cipher;
pub mod conclave;
mod cpu;
pub mod etcd;
mod fsync;
pub mod growth;
mod json;
pub mod load;
mod machine;
pub mod page;
pub mod plan;
pub mod report;
mod rounds;
pub mod target;
pub mod text;

pub use args::BenchArgs;

use std::path::PathBuf;
use std::time::Duration;

use conclave_client::Error;
use futures::future::LocalBoxFuture;
use serde_json::{Value, json};

/// How often everything is measured.
pub const ROUNDS: usize = 5;

/// What is to be measured, and where.
#[derive(Debug)]
pub struct Options {
    /// Addresses of nodes, `HOST:PORT`; any of them leads to the others. Not needed with `dev`.
    pub addrs: Vec<String>,
    /// Folder of a development cluster on this machine.
    pub dev: Option<PathBuf>,
    /// Certificate of the cluster's authority. Not needed with `dev`.
    pub ca_cert: Option<PathBuf>,
    /// The token to show. Not needed with `dev`.
    pub token_file: Option<PathBuf>,
    /// How long each subject is measured in each round.
    pub span: Duration,
    /// Names of rows; empty: all.
    pub only: Vec<String>,
}

/// The result of a benchmark, in both output formats.
#[derive(Debug)]
pub struct Results {
    /// The report with all rounds.
    pub json: Value,
    /// The medians as a table.
    pub text: String,
}

/// Runs the benchmark, or with `keys` the growth benchmark. `progress` is called with the name of each step.
///
/// The function is not generic and boxes its future, so that callers do not compile the benchmark again.
///
/// # Errors
/// The cluster is unreachable or denies access, or a call failed during a measurement.
pub fn measure<'a>(
    options: &'a Options,
    keys: Option<u64>,
    progress: &'a dyn Fn(&str),
) -> LocalBoxFuture<'a, Result<Results, Error>> {
    Box::pin(async move {
        if let Some(keys) = keys {
            let growth = growth::run(options, keys, progress).await?;
            return Ok(Results { json: json!(growth), text: text::of_growth(&growth) });
        }
        let measured = plan::chosen(&options.only)?;
        let target = target::Target::find(options).await?;
        let report = rounds::run(&target, &measured, options.span, progress).await?;
        Ok(Results { json: json!(report), text: text::of_report(&report) })
    })
}
