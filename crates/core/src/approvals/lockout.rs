//! Predicts whether a command would lock somebody out, so that people are told first and the last Administrator stays.

use super::dual_control;
use super::removal::{self, authority};
use super::request_record::ApprovalRecord;
use super::requirements::{
    ApprovalPolicySource, PolicyInForce, bindings_with_groups, needs_acceptance,
};
use super::roster::{ApproverRoster, all_policies, policies_of};
use crate::access::grant::{Scope, Subject};
use crate::access::issuers::IssuerRecord;
use crate::access::roles::{Action, Role};
use crate::access::{self, Authenticated, role_holders};
use crate::ids::InstanceId;
use crate::machine::command::Command;
use crate::machine::consequences::Consequence;
use crate::machine::context::{ApplyContext, in_dry_run};
use crate::machine::outcome::Refusal;
use crate::seal::rewrap;
use crate::state::overlay::DryRunOverlay;
use crate::state::record_store::RecordsRead;
use crate::state::view::StateView;
use crate::state::{State, StateMut};
use crate::time::EntryTime;
use std::collections::{BTreeMap, BTreeSet};

/// The roles that somebody must hold in the whole cluster, to manage its access, its keys and its nodes.
const ESSENTIAL_ROLES: [Role; 3] = [Role::Administrator, Role::Manager, Role::Operator];

/// Access that a command would end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lockout {
    /// Nobody who can log in would hold this role in the whole cluster.
    LastHolder(Role),
    /// The credential with which the caller has sent the command would be rejected.
    OwnCredential,
    /// A policy would have too few approvers.
    Approvers {
        /// The cluster, or the instance to which the policy or its key belongs.
        place: Scope,
        /// The number of principals that the policy requires.
        needed: usize,
        /// The number of principals that could still approve.
        left: usize,
    },
}

/// Whether a command of this kind can cause a lockout in any state.
pub fn is_possible(command: &Command) -> bool {
    use Action::{BindRole, ManagePrincipals, SetApprovalPolicy};

    matches!(command.action(), Some(ManagePrincipals | BindRole | SetApprovalPolicy))
        || matches!(
            command,
            Command::RevokeCertificate(_) | Command::ConfigureKey(_) | Command::ApplyManifest(_)
        )
}

/// Returns the lockouts that `command` would cause once it has its approvals. A command that would be refused causes none.
pub fn caused_by(
    state: &State<'_>,
    view: &StateView,
    now: EntryTime,
    who: &Authenticated,
    command: &Command,
) -> BTreeSet<Lockout> {
    let Some(records) = records_after(state, now, who, command) else { return BTreeSet::new() };
    let (later, now_ms) = (State(&records), now.rights_ms());

    let instances = instances_at_risk(state, command);
    let mut lockouts = missing_approvers([state, &later], view, instances.as_ref(), now_ms);
    if instances.is_none() {
        lockouts.extend(lost_roles(state, &later, now_ms).into_iter().map(Lockout::LastHolder));
    }

    let logs_in = |state: &State<'_>| access::authenticate(state, who.caller(), now_ms).is_ok();
    if logs_in(state) && !logs_in(&later) {
        lockouts.insert(Lockout::OwnCredential);
    }
    lockouts
}

/// Returns the instances whose policies a command can leave short of approvers. `None` if it can also affect the policy or
/// the roles of the cluster, in which case every principal must be read.
fn instances_at_risk(state: &State<'_>, command: &Command) -> Option<BTreeSet<InstanceId>> {
    use Command::{AddCredential, CreatePrincipal, CreateRing, CreateToken, SetHomeRing, SetMail};

    let only_adds = |part: &Command| {
        matches!(
            part,
            AddCredential(_)
                | CreatePrincipal(_)
                | CreateRing(_)
                | CreateToken(_)
                | SetHomeRing(_)
                | SetMail(_)
        ) || matches!(part, Command::BindRole(bind) if state.binding(&bind.grant).is_none())
            || matches!(part, Command::SetGroupMember(set) if set.member)
            || matches!(part, Command::SetSuspension(set) if !set.suspended)
    };
    if command.access_parts().iter().all(only_adds) {
        return Some(BTreeSet::new());
    }
    if let Some(instance) = state.instance_containing(command.scope(state)) {
        return Some([instance].into());
    }

    // A user of an issuer may have cluster-wide roles through groups that only the issuer knows.
    let loser = state.principal(removal::loser(state, command)?)?;
    let loser = Some(loser).filter(|it| it.credentials().all(|login| login.issuer().is_none()))?;
    let bindings = bindings_with_groups(state, &Subject::Principal(loser.id));
    bindings.iter().map(|it| state.instance_containing(it.grant.scope)).collect()
}

