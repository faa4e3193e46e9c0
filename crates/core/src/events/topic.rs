//! Event topics, which subscriptions use as filters.

use crate::access::roles::Action;
use minicbor::{Decode, Encode};

crate::named_enum::named_enum! {
    /// The category of an event. Recipients select the events they want by topic.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
    #[cbor(index_only)]
    pub enum Topic;
    /// Returns the topic's public name, such as `key.state_changed`.
    pub const fn name;

    /// The state of a key has changed.
    #[n(0)]
    StateChanged => "key.state_changed",
    /// A key version was disabled.
    #[n(1)]
    VersionDisabled => "key.version_disabled",
    /// The material of a key was erased.
    #[n(2)]
    MaterialErased => "key.material_erased",
    /// A deletion was cancelled because a registered resource protects the key.
    #[n(3)]
    DeletionHeld => "key.deletion_held",
    /// A key is close to its maximum number of versions.
    #[n(4)]
    VersionsNearLimit => "key.versions_near_limit",
    /// A key's scheduled rotation has stopped.
    #[n(5)]
    RotationStopped => "key.rotation_stopped",
    /// A key expires soon.
    #[n(6)]
    ExpiresSoon => "key.expires_soon",
    /// A command waits for approvals.
    #[n(7)]
    ApprovalWaits => "approval.waits",
    /// The cluster was sealed.
    #[n(8)]
    Sealed => "cluster.sealed",
    /// The cluster was unsealed.
    #[n(9)]
    Unsealed => "cluster.unsealed",
    /// An alarm was raised.
    #[n(10)]
    AlarmRaised => "alarm.raised",
    /// An alarm was cleared.
    #[n(11)]
    AlarmOver => "alarm.over",
    /// A key version is close to its usage limit or has reached it.
    #[n(12)]
    UsageLimit => "key.usage_limit",
    /// Custodians are running a break-glass recovery. Every recipient is notified, regardless of its topic filter.
    #[n(13)]
    Recovery => "cluster.recovery",
    /// The shares are being replaced.
    #[n(14)]
    Rekey => "cluster.rekey",
    /// Auto-unseal was enabled or disabled.
    #[n(15)]
    AutoUnseal => "cluster.auto_unseal",
    /// A minimum version of a key was raised.
    #[n(16)]
    MinVersionRaised => "key.min_version_raised",
    /// The oldest versions of a key were trimmed.
    #[n(17)]
    TrimScheduled => "key.trim_scheduled",
    /// A trim was cancelled.
    #[n(18)]
    TrimCancelled => "key.trim_cancelled",
    /// Trimmed versions were erased.
    #[n(19)]
    VersionsErased => "key.versions_erased",
    /// A key was made exportable.
    #[n(20)]
    MadeExportable => "key.made_exportable",
    /// Something will soon expire or run out.
    #[n(21)]
    DeadlineNear => "deadline.near",
    /// An object was revoked.
    #[n(22)]
    Revoked => "key.revoked",
    /// A request was approved, rejected or withdrawn, or has expired.
    #[n(23)]
    ApprovalDecided => "approval.decided",
    /// A role, a group or a credential was given or taken away.
    #[n(24)]
    AccessChanged => "access.changed",
}

impl Topic {
    /// Whether events with this topic concern a key.
    pub fn is_about_a_key(self) -> bool {
        self.name().starts_with("key.")
    }

    /// Whether events with this topic concern the cluster itself, and so never reach a team's subscription.
    pub fn is_about_the_cluster(self) -> bool {
        self.name().starts_with("cluster.") || self.name().starts_with("alarm.")
    }

    /// Returns the actions of which a principal must be permitted at least one to be notified about this topic.
    pub(crate) fn required_actions(self) -> &'static [Action] {
        match self {
            Self::StateChanged
            | Self::VersionDisabled
            | Self::MaterialErased
            | Self::MinVersionRaised
            | Self::TrimScheduled
            | Self::TrimCancelled
            | Self::VersionsErased
            | Self::Revoked
            | Self::MadeExportable => &[Action::GetKey, Action::GetHistory, Action::PurgeKey],
            // A principal that can only use the key cannot act on these events.
            Self::DeletionHeld
            | Self::VersionsNearLimit
            | Self::RotationStopped
            | Self::UsageLimit
            | Self::ExpiresSoon => &[Action::RotateKey],
            // Every role permits `Status`, in any scope.
            Self::Recovery => &[Action::Status],
            // The recipients depend on the approval request; see `approvals::awaits`.
            Self::ApprovalWaits | Self::ApprovalDecided => &[],
            Self::AccessChanged => &[Action::ListAccess],
            // The recipients depend on the deadline; see `Deadline::concerns`.
            Self::DeadlineNear => &[],
            Self::AutoUnseal
            | Self::Rekey
            | Self::Sealed
            | Self::Unsealed
            | Self::AlarmRaised
            | Self::AlarmOver => &[Action::ManageMembers, Action::Seal],
        }
    }
}
