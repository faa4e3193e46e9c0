//! The audit facts of ceremonies: their names, and the formats of their values.

use super::holders::{ShareHolders, recipient_label};
use super::model::SealRecord;
use crate::audit::attributes::AuditFacts;
use crate::machine::context::ApplyContext;
use crate::machine::declaration::Declaration;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The ID of the unseal, rekey, wrapping key rotation or recovery.
pub const CEREMONY: &str = "ceremony";
/// The ID of one round in which a rekey or wrapping key rotation collects shares. An unseal has no such fact.
pub const COLLECTION: &str = "collection";
/// The epoch of the shares that the record refers to.
pub const EPOCH: &str = "epoch";
/// The epoch of the shares that a rekey has dealt.
pub const NEW_EPOCH: &str = "new_epoch";
/// The index of the one share that acted.
pub const SHARE: &str = "share";
/// The name of the custodian of [`SHARE`].
pub const CUSTODIAN: &str = "custodian";
/// The name that an acknowledgement claims, even if it is refused.
pub const DECLARED_NAME: &str = "declared_name";
/// The name that an acknowledgement has replaced.
pub const PREVIOUS_CUSTODIAN: &str = "previous_custodian";
/// The indexes of the shares that completed a ceremony.
pub const SHARES_USED: &str = "shares_used";
/// The names of the custodians, by share: of the whole set if the record has [`SHARES`], and otherwise of [`SHARES_USED`].
pub const CUSTODIANS: &str = "custodians";
/// The indexes of the shares whose name in this record is only their holder's own claim.
pub const SELF_DECLARED: &str = "self_declared";
/// The number of shares in a set.
pub const SHARES: &str = "shares";
/// The number of shares that unseal the cluster.
pub const THRESHOLD: &str = "threshold";
/// The hash of the setup plan that an initialization proposes, or that a share confirms.
pub const PLAN_HASH: &str = "plan_hash";
/// The age recipients, by share.
pub const RECIPIENTS: &str = "recipients";
/// The indexes of the old shares that a rekey excludes.
pub const EXCLUDED: &str = "excluded";

/// Why records leave out what a share has signed, and its signature.
pub(crate) const SHARE_PROOF: &str =
    "proves possession of the share; every node verifies it, and the outcome is recorded";

/// Neither a name nor a recipient can contain a semicolon.
const SEPARATOR: &str = "; ";

/// Formats share indexes, as in `2,4,5`.
pub fn format_indexes(indexes: impl IntoIterator<Item = u8>) -> String {
    indexes.into_iter().map(|index| index.to_string()).collect::<Vec<_>>().join(",")
}

/// Parses the output of [`format_indexes`].
pub fn parse_indexes(text: &str) -> Vec<u8> {
    text.split(',').filter_map(|index| index.parse().ok()).collect()
}

/// Formats one value for each share, as in `2=Bob; 4=Dana`.
pub fn format_by_share(values: impl IntoIterator<Item = (impl Display, impl Display)>) -> String {
    let entries = values.into_iter().map(|(index, value)| format!("{index}={value}"));
    entries.collect::<Vec<_>>().join(SEPARATOR)
}

/// Parses the output of [`format_by_share`].
pub fn parse_by_share(text: &str) -> BTreeMap<u8, String> {
    let parse_entry = |entry: &str| {
        let (index, value) = entry.split_once('=')?;
        Some((index.parse().ok()?, value.to_owned()))
    };
    text.split(SEPARATOR).filter_map(parse_entry).collect()
}

/// Describes the current set of shares with all its custodians.
pub(crate) fn of_share_set(seal: &SealRecord) -> AuditFacts {
    let holders = seal.holders();
    let recipients = (1..=u8::MAX).zip(&holders.recipients);

    let facts = of_holders(holders, &Vec::from_iter(1..=seal.shares()))
        .and(EPOCH, seal.epoch)
        .and(SHARES, seal.shares())
        .and(THRESHOLD, seal.threshold)
        .and_some(RECIPIENTS, non_empty(format_by_share(recipients)));
    holders.repeated().add_to(facts, seal.threshold)
}

/// Describes the current shares that have completed a ceremony.
pub(crate) fn of_shares_used(
    seal: &SealRecord,
    indexes: impl IntoIterator<Item = u8>,
) -> AuditFacts {
    let indexes = Vec::from_iter(indexes);
    of_holders(seal.holders(), &indexes)
        .and(EPOCH, seal.epoch)
        .and(SHARES_USED, format_indexes(indexes))
}

/// Names the custodian of the one share that has acted.
pub(crate) fn of_custodian(holders: &ShareHolders, index: u8) -> AuditFacts {
    AuditFacts::default()
        .and_some(CUSTODIAN, holders.name(index))
        .and_some(SELF_DECLARED, holders.self_declared.get(&index))
}

/// Adds `facts` to the audit record of the command that is being applied.
pub(crate) fn record_results(step: &mut ApplyContext, facts: AuditFacts) {
    for (name, value) in facts.0 {
        step.record_result(&name, &value);
    }
}

/// Declares the names of the custodians of a new set of shares.
pub(crate) fn declare_names(record: &mut Declaration, names: &[String]) {
    record.whole(CUSTODIANS, &format_by_share((1_usize..).zip(names)));
}

/// Declares the recipients of a new set of shares.
pub(crate) fn declare_recipients(record: &mut Declaration, recipients: &[String]) {
    let labels = recipients.iter().map(|recipient| recipient_label(recipient));
    record.whole(RECIPIENTS, &non_empty(format_by_share((1_usize..).zip(labels))));
}

fn of_holders(holders: &ShareHolders, indexes: &[u8]) -> AuditFacts {
    let names = indexes.iter().filter_map(|index| Some((*index, holders.name(*index)?)));
    let self_declared =
        indexes.iter().copied().filter(|index| holders.self_declared.contains(index));

    AuditFacts::default()
        .and_some(CUSTODIANS, non_empty(format_by_share(names)))
        .and_some(SELF_DECLARED, non_empty(format_indexes(self_declared)))
}

fn non_empty(value: String) -> Option<String> {
    (!value.is_empty()).then_some(value)
}
