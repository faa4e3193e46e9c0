//! Finds people who hold several shares, and therefore count more than once towards the threshold.

use crate::audit::attributes::AuditFacts;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The share numbers of each person who holds several shares. Its text form is `1+2,4+5`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RepeatedHolders(BTreeSet<BTreeSet<u8>>);

impl RepeatedHolders {
    /// The audit fact with the text form. It is absent if nobody is known to hold several shares.
    pub const FACT: &str = "same_holder";
    /// The audit fact beside [`Self::FACT`] that says whether one person has enough shares to act alone.
    pub const REACHES_THRESHOLD: &str = "holder_reaches_threshold";

    /// Groups the shares of a plan by recipient and by name. Each list is in the order of the shares, or empty.
    pub fn of_plan(recipients: &[String], names: &[String]) -> Self {
        let by_recipient = Self::default().with((1..=u8::MAX).zip(recipients));
        by_recipient.with((1..=u8::MAX).zip(names))
    }

    /// Also groups the shares that have the same name or recipient in `labels`. An empty label matches no other.
    #[must_use]
    pub fn with(mut self, labels: impl IntoIterator<Item = (u8, impl AsRef<str>)>) -> Self {
        let mut by_label = BTreeMap::<String, BTreeSet<u8>>::new();
        for (share, label) in labels {
            by_label.entry(comparable(label.as_ref())).or_default().insert(share);
        }
        by_label.remove("");

        for mut shares in by_label.into_values().filter(|shares| shares.len() > 1) {
            // A name and a recipient that have a share in common belong to one person.
            self.0.retain(|known| {
                let is_separate = known.is_disjoint(&shares);
                if !is_separate {
                    shares.extend(known);
                }
                is_separate
            });
            self.0.insert(shares);
        }
        self
    }

    /// Parses the text form.
    pub fn parse(text: &str) -> Option<Self> {
        let group = |group: &str| group.split('+').map(|share| share.parse().ok()).collect();
        text.split(',').map(group).collect::<Option<_>>().map(Self)
    }

    /// Whether nobody is known to hold several shares.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The share numbers of each person.
    pub fn groups(&self) -> impl Iterator<Item = &BTreeSet<u8>> {
        self.0.iter()
    }

    /// Whether one of these people can reconstruct the root key alone.
    pub fn reaches(&self, threshold: u8) -> bool {
        self.groups().any(|shares| shares.len() >= threshold.into())
    }

    /// Returns a warning for each person, about valid shares. It names nobody.
    pub fn warnings(&self, threshold: u8) -> Vec<String> {
        self.sentences("holds", threshold)
    }

    /// Like [`Self::warnings`], about shares that are not valid yet.
    pub fn plan_warnings(&self, threshold: u8) -> Vec<String> {
        self.sentences("would hold the new", threshold)
    }

    /// Adds the audit facts, if anybody holds several shares.
    pub fn add_to(&self, facts: AuditFacts, threshold: u8) -> AuditFacts {
        if self.is_empty() {
            return facts;
        }
        facts.and(Self::FACT, self).and(Self::REACHES_THRESHOLD, self.reaches(threshold))
    }

    fn sentences(&self, verb: &str, threshold: u8) -> Vec<String> {
        let sentence = |shares: &BTreeSet<u8>| {
            let count = shares.len();
            let consequence = if count >= threshold.into() {
                format!(
                    "that reaches the threshold of {threshold}, so this person alone can open every key"
                )
            } else {
                format!("that is {count} of the {threshold} shares that open every key")
            };
            let shares = joined(shares, ", ");
            format!("one person {verb} shares {shares} (same recipient or name); {consequence}")
        };
        self.groups().map(sentence).collect()
    }
}

impl fmt::Display for RepeatedHolders {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let groups: Vec<_> = self.groups().map(|shares| joined(shares, "+")).collect();
        formatter.write_str(&groups.join(","))
    }
}

fn joined(shares: &BTreeSet<u8>, separator: &str) -> String {
    shares.iter().map(u8::to_string).collect::<Vec<_>>().join(separator)
}

/// Removes differences of letter case, spacing and punctuation. An age recipient has no other spellings, because Bech32 is
/// canonical.
fn comparable(label: &str) -> String {
    let is_separator = |c: &char| c.is_whitespace() || c.is_ascii_punctuation();
    let mut folded = String::new();

    for letter in label.chars().filter(|c| !is_separator(c)) {
        // The result reaches the audit log, so it must not depend on the compiler's Unicode tables. New case pairs appear
        // outside these alphabets: Latin, Greek, Cyrillic and Armenian.
        if matches!(letter, '\0'..='\u{17f}' | '\u{1a0}'..='\u{21f}' | '\u{386}'..='\u{587}' | '\u{1e00}'..='\u{1eff}')
        {
            folded.extend(letter.to_uppercase());
        } else {
            folded.push(letter);
        }
    }

    if folded.is_empty() { label.trim().to_owned() } else { folded }
}
