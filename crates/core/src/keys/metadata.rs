//! A key's aliases, description and labels: their limits at each feature level, and the dates of aliases.

use super::model::{AliasDates, KeyRecord};
use crate::machine::outcome::{LimitKind, Refusal};
use crate::{feature_levels, limits};
use conclave_formats::limits::MAX_ESCAPED_LABEL_KEY;
use conclave_formats::names::escaped;
use std::collections::BTreeMap;

/// The limits on a key's metadata that depend on the feature level. Front ends check some of them too; the state machine's
/// check covers all front ends.
#[derive(Clone, Copy, Debug)]
pub struct MetadataLimits {
    /// Maximum aliases.
    pub aliases: usize,
    /// Maximum labels.
    pub labels: usize,
    /// Maximum size of the description, in bytes.
    pub description_bytes: usize,
    /// Maximum size of a label name that stands for an AWS tag key, in bytes.
    pub escaped_label_name_bytes: usize,
}

impl MetadataLimits {
    /// The limits from [`feature_levels::AWS_METADATA`] on.
    pub const CURRENT: Self = Self {
        aliases: limits::ALIASES_PER_KEY,
        labels: limits::LABELS_PER_KEY,
        description_bytes: limits::KEY_DESCRIPTION_BYTES,
        escaped_label_name_bytes: MAX_ESCAPED_LABEL_KEY,
    };

    /// The limits below that level.
    pub const EARLIER: Self =
        Self { aliases: 5, labels: 20, description_bytes: 960, escaped_label_name_bytes: 63 };

    /// Returns the limits at a feature level.
    pub fn at(level: u32) -> Self {
        if level >= feature_levels::AWS_METADATA { Self::CURRENT } else { Self::EARLIER }
    }

    pub(crate) fn check_aliases(self, count: usize) -> Result<(), Refusal> {
        LimitKind::Aliases.check(count, self.aliases)
    }

    /// Checks the sizes of alias, description and labels.
    pub(crate) fn check_texts(
        self,
        alias: Option<&str>,
        description: &str,
        labels: &BTreeMap<String, String>,
    ) -> Result<(), Refusal> {
        LimitKind::NameBytes.check(alias.map_or(0, str::len), limits::NAME_BYTES)?;
        LimitKind::DescriptionBytes.check(description.len(), self.description_bytes)?;
        LimitKind::Labels.check(labels.len(), self.labels)?;
        for (name, value) in labels {
            let longest = match name.starts_with(escaped::PREFIX) {
                true => self.escaped_label_name_bytes,
                false => limits::LABEL_NAME_BYTES,
            };
            LimitKind::LabelNameBytes.check(name.len(), longest)?;
            LimitKind::LabelValueBytes.check(value.len(), limits::LABEL_VALUE_BYTES)?;
        }
        Ok(())
    }
}

impl AliasDates {
    /// Returns the dates of an alias that is created now, if they are recorded at this feature level.
    pub(crate) fn new(level: u32, now_ms: u64) -> Option<Self> {
        let dates = Self { created_at_ms: now_ms, updated_at_ms: now_ms };
        (level >= feature_levels::AWS_METADATA).then_some(dates)
    }
}

impl KeyRecord {
    /// Returns the size of the key's aliases, description, labels, annotations and attributes, which are up to a few
    /// hundred kilobytes. Listings bound their work by it.
    pub fn metadata_bytes(&self) -> usize {
        let dated = self.alias_dates.iter().flat_map(BTreeMap::keys);
        let labels = self.labels.iter().flat_map(|(name, value)| [name, value]);
        let annotations =
            self.annotations.iter().flatten().flat_map(|(name, it)| [name, &it.value]);
        let texts = self.aliases.iter().chain(dated).chain(labels).chain(annotations);
        let lost_names = self.object.iter().flat_map(|object| object.lost_names.iter().flatten());
        let texts = texts.chain(lost_names);
        self.object.as_ref().map_or(0, |it| super::object::attributes::size(&it.attributes))
            + self.description.len()
            + texts.map(String::len).sum::<usize>()
    }

    /// Returns the record without the metadata that no use of the key reads, for a cache.
    #[must_use]
    pub fn without_texts(mut self) -> Self {
        if let Some(object) = &mut self.object {
            (object.attributes, object.revocation_message) = Default::default();
            object.lost_names = None;
        }
        Self { description: String::new(), labels: BTreeMap::new(), alias_dates: None, ..self }
    }

    pub(crate) fn dates_of_alias(&self, alias: &str) -> Option<AliasDates> {
        self.alias_dates.as_ref()?.get(alias).copied()
    }

    pub(crate) fn push_alias(&mut self, alias: &str, dates: Option<AliasDates>) {
        self.aliases.push(alias.to_owned());
        if let Some(dates) = dates {
            self.alias_dates.get_or_insert_default().insert(alias.to_owned(), dates);
        }
    }

    /// Removes an alias with its dates, and returns whether the key had it.
    pub(crate) fn remove_alias(&mut self, alias: &str) -> bool {
        let Some(place) = self.aliases.iter().position(|it| it == alias) else { return false };
        self.aliases.remove(place);
        self.alias_dates.take_if(|all| all.remove(alias).is_some() && all.is_empty());
        true
    }
}
