//! The bindings that a suggestion leaves as they are, and why.

use super::evidence::{Evidence, UsedBinding};
use super::next_start::is_silent;
use crate::request::validate;
use conclave_core::access::model::BindingRecord;
use conclave_core::access::restriction::ContextCondition;
use conclave_core::access::roles::Role;
use conclave_core::approvals::in_force_within;
use conclave_core::machine::command::{Scope, Subject};
use conclave_core::state::State;

/// Why a binding is neither narrowed nor removed, in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeptBecause {
    KmipClient,
    Group,
    Source,
    Administration,
    OnlyReads,
    Approver,
    LastManager,
    NotScanned,
    NeededWhole,
    Silent,
    Condition,
    GrantsLocked,
    Conflict,
    NoRoom,
}

impl KeptBecause {
    /// Returns the reason that follows from the binding alone, and not from the other suggestions.
    pub(super) fn of(
        state: &State<'_>,
        evidence: &Evidence,
        binding: &UsedBinding,
    ) -> Option<Self> {
        let record = &binding.record;
        let (role, scope) = (record.grant.role, record.grant.scope);
        let condition = record.restriction.as_ref().and_then(|it| it.context.as_ref());
        let is_locked = |key| state.key(key).is_some_and(|key| key.has_locked_grants());
        if evidence.is_kmip_client {
            Some(Self::KmipClient)
        } else if matches!(record.grant.subject, Subject::Group(_)) {
            Some(Self::Group)
        } else if record.grant.source.is_some() {
            Some(Self::Source)
        } else if role.is_administrative() {
            Some(Self::Administration)
        } else if !binding.is_measurable() {
            Some(Self::OnlyReads)
        } else if (role.approves_as(Role::Manager) && evidence.has_voted)
            || can_approve(state, record)
        {
            Some(Self::Approver)
        } else if is_last_manager(state, record, evidence.now.rights_ms()) {
            Some(Self::LastManager)
        } else if !evidence.scanned.contains(&scope) {
            Some(Self::NotScanned)
        } else if binding.is_needed_whole {
            Some(Self::NeededWhole)
        } else if is_silent(evidence, binding) {
            Some(Self::Silent)
        } else if !binding.is_used() {
            None
        } else if condition.is_some_and(|it| !can_be_typed(it)) {
            Some(Self::Condition)
        } else {
            matches!(scope, Scope::Key(key) if is_locked(key)).then_some(Self::GrantsLocked)
        }
    }

    /// The cause for programs, and its description for people.
    pub(super) fn texts(self) -> (&'static str, &'static str) {
        match self {
            Self::KmipClient => (
                "kmip_client",
                "The principal is a KMIP client. It may fetch its keys only when it starts and \
                 replace them only after years, so silence does not mean disuse.",
            ),
            Self::Silent => (
                "silent",
                "No record shows for which keys it is needed, but a standby or a client that starts \
                 rarely needs it at its next start. If the principal is neither, pass --recent-only.",
            ),
            Self::Group => (
                "group",
                "The group's other members may need it. To drop it for this principal, bind the \
                 rights that the principal needs, and remove it from the group.",
            ),
            Self::Source => (
                "source",
                "It belongs to an AWS grant or key policy, and changes only together with that.",
            ),
            Self::Administration => (
                "administration",
                "This role is needed in emergencies, and removing it could lock everybody out.",
            ),
            Self::OnlyReads => ("only_reads", "It permits only reads, which are not recorded."),
            Self::Approver => (
                "approver",
                "It makes the principal an approver, without whom requests may lack a quorum.",
            ),
            Self::LastManager => (
                "last_manager",
                "No other principal is a Manager of the cluster, and some repairs need the \
                 approval of one.",
            ),
            Self::NotScanned => {
                ("not_scanned", "The records in its scope could not be read before the deadline.")
            }
            Self::NeededWhole => (
                "needed_whole",
                "The principal has granted roles, set approval policies, requested a deletion or \
                 deleted a key ring, or keys have moved. A narrower binding might not permit that.",
            ),
            Self::Condition => {
                ("condition", "`conclave role bind` cannot express its context condition.")
            }
            Self::GrantsLocked => (
                "grants_locked",
                "Its key is pending deletion, and accepts no new bindings until then.",
            ),
            Self::Conflict => (
                "conflict",
                "Its replacement would have the role and scope of a binding with another condition \
                 or end date.",
            ),
            Self::NoRoom => ("no_room", "Its replacements would exceed a limit on role bindings."),
        }
    }
}

/// Whether an approval policy in the binding's scope accepts its role.
fn can_approve(state: &State<'_>, binding: &BindingRecord) -> bool {
    let mut scopes = vec![binding.grant.scope];
    if binding.grant.scope == Scope::Cluster {
        scopes.extend(state.instances().iter().map(|instance| Scope::Instance(instance.id)));
    }
    let mut policies = scopes.into_iter().flat_map(|scope| in_force_within(state, scope));
    policies.any(|it| it.policy.is_approver(binding.grant.role))
}

/// Whether this binding makes the only enabled principal that is, by a binding of its own, a Manager of the whole cluster.
fn is_last_manager(state: &State<'_>, binding: &BindingRecord, now_ms: u64) -> bool {
    let manages = |it: &BindingRecord| {
        it.grant.scope == Scope::Cluster
            && it.grant.role.approves_as(Role::Manager)
            && it.restriction.is_none()
            && it.is_current(now_ms)
    };
    let is_other = |it: &BindingRecord| match it.grant.subject {
        Subject::Principal(id) if it.id != binding.id => {
            state.principal(id).is_some_and(|who| !who.disabled && !who.is_suspended())
        }
        _ => false,
    };
    manages(binding) && !state.bindings(usize::MAX).iter().any(|it| manages(it) && is_other(it))
}

/// Whether `--context NAME=VALUE` can repeat the condition.
fn can_be_typed(condition: &ContextCondition) -> bool {
    let is_plain = |text| validate::context_text(text).is_ok();
    let mut pairs = condition.flat_pairs();
    !condition.exact
        && pairs.all(|(name, value)| !name.contains('=') && is_plain(name) && is_plain(value))
}
