//! `conclave audit report`: writes the auditor's report as a page or as JSON.

use super::{SinceArg, parse_since};
use crate::error::CliError;
use crate::globals::GlobalArgs;
use crate::io::output::{self, CliResult, CommandOutput, OutputFormat};
use crate::io::output_file::{OutputFile, OverwritePolicy, is_stdout};
use crate::io::value_formats::{counted, parse_time};
use clap::Args;
use conclave_client::{Client, Error, Reason, v1};
use conclave_report::collect::{Period, Source, collect};
use conclave_report::output::{Format, Report, ReportError, Section, Spool, read_json};
use indicatif::{ProgressBar, ProgressFinish};
use parking_lot::Mutex;
use prost_types::Timestamp;
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The time between lines of progress if stderr is no terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(2);

/// Arguments of `audit report`.
#[derive(Debug, Args)]
pub struct ReportArgs {
    /// File to create: a page, or JSON if its name ends in .json. Required unless -o json prints the data
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Start of the period: a time (`2027-01-01`, `2027-01-01 12:00` in UTC, or RFC 3339) or this long ago (`365d`)
    /// [default: the oldest record]
    #[arg(long, value_name = "WHEN", value_parser = parse_since)]
    since: Option<SinceArg>,
    /// End of the period, exclusive: `2028-01-01` includes all of 31 December [default: now]
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    until: Option<Timestamp>,
}

pub(super) async fn run(args: ReportArgs, globals: &GlobalArgs) -> CliResult {
    let prints_json = globals.output == OutputFormat::Json;
    let out = args.out.filter(|path| !(prints_json && is_stdout(path)));
    if out.is_none() && !prints_json {
        let next = "add `--out report.html` for the page, or `-o json` for the data";
        return Err(CliError::usage("the report has no destination", next));
    }
    let file =
        out.as_ref().map(|path| OutputFile::create(path, OverwritePolicy::Keep)).transpose()?;

    let cluster = Cluster { client: globals.client()?, progress: Progress::new() };
    let period = Period { since: args.since.map(SinceArg::time), until: args.until };
    let report = match collect(&cluster, period, Spool::on_disk()).await {
        Err(denied) if denied.error().reason == Reason::PermissionDenied => {
            cluster.report_of_team(period).await
        }
        report => report,
    };
    let report = report.map_err(|error| {
        error.if_denied("ask for the role Auditor on the cluster or on your instance")
    })?;

    if let Some((path, file)) = out.as_ref().zip(file) {
        let is_json =
            path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"));
        let format = if is_json { Format::Json } else { Format::Html };
        write(&report, format, file, &cluster.progress).await?;
    }
    if prints_json {
        let stdout = OutputFile::create(Path::new("-"), OverwritePolicy::Keep)?;
        write(&report, Format::Json, stdout, &cluster.progress).await?;
    }

    cluster.progress.spinner.finish_and_clear();
    report.gaps().iter().for_each(|gap| output::warn(gap));
    Ok(match out.filter(|_| !prints_json) {
        Some(path) => CommandOutput::new(Value::Null, summary(&report, &path, globals)),
        None => CommandOutput::written(),
    })
}

async fn write(
    report: &Report,
    format: Format,
    mut file: OutputFile,
    progress: &Progress,
) -> Result<(), CliError> {
    let shows_progress = !file.is_terminal();
    if !shows_progress {
        progress.spinner.finish_and_clear();
    }

    let mut bytes = 0;
    for chunk in report.render(format) {
        let chunk = chunk?;
        file.write(chunk.as_bytes())?;
        bytes += chunk.len();
        if shows_progress {
            progress.show(format!("writing the report: {} MiB", bytes >> 20));
        }
        // Ctrl-C is noticed here, and removes the unfinished file.
        tokio::task::yield_now().await;
    }

    file.finish(OverwritePolicy::Keep).map(drop)
}

fn summary(report: &Report, path: &Path, globals: &GlobalArgs) -> String {
    let named = |id: uuid::Uuid| globals.instance.clone().unwrap_or_else(|| id.to_string());
    let instance = report.header.selection.instance.map(named);
    let subject =
        instance.map_or("the whole cluster".to_owned(), |name| format!("instance {name}"));

    format!(
        "wrote the report on {subject} to {}: {}, {}",
        path.display(),
        counted(report.count(Section::Exceptions), "exception"),
        counted(report.count(Section::OverdueRotations), "overdue rotation"),
    )
}

struct Cluster {
    client: Client,
    progress: Progress,
}

impl Cluster {
    /// The Auditor of an instance cannot read the whole log, so the node computes the report.
    async fn report_of_team(&self, period: Period) -> Result<Report, CliError> {
        let request = v1::GetInstanceReportRequest { from: period.since, before: period.until };
        let json = self.client.get_instance_report(request).await?.json;
        Ok(read_json(json.as_bytes(), Spool::on_disk())?)
    }
}

impl Source for Cluster {
    type Error = CliError;

    async fn read(
        &self,
        request: v1::ReadReportDataRequest,
    ) -> Result<v1::ReadReportDataAnswer, CliError> {
        Ok(self.client.read_report_data(request).await?)
    }

    fn progress(&self, items: &'static str, done: u64, total: Option<u64>) {
        let total = total.map(|total| format!(" of {total}")).unwrap_or_default();
        self.progress.show(format!("reading {items}: {done}{total}"));
    }
}

/// One changing line at a terminal, and otherwise a line every few seconds.
struct Progress {
    spinner: ProgressBar,
    logged_at: Mutex<Instant>,
}

impl Progress {
    fn new() -> Self {
        let spinner = ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear);
        Self { spinner, logged_at: Mutex::new(Instant::now()) }
    }

    fn show(&self, line: String) {
        let mut logged_at = self.logged_at.lock();
        if self.spinner.is_hidden() && logged_at.elapsed() >= LOG_INTERVAL {
            *logged_at = Instant::now();
            output::note(&line);
        }

        self.spinner.set_message(line);
        self.spinner.tick();
    }
}

impl From<ReportError> for CliError {
    fn from(error: ReportError) -> Self {
        match error {
            ReportError::EmptyPeriod { .. } => {
                Self::usage(error.to_string(), "choose a --since in the past, and a later --until")
            }
            ReportError::UnreadableResponse => Error::new(
                Reason::FeatureLevel,
                error.to_string(),
                "use the same release as the nodes",
            )
            .into(),
            _ => {
                let problem = format!("the report's temporary files cannot be used: {error}");
                Error::new(Reason::LocalFile, problem, "set TMPDIR to a directory with free space")
                    .into()
            }
        }
    }
}
