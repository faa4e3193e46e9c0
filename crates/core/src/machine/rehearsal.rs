//! Runs a command or an approval request ahead of time, so that people can be told what it will do.

use super::apply::execute_unrecorded;
use super::approval_gate::execute_as_requester;
use super::command::Command;
use super::consequences::Consequences;
use super::context::in_dry_run;
use super::entry::{Caller, EntryTime};
use super::outcome::{Effect, Refusal};
use crate::access;
use crate::approvals::ApprovalRecord;
use crate::seal::rewrap;
use crate::state::State;
use crate::state::overlay::DryRunOverlay;
use crate::state::record_store::RecordsRead;

/// Any index above the applied one gives the same result.
const INDEX: u64 = u64::MAX / 2;

/// A command that would succeed, or open an approval request.
pub struct Rehearsal<'a> {
    /// The state afterwards.
    pub after: Box<dyn RecordsRead + 'a>,
    /// What the command would return.
    pub effect: Effect,
    /// The consequences that the caller must accept.
    pub accepted: Consequences,
    /// Whether the caller is a session, which must present the credential that it was started with.
    pub needs_credential: bool,
}

/// Runs `command` as a caller would who accepts and supplies all that it asks for.
///
/// # Errors
/// The refusal that the command would still get.
pub fn of_command<'a>(
    state: &State<'a>,
    time: EntryTime,
    caller: &Caller,
    command: &Command,
    has_reason: bool,
) -> Result<Rehearsal<'a>, Refusal> {
    let (mut caller, mut accepted, mut needs_credential) =
        (caller.clone(), Consequences::default(), false);

    loop {
        let mut after = DryRunOverlay { under: state.0, changed: Default::default() };
        match execute_unrecorded(&mut after, INDEX, time, &caller, command, accepted, has_reason) {
            Err(Refusal::Unaccepted { missing }) if !accepted.includes(missing) => {
                accepted = accepted.iter().chain(missing.iter()).collect();
            }
            Err(Refusal::InSession) if !needs_credential => {
                let who = access::authenticate(state, &caller, time.rights_ms())?;
                let credential = who.credential().ok_or(Refusal::InSession)?.clone();
                caller = Caller::Principal { principal: caller.principal(), credential };
                needs_credential = true;
            }
            result => {
                let after = Box::new(after);
                return Ok(Rehearsal { after, effect: result?, accepted, needs_credential });
            }
        }
    }
}

/// Returns the state as it would be if an open request got its last approval now.
///
/// # Errors
/// The refusal with which the request would fail.
pub fn of_request<'a>(
    state: &State<'a>,
    time: EntryTime,
    request: &ApprovalRecord,
) -> Result<Box<dyn RecordsRead + 'a>, Refusal> {
    let command = rewrap::command_of(state, request);
    // A recovery stands in for the approvers who are missing.
    let approved = ApprovalRecord { recovered_at_ms: Some(time.at_ms), ..request.clone() };

    let mut after = DryRunOverlay { under: state.0, changed: Default::default() };
    in_dry_run(&mut after, INDEX, time, request.requested_by, &|step| {
        execute_as_requester(step, &approved, &command)
    })?;
    Ok(Box::new(after))
}
