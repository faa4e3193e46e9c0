//! Dry run of a command as if it were fully approved, on an overlay that leaves the state unchanged. This spares
//! approvers from requests that would be refused anyway.

use crate::access::Authenticated;
use crate::ids::PrincipalId;
use crate::machine::context::ApplyContext;
use crate::machine::model::MachineRecord;
use crate::machine::outcome::{Effect, Refusal};
use crate::machine::rules::CommandRules;
use crate::state::StateMut;
use crate::state::overlay::{DryRunOverlay, OverlayChanges};
use std::collections::BTreeMap;

/// # Errors
/// The refusal that the command would get.
pub(crate) fn dry_run_command(
    step: &ApplyContext,
    who: &Authenticated,
    command: &dyn CommandRules,
) -> Result<(), Refusal> {
    run(step, who, command).map(drop)
}

/// What a command would do.
pub(super) struct DryRunResult<T = Effect> {
    pub(super) effect: T,
    pub(super) changed: OverlayChanges,
    pub(super) machine: MachineRecord,
}

pub(super) fn run(
    step: &ApplyContext,
    who: &Authenticated,
    command: &dyn CommandRules,
) -> Result<DryRunResult, Refusal> {
    on_overlay(step, |rehearsal| command.apply(rehearsal, who))
}

/// Returns the refusal that `work` would get, without changing the state.
pub(crate) fn rehearse(
    step: &ApplyContext,
    work: impl FnOnce(&mut ApplyContext) -> Result<(), Refusal>,
) -> Result<(), Refusal> {
    on_overlay(step, work).map(drop)
}

/// Returns the records that `work` would write, without changing the state.
pub(super) fn written_by(
    step: &ApplyContext,
    work: impl FnOnce(&mut ApplyContext),
) -> OverlayChanges {
    let run = on_overlay(step, |rehearsal| {
        work(rehearsal);
        Ok(())
    });
    run.map(|it| it.changed).unwrap_or_default()
}

fn on_overlay<T>(
    step: &ApplyContext,
    work: impl FnOnce(&mut ApplyContext) -> Result<T, Refusal>,
) -> Result<DryRunResult<T>, Refusal> {
    let mut machine = step.machine.clone();
    let mut records = DryRunOverlay { under: &*step.state.0, changed: BTreeMap::new() };
    let mut rehearsal = ApplyContext {
        state: &mut StateMut(&mut records),
        machine: &mut machine,
        key: step.key.clone(),
        approved_by: vec![PrincipalId::NOBODY],
        reason: None,
        salt: None,
        held_event: None,
        held_history: None,
        result_facts: Default::default(),
        ..*step
    };

    let effect = work(&mut rehearsal)?;
    Ok(DryRunResult { effect, changed: records.changed, machine })
}
