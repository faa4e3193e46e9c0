//! Random tests of what a node tells people about approval requests: their lists, and what the last approval will do.

use crate::core::approvals::set_policy;
use crate::core::script::*;
use crate::core::workload::{Workload, seeds};
use conclave_core::access::roles::Role;
use conclave_core::access::{self, Authenticated};
use conclave_core::approvals::listing::{self, RequestFilter};
use conclave_core::approvals::policy::{ApprovalPolicy, ApprovalPreset, CoveredActions};
use conclave_core::approvals::{ApprovalRecord, ApprovalState, awaits, is_visible_to};
use conclave_core::feature_levels;
use conclave_core::machine::command::Scope;
use conclave_core::machine::entry::{Caller, CredentialRef};
use conclave_core::machine::outcome::{Effect, Outcome};
use conclave_core::machine::rehearsal;
use conclave_core::state::State;

const STEPS: usize = 600;
const STEPS_PER_CHECK: usize = 25;

/// Returns a workload with some people who have a role in one instance only, and in odd seeds with dual control.
fn workload(seed: u64) -> Workload {
    let mut workload = Workload::new(seed, feature_levels::SUPPORTED);
    let cluster = &mut workload.cluster;
    cluster.admin().send(create_instance("shop", Default::default())).unwrap();

    for (name, role, instance) in [
        ("tina", Role::Manager, home()),
        ("tom", Role::Auditor, home()),
        ("sam", Role::Manager, instance_id("shop")),
    ] {
        cluster.add(name, &[]);
        cluster.admin().send(bind(grant_in(Scope::Instance(instance), role, name), None)).unwrap();
    }
    if !seed.is_multiple_of(2) {
        let policy = ApprovalPolicy::dual(CoveredActions::Preset(ApprovalPreset::DualControl));
        cluster.admin().send(set_policy(Scope::Cluster, Some(policy))).unwrap();
    }
    workload
}

#[test]
fn the_index_hides_no_request_that_belongs_to_a_list() {
    let mut listed = 0;
    for seed in seeds(4) {
        let mut workload = workload(seed);
        for step in 1..=STEPS {
            workload.step();
            if step.is_multiple_of(STEPS_PER_CHECK) {
                listed += callers(&workload.cluster)
                    .map(|who| compare_lists(&workload.cluster, &who))
                    .sum::<usize>();
            }
        }
        workload.cluster.machine.assert_recomputable();
    }
    assert!(listed > 100, "only {listed} requests waited for somebody");
}

fn callers(cluster: &ScriptedCluster) -> impl Iterator<Item = Authenticated> {
    cluster.machine.view.tokens().filter_map(|token| {
        let caller = Caller::Principal {
            principal: token.principal,
            credential: CredentialRef::Token(token.id),
        };
        access::authenticate(&cluster.machine.view, &caller, cluster.now_ms).ok()
    })
}

/// Compares each list with a pass over all records. Returns the number of requests that wait for the caller.
fn compare_lists(cluster: &ScriptedCluster, who: &Authenticated) -> usize {
    let (state, now) = (cluster.machine.state(), cluster.time());
    let list = |filter| -> Vec<_> {
        let ids = listing::candidates(&state, &cluster.machine.view, who, now, filter);
        ids.filter_map(|id| listing::read_if_listed(&state, who, now, filter, id)).collect()
    };
    let mut visible = state.approvals(None, usize::MAX);
    visible.retain(|request| is_visible_to(&state, who, request, now.rights_ms()));
    let those = |test: &dyn Fn(&&ApprovalRecord) -> bool| -> Vec<_> {
        visible.iter().filter(test).cloned().collect()
    };

    for name in ApprovalState::NAMES {
        let expected = those(&|it| it.state_at(&state, now.approvals_ms()).name() == name);
        assert_eq!(
            list(RequestFilter { state: Some(name), ..Default::default() }),
            expected,
            "{name}"
        );
    }

    let after = visible.get(visible.len() / 2).map(|middle| middle.id);
    let mut older = those(&|it| Some(it.id) < after);
    older.reverse();
    assert_eq!(list(RequestFilter { newest_first: true, after, ..Default::default() }), older);

    let principal = state.principal(who.caller().principal()).unwrap();
    let mut waiting = list(RequestFilter { waits_for_caller: true, ..Default::default() });
    waiting.retain(|request| request.requested_by != principal.id);
    assert_eq!(waiting, those(&|it| awaits(&state, &principal, it, now)));
    waiting.len()
}

#[test]
fn the_rehearsal_of_a_request_foretells_whether_its_last_approval_fails() {
    let mut outcomes = [0, 0];
    for seed in seeds(4) {
        let mut workload = workload(seed);
        for _ in 0..STEPS {
            let before = workload.cluster.machine.records.clone();
            let step = workload.step();
            let Outcome::Done(Effect::Approval { approval, complete: true }) = step.outcome else {
                continue;
            };
            let (Some(request), Some(closed)) =
                (State(&before).approval(approval), workload.state().approval(approval))
            else {
                continue;
            };
            if request.bulk.is_some() || request.manifest().is_some() {
                continue;
            }

            let foretold =
                rehearsal::of_request(&State(&before), workload.cluster.time(), &request).err();
            let failure = match closed.state {
                ApprovalState::Failed { reason } => Some(reason),
                _ => None,
            };
            assert_eq!(
                foretold.map(|it| it.reason().as_str()),
                failure.as_deref(),
                "seed {seed}: {}",
                request.name
            );
            outcomes[usize::from(failure.is_some())] += 1;
        }
    }
    assert!(outcomes[0] > 20 && outcomes[1] > 0, "{outcomes:?}");
}

#[test]
fn a_rejection_keeps_its_reason() {
    use crate::core::approvals::{guarded, record, reject, waits};

    let mut script = guarded(ApprovalPreset::DualDelete);
    let id = waits(script.by("mary").because("unused").delete("orders"));
    script.by("max").because("billing still reads it").send(reject(id)).unwrap();

    let request = record(&script, id);
    assert_eq!(request.reason.as_deref(), Some("unused"));
    assert_eq!(request.closing_reason.as_deref(), Some("billing still reads it"));
}
