//! Writes a report as JSON, and reads it back in a stream, whatever its white space and the order of its fields.

use super::entry::Entry;
use super::error::ReportError;
use super::report::{Header, Pieces, Report, piece};
use super::section::Section;
use super::spool::Spool;
use crate::history::Edition;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value, to_string};
use std::collections::BTreeSet;
use std::fmt;
use std::io::BufRead;

const FORMAT: &str = "conclave audit report v1";
const HISTORY: &str = "history";
const STATEMENT: &str = "statement";

pub(super) fn write(report: &Report) -> Result<Pieces, ReportError> {
    let Header { selection, coverage, origin } = &report.header;
    let mut parts = vec![piece(format!(
        "{{\"format\":\"{FORMAT}\",\n\"selection\":{},\n\"coverage\":{},\n\"origin\":{},\n\"limits\":{}",
        to_string(selection)?,
        to_string(coverage)?,
        to_string(origin)?,
        to_string(&report.limits())?,
    ))];
    let comma = |position: usize| if position == 0 { "" } else { "," };

    for group in [HISTORY, STATEMENT] {
        parts.push(piece(format!(",\n\"{group}\":{{")));
        for (position, section) in sections_in(group, report.edition()).enumerate() {
            let rows = report.lines(section).enumerate();
            parts.push(piece(format!("{}\n\"{}\":[", comma(position), section.name())));
            parts.push(Box::new(
                rows.map(move |(position, line)| Ok(format!("{}\n{}", comma(position), line?))),
            ));
            parts.push(piece("\n]"));
        }
        parts.push(piece("}"));
    }

    parts.push(piece("}\n"));
    Ok(Box::new(parts.into_iter().flatten()))
}

/// Reads the JSON of a report, and keeps its rows in `spool`.
///
/// # Errors
/// The input is no complete report.
pub fn read_json(input: impl BufRead, mut spool: Spool) -> Result<Report, ReportError> {
    let mut parser = serde_json::Deserializer::from_reader(input);
    let mut absent = BTreeSet::from(Section::ALL);
    let mut fields = parser.deserialize_map(Document { spool: &mut spool, absent: &mut absent })?;
    parser.end()?;

    if fields.remove("format").is_none_or(|format| format != FORMAT) {
        return Err(ReportError::Malformed(format!("its format is not \"{FORMAT}\"")));
    }
    let limits = fields.remove("limits").unwrap_or_default();
    for name in [HISTORY, STATEMENT] {
        fields.remove(name).ok_or_else(|| serde_json::Error::missing_field(name))?;
    }

    let report = Report::new(serde_json::from_value(Value::Object(fields))?, spool)?;
    if let Some(section) = report.edition().sections().find(|section| absent.contains(section)) {
        return Err(serde_json::Error::missing_field(section.name()).into());
    }
    // Another release may word the limits differently.
    let expected = Value::from(report.limits());
    if !limits.is_array() || (report.header.origin.release == super::RELEASE && limits != expected)
    {
        return Err(ReportError::Malformed("its limits were changed".to_owned()));
    }
    Ok(report)
}

fn sections_in(group: &str, edition: Edition) -> impl Iterator<Item = Section> {
    edition.sections().filter(move |section| section.is_history() == (group == HISTORY))
}

/// Spools the rows, and returns the other fields. A repeated field is an error, because other programs would read only one.
struct Document<'a> {
    spool: &'a mut Spool,
    /// The sections that were not read yet.
    absent: &'a mut BTreeSet<Section>,
}

impl<'de> Visitor<'de> for Document<'_> {
    type Value = Map<String, Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a report")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut fields = Map::new();

        while let Some(name) = map.next_key::<String>()? {
            if fields.contains_key(&name) {
                return Err(Error::custom(format!("the field {name:?} is repeated")));
            }
            let value = match name.as_str() {
                HISTORY | STATEMENT => {
                    map.next_value_seed(Group {
                        is_history: name == HISTORY,
                        absent: self.absent,
                        spool: self.spool,
                    })?;
                    Value::Null
                }
                _ => map.next_value()?,
            };
            fields.insert(name, value);
        }
        Ok(fields)
    }
}

struct Group<'a> {
    is_history: bool,
    absent: &'a mut BTreeSet<Section>,
    spool: &'a mut Spool,
}

impl<'de> DeserializeSeed<'de> for Group<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Group<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object of sections")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            let Some(section) = Section::named(&name).filter(|section| {
                section.is_history() == self.is_history && self.absent.remove(section)
            }) else {
                return Err(Error::custom(format!("the section {name:?} is unknown or repeated")));
            };
            map.next_value_seed(Rows { section, spool: self.spool })?;
        }
        Ok(())
    }
}

struct Rows<'a> {
    section: Section,
    spool: &'a mut Spool,
}

impl<'de> DeserializeSeed<'de> for Rows<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<(), D::Error> {
        parser.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Rows<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of rows")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<(), A::Error> {
        while let Some(row) = rows.next_element::<Value>()? {
            // The round trip finds a field that was added, which nothing would check.
            let entry = Entry::parse(self.section, &row.to_string()).ok();
            let Some(entry) =
                entry.filter(|entry| serde_json::to_value(entry).is_ok_and(|read| read == row))
            else {
                return Err(Error::custom(format!(
                    "a row of {:?} has a wrong field",
                    self.section.name()
                )));
            };
            self.spool.push(self.section, &entry);
        }
        Ok(())
    }
}
