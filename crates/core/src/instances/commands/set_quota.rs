//! Setting the resource quota of an instance.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::ids::InstanceId;
use crate::instances;
use crate::instances::model::Quota;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Sets an instance's quota. Requires permission to create instances; managing the instance is not enough.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SetQuota {
    /// The instance to change.
    #[n(0)]
    pub instance: InstanceId,
    /// The maximum number of keys; `None` keeps the current value.
    #[n(1)]
    pub keys: Option<u64>,
    /// The maximum request rate; `None` keeps the current value.
    #[n(2)]
    pub calls_per_second: Option<u32>,
}

impl CommandRules for SetQuota {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("SetQuota", Action::CreateInstance, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("instance", self.instance)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let mut instance = instances::find_open(step, self.instance)?;
        let before = instance.quota.unwrap_or_default();
        let keys = self.keys.unwrap_or(before.keys);
        let calls_per_second = self.calls_per_second.unwrap_or(before.calls_per_second);
        let quota = Quota { keys, calls_per_second };
        instance.quota = (quota != Quota::default()).then_some(quota);
        step.state.put_instance(&instance);
        Ok(Effect::Instance(self.instance))
    }
}
