//! Takes typed fields out of a TOML table. Fields that are missing, invalid or left over become findings.

use super::findings::Findings;
use super::lines::child;
use conclave_formats::nearest;
use toml::{Table, Value};

pub(crate) struct Section<'a> {
    /// Where the section is, such as `host[2]`.
    pub place: String,
    /// The fields that have not been taken yet.
    rest: Table,
    /// The names that have been asked for.
    known: Vec<&'static str>,
    findings: &'a Findings,
}

impl<'a> Section<'a> {
    pub(crate) fn root(table: Table, findings: &'a Findings) -> Self {
        Self { place: String::new(), rest: table, known: Vec::new(), findings }
    }

    /// Whether the field is present and has not been taken yet.
    pub(crate) fn has(&self, key: &str) -> bool {
        self.rest.contains_key(key)
    }

    pub(crate) fn peek(&self, key: &str) -> Option<&Value> {
        self.rest.get(key)
    }

    /// Returns `None` if the field is absent or invalid.
    pub(crate) fn optional<T>(
        &mut self,
        key: &'static str,
        parse: impl Fn(&Value) -> Result<T, String>,
    ) -> Option<T> {
        let value = self.take(key)?;
        parse(&value).map_err(|problem| self.mistake(key, &format!("{key}: {problem}"))).ok()
    }

    pub(crate) fn required<T>(
        &mut self,
        key: &'static str,
        parse: impl Fn(&Value) -> Result<T, String>,
    ) -> Option<T> {
        if !self.has(key) {
            self.mistake(key, &format!("{} has no {key}; add it", self.header()));
        }
        self.optional(key, parse)
    }

    /// Returns the valid elements of a list. A single value counts as a list of one.
    pub(crate) fn list<T>(
        &mut self,
        key: &'static str,
        parse: impl Fn(&Value) -> Result<T, String>,
    ) -> Vec<T> {
        let items = match self.take(key) {
            Some(Value::Array(items)) => items,
            single => single.into_iter().collect(),
        };

        let mut valid = Vec::new();
        for (at, item) in items.iter().enumerate() {
            match parse(item) {
                Ok(value) => valid.push(value),
                Err(problem) => self.mistake(&format!("{key}[{at}]"), &format!("{key}: {problem}")),
            }
        }
        valid
    }

    /// Returns the contents of `[key]`, which are empty if it is absent.
    pub(crate) fn table(&mut self, key: &'static str) -> Table {
        let parse = |value: &Value| {
            value.as_table().cloned().ok_or_else(|| format!("expected one section; write [{key}]"))
        };
        self.optional(key, parse).unwrap_or_default()
    }

    pub(crate) fn section(&mut self, key: &'static str) -> Self {
        let table = self.table(key);
        self.within(key, table)
    }

    /// Returns each `[[key]]`.
    pub(crate) fn sections(&mut self, key: &'static str) -> Vec<Self> {
        let parse = |value: &Value| {
            let tables: Option<Vec<Table>> = value
                .as_array()
                .and_then(|items| items.iter().map(|item| item.as_table().cloned()).collect());
            tables.ok_or_else(|| format!("begin each {key} with [[{key}]], in double brackets"))
        };

        let tables = self.optional(key, parse).unwrap_or_default().into_iter();
        tables.enumerate().map(|(at, table)| self.within(&format!("{key}[{at}]"), table)).collect()
    }

    /// Reports the fields that nothing has asked for.
    pub(crate) fn finish(self) {
        for (key, value) in &self.rest {
            let next = match nearest(key, &self.known) {
                Some(meant) => format!("did you mean {meant}?"),
                None if self.known.contains(&"cluster")
                    && self.known.contains(&"settings")
                    && value.is_table() =>
                {
                    format!("for node settings, write [settings.{key}]")
                }
                None => format!("move or delete it; valid fields: {}", self.known.join(", ")),
            };
            self.mistake(key, &format!("unknown field {key:?} in {}; {next}", self.header()));
        }
    }

    pub(crate) fn take(&mut self, key: &'static str) -> Option<Value> {
        self.known.push(key);
        self.rest.remove(key)
    }

    fn within(&self, key: &str, table: Table) -> Self {
        Self { place: child(&self.place, key), ..Self::root(table, self.findings) }
    }

    pub(crate) fn mistake(&self, key: &str, text: &str) {
        self.findings.mistake(&child(&self.place, key), text);
    }

    fn header(&self) -> String {
        match self.place.split_once('[') {
            Some((name, _)) => format!("[[{name}]]"),
            None if self.place.is_empty() => "the file".to_owned(),
            None => format!("[{}]", self.place),
        }
    }
}