/// Returns the worst state to which a command can lead, unless it is refused or of a harmless kind.
fn records_after<'a>(
    state: &State<'a>,
    now: EntryTime,
    who: &Authenticated,
    command: &Command,
) -> Option<DryRunOverlay<&'a dyn RecordsRead>> {
    if !is_possible(command) {
        return None;
    }

    let mut records = DryRunOverlay { under: state.0, changed: BTreeMap::new() };
    // Any index above the applied one gives the same result.
    let applied = in_dry_run(&mut records, u64::MAX, now, who.caller().principal(), &|step| {
        let rules = command.rules();
        step.key = rules.about().acts_on.existing_key().and_then(|id| step.settle(id));

        let effect = match authority::covers(state, who, command, now.rights_ms()) {
            true => rules.apply(step, &who.acting_as_administrator()),
            false => rules.apply(step, who),
        };
        step.state.put_machine(step.machine);
        effect
    });
    applied.ok()?;

    // An earlier end date has the same effect as a removal, only later.
    if let Command::BindRole(bind) = command
        && let Some(former) = state.binding(&bind.grant)
        && bind.until_ms.is_some_and(|end_ms| former.is_current(end_ms))
    {
        StateMut(&mut records).delete_binding(&bind.grant);
    }

    // Nodes do not know which of an issuer's keys and algorithms its users need.
    if let Command::AddIssuer(add) = command
        && let Some(former) =
            state.issuer(&add.issuer.name).filter(|former| add.may_reject_users_of(former))
    {
        StateMut(&mut records).put_issuer(&IssuerRecord { removed: true, ..former });
    }
    Some(records)
}

/// Returns the essential roles that somebody can use in `state`, but nobody in `later`.
fn lost_roles(state: &State<'_>, later: &State<'_>, now_ms: u64) -> Vec<Role> {
    let held = [state, later].map(|state| role_holders::usable_roles(state, now_ms));
    let is_lost = |role: &Role| {
        held.each_ref().map(|roles| roles.iter().any(|it| it.approves_as(*role))) == [true, false]
    };
    ESSENTIAL_ROLES.into_iter().filter(is_lost).collect()
}

/// Refuses a command that leaves no Administrator who can log in, unless its caller has accepted that.
pub(crate) fn keep_administrator(
    step: &mut ApplyContext,
    who: &Authenticated,
    command: &Command,
) -> Result<(), Refusal> {
    let (state, now_ms) = (step.read(), step.time.rights_ms());
    let is_last = step.has_safe_defaults()
        && may_remove_administrator(&state, now_ms, command)
        && records_after(&state, step.time, who, command).is_some_and(|later| {
            lost_roles(&state, &State(&later), now_ms).contains(&Role::Administrator)
        });
    step.accept(Consequence::LastAdministrator, is_last)
}

/// Rules out most commands cheaply, because finding the Administrators reads every principal.
fn may_remove_administrator(state: &State<'_>, now_ms: u64, command: &Command) -> bool {
    // Under dual control, two approvers can undo a suspension.
    if matches!(command, Command::SetSuspension(_)) && dual_control::is_on(state) {
        return false;
    }
    matches!(command, Command::AddIssuer(_))
        || matches!(command, Command::BindRole(bind) if bind.grant.administers_cluster())
        || removal::may_affect_administrator(state, command, now_ms)
}

/// Returns the policies of `instances`, or else of the whole cluster, that lack more approvers in `later` than in `state`.
fn missing_approvers<'a>(
    [state, later]: [&'a State<'a>; 2],
    view: &StateView,
    instances: Option<&BTreeSet<InstanceId>>,
    now_ms: u64,
) -> BTreeSet<Lockout> {
    let [present, wanted]: [BTreeSet<_>; 2] = [state, later].map(|state| match instances {
        Some(ids) => policies_of(state, ids.iter().filter_map(|id| state.instance(*id))).collect(),
        None => all_policies(state).collect(),
    });
    if !needs_acceptance(state) || wanted.is_empty() {
        return BTreeSet::new();
    }

    let [before, after] = [state, later].map(|state| match instances {
        Some(ids) => ApproverRoster::near(state, view, ids.iter().copied(), now_ms),
        None => ApproverRoster::read(state, now_ms),
    });
    let lockout = |need: PolicyInForce| {
        let missing_now = if present.contains(&need) { before.shortfall(&need) } else { 0 };
        let missing = after.shortfall(&need);
        let needed = usize::from(need.policy.quorum.get());
        (missing > missing_now).then(|| Lockout::Approvers {
            place: need.place,
            needed,
            left: needed - missing,
        })
    };

    // The cluster's policy is listed again for each instance, where it has at least the same approvers.
    let is_listed_first = |need: &PolicyInForce| {
        need.source == ApprovalPolicySource::Tenant || need.place == Scope::Cluster
    };
    wanted.into_iter().filter(is_listed_first).filter_map(lockout).collect()
}

/// Like [`caused_by`], for the command of an approval request.
pub fn caused_by_request(
    state: &State<'_>,
    view: &StateView,
    now: EntryTime,
    request: &ApprovalRecord,
) -> BTreeSet<Lockout> {
    let asserted = request.credential.asserted();
    match access::on_behalf(state, request.requested_by, request.id, &asserted) {
        Ok(requester) => {
            caused_by(state, view, now, &requester, &rewrap::command_of(state, request))
        }
        Err(_) => BTreeSet::new(),
    }
}
