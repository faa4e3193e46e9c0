//! The declaration of a command, from which both its audit facts and its text for approvers follow.

use crate::approvals::description::names::CommandDescriber;
use crate::audit::attributes::AuditFacts;
use crate::audit::fact_value::{FactValue, join_list, sha256, shorten, split_list};
use crate::feature_levels::COMPLETE_RECORDS;
use crate::ids::KeyId;
use crate::limits;

/// Destructures a struct, and takes a decision about each field: `decide!(Self { key: record.key(key) } = self)`.
///
/// It does not compile if a field is missing or its decision does not use it. The fields stay bound for the text.
macro_rules! decide {
    ($name:ident { $($field:ident: $decision:expr),* $(,)? } = $value:expr) => {
        let $name { $($field),* } = $value;
        $({
            #[deny(unused_variables)]
            let ($field,) = ($field,);
            $decision;
        })*
    };
}
pub(crate) use decide;

/// Receives the declaration of a command.
#[derive(Default)]
pub(crate) struct Declaration<'a> {
    /// The feature level of the record. At 0, no facts are wanted.
    level: u32,
    /// A refused command may exceed every limit.
    is_refused: bool,
    facts: AuditFacts,
    prefix: String,
    erasable_fields: String,
    has_private_values: bool,
    /// Present if the text is wanted.
    words: Option<&'a CommandDescriber<'a>>,
    text: Option<String>,
}

impl Declaration<'_> {
    /// Records a value, unless it is `None`. A long value is shortened.
    pub(crate) fn fact(&mut self, name: &str, value: &dyn FactValue) {
        if self.level >= COMPLETE_RECORDS {
            self.insert(name, value, true);
        }
    }

    /// Records a value from feature level `level` on, as the releases since then do. It is shortened only if the command
    /// is refused, so the command must limit its size.
    pub(crate) fn since(&mut self, level: u32, name: &str, value: &dyn FactValue) {
        if self.level >= level {
            self.insert(name, value, self.is_refused && self.level >= COMPLETE_RECORDS);
        }
    }

    /// Records a value that readers need in full. As with `since`, the command must limit its size.
    pub(crate) fn whole(&mut self, name: &str, value: &dyn FactValue) {
        self.since(COMPLETE_RECORDS, name, value);
    }

    /// Records `true`, and leaves `false` out.
    pub(crate) fn flag(&mut self, name: &str, is_set: bool) {
        if is_set {
            self.fact(name, &true);
        }
    }

    /// Records a duration as `NAME_s` from feature level `level` on, and also as `NAME_ms` if that loses a fraction.
    pub(crate) fn seconds(&mut self, level: u32, name_s: &str, duration_ms: Option<u64>) {
        let Some(duration_ms) = duration_ms else { return };

        self.since(level, name_s, &(duration_ms / 1_000));
        if duration_ms % 1_000 != 0 {
            self.fact(&[name_s.trim_end_matches("_s"), "_ms"].concat(), &duration_ms);
        }
    }

    /// Records a list, unless it is empty. A long list becomes `NAME_count` and `NAME_sha256`.
    pub(crate) fn list(&mut self, name: &str, items: impl IntoIterator<Item = impl FactValue>) {
        if self.level >= COMPLETE_RECORDS {
            self.insert_list(name, &join_list(items));
        }
    }

    /// Records the SHA-256 of public data that is too long or unreadable, such as a certificate.
    pub(crate) fn digest(&mut self, name: &str, bytes: &[u8]) {
        if self.level >= COMPLETE_RECORDS {
            self.fact(name, &sha256(bytes));
        }
    }

    /// Declares the key that `Command::key` returns, which the record holds outside its facts.
    pub(crate) fn key(&mut self, _: &KeyId) {}

    /// Declares a value that must stay erasable. If it is given, the record holds only the field's name.
    pub(crate) fn erasable(&mut self, name: &str, is_given: bool) {
        if !is_given {
            return;
        }
        self.has_private_values = true;

        if self.level >= COMPLETE_RECORDS {
            let separator = if self.erasable_fields.is_empty() { "" } else { "," };
            self.erasable_fields.reserve(32);
            self.erasable_fields.extend([separator, &self.prefix, name]);
        }
    }

    /// Declares a secret, a wrapped secret or the hash of a secret. The record holds nothing of it.
    pub(crate) fn secret<T: ?Sized>(&mut self, _: &T) {
        self.secret_if(true);
    }

    /// Like `secret`, for an optional field.
    pub(crate) fn secret_if(&mut self, is_given: bool) {
        self.has_private_values |= is_given;
    }

    /// Leaves out a field that is neither secret nor erasable. `tests/golden/audit-exemptions.txt` must list it.
    pub(crate) fn exempt<T: ?Sized>(&mut self, _: &T, _reason: &'static str) {}

    /// Puts `prefix` before the names that `declare` records, for a part that can occur more than once.
    pub(crate) fn prefixed(&mut self, prefix: &str, declare: &dyn Fn(&mut Declaration)) {
        let outer = self.prefix.len();
        self.prefix.push_str(prefix);
        declare(self);
        self.prefix.truncate(outer);
    }

    /// Gives the text that [`describe`](crate::approvals::description::describe) returns. Applying a command never builds
    /// it. A command that cannot need approvals has none. The last call counts.
    pub(crate) fn text(&mut self, build: &dyn Fn(&CommandDescriber) -> String) {
        if let Some(words) = self.words {
            self.text = Some(build(words));
        }
    }

    fn insert_list(&mut self, name: &str, list: &str) {
        if list.len() > limits::FACT_BYTES {
            self.fact(&[name, "_count"].concat(), &split_list(list).len());
            self.digest(&[name, "_sha256"].concat(), list.as_bytes());
        } else if !list.is_empty() {
            self.fact(name, &list);
        }
    }

    fn insert(&mut self, name: &str, value: &dyn FactValue, may_shorten: bool) {
        let Some(mut value) = value.to_fact() else { return };
        if may_shorten {
            shorten(&mut value);
        }

        let name =
            if self.prefix.is_empty() { name.to_owned() } else { self.prefix.clone() + name };
        self.facts.0.insert(name, value);
    }
}

/// The three things that follow from a declaration.
impl Declaration<'_> {
    /// Adds the facts that the command's audit record has at feature level `level`.
    pub(crate) fn add_facts(
        facts: AuditFacts,
        level: u32,
        is_refused: bool,
        declare: impl FnOnce(&mut Declaration),
    ) -> AuditFacts {
        let mut record = Declaration { level, is_refused, facts, ..Declaration::default() };
        declare(&mut record);

        if !record.erasable_fields.is_empty() {
            shorten(&mut record.erasable_fields);
            record.facts.0.insert(AuditFacts::ERASABLE_FIELDS.to_owned(), record.erasable_fields);
        }
        record.facts
    }

    /// Whether the command holds nothing secret or erasable.
    pub(crate) fn is_public(declare: impl FnOnce(&mut Declaration)) -> bool {
        let mut record = Declaration::default();
        declare(&mut record);
        !record.has_private_values
    }

    /// Returns the text for approvers, if the command declares one.
    pub(crate) fn text_of(
        words: &CommandDescriber,
        declare: impl FnOnce(&mut Declaration),
    ) -> Option<String> {
        let mut record = Declaration { words: Some(words), ..Declaration::default() };
        declare(&mut record);
        record.text
    }
}
