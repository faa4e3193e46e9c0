//! Access to key usage counters, subscriptions and notification delivery state.

use super::record_store::Table;
use super::table_keys::{numbered_key, usage_key};
use super::{State, StateMut};
use crate::events::announced::AnnouncedDeadlines;
use crate::events::model::{DeliveryRecord, NotifiedAlarms, SubscriptionRecord};
use crate::ids::{KeyId, RecipientId};
use crate::keys::fetches::{self, Fetch};
use crate::keys::operation::Operation;
use crate::keys::usage_counts::{HOURS, LastUsageReportIds, LastUse, UsageRecord, hour_of};
use crate::keys::usage_coverage::UsageCoverage;
use crate::time::EntryTime;
use std::ops::Bound;

/// Key of the [`LastUsageReportIds`] in [`Table::Meta`].
const REPORTS: &[u8] = b"reports";
/// Key of the [`UsageCoverage`] in [`Table::Meta`].
pub(super) const USAGE_COVERAGE: &[u8] = b"usage-coverage";
/// Key of the [`NotifiedAlarms`] in [`Table::Meta`].
const ALARMS: &[u8] = b"alarms";
/// Key of the [`AnnouncedDeadlines`] in [`Table::Meta`].
pub(super) const DEADLINES: &[u8] = b"deadlines";

impl State<'_> {
    /// Returns a key's usage records from day `from` onwards, ordered by day and version.
    pub fn usage(&self, key: KeyId, from: u32) -> Vec<UsageRecord> {
        let (from, to) = (usage_key(key, from, 0), numbered_key(key.bytes(), u64::MAX));
        self.page(Table::Usage, Bound::Included(&from), Bound::Included(&to), usize::MAX)
    }

    /// Returns the usage record of a key version for one day, which is empty if there was no use.
    pub(crate) fn usage_on(&self, key: KeyId, day: u32, version: u32) -> UsageRecord {
        let found = self.read(Table::Usage, &usage_key(key, day, version));
        found.unwrap_or_else(|| UsageRecord { day, version, uses: Vec::new() })
    }

    /// Returns the record of a key's last use, or `None` if it was never used.
    pub fn last_use(&self, key: KeyId) -> Option<LastUse> {
        self.read(Table::LastUses, key.bytes())
    }

    /// Returns the last fetch of a key by each principal and operation, however old, newest first.
    pub fn last_fetches(&self, key: KeyId) -> Vec<Fetch> {
        let Some(last) = self.last_use(key) else { return Vec::new() };
        fetches::latest(last.old_fetches.unwrap_or_default(), &self.usage(key, 0))
    }

    /// Whether an export of the key has ever been counted.
    pub fn was_exported(&self, key: KeyId) -> bool {
        let Some(last) = self.last_use(key) else { return false };

        // For most objects, the last day of use settles it.
        let last_day = self.usage_on(key, hour_of(last.at_ms) / HOURS, 1);
        last_day.uses.iter().any(|used| used.operation == Operation::ExportKey)
            || self.last_fetches(key).iter().any(|fetch| fetch.operation == Operation::ExportKey)
    }

    /// Returns the last usage report that was counted for each member.
    pub(crate) fn reports(&self) -> LastUsageReportIds {
        self.read(Table::Meta, REPORTS).unwrap_or_default()
    }

    /// Returns the known gaps in the usage counts, and the members that may hold unreported counts.
    pub fn usage_coverage(&self) -> UsageCoverage {
        self.read(Table::Meta, USAGE_COVERAGE).unwrap_or_default()
    }

    /// Returns the alarms for which notifications were raised recently.
    pub fn told_alarms(&self) -> NotifiedAlarms {
        self.read(Table::Meta, ALARMS).unwrap_or_default()
    }

    /// Returns the deadlines that were announced in the week before `now`.
    pub fn announced_deadlines(&self, now: EntryTime) -> AnnouncedDeadlines {
        let mut announced: AnnouncedDeadlines =
            self.read(Table::Meta, DEADLINES).unwrap_or_default();
        announced.forget_old(now);
        announced
    }

    /// Returns the subscriptions with this name. Each principal has at most one.
    pub fn subscriptions_named(&self, name: &str) -> Vec<SubscriptionRecord> {
        let to = [name.as_bytes(), &[1]].concat();
        let (from, to) = (Bound::Included(name.as_bytes()), Bound::Excluded(&to[..]));
        self.page(Table::Subscriptions, from, to, usize::MAX)
    }

    /// Returns a subscription's table key: its name, as in older releases, with its id appended if the name was taken.
    fn subscription_key(&self, subscription: &SubscriptionRecord) -> Vec<u8> {
        let name = subscription.name.as_bytes();
        let qualified = [name, &[0], subscription.id.bytes()].concat();
        let under_name: Option<SubscriptionRecord> = self.read(Table::Subscriptions, name);
        let is_qualified = match under_name {
            Some(other) => other.id != subscription.id,
            None => self.0.get(Table::Subscriptions, &qualified).is_some(),
        };
        if is_qualified { qualified } else { name.to_vec() }
    }

    /// All subscriptions, in order of their names.
    pub fn subscriptions(&self) -> Vec<SubscriptionRecord> {
        self.page(Table::Subscriptions, Bound::Unbounded, Bound::Unbounded, usize::MAX)
    }

    /// Returns up to `limit` delivery records of recipients whose deliveries have failed since `since_ms` or earlier.
    pub fn failing_deliveries(&self, since_ms: u64, limit: usize) -> Vec<DeliveryRecord> {
        let all = self.page(Table::Deliveries, Bound::Unbounded, Bound::Unbounded, usize::MAX);
        let is_failing = |told: &DeliveryRecord| {
            told.failing.as_ref().is_some_and(|failing| failing.since_ms <= since_ms)
        };
        all.into_iter().filter(is_failing).take(limit).collect()
    }

    /// Returns a recipient's notification delivery progress.
    pub fn delivery(&self, id: RecipientId) -> Option<DeliveryRecord> {
        self.read(Table::Deliveries, id.bytes())
    }
}

