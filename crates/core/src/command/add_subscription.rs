//! Subscribing to events.

use crate::access::Authenticated;
use crate::facts::Facts;
use crate::features;
use crate::grant::Scope;
use crate::ids::{PrincipalId, RecipientId};
use crate::keys::rotation;
use crate::limits;
use crate::model::{DeliveryRecord, Destination, SubscriptionRecord};
use crate::outcome::{Bounded, Effect, ObjectKind, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::seal;
use crate::step::Step;
use crate::topic::Topic;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// Has the caller told of events from now on. Whoever has a role may ask for that: nobody is told of what they may not know.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AddSubscription {
    /// Id, made by the node.
    #[n(0)]
    pub id: RecipientId,
    /// A name that is unique among the subscriptions of the caller.
    #[n(1)]
    pub name: String,
    /// Where events go.
    #[n(2)]
    pub to: Destination,
    /// Only these; none: all.
    #[n(3)]
    pub topics: BTreeSet<Topic>,
}

impl Rules for AddSubscription {
    fn about(&self) -> About {
        About::of_place("AddSubscription", Action::Status, Scope::Cluster)
    }

    fn since(&self) -> u32 {
        self.topics.iter().map(|topic| topic.since()).max().unwrap_or(1)
    }

    fn facts(&self) -> Facts {
        let to = match &self.to {
            Destination::Webhook { host, .. } => host,
            Destination::Mail(address) => address,
        };
        Facts::one("subscription", self.id).and("to", to)
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        let seal = seal::confirmed(step.state)?;
        if step.principal == PrincipalId::NOBODY {
            // The holder of an operator certificate sees the status, but nobody could say what else they may know.
            return Err(Refusal::PermissionDenied { action: Action::Status });
        }
        // Older releases share the names and one bound among all principals.
        let is_shared = step.machine.feature_level() < features::TENANT_BOUNDS;
        let named = step.read().subscriptions_named(&self.name);
        if named
            .iter()
            .any(|other| is_shared || other.owner == step.principal || other.id == self.id)
        {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Subscription });
        }
        Bounded::NameBytes.check(self.name.len(), limits::NAME_BYTES)?;
        match &self.to {
            Destination::Webhook { host, wrapped } => {
                Bounded::CertificateBytes.check(host.len(), limits::CERTIFICATE_URI_BYTES)?;
                rotation::accept_generation(&seal, wrapped)?;
            }
            Destination::Mail(address) => {
                Bounded::MailBytes.check(address.len(), limits::MAIL_BYTES)?;
            }
        }
        let all = step.read().subscriptions();
        if is_shared {
            Bounded::Subscriptions.check(all.len() + 1, limits::SUBSCRIPTIONS)?;
        }
        let own = all.iter().filter(|it| it.owner == step.principal).count();
        Bounded::OwnSubscriptions.check(own + 1, limits::SUBSCRIPTIONS_PER_PRINCIPAL)?;
        let next = DeliveryRecord::from(step.machine.next_event);
        step.state.put_delivery(self.id, &next);
        step.state.put_subscription(&SubscriptionRecord {
            id: self.id,
            name: self.name.clone(),
            owner: step.principal,
            to: self.to.clone(),
            topics: self.topics.clone(),
            created_at_ms: step.now_ms,
        });
        Ok(Effect::Subscription(self.id))
    }
}
