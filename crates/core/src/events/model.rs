//! Records of notification subscriptions and their delivery progress.

use super::topic::Topic;
use crate::access::grant::{Scope, Subject};
use crate::access::roles::Role;
use crate::codec::Encodable;
use crate::ids::{InstanceId, PrincipalId, RecipientId};
use crate::keys::wrapped::WrappedMaterial;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};

/// A subscription that delivers events to a webhook or an email address.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SubscriptionRecord {
    /// The subscription's id.
    #[n(0)]
    pub id: RecipientId,
    /// The subscription's name, unique for its owner.
    #[n(1)]
    pub name: String,
    /// The owning principal. The subscription delivers only events that this principal may see.
    #[n(2)]
    pub owner: PrincipalId,
    /// Where notifications are sent.
    #[n(3)]
    pub to: NotificationDestination,
    /// The topics to deliver. An empty set selects all topics.
    #[n(4)]
    pub topics: BTreeSet<Topic>,
    /// The creation time, in milliseconds since the Unix epoch.
    #[n(5)]
    pub created_at_ms: u64,
    /// Set if the subscription belongs to a team. It then delivers the events of this instance, and `owner` only added it.
    #[n(6)]
    pub instance: Option<InstanceId>,
}

impl Encodable for SubscriptionRecord {}

/// The destination of a subscription's notifications.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum NotificationDestination {
    /// An HTTP webhook.
    #[n(0)]
    Webhook {
        /// The host of the webhook's URL.
        #[n(0)]
        host: String,
        /// The wrapped webhook URL, which often contains a secret, and the secret that signs messages.
        #[n(1)]
        wrapped: WrappedMaterial,
        /// Set if the messages have the body that chat services accept.
        #[n(2)]
        is_chat: Option<bool>,
    },
    /// An email address.
    #[n(1)]
    Mail(#[n(0)] String),
}

/// A change of access, as its event has it. The audit record of the command has the details.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AccessChange {
    /// The name of the command.
    #[n(0)]
    pub command: String,
    /// Where access has changed. Those who may list access there are notified.
    #[n(1)]
    pub scope: Scope,
    /// The principal or group, if there is just one.
    #[n(2)]
    pub subject: Option<Subject>,
    /// The role that was bound or unbound.
    #[n(3)]
    pub role: Option<Role>,
}

/// The notification delivery progress of one recipient.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeliveryRecord {
    /// The sequence number of the next event to deliver.
    #[n(0)]
    pub next: u64,
    /// When undelivered events were last dropped for lack of space or for age, in milliseconds since the Unix epoch.
    #[n(1)]
    pub missed_ms: Option<u64>,
    /// The current delivery failure, if any.
    #[n(2)]
    pub failing: Option<OngoingDeliveryFailure>,
    /// Whether the recipient still has to be notified that it missed events.
    #[n(3)]
    pub owes_gap: bool,
}

impl Encodable for DeliveryRecord {}

impl DeliveryRecord {
    /// Creates the record for a recipient whose deliveries start at event number `next`.
    pub fn from(next: u64) -> Self {
        Self { next, missed_ms: None, failing: None, owes_gap: false }
    }
}

/// An ongoing failure to deliver notifications to a recipient.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OngoingDeliveryFailure {
    /// When deliveries started to fail, in milliseconds since the Unix epoch.
    #[n(0)]
    pub since_ms: u64,
    /// The error of the first failed attempt.
    #[n(1)]
    pub why: String,
}

/// Identifies an alarm in notifications, by node and kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct StandingAlarm {
    /// The id of the affected node, or 0 for the cluster as a whole.
    #[n(0)]
    pub node: u32,
    /// The kind of alarm. The node's own message is never forwarded, because the node may be compromised.
    #[n(1)]
    pub kind: String,
}

/// The alarms for which notifications were raised recently.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct NotifiedAlarms(#[n(0)] pub BTreeMap<StandingAlarm, NotifiedAlarm>);

impl Encodable for NotifiedAlarms {}

/// The notification state of one alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct NotifiedAlarm {
    /// When the notification was raised, in milliseconds since the Unix epoch.
    #[n(0)]
    pub at_ms: u64,
    /// Whether recipients were notified that the alarm has cleared.
    #[n(1)]
    pub over: bool,
}

impl NotificationDestination {
    pub(crate) fn wrapped_mut(&mut self) -> Option<&mut WrappedMaterial> {
        match self {
            Self::Webhook { wrapped, .. } => Some(wrapped),
            Self::Mail(_) => None,
        }
    }
}
