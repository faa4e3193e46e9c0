//! Unsubscribing from events.

use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::access::{Authenticated, HeldRoles, Resource};
use crate::audit::facts::AuditFacts;
use crate::ids::RecipientId;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Removes a subscription of the caller, or of anybody if the caller manages principals.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemoveSubscription {
    /// The name of the subscription.
    #[n(0)]
    pub name: String,
    /// The id of the subscription. Other subscriptions with the same name are not removed.
    #[n(1)]
    pub id: RecipientId,
}

impl CommandRules for RemoveSubscription {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("RemoveSubscription", Action::Status, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("subscription", self.id)
    }

    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal> {
        let held = HeldRoles::of(&step.read(), who, step.time.rights_ms());
        let manages = held.permit(Action::ManagePrincipals, Resource::Cluster).is_ok();
        let mut named = step.read().subscriptions_named(&self.name).into_iter();
        let found = named.find(|it| it.id == self.id && (it.owner == step.principal || manages));
        let found = found.ok_or(Refusal::NotFound { what: ObjectKind::Subscription })?;
        step.state.delete_subscription(&found);
        Ok(Effect::Subscription(self.id))
    }
}
