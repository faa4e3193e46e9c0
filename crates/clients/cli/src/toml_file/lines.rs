//! Parses TOML, and remembers the line of each field.

use conclave_formats::text::{InputError, InputText};
use std::collections::BTreeMap;
use toml::Table;
use toml::de::{DeTable, DeValue};

/// The line of each section, field and list element, by its place, such as `person[0].roles[1]`.
#[derive(Default)]
pub(crate) struct Lines(BTreeMap<String, usize>);

pub(crate) fn parse(text: &InputText) -> Result<(Table, Lines), InputError> {
    text.parse_structured(|text| {
        let invalid =
            |error: toml::de::Error| InputError::of_toml(text, error.span(), error.message());
        let table: Table = text.parse().map_err(invalid)?;
        if table.is_empty() {
            return Err(InputError::Missing { what: "line outside a comment" });
        }

        let line_ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
        let document = DeValue::Table(DeTable::parse(text).map_err(invalid)?.into_inner());
        let mut lines = Lines::default();
        lines.add_children("", &document, &line_ends);
        Ok((table, lines))
    })
}

/// Returns the place of the field `key` in a section.
pub(crate) fn child(section: &str, key: &str) -> String {
    if section.is_empty() { key.to_owned() } else { format!("{section}.{key}") }
}

/// Returns `place`, and then the places that contain it.
pub(crate) fn ancestors(place: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(place), |place| Some(place.rsplit_once(['.', '['])?.0))
}

impl Lines {
    pub(crate) fn of(&self, place: &str) -> Option<usize> {
        self.0.get(place).copied()
    }

    fn add_children(&mut self, place: &str, value: &DeValue<'_>, line_ends: &[usize]) {
        let mut add = |place: String, offset: usize, value: &DeValue<'_>| {
            self.add_children(&place, value, line_ends);
            self.0.insert(place, line_ends.partition_point(|end| *end < offset) + 1);
        };

        match value {
            DeValue::Table(table) => {
                for (key, value) in table.iter() {
                    add(child(place, key.get_ref()), key.span().start, value.get_ref());
                }
            }
            DeValue::Array(items) => {
                for (at, item) in items.iter().enumerate() {
                    add(format!("{place}[{at}]"), item.span().start, item.get_ref());
                }
            }
            _ => {}
        }
    }
}
