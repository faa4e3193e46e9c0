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
    pub const ALL: [Self; 15] = [
        Self::StateChanged,
        Self::VersionDisabled,
        Self::MaterialErased,
        Self::DeletionHeld,
        Self::VersionsNearLimit,
        Self::RotationStopped,
        Self::ExpiresSoon,
        Self::ApprovalWaits,
        Self::Sealed,
        Self::Unsealed,
        Self::AlarmRaised,
        Self::AlarmOver,
        Self::UsageLimit,
        Self::Recovery,
        Self::Rekey,
    ];

    /// Returns the topic's public name, such as `key.state_changed`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::StateChanged => "key.state_changed",
            Self::VersionDisabled => "key.version_disabled",
            Self::MaterialErased => "key.material_erased",
            Self::DeletionHeld => "key.deletion_held",
            Self::VersionsNearLimit => "key.versions_near_limit",
            Self::RotationStopped => "key.rotation_stopped",
            Self::ExpiresSoon => "key.expires_soon",
            Self::ApprovalWaits => "approval.waits",
            Self::Sealed => "cluster.sealed",
            Self::Unsealed => "cluster.unsealed",
            Self::AlarmRaised => "alarm.raised",
            Self::AlarmOver => "alarm.over",
            Self::UsageLimit => "key.usage_limit",
            Self::Recovery => "cluster.recovery",
            Self::Rekey => "cluster.rekey",
        }
    }

    /// Whether events with this topic concern a key.
    pub fn is_about_a_key(self) -> bool {
        self.name().starts_with("key.")
    }

    /// Returns the feature level that introduced this topic.
    pub(crate) fn since(self) -> u32 {
        match self {
            Self::UsageLimit | Self::Recovery | Self::Rekey => feature_levels::CEREMONIES,
            _ => feature_levels::NOTICES,
        }
    }

    /// The topic with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|topic| topic.name() == name)
    }

    /// Returns the actions of which a principal must be permitted at least one to be notified about this topic.
    pub(crate) fn required_actions(self) -> &'static [Action] {
        match self {
            Self::StateChanged | Self::VersionDisabled | Self::MaterialErased => {
                &[Action::GetKey, Action::GetHistory, Action::PurgeKey]
            }
            // A principal that can only use the key cannot act on these events.
            Self::DeletionHeld
            | Self::VersionsNearLimit
            | Self::RotationStopped
            | Self::UsageLimit
            | Self::ExpiresSoon => &[Action::RotateKey],
            // Every role permits `Status`, in any scope.
            Self::Recovery => &[Action::Status],
            // The recipients depend on the approval request; see `approvals::awaits`.
            Self::ApprovalWaits => &[],
            Self::Rekey | Self::Sealed | Self::Unsealed | Self::AlarmRaised | Self::AlarmOver => {
                &[Action::ManageMembers, Action::Seal]
            }
        }
    }
}
