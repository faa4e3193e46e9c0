//! Subscribing to events.

use super::AddSubscription;
use crate::access::{self, Resource};
use crate::approvals::description::format_values::list;
use crate::events::MANAGES_TEAM;
use crate::events::model::{DeliveryRecord, NotificationDestination, SubscriptionRecord};
use crate::ids::PrincipalId;
use crate::keys::rotation;
use crate::machine::prelude::*;
use crate::{feature_levels, instances, limits, seal};

impl CommandRules for AddSubscription {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::AddSubscription, Action::Status, Scope::Cluster)
    }

    fn since(&self) -> u32 {
        let is_chat = matches!(self.to, NotificationDestination::Webhook { is_chat: Some(_), .. });
        if is_chat || self.instance.is_some() { feature_levels::SAFE_DEFAULTS } else { 1 }
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let seal = seal::confirmed(step.state)?;
        if step.principal == PrincipalId::NOBODY {
            // An operator certificate may read the status, but has no roles by which events could be filtered.
            return Err(Refusal::PermissionDenied { action: Action::Status });
        }
        if let Some(team) = self.instance {
            let on = Resource::Instance(team);
            access::authorize(&step.read(), who, MANAGES_TEAM, on, step.time.rights_ms())?;
            instances::find_open(step, team)?;
        }
        let has_same_owner = |other: &SubscriptionRecord| {
            other.instance == self.instance
                && (self.instance.is_some() || other.owner == step.principal)
        };

        // In older releases, all principals share one namespace and one limit.
        let is_shared = step.machine.feature_level() < feature_levels::TENANT_BOUNDS;
        let named = step.read().subscriptions_named(&self.name);
        if named.iter().any(|other| is_shared || has_same_owner(other) || other.id == self.id) {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Subscription });
        }
        LimitKind::NameBytes.check(self.name.len(), limits::NAME_BYTES)?;
        match &self.to {
            NotificationDestination::Webhook { host, wrapped, .. } => {
                LimitKind::CertificateBytes.check(host.len(), limits::CERTIFICATE_URI_BYTES)?;
                rotation::accept_generation(&seal, wrapped)?;
            }
            NotificationDestination::Mail(address) => {
                LimitKind::MailBytes.check(address.len(), limits::MAIL_BYTES)?;
            }
        }
        let all = step.read().subscriptions();
        if is_shared {
            LimitKind::Subscriptions.check(all.len() + 1, limits::SUBSCRIPTIONS)?;
        }
        let own = all.iter().filter(|it| has_same_owner(it)).count() + 1;
        match self.instance {
            Some(_) => LimitKind::TeamSubscriptions.check(own, limits::SUBSCRIPTIONS_PER_INSTANCE),
            None => LimitKind::OwnSubscriptions.check(own, limits::SUBSCRIPTIONS_PER_PRINCIPAL),
        }?;
        let next = DeliveryRecord::from(step.machine.next_event);
        step.state.put_delivery(self.id, &next);
        step.state.put_subscription(&SubscriptionRecord {
            id: self.id,
            name: self.name.clone(),
            owner: step.principal,
            to: self.to.clone(),
            topics: self.topics.clone(),
            created_at_ms: step.now_ms,
            instance: self.instance,
        });
        Ok(Effect::Subscription(self.id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                id: record.since(1, "subscription", id),
                name: record.fact("name", name),
                to: match to {
                    NotificationDestination::Webhook { host, wrapped, is_chat } => {
                        record.fact("chat", is_chat);
                        record.since(1, "to", host);
                        record.flag("webhook", true);
                        record.secret(wrapped);
                    }
                    NotificationDestination::Mail(address) => record.since(1, "to", address),
                },
                topics: record.list("topics", topics.iter().map(|topic| topic.name())),
                instance: record.fact(AuditFacts::INSTANCE, instance)
            } = self
        );

        record.text(&|words| {
            let events = list(topics.iter().map(|topic| topic.name().to_owned()), "all events");
            let to = match to {
                NotificationDestination::Webhook { host, .. } => {
                    format!("a webhook on {host}")
                }
                NotificationDestination::Mail(address) => address.clone(),
            };
            let team =
                instance.map_or_else(String::new, |id| format!(" of {}", words.instance(&id)));
            format!("add the subscription {name}{team}, which sends {events} to {to}")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}
