//! Event topics, which subscriptions use as filters.

use crate::access::roles::Action;
use crate::feature_levels;
use minicbor::{Decode, Encode};

/// The category of an event. Recipients select the events they want by topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum Topic {
    /// The state of a key has changed.
    #[n(0)]
    StateChanged,
    /// A key version was disabled.
    #[n(1)]
    VersionDisabled,
    /// The material of a key was erased.
    #[n(2)]
    MaterialErased,
    /// A deletion was cancelled because a registered resource protects the key.
    #[n(3)]
    DeletionHeld,
    /// A key is close to its maximum number of versions.
    #[n(4)]
    VersionsNearLimit,
    /// A key's scheduled rotation has stopped.
    #[n(5)]
    RotationStopped,
    /// A key expires soon.
    #[n(6)]
    ExpiresSoon,
    /// A command waits for approvals.
    #[n(7)]
    ApprovalWaits,
    /// The cluster was sealed.
    #[n(8)]
    Sealed,
    /// The cluster was unsealed.
    #[n(9)]
    Unsealed,
    /// An alarm was raised.
    #[n(10)]
    AlarmRaised,
    /// An alarm was cleared.
    #[n(11)]
    AlarmOver,
    /// A key version is close to its usage limit or has reached it.
    #[n(12)]
    UsageLimit,
    /// Custodians are running a break-glass recovery. Every recipient is notified, regardless of its topic filter.
    #[n(13)]
    Recovery,
    /// The shares are being replaced.
    #[n(14)]
    Rekey,
}

impl Topic {
    /// All topics.
    pub const ALL: [Topic; 15] = [
        Topic::StateChanged,
        Topic::VersionDisabled,
        Topic::MaterialErased,
        Topic::DeletionHeld,
        Topic::VersionsNearLimit,
        Topic::RotationStopped,
        Topic::ExpiresSoon,
        Topic::ApprovalWaits,
        Topic::Sealed,
        Topic::Unsealed,
        Topic::AlarmRaised,
        Topic::AlarmOver,
        Topic::UsageLimit,
        Topic::Recovery,
        Topic::Rekey,
    ];

    /// Returns the topic's public name, such as `key.state_changed`.
    pub const fn name(self) -> &'static str {
        match self {
            Topic::StateChanged => "key.state_changed",
            Topic::VersionDisabled => "key.version_disabled",
            Topic::MaterialErased => "key.material_erased",
            Topic::DeletionHeld => "key.deletion_held",
            Topic::VersionsNearLimit => "key.versions_near_limit",
            Topic::RotationStopped => "key.rotation_stopped",
            Topic::ExpiresSoon => "key.expires_soon",
            Topic::ApprovalWaits => "approval.waits",
            Topic::Sealed => "cluster.sealed",
            Topic::Unsealed => "cluster.unsealed",
            Topic::AlarmRaised => "alarm.raised",
            Topic::AlarmOver => "alarm.over",
            Topic::UsageLimit => "key.usage_limit",
            Topic::Recovery => "cluster.recovery",
            Topic::Rekey => "cluster.rekey",
        }
    }

    /// Whether events with this topic concern a key.
    pub fn is_about_a_key(self) -> bool {
        self.name().starts_with("key.")
    }

    /// Returns the feature level that introduced this topic.
    pub(crate) fn since(self) -> u32 {
        match self {
            Topic::UsageLimit | Topic::Recovery | Topic::Rekey => feature_levels::CEREMONIES,
            _ => feature_levels::NOTICES,
        }
    }

    /// The topic with this name.
    pub fn named(name: &str) -> Option<Topic> {
        Topic::ALL.into_iter().find(|topic| topic.name() == name)
    }

    /// Returns the actions of which a principal must be permitted at least one to be notified about this topic.
    pub(crate) fn required_actions(self) -> &'static [Action] {
        match self {
            Topic::StateChanged | Topic::VersionDisabled | Topic::MaterialErased => {
                &[Action::GetKey, Action::GetHistory, Action::PurgeKey]
            }
            // A principal that can only use the key cannot act on these events.
            Topic::DeletionHeld
            | Topic::VersionsNearLimit
            | Topic::RotationStopped
            | Topic::UsageLimit
            | Topic::ExpiresSoon => &[Action::RotateKey],
            // Every role permits `Status`, in any scope.
            Topic::Recovery => &[Action::Status],
            // The recipients depend on the approval request; see `approvals::awaits`.
            Topic::ApprovalWaits => &[],
            Topic::Rekey
            | Topic::Sealed
            | Topic::Unsealed
            | Topic::AlarmRaised
            | Topic::AlarmOver => &[Action::ManageMembers, Action::Seal],
        }
    }
}