impl StateMut<'_> {
    /// Writes the usage record of a key version for one day.
    pub(crate) fn put_usage(&mut self, key: KeyId, usage: &UsageRecord) {
        self.put(Table::Usage, &usage_key(key, usage.day, usage.version), usage);
    }

    /// Deletes up to `limit` of a key's usage records from before `day`, and returns them. Later calls delete the rest.
    pub(crate) fn delete_usage_before(
        &mut self,
        key: KeyId,
        day: u32,
        limit: usize,
    ) -> Vec<UsageRecord> {
        let (from, to) = (usage_key(key, 0, 0), usage_key(key, day, 0));
        let (from, to) = (Bound::Included(&from[..]), Bound::Excluded(&to[..]));
        let expired: Vec<UsageRecord> = self.read().page(Table::Usage, from, to, limit);

        for record in &expired {
            self.0.delete(Table::Usage, &usage_key(key, record.day, record.version));
        }
        expired
    }

    /// Writes the record of a key's last use.
    pub(crate) fn put_last_use(&mut self, key: KeyId, last: &LastUse) {
        self.put(Table::LastUses, key.bytes(), last);
    }

    /// Writes the last usage report that was counted for each member.
    pub(crate) fn put_reports(&mut self, reports: &LastUsageReportIds) {
        self.put(Table::Meta, REPORTS, reports);
    }

    /// Writes the known gaps in the usage counts, and the active reporters.
    pub(crate) fn put_usage_coverage(&mut self, coverage: &UsageCoverage) {
        self.put(Table::Meta, USAGE_COVERAGE, coverage);
    }

    /// Writes the alarms for which notifications were raised.
    pub(crate) fn put_notified_alarms(&mut self, told: &NotifiedAlarms) {
        self.put(Table::Meta, ALARMS, told);
    }

    /// Writes the deadlines that were announced.
    pub(crate) fn put_announced_deadlines(&mut self, announced: &AnnouncedDeadlines) {
        self.put(Table::Meta, DEADLINES, announced);
    }

    /// Writes a subscription.
    pub(crate) fn put_subscription(&mut self, subscription: &SubscriptionRecord) {
        let key = self.read().subscription_key(subscription);
        self.put(Table::Subscriptions, &key, subscription);
    }

    /// Removes a subscription and its delivery progress.
    pub(crate) fn delete_subscription(&mut self, subscription: &SubscriptionRecord) {
        let key = self.read().subscription_key(subscription);
        self.0.delete(Table::Subscriptions, &key);
        self.delete_delivery(subscription.id);
    }

    /// Writes a recipient's notification delivery progress.
    pub(crate) fn put_delivery(&mut self, id: RecipientId, delivery: &DeliveryRecord) {
        self.put(Table::Deliveries, id.bytes(), delivery);
    }

    /// Removes the delivery progress of a recipient that no longer exists.
    pub(crate) fn delete_delivery(&mut self, id: RecipientId) {
        self.0.delete(Table::Deliveries, id.bytes());
    }
}
