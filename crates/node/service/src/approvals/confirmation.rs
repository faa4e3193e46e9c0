//! Holds back a change that has consequences, for a caller that has sent [`metadata::CONFIRM_FIRST`].

use super::{command_description, lockout};
use crate::error::ApiError;
use crate::request::call_context::{CallContext, IdempotencyKey};
use crate::request::node_context::NodeContext;
use crate::request::read_point::ViewAndTime;
use conclave_core::access;
use conclave_core::approvals::lockout::{caused_by, is_possible};
use conclave_core::machine::command::{Command, Scope};
use conclave_core::machine::consequences::Consequence;
use conclave_core::machine::dry_run::DryRun;
use conclave_core::machine::entry::Caller;
use conclave_core::machine::idempotency::stored_response;
use conclave_core::machine::outcome::Refusal;
use conclave_core::state::State;
use conclave_formats::{Reason, metadata};
use std::sync::Arc;

/// Fails with the consequences of `command`, if it has any that the caller has not accepted. A retry passes, and so does a
/// command that will be refused for another reason, so that the state machine answers and records them as usual.
pub(crate) async fn check(
    ctx: &Arc<NodeContext>,
    call: &CallContext,
    idempotency: IdempotencyKey,
    caller: &Caller,
    command: &Command,
) -> Result<(), ApiError> {
    // Most changes have no consequences, and should not wait for a read barrier.
    let may_matter = {
        let (records, now) = (ctx.replica().state(), ctx.local().now);
        let state = State(&*records);
        let dry_run = || DryRun::default().execute(&*records, now, caller, command, call.accepted);
        has_manifest(&state, command)
            || is_possible(command)
            || irreversible(&state, command, now.at_ms).is_some()
            || matches!(dry_run(), Err(Refusal::Unaccepted { .. }))
    };
    if !may_matter {
        return Ok(());
    }

    let (caller, copy) = (caller.clone(), command.clone());
    predict(ctx, call, command, move |ctx, call, point| {
        check_at(ctx, call, point, idempotency, &caller, &copy)
    })
    .await
}

/// Makes a prediction about `command` after a read barrier, on another thread if it can take long.
pub(super) async fn predict<T: Send + 'static>(
    ctx: &Arc<NodeContext>,
    call: &CallContext,
    command: &Command,
    work: impl FnOnce(&NodeContext, &CallContext, &ViewAndTime) -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    let (has_manifest, may_read_all_principals) = {
        let records = ctx.replica().state();
        let state = State(&*records);
        (
            has_manifest(&state, command),
            is_possible(command) && command.scope(&state) == Scope::Cluster,
        )
    };

    if has_manifest {
        ctx.work_on_manifest(call, work).await
    } else if may_read_all_principals {
        // It may be a stop, so it waits for no slot.
        ctx.work_apart(call, work).await
    } else {
        work(ctx, call, &ctx.fresh(call).await?)
    }
}

fn has_manifest(state: &State<'_>, command: &Command) -> bool {
    match command {
        Command::Approve(vote) => {
            state.approval(vote.approval).is_some_and(|it| it.manifest().is_some())
        }
        _ => matches!(command, Command::ApplyManifest(_)),
    }
}

fn check_at(
    ctx: &NodeContext,
    call: &CallContext,
    point: &ViewAndTime,
    idempotency: IdempotencyKey,
    caller: &Caller,
    command: &Command,
) -> Result<(), ApiError> {
    let records = ctx.replica().state();
    let state = State(&*records);
    if stored_response(&state, caller.principal(), idempotency.id, idempotency.digest).is_some() {
        return Ok(());
    }
    let Ok(who) = access::authenticate(&state, caller, point.now.rights_ms()) else {
        return Ok(());
    };

    let lockouts = caused_by(&state, &point.view, point.now, &who, command);
    let found = [
        (Consequence::Irreversible, irreversible(&state, command, point.now.at_ms)),
        (Consequence::Lockout, lockout::describe(&state, point, &lockouts)),
    ];
    let found: Vec<_> = found.into_iter().filter_map(|(kind, text)| Some((kind, text?))).collect();

    let error =
        match DryRun::default().execute(&*records, point.now, caller, command, call.accepted) {
            Err(refusal @ Refusal::Unaccepted { .. }) => ApiError::from(refusal),
            Ok(_) if !found.is_empty() => {
                let texts: Vec<_> = found.iter().map(|(_, text)| text.as_str()).collect();
                let next = format!(
                    "to make the change, send it again without the header {}",
                    metadata::CONFIRM_FIRST
                );
                ApiError::new(Reason::PolicyInvalid, texts.join(" "), next)
            }
            _ => return Ok(()),
        };
    Err(found
        .into_iter()
        .fold(error.held_back(), |error, (kind, text)| error.with(kind.name(), text)))
}

/// An approval has the effects of the command that it approves.
fn irreversible(state: &State<'_>, command: &Command, now_ms: u64) -> Option<String> {
    match command {
        Command::Approve(vote) => {
            command_description::irreversible(state, &state.approval(vote.approval)?, None, now_ms)
        }
        _ => command_description::irreversible_of_command(state, command, now_ms),
    }
}
