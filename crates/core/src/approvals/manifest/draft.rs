//! A manifest's parts while a node plans them.

use super::makers::Maker;
use crate::access::grant::Scope;
use crate::access::{self, Authenticated};
use crate::ids::PrincipalId;
use crate::machine::command::Command;
use crate::machine::context::in_dry_run;
use crate::machine::outcome::Refusal;
use crate::state::State;
use crate::state::overlay::DryRunOverlay;
use crate::state::record_store::RecordsRead;
use crate::time::EntryTime;

/// The parts so far, and the state as they leave it. Approvals are assumed.
pub struct Draft<'a> {
    records: DryRunOverlay<&'a dyn RecordsRead>,
    index: u64,
    time: EntryTime,
    maker: Maker,
    parts: Vec<Command>,
}

impl<'a> Draft<'a> {
    /// Starts a draft for the log entry at `index`. Its parts need the rights of `who`, or else any role on `scope`.
    pub fn new(
        state: &State<'a>,
        index: u64,
        time: EntryTime,
        who: Option<&Authenticated>,
        scope: Scope,
    ) -> Self {
        let records = DryRunOverlay { under: state.0, changed: Default::default() };
        let maker = Maker::of(who.unwrap_or(&access::stand_in(scope)));
        Self { records, index, time, maker, parts: Vec::new() }
    }

    /// The state with the effects of the parts.
    pub fn state(&self) -> State<'_> {
        State(&self.records)
    }

    /// The parts, in their order.
    pub fn parts(&self) -> &[Command] {
        &self.parts
    }

    /// Adds a part.
    ///
    /// # Errors
    /// The refusal that the part would get.
    pub fn push(&mut self, part: Command) -> Result<(), Refusal> {
        let Self { records, index, time, maker, parts } = self;
        in_dry_run(records, *index, *time, maker.id(), &|step| {
            step.approved_by = vec![PrincipalId::NOBODY];
            let result = maker.run(step, &part);
            step.state.put_machine(step.machine);
            result
        })?;
        parts.push(part);
        Ok(())
    }
}
