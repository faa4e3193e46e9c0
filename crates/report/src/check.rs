//! Recomputes the history of a saved report from change records, and compares it row by row.

use crate::history::{Coverage, ExceptionKind, Fold, Row, Selection, Time};
use crate::output::{Report, ReportError, Section};
use conclave_core::audit::{AuditRecord, key_facts};
use conclave_formats::names::is_hidden;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A command gets its time before it is committed, so a report that ends at the present can miss the newest ones.
const IN_FLIGHT_MS: u64 = 5_000;

/// Compares a report with change records, oldest first. The caller verifies the records' chain and their placeholders.
pub struct ReportCheck {
    selection: Selection,
    coverage: Coverage,
    fold: Fold,
    rows: RowComparison,
    previous: Option<Position>,
    has_later_history_drop: bool,
    summary: CheckSummary,
}

#[derive(Clone, Copy)]
struct Position {
    record: u64,
    at_ms: u64,
    is_placeholder: bool,
}

/// What a successful check has covered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckSummary {
    /// The rows that equal the recomputed ones.
    pub rows: u64,
    /// The rows that cannot be compared, because a later purge has dropped their records.
    pub erased_rows: u64,
    /// The records from the last seconds of the period that the report does not cover.
    pub late_records: u64,
    /// The number of the first record that the history rests on.
    pub first_record: u64,
    /// The number of the last one.
    pub last_record: u64,
    /// The number of the first record after the period, which shows that the period has no further ones.
    pub closing_record: Option<u64>,
}

/// Why a report was not confirmed.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// A row was changed, dropped or added.
    #[error("{}, row {row}: {reason}", section.name())]
    Row {
        /// The row's section.
        section: Section,
        /// The row's position in that section, from 1.
        row: u64,
        /// How it differs.
        reason: String,
    },
    /// The report does not rest on these records.
    #[error("{0}")]
    Records(String),
    /// The report cannot be read.
    #[error(transparent)]
    Report(#[from] ReportError),
}

impl ReportCheck {
    /// Starts the check.
    ///
    /// # Errors
    /// The report names no records.
    pub fn new(report: &Report) -> Result<Self, CheckError> {
        let selection = report.header.selection;
        let Some(coverage) = report.header.coverage.clone() else {
            return Err(CheckError::Records("the report rests on no change record".to_owned()));
        };

        let Coverage { first_record, last_record, .. } = coverage;
        Ok(Self {
            selection,
            coverage,
            fold: Fold::new(selection),
            rows: RowComparison::new(report),
            previous: None,
            has_later_history_drop: false,
            summary: CheckSummary { first_record, last_record, ..CheckSummary::default() },
        })
    }

    /// Reads the next record. Those before the report's first one are folded too, so a report cannot hide them by starting late.
    ///
    /// # Errors
    /// The first difference.
    pub fn push(&mut self, record: &AuditRecord) -> Result<(), CheckError> {
        self.advance(record)?;

        let is_after_period = Time(record.at_ms) >= self.selection.until;
        if is_after_period && !record.is_removed() {
            self.summary.closing_record.get_or_insert(record.seq);
        }

        if record.seq > self.coverage.last_record {
            self.has_later_history_drop |= drops_history(record);
            self.summary.late_records += u64::from(!is_after_period);
            return self.check_not_omitted(record.seq, Time(record.at_ms));
        }

        if record.is_removed() {
            self.rows.placeholders.push(record.seq);
        }
        self.fold.push(record, &mut |row| self.rows.receive(row));
        self.rows.failure.take().map_or(Ok(()), Err)
    }

    /// Checks that the report does not end before a record of its period, such as one that an anchor proves.
    ///
    /// # Errors
    /// The report omits the record.
    pub fn check_not_omitted(&self, record: u64, at: Time) -> Result<(), CheckError> {
        let last = self.coverage.last_record;
        if record > last && at.0.saturating_add(IN_FLIGHT_MS) < self.selection.until.0 {
            return Err(CheckError::Records(format!(
                "the report ends with record {last}, but record {record} of {at} precedes the end of its period"
            )));
        }
        Ok(())
    }

    /// Compares the remaining rows.
    ///
    /// # Errors
    /// The first difference.
    pub fn finish(mut self) -> Result<CheckSummary, CheckError> {
        let Coverage { first_record, last_record, .. } = self.coverage;
        if self.previous.is_none_or(|previous| previous.record < last_record) {
            return Err(CheckError::Records(format!(
                "the export ends before record {last_record}, which the report needs; export the log after creating the report"
            )));
        }

        let recomputed = self.fold.finish(&mut |row| self.rows.receive(row));
        self.rows.finish(self.has_later_history_drop)?;
        if recomputed != Some(self.coverage) {
            return Err(CheckError::Records(format!(
                "the report names records {first_record} to {last_record} and their hash, but the export gives {}",
                json!(recomputed)
            )));
        }

        Ok(CheckSummary { rows: self.rows.equal, erased_rows: self.rows.erased, ..self.summary })
    }

    fn advance(&mut self, record: &AuditRecord) -> Result<(), CheckError> {
        let AuditRecord { seq, at_ms, .. } = *record;
        let is_placeholder = record.is_removed();
        let first = self.coverage.first_record;

        match self.previous.replace(Position { record: seq, at_ms, is_placeholder }) {
            None if seq > first => Err(CheckError::Records(format!(
                "the export starts with record {seq}, but the report needs record {first}; export the log without --from"
            ))),
            // No hash covers the time of a placeholder.
            Some(previous)
                if (is_placeholder || previous.is_placeholder) && at_ms < previous.at_ms =>
            {
                Err(CheckError::Records(format!("record {seq} is older than the record before it")))
            }
            _ => Ok(()),
        }
    }
}

