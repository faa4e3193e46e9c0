//! Reads a saved report back.
//!
//! A page carries its data in comments. It is accepted only if that data renders as exactly this page, style included, so a check
//! of the data is a check of what a reader sees.

use super::entry::Entry;
use super::error::ReportError;
use super::json;
use super::page::{HEADER, parse_comment};
use super::report::{Format, RELEASE, Report};
use super::section::Section;
use super::spool::Spool;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Seek};

/// The row of the largest audit record is far shorter.
const MAX_LINE_BYTES: u64 = 16 << 20;
/// The most that is copied from a pipe into a temporary file.
const MAX_PIPED_BYTES: u64 = 1 << 30;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Reads a page or the JSON of a report, without holding its rows in memory.
///
/// # Errors
/// The file is no complete report, or the page differs from its data.
pub fn read_saved(file: File) -> Result<Report, ReportError> {
    if !file.metadata()?.is_file() {
        return read_piped(file);
    }

    let mut input = from_start(&file)?;
    if input.fill_buf()?.trim_ascii_start().starts_with(b"{") {
        return json::read_json(input, Spool::on_disk());
    }

    let report = read_page(input)?;
    let release = report.header.origin.release.clone();
    match first_difference(&report, from_start(&file)?)? {
        None => Ok(report),
        Some(line) if release == RELEASE => Err(ReportError::Edited { line }),
        Some(line) => Err(ReportError::OtherRelease { line, release }),
    }
}

/// Like [`read_saved`]. A page is read twice, which a pipe does not allow, so this makes a copy.
///
/// # Errors
/// Also if the input is too large.
pub fn read_piped(input: impl Read) -> Result<Report, ReportError> {
    let mut input = BufReader::new(input).take(MAX_PIPED_BYTES + 1);
    if input.fill_buf()?.contains(&0) {
        return Err(ReportError::Malformed("it is not text in UTF-8".to_owned()));
    }

    let mut copy = conclave_platform::temporary::unnamed()?;
    if io::copy(&mut input, &mut copy)? > MAX_PIPED_BYTES {
        let problem =
            "more than the limit of 1 GiB came through the pipe; save the report to a file first";
        return Err(io::Error::other(problem).into());
    }
    read_saved(copy)
}

fn from_start(mut file: &File) -> io::Result<BufReader<&File>> {
    file.rewind()?;

    let mut input = BufReader::new(file);
    if input.fill_buf()?.starts_with(BYTE_ORDER_MARK) {
        input.consume(BYTE_ORDER_MARK.len());
    }
    Ok(input)
}

/// Skips a damaged row, whose line the comparison then reports.
fn read_page(mut input: impl BufRead) -> Result<Report, ReportError> {
    let mut spool = Spool::on_disk();
    let mut header = None;

    while let Some(line) = next_line(&mut input)? {
        let Some((name, data)) = parse_comment(&line) else { continue };
        if name == HEADER {
            header = Some(serde_json::from_str(data)?);
        } else if let Some(section) = Section::named(name)
            && let Ok(entry) = Entry::parse(section, data)
        {
            spool.push(section, &entry);
        }
    }

    let problem = "it is neither JSON nor a page with the report's data";
    Report::new(header.ok_or_else(|| ReportError::Malformed(problem.to_owned()))?, spool)
}

fn first_difference(report: &Report, mut input: impl BufRead) -> Result<Option<u64>, ReportError> {
    let mut number = 1;

    for chunk in report.render(Format::Html) {
        for expected in chunk?.lines() {
            if next_line(&mut input)?.as_deref() != Some(expected) {
                return Ok(Some(number));
            }
            number += 1;
        }
    }
    Ok(next_line(&mut input)?.map(|_| number))
}

/// Returns the next line without its ending, which a mail program may have changed.
fn next_line(input: &mut impl BufRead) -> io::Result<Option<String>> {
    let mut line = Vec::new();
    let length = input.by_ref().take(MAX_LINE_BYTES).read_until(b'\n', &mut line)?;
    if length as u64 == MAX_LINE_BYTES {
        return Err(io::Error::other(
            "a line has more than the limit of 16 MiB, so this is no report",
        ));
    }

    Ok((length > 0)
        .then(|| String::from_utf8_lossy(&line).trim_end_matches(['\r', '\n']).to_owned()))
}
