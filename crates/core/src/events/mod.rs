//! Decides which recipients are notified of which events, by their owners' permissions at delivery time.
//!
//! All events are in one queue, in which each recipient has its own position. An unreachable recipient therefore delays
//! no other recipient and needs no extra storage.

// Layer: records
pub mod announced;
pub mod model;
pub mod topic;

// Layer: rules
pub(crate) mod access_changes;

// Layer: commands
pub(crate) mod commands;

// Layer of this file: rules

use crate::access::model::PrincipalRecord;
use crate::access::roles::Action;
use crate::access::{HeldRoles, Resource};
use crate::ids::{InstanceId, PrincipalId, RecipientId};
use crate::keys::history::{EventKind, EventRecord};
use crate::state::State;
use crate::time::EntryTime;
use crate::{approvals, limits};
use model::{
    NotificationDestination, NotifiedAlarm, NotifiedAlarms, StandingAlarm, SubscriptionRecord,
};
use std::collections::BTreeSet;
use topic::Topic;

impl EventKind {
    /// The subscription topic of this event.
    pub fn topic(&self) -> Topic {
        match self {
            Self::StateChanged { .. } => Topic::StateChanged,
            Self::VersionDisabled { .. } => Topic::VersionDisabled,
            Self::MaterialErased => Topic::MaterialErased,
            Self::DeletionHeld => Topic::DeletionHeld,
            Self::VersionsNearLimit { .. } => Topic::VersionsNearLimit,
            Self::RotationStopped => Topic::RotationStopped,
            Self::ExpiresSoon { .. } => Topic::ExpiresSoon,
            Self::ApprovalWaits { .. } => Topic::ApprovalWaits,
            Self::ApprovalDecided { .. } => Topic::ApprovalDecided,
            Self::AccessChanged { .. } => Topic::AccessChanged,
            Self::Sealed => Topic::Sealed,
            Self::Unsealed => Topic::Unsealed,
            Self::AlarmRaised { .. } => Topic::AlarmRaised,
            Self::AlarmOver { .. } => Topic::AlarmOver,
            Self::UsageLimit { .. } => Topic::UsageLimit,
            Self::Recovery { .. } => Topic::Recovery,
            Self::Rekey { .. } => Topic::Rekey,
            Self::AutoUnseal { .. } => Topic::AutoUnseal,
            Self::MinVersionRaised { .. } => Topic::MinVersionRaised,
            Self::TrimScheduled { .. } => Topic::TrimScheduled,
            Self::TrimCancelled { .. } => Topic::TrimCancelled,
            Self::VersionsErased { .. } => Topic::VersionsErased,
            Self::MadeExportable => Topic::MadeExportable,
            Self::Revoked { .. } => Topic::Revoked,
            Self::DeadlineNear { .. } => Topic::DeadlineNear,
        }
    }
}

/// A notification recipient: a subscription, or a principal with a mail address.
#[derive(Clone, Debug)]
pub struct NotificationRecipient {
    /// The id of the subscription, or of the principal that has an address.
    pub id: RecipientId,
    /// The display name of the subscription or principal.
    pub name: String,
    /// The webhook or mail address that receives the notifications.
    pub to: NotificationDestination,
    topics: BTreeSet<Topic>,
    owner: PrincipalRecord,
    held: HeldRoles,
    /// The instance of a team's subscription, for which the owner's rights do not matter.
    team: Option<InstanceId>,
}

/// Whether `owner` holds a stored role. Roles from JWT groups do not count: they are known only during a request.
pub fn has_own_role(state: &State<'_>, owner: PrincipalId, now: EntryTime) -> bool {
    let held = |it: PrincipalRecord| HeldRoles::by(state, owner, &it.groups, now.rights_ms());
    state.principal(owner).is_some_and(|it| !held(it).is_empty())
}

/// Whether a stored role of `owner`, in any scope, permits notifications on `topic`.
pub fn may_know_of(state: &State<'_>, owner: PrincipalId, topic: Topic, now: EntryTime) -> bool {
    let held = |it: PrincipalRecord| HeldRoles::by(state, owner, &it.groups, now.rights_ms());
    let Some(held) = state.principal(owner).map(held) else { return false };
    // The topics of approvals and deadlines list no action, because each event has recipients of its own.
    let required = topic.required_actions();
    required.is_empty() || required.iter().any(|action| held.scopes(*action).next().is_some())
}

impl NotificationRecipient {
    /// Returns all recipients, with their owners' roles as of `now`.
    pub fn all(state: &State<'_>, now: EntryTime) -> Vec<Self> {
        let subscriptions = state.subscriptions();
        let subscribed = subscriptions.into_iter().filter_map(|it| Self::of(state, it, now));
        let principals = state.principals(None, usize::MAX);
        let addressed = principals.into_iter().filter_map(|owner| {
            let to = NotificationDestination::Mail(owner.mail.clone()?);
            let (id, name) = (RecipientId(owner.id.0), owner.name.clone());
            Some(Self::new(state, (id, name), to, BTreeSet::new(), owner, now))
        });
        subscribed.chain(addressed).collect()
    }

    /// Returns the recipient for a subscription; `None` if its owner no longer exists.
    pub fn of(state: &State<'_>, record: SubscriptionRecord, now: EntryTime) -> Option<Self> {
        let owner = state.principal(record.owner)?;
        let SubscriptionRecord { id, name, to, topics, instance: team, .. } = record;
        Some(Self { team, ..Self::new(state, (id, name), to, topics, owner, now) })
    }

    fn new(
        state: &State<'_>,
        (id, name): (RecipientId, String),
        to: NotificationDestination,
        topics: BTreeSet<Topic>,
        owner: PrincipalRecord,
        now: EntryTime,
    ) -> Self {
        let held = HeldRoles::by(state, owner.id, &owner.groups, now.rights_ms());
        Self { id, name, to, topics, owner, held, team: None }
    }