fn drops_history(record: &AuditRecord) -> bool {
    let facts = record.about.as_ref().filter(|_| record.refused.is_none());
    facts.is_some_and(|facts| key_facts::is_purge(facts) && key_facts::drops_history(facts))
}

/// Reads each section of the report in step with the fold.
struct RowComparison {
    sections: BTreeMap<Section, SavedRows>,
    /// The numbers of the removed records so far, ascending.
    placeholders: Vec<u64>,
    /// The report's exception that counts removed records, with its position. A later purge changes it.
    stated_removals: Option<(u64, Row)>,
    recomputed_removals: Option<Row>,
    equal: u64,
    erased: u64,
    /// The first difference that only a later purge explains.
    first_erased: Option<CheckError>,
    failure: Option<CheckError>,
}

struct SavedRows {
    rows: Box<dyn Iterator<Item = Result<Row, ReportError>>>,
    position: u64,
}

impl RowComparison {
    fn new(report: &Report) -> Self {
        let open = |section| {
            (section, SavedRows { rows: Box::new(report.history_rows(section)), position: 0 })
        };

        Self {
            sections: Section::HISTORY.into_iter().map(open).collect(),
            placeholders: Vec::new(),
            stated_removals: None,
            recomputed_removals: None,
            equal: 0,
            erased: 0,
            first_erased: None,
            failure: None,
        }
    }

    fn receive(&mut self, recomputed: Row) {
        if counts_removals(&recomputed) {
            self.recomputed_removals = Some(recomputed);
        } else if self.failure.is_none() {
            self.failure = self.compare_next(Section::of(&recomputed), Some(&recomputed)).err();
        }
    }

    /// Compares the next row of a section with `recomputed`. `None` expects the end of the section.
    fn compare_next(
        &mut self,
        section: Section,
        recomputed: Option<&Row>,
    ) -> Result<(), CheckError> {
        let saved = self.sections.get_mut(&section).expect("every section of the history is open");
        loop {
            let stated = saved.rows.next().transpose()?;
            saved.position += 1;
            if stated.as_ref() == recomputed {
                self.equal += u64::from(stated.is_some());
                return Ok(());
            }

            match stated {
                Some(row) if counts_removals(&row) && self.stated_removals.is_none() => {
                    self.stated_removals = Some((saved.position, row));
                }
                Some(row) if is_erased(&row, &self.placeholders) => {
                    self.erased += 1;
                    self.first_erased.get_or_insert_with(|| {
                        difference(section, saved.position, Some(&row), None)
                    });
                }
                _ => return Err(difference(section, saved.position, stated.as_ref(), recomputed)),
            }
        }
    }

    fn finish(&mut self, has_later_history_drop: bool) -> Result<(), CheckError> {
        self.failure.take().map_or(Ok(()), Err)?;
        for section in Section::HISTORY {
            self.compare_next(section, None)?;
        }

        let (position, stated) = self.stated_removals.take().unzip();
        let recomputed = self.recomputed_removals.take();
        if stated == recomputed {
            self.equal += u64::from(stated.is_some());
        } else {
            let position = position.unwrap_or(self.sections[&Section::Exceptions].position);
            let changed =
                difference(Section::Exceptions, position, stated.as_ref(), recomputed.as_ref());
            if recomputed.is_none() {
                return Err(changed);
            }
            self.erased += 1;
            self.first_erased.get_or_insert(changed);
        }

        self.first_erased.take().filter(|_| !has_later_history_drop).map_or(Ok(()), Err)
    }
}

fn counts_removals(row: &Row) -> bool {
    matches!(row, Row::Exception(exception) if exception.kind == ExceptionKind::DroppedRecords)
}

/// Whether the row can be part of a key's history, and its record is now a placeholder.
fn is_erased(row: &Row, placeholders: &[u64]) -> bool {
    let record = match row {
        Row::Deletion(action)
        | Row::Export(action)
        | Row::Grant(action)
        | Row::Override(action)
        | Row::Approved(action) => Some(action.record),
        Row::Exception(exception) if exception.kind == ExceptionKind::Override => exception.record,
        Row::Exception(_) | Row::Custody(_) | Row::Ceremony(_) | Row::Policy(_) | Row::Purge(_) => {
            None
        }
    };
    record.is_some_and(|record| placeholders.binary_search(&record).is_ok())
}

fn difference(
    section: Section,
    row: u64,
    stated: Option<&Row>,
    recomputed: Option<&Row>,
) -> CheckError {
    let reason = match (json!(stated), json!(recomputed)) {
        (Value::Null, recomputed) => format!("the report lacks the row {recomputed}"),
        (stated, Value::Null) => format!("no record gives the row {stated}"),
        (stated, recomputed) => {
            // The record's number comes first, because it shows that a whole row was dropped or added.
            let fields = stated.as_object().into_iter().flatten().map(|(field, _)| field.as_str());
            let mut fields = ["record"].into_iter().chain(fields);
            let field =
                fields.find(|field| stated[*field] != recomputed[*field]).unwrap_or("record");
            format!(
                "`{field}` is {} in the report, but {} in the records",
                stated[field], recomputed[field]
            )
        }
    };

    CheckError::Row { section, row, reason: reason.replace(is_hidden, "\u{fffd}") }
}
