//! Lets one list of fields both read and write a section.

use super::values::Kind;
use crate::toml_file::secrets::has_secret;
use crate::toml_file::section::Section;
use conclave_client::v1::ManifestList;
use conclave_formats::names::is_hidden;
use toml::Value;

pub(super) enum Form<'a, 'f> {
    Read(&'a mut Section<'f>),
    Write(&'a mut String),
}

impl Form<'_, '_> {
    pub(super) fn optional<T>(&mut self, key: &'static str, kind: &Kind<T>, field: &mut Option<T>) {
        match self {
            Self::Read(section) => *field = section.optional(key, kind.read),
            Self::Write(text) => {
                text.extend(field.iter().map(|value| line(key, &(kind.write)(value))))
            }
        }
    }

    /// A field whose default value means that it is not set.
    pub(super) fn plain<T: Default + PartialEq>(
        &mut self,
        key: &'static str,
        kind: &Kind<T>,
        field: &mut T,
    ) {
        let mut set = Some(std::mem::take(field)).filter(|value| *value != T::default());
        let is_written = matches!(self, Self::Read(section) if section.has(key));
        self.optional(key, kind, &mut set);

        if let Self::Read(section) = self
            && is_written
            && set == Some(T::default())
        {
            section.mistake(
                key,
                &format!("{key} cannot be empty or zero; delete the line to keep its value"),
            );
        }
        *field = set.unwrap_or_default();
    }

    pub(super) fn required(&mut self, key: &'static str, kind: &Kind<String>, field: &mut String) {
        match self {
            Self::Read(section) => *field = section.required(key, kind.read).unwrap_or_default(),
            Self::Write(_) => self.plain(key, kind, field),
        }
    }

    /// A list that can be empty.
    pub(super) fn list(
        &mut self,
        key: &'static str,
        kind: &Kind<String>,
        field: &mut Option<ManifestList>,
    ) {
        match self {
            Self::Read(section) => {
                let is_written = section.has(key);
                let items = section.list(key, kind.read);
                *field = is_written.then_some(ManifestList { items });
            }
            Self::Write(text) => {
                let lists = field.iter().map(|list| list.items.iter().map(kind.write).collect());
                text.extend(lists.map(|items| line(key, &Value::Array(items))));
            }
        }
    }

    /// A list that means the same when it is empty as when it is not set.
    pub(super) fn items(
        &mut self,
        key: &'static str,
        kind: &Kind<String>,
        field: &mut Vec<String>,
    ) {
        let mut list =
            Some(ManifestList { items: std::mem::take(field) }).filter(|it| !it.items.is_empty());
        self.list(key, kind, &mut list);
        *field = list.unwrap_or_default().items;
    }

    /// Reports a mistake that involves several fields.
    pub(super) fn refuse_if(&mut self, is_wrong: bool, key: &str, text: &str) {
        if let (Self::Read(section), true) = (self, is_wrong) {
            section.mistake(key, text);
        }
    }
}

fn line(key: &str, value: &Value) -> String {
    let line = format!("{key} = {}\n", inline(value));
    // The reader would refuse the file. An omitted field keeps its value.
    if has_secret(&line) {
        format!("# {key}: left out, because it looks like a secret\n")
    } else {
        line
    }
}

/// Writes a value on one line. TOML's own writer would leave invisible characters as they are.
fn inline(value: &Value) -> String {
    let joined = |items: Vec<String>| items.join(", ");
    match value {
        Value::String(text) => quoted(text),
        Value::Array(items) => format!("[{}]", joined(items.iter().map(inline).collect())),
        Value::Table(table) => {
            let fields =
                table.iter().map(|(name, value)| format!("{} = {}", quoted(name), inline(value)));
            format!("{{{}}}", joined(fields.collect()))
        }
        other => other.to_string(),
    }
}

fn quoted(text: &str) -> String {
    let mut quoted = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => quoted.extend(['\\', c]),
            '\n' => quoted += "\\n",
            _ if c.is_control() || is_hidden(c) => quoted += &format!("\\U{:08X}", u32::from(c)),
            _ => quoted.push(c),
        }
    }
    quoted + "\""
}