    /// Whether the recipient is a mail address rather than a webhook.
    pub fn is_mail_recipient(&self) -> bool {
        matches!(self.to, NotificationDestination::Mail(_))
    }

    /// The principal that owns the recipient.
    pub fn owner(&self) -> PrincipalId {
        self.owner.id
    }

    /// Whether the recipient is a principal's own mail address rather than a subscription.
    pub fn is_principal(&self) -> bool {
        self.id.0 == self.owner.id.0
    }

    /// Whether the owner is enabled, permanent and has a role. Otherwise events are skipped and never delivered.
    pub fn has_rights(&self) -> bool {
        // A recovery's temporary Administrator must not keep receiving notifications after it expires.
        self.team.is_some()
            || (!self.owner.disabled && self.owner.until_ms.is_none() && !self.held.is_empty())
    }

    /// Whether the recipient should be notified of `event`.
    pub fn should_notify(&self, state: &State<'_>, event: &EventRecord, now: EntryTime) -> bool {
        self.wants(event.kind.topic()) && self.has_rights() && self.may_know(state, event, now)
    }

    /// Whether the recipient has asked for `topic`. Nobody can opt out of hearing about a recovery.
    pub fn wants(&self, topic: Topic) -> bool {
        self.topics.is_empty() || self.topics.contains(&topic) || topic == Topic::Recovery
    }

    fn may_know(&self, state: &State<'_>, event: &EventRecord, now: EntryTime) -> bool {
        if let Some(team) = self.team {
            return !event.kind.topic().is_about_the_cluster()
                && instance_of(state, event) == Some(team);
        }
        if let EventKind::ApprovalDecided { approval } = event.kind {
            let is_own =
                state.approval(approval).is_some_and(|it| it.requested_by == self.owner.id);
            return is_own && event.by != Some(self.owner.id);
        }
        if let EventKind::ApprovalWaits { approval } = event.kind {
            let waiting = state.approval(approval);
            return waiting.is_some_and(|it| approvals::awaits(state, &self.owner, &it, now));
        }
        if let EventKind::DeadlineNear { deadline } = &event.kind {
            return deadline.concerns(state, self.owner.id, &self.held);
        }
        // Use the key's location at event time: a lookup per key and recipient would cost more than the delivery.
        let on = match (&event.kind, event.key, event.instance) {
            (EventKind::AccessChanged { change }, ..) => Resource::of_scope(state, change.scope),
            (_, Some(key), Some(instance)) => {
                Resource::Key(instance, event.ring.unwrap_or_else(|| instance.default_ring()), key)
            }
            _ => Resource::Cluster,
        };
        let permits = |action: &Action| self.held.permit(*action, on).is_ok();
        event.kind.topic().required_actions().iter().any(permits)
    }
}

/// The instance that an event concerns.
fn instance_of(state: &State<'_>, event: &EventRecord) -> Option<InstanceId> {
    let scope = match &event.kind {
        EventKind::ApprovalWaits { approval } | EventKind::ApprovalDecided { approval } => {
            state.approval(*approval)?.scope
        }
        EventKind::AccessChanged { change } => change.scope,
        EventKind::DeadlineNear { deadline } => deadline.scope,
        _ => return event.instance,
    };
    Resource::of_scope(state, scope).instance()
}

/// The alarms that were raised or cleared since recipients were last notified.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct AlarmChanges {
    /// Newly raised alarms.
    pub raised: Vec<StandingAlarm>,
    /// Newly cleared alarms.
    pub over: Vec<StandingAlarm>,
}

impl NotifiedAlarms {
    /// Compares the active alarms with those already notified. A flapping alarm is reported at most once an hour.
    pub fn news(&self, standing: &[StandingAlarm], now_ms: u64) -> AlarmChanges {
        let is_new = |alarm: &&StandingAlarm| {
            self.0.get(alarm).is_none_or(|told| told.over && told.is_old(now_ms))
        };
        let over = self.0.iter().filter(|(alarm, told)| !told.over && !standing.contains(alarm));
        AlarmChanges {
            raised: standing.iter().filter(is_new).cloned().collect(),
            over: over.map(|(alarm, _)| alarm.clone()).collect(),
        }
    }

    pub(crate) fn tell(&mut self, news: &AlarmChanges, now_ms: u64) {
        self.0.retain(|_, told| !(told.over && told.is_old(now_ms)));
        for alarm in &news.raised {
            self.0.insert(alarm.clone(), NotifiedAlarm { at_ms: now_ms, over: false });
        }
        for alarm in &news.over {
            if let Some(told) = self.0.get_mut(alarm) {
                told.over = true;
            }
        }
    }
}

impl AlarmChanges {
    /// Whether no alarm was raised or cleared.
    pub fn is_empty(&self) -> bool {
        self.raised.is_empty() && self.over.is_empty()
    }
}

impl NotifiedAlarm {
    fn is_old(self, now_ms: u64) -> bool {
        now_ms >= self.at_ms.saturating_add(limits::HOUR_MS)
    }
}

/// The action that a caller needs on an instance to manage the subscriptions of its team.
pub const MANAGES_TEAM: Action = Action::SetInstancePolicy;

impl SubscriptionRecord {
    /// Whether a principal with the roles `held` may see, test and remove the subscription.
    pub fn is_managed_by(&self, principal: PrincipalId, held: &HeldRoles) -> bool {
        let is_own = match self.instance {
            Some(team) => held.permit(MANAGES_TEAM, Resource::Instance(team)).is_ok(),
            None => self.owner == principal,
        };
        is_own || held.permit(Action::ManagePrincipals, Resource::Cluster).is_ok()
    }
}
