//! The verdict and the figures of each phase, as a line of text and as an HTML page that needs no other file.

mod timeline;

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use super::history::{self, Record};
use super::statistics::{CallCounts, Statistics};
use super::verdict::{Conclusion, Verdict};
use crate::failure::Result;

/// How many violations of a phase are shown.
const SHOWN_VIOLATIONS: usize = 3;
const COLUMNS: [&str; 11] = [
    "seconds",
    "faults",
    "answered",
    "unavailable",
    "unknown",
    "rekeys",
    "rotations",
    "available %",
    "longest pause s",
    "p50 ms",
    "p99 ms",
];
const STYLE: &str = "body{font:15px system-ui,sans-serif;max-width:1100px;margin:2em auto;padding:0 1em;color:#222;background:#fff}\
    table{border-collapse:collapse}td,th{padding:.2em .6em;text-align:right;border-bottom:1px solid #ddd}\
    td:first-child,th:first-child{text-align:left}pre{overflow:auto;background:#fbeaea;padding:1em}svg{max-width:100%;height:auto}\
    .Valid,.Caught{color:#17663a}.Violation{color:#b3261e}.HarnessFailure{color:#8a5a00}";

pub(super) struct PhaseReport {
    pub(super) name: String,
    pub(super) verdict: Verdict,
    /// The values of [`COLUMNS`].
    figures: [String; COLUMNS.len()],
    description: String,
    timeline: String,
}

impl PhaseReport {
    /// Judges the history in `file`.
    pub(super) fn of(file: &Path) -> Result<Self> {
        let (records, name) = (
            history::read(file)?,
            file.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
        );
        let statistics = Statistics::of(&records);
        let counts = CallCounts::of(statistics.calls.iter().copied());
        let latency =
            |percentile| format!("{:.1}", counts.latency_ms(percentile).unwrap_or_default());
        let figures = [
            ((statistics.ended - statistics.begun) / 1_000_000).to_string(),
            statistics.faults.len().to_string(),
            counts.answered().to_string(),
            counts.unavailable.to_string(),
            counts.unknown.to_string(),
            statistics.rekeys.to_string(),
            statistics.rotations.to_string(),
            format!("{:.1}", statistics.availability()),
            format!("{:.1}", statistics.longest_pause()),
            latency(50),
            latency(99),
        ];
        let start = match records.first() {
            Some(Record::Start { seed, is_upgrade: true, .. }) => {
                format!("Seed {seed}. The nodes start with an earlier release.")
            }
            Some(Record::Start { seed, .. }) => format!("Seed {seed}. All nodes run one release."),
            _ => String::new(),
        };
        let workloads = statistics
            .workloads()
            .into_iter()
            .map(|((workload, protocol), count)| format!("{workload} ({protocol:?}) {count}"));
        let description =
            format!("{start} Answered calls: {}.", workloads.collect::<Vec<_>>().join(", "));
        Ok(Self {
            timeline: timeline::svg(&name, &statistics),
            verdict: Verdict::of(&records),
            name,
            figures,
            description,
        })
    }

    fn conclusion(&self) -> &'static str {
        match self.verdict.conclusion() {
            Conclusion::Valid => "valid",
            Conclusion::Violation => "VIOLATION",
            Conclusion::Caught => "control caught",
            Conclusion::HarnessFailure => "HARNESS FAILURE",
        }
    }

    /// The first violations, and all failures of the harness.
    fn problems(&self) -> Vec<String> {
        let Verdict { violations, harness_failures, .. } = &self.verdict;
        let more = violations
            .len()
            .checked_sub(SHOWN_VIOLATIONS + 1)
            .map(|more| format!("and {} more violations", more + 1));
        let violations =
            violations.iter().take(SHOWN_VIOLATIONS).map(ToString::to_string).chain(more);
        violations.chain(harness_failures.iter().map(|text| format!("harness: {text}"))).collect()
    }
}

