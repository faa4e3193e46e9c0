//! Compares what a state's audit log says about policies and custodians with that state.

use std::collections::BTreeMap;

use conclave_core::approvals::policy::{ApprovalPolicy, CoveredActions};
use conclave_core::state::State;
use conclave_report::history::{ExceptionKind, Fold, PolicyState, Row, Selection, Time};

/// The findings that a whole log of this release never gives rise to.
const GAPS: [ExceptionKind; 3] = [
    ExceptionKind::UnreadableRecords,
    ExceptionKind::NoOpeningState,
    ExceptionKind::ContradictoryOpeningState,
];

/// Describes the first way in which the history, as an auditor's report computes it, does not lead to `state`.
pub(crate) fn mismatch(state: &State<'_>) -> Option<String> {
    let machine = state.machine();
    let seal = state.seal().filter(|_| machine.audit_begins() == 0)?;
    let until = Time(machine.cluster_time_ms + 1);

    let mut rows = Vec::new();
    let mut fold = Fold::new(Selection { since: Time(0), until, instance: None });
    for record in state.audit(0, usize::MAX) {
        fold.push(&record, &mut |row| rows.push(row));
    }
    fold.finish(&mut |row| rows.push(row));

    let mut policies = BTreeMap::new();
    let mut custody = None;
    for row in rows {
        match row {
            Row::Exception(gap) if GAPS.contains(&gap.kind) => {
                return Some(format!("the history has {gap:?}"));
            }
            Row::Policy(span) if span.until == until => {
                drop(policies.insert(span.instance, span.policy))
            }
            Row::Custody(row) => {
                let names: Vec<_> =
                    row.custodians.into_iter().map(|custodian| custodian.name).collect();
                custody = Some((row.epoch, row.threshold, names));
            }
            _ => {}
        }
    }

    let instances =
        state.instances().into_iter().map(|instance| (Some(instance.id.0), instance.approvals));
    let stored: BTreeMap<_, _> = instances
        .chain([(None, machine.approvals)])
        .map(|(instance, policy)| (instance, policy.map_or(PolicyState::None, in_force)))
        .collect();
    if policies != stored {
        return Some(format!(
            "the history ends with the policies {policies:?}, but the state has {stored:?}"
        ));
    }

    let names = (1..=seal.shares()).map(|share| seal.holders().names.get(&share).cloned());
    let stored = Some((seal.epoch, seal.threshold, Vec::from_iter(names)));
    (custody != stored).then(|| {
        format!("the history ends with the shares {custody:?}, but the state has {stored:?}")
    })
}

fn in_force(policy: ApprovalPolicy) -> PolicyState {
    let covers = match policy.covered {
        CoveredActions::Preset(preset) => preset.to_string(),
        CoveredActions::Actions(actions) => {
            Vec::from_iter(actions.iter().map(ToString::to_string)).join(",")
        }
    };

    PolicyState::InForce {
        covers,
        quorum: policy.quorum.get(),
        role: policy.role.to_string(),
        signed: policy.signing.is_required(),
        security_keys: policy.signing.needs_security_key(),
        passkeys: policy.signing.allows_passkeys(),
        groups: policy.groups.into_iter().flatten().collect(),
        request_life_s: policy.life_ms / 1_000,
    }
}
