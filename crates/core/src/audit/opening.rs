//! The opening state: change records that restate the custodians and the approval policies, so that a reader of the log
//! does not need the records that set them.
//!
//! One log entry writes the cluster's record and then one for each instance, so no change or backup falls between them.
//! [`crate::limits::INSTANCES`] bounds that work. Policies of keys are left out: there can be millions, and none can be removed.

use super::AuditRecordDraft;
use super::attributes::AuditFacts;
use crate::access::grant::Scope;
use crate::approvals::policy::ApprovalPolicy;
use crate::approvals::policy_fact;
use crate::ids::{PrincipalId, RequestId};
use crate::machine::command::Command;
use crate::machine::command_name::CommandName;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Applied, Outcome};
use crate::mutants::Mutant;
use crate::seal;

/// The action name of all records of an opening state.
pub const OPENING_STATE: &str = CommandName::OpeningState.as_str();
/// The fact of the cluster's record that holds the [`OpeningCause`].
pub const CAUSE: &str = "cause";
/// The fact of the cluster's record that counts the instances, whose records follow.
pub const INSTANCES: &str = "instances";
/// The fact of the cluster's record that names the auto-unseal device, if one is enabled.
pub const DEVICE: &str = "device";

crate::named_enum::named_enum! {
    /// Why an opening state was recorded.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub enum OpeningCause;
    /// The value of the fact [`CAUSE`].
    pub const fn as_str;
    /// The cluster was initialized.
    Init => "init",
    /// The cluster has reached the feature level with opening states.
    Upgrade => "upgrade",
    /// The cluster was rebuilt from a backup or from one replica.
    Restore => "restore",
    /// The last opening state is [`crate::limits::OPENING_STATE_MS`] old.
    Monthly => "monthly",
}

impl OpeningCause {
    /// Parses the value of the fact [`CAUSE`].
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|cause| cause.as_str() == text)
    }
}

/// Records the opening state if the entry calls for one. It follows the entry's other records.
pub(crate) fn record_after(step: &mut ApplyContext, command: &Command, applied: &Applied) {
    let cause = match command {
        Command::InitializeSeal(_) => OpeningCause::Init,
        Command::RaiseFeatureLevel(_) | Command::Tick(_)
            if step.machine.is_opening_due(step.now_ms) =>
        {
            match step.machine.last_opening_ms {
                None => OpeningCause::Upgrade,
                Some(_) => OpeningCause::Monthly,
            }
        }
        _ => return,
    };

    if !applied.replayed && matches!(applied.outcome, Outcome::Done(_)) {
        record(step, cause);
    }
}

/// Records the opening state, unless the cluster is uninitialized or may have members of an earlier release.
#[cold]
pub(crate) fn record(step: &mut ApplyContext, cause: OpeningCause) {
    let Some(seal) = step.read().seal().filter(|_| step.has_complete_records()) else { return };
    let mut instances = step.read().instances();
    if Mutant::OpeningSkipsInstance.active() {
        instances.pop();
    }

    let facts = seal::facts::of_share_set(&seal)
        .and(CAUSE, cause.as_str())
        .and(INSTANCES, instances.len())
        .and_some(DEVICE, seal.unseal_device());

    // No principal exists before a plan is applied, so its policy covers everything from the initialization on.
    let planned = seal.pending_plan().and_then(|plan| plan.policy.approval_policy());
    let policy = planned.or_else(|| step.machine.approvals.clone());
    append(step, Scope::Cluster, policy.as_ref(), facts);

    for instance in instances {
        let facts = AuditFacts::one(AuditFacts::INSTANCE, instance.id);
        append(step, Scope::Instance(instance.id), instance.approvals.as_ref(), facts);
    }

    step.machine.last_opening_ms = Some(step.now_ms);
}

fn append(
    step: &mut ApplyContext,
    scope: Scope,
    policy: Option<&ApprovalPolicy>,
    facts: AuditFacts,
) {
    let draft = AuditRecordDraft {
        index: step.index,
        principal: PrincipalId::NOBODY,
        action: OPENING_STATE,
        key: None,
        refused: None,
        request: RequestId::NONE,
    };
    let facts = facts.and("scope", scope).and(policy_fact::POLICY, policy_fact::format(policy));

    super::append_with(step.state, step.machine, draft, None, facts);
}