impl fmt::Display for PhaseReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [seconds, faults, answered, _, unknown, rekeys, _, available, ..] = &self.figures;
        write!(
            f,
            "{}: {} ({seconds} s, {faults} faults, {answered} calls answered, {unknown} unknown, {rekeys} rekeys, {available}% available)",
            self.name,
            self.conclusion()
        )?;
        match self.verdict.conclusion() {
            Conclusion::Caught => write!(f, " by \"{}\"", self.verdict.violations[0].invariant),
            _ => self.problems().iter().try_for_each(|problem| write!(f, "\n  {problem}")),
        }
    }
}

/// Writes `report.html` and each phase's timeline, and returns the path of the report.
pub(super) fn write(folder: &Path, reports: &[PhaseReport]) -> Result<PathBuf> {
    let cells = |tag: &str, values: &mut dyn Iterator<Item = &str>| {
        values.map(|value| format!("<{tag}>{value}</{tag}>")).collect::<String>()
    };
    let (mut rows, mut sections) = (String::new(), String::new());
    for (number, report) in reports.iter().enumerate() {
        fs::write(folder.join(format!("{}.svg", report.name)), &report.timeline)?;
        let (name, verdict) = (
            escape(&report.name),
            format!("<b class=\"{:?}\">{}</b>", report.verdict.conclusion(), report.conclusion()),
        );
        let figures = cells("td", &mut report.figures.iter().map(String::as_str));
        rows += &format!(
            "<tr><td><a href=\"#phase-{number}\">{name}</a></td><td>{verdict}</td>{figures}</tr>\n"
        );
        let problems: String = report
            .problems()
            .iter()
            .map(|problem| format!("<pre>{}</pre>", escape(problem)))
            .collect();
        sections += &format!(
            "<h2 id=\"phase-{number}\">{name}: {verdict}</h2>\n{problems}{}\n<p>{}</p>\n",
            report.timeline, report.description
        );
    }
    let (path, head) = (
        folder.join("report.html"),
        cells("th", &mut ["phase and nodes", "verdict"].into_iter().chain(COLUMNS)),
    );
    let page = format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><title>Conclave fault report</title><style>{STYLE}</style>\n\
         <h1>Conclave fault report</h1>\n<p>A call is <i>answered</i> if it succeeds, or is refused because of its key or credential. \
         It is <i>unavailable</i> if it certainly had no effect, and <i>unknown</i> if it may have had one. The cluster is \
         <i>available</i> in each 100 ms in which a call is answered. A <i>control</i> has a deliberate defect that must be caught.</p>\n\
         <table><tr>{head}</tr>\n{rows}</table>\n{sections}</html>\n"
    );
    fs::write(&path, page)?;
    Ok(path)
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_report_has_the_figures_of_a_history_and_shows_its_text_as_text() {
        let call = |at_ms: u64, outcome: &str| {
            let times =
                format!(r#""invoked":{},"returned":{}"#, at_ms * 1_000 - 2_000, at_ms * 1_000);
            format!(
                r#"{{"call":{{"client":1,"node":1,"protocol":"aws",{times},"action":{{"show":1}},"outcome":{outcome}}}}}"#
            )
        };
        let lines = [
            r#"{"start":{"seed":1,"control":null,"is_upgrade":false}}"#.to_owned(),
            call(1_000, r#"{"done":{}}"#),
            call(1_500, r#""unknown""#),
            call(1_600, r#"{"refused":"SEALED"}"#),
            call(2_950, r#"{"done":{}}"#),
            r#"{"fault":{"nemesis":"kill","nodes":[2],"detail":"<script>","begun":1100000,"ended":2900000}}"#.to_owned(),
            r#"{"finding":"<script>"}"#.to_owned(),
        ];
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("<script>.jsonl");
        fs::write(&file, lines.join("\n")).unwrap();
        let report = PhaseReport::of(&file).unwrap();
        assert_eq!(
            report.figures,
            ["1", "1", "2", "1", "1", "0", "0", "10.0", "1.9", "2.0", "2.0"]
        );
        let page = fs::read_to_string(write(folder.path(), &[report]).unwrap()).unwrap();
        assert!(
            page.contains("VIOLATION")
                && page.contains("kill &lt;script&gt;")
                && !page.contains("<script>"),
            "{page}"
        );
    }
}
