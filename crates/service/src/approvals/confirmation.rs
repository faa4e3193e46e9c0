//! Holds back a change that cannot be undone or locks somebody out, for a caller that has sent [`metadata::CONFIRM_FIRST`].

use super::{command_description, lockout};
use crate::error::ApiError;
use crate::request::call_context::{CallContext, IdempotencyKey};
use crate::request::node_context::NodeContext;
use conclave_core::access;
use conclave_core::access::restriction::Rights;
use conclave_core::approvals::lockout::{caused_by, is_possible};
use conclave_core::machine::command::{BindRole, Command};
use conclave_core::machine::dry_run::DryRun;
use conclave_core::machine::entry::Caller;
use conclave_core::machine::idempotency;
use conclave_core::state::State;
use conclave_formats::{Reason, metadata};

/// Fails with the consequences of `command`, if it has any. A retry passes, and so does a command that will be refused, so
/// that the state machine answers and records them as usual.
pub(crate) async fn check(
    ctx: &NodeContext,
    call: &CallContext,
    asked: IdempotencyKey,
    caller: &Caller,
    command: &Command,
) -> Result<(), ApiError> {
    // Most changes have no such consequences, and should not wait for a read barrier.
    let may_matter = is_possible(command)
        || irreversible(&State(&*ctx.replica().state()), command, ctx.local().now.at_ms).is_some();
    if !may_matter {
        return Ok(());
    }

    let point = ctx.fresh(call).await?;
    let records = ctx.replica().state();
    let state = State(&*records);
    if idempotency::stored_response(&state, caller.principal(), asked.id, asked.digest).is_some() {
        return Ok(());
    }
    let Ok(who) = access::authenticate(&state, caller, point.now.rights_ms()) else {
        return Ok(());
    };

    let lockouts = caused_by(&state, point.now, &who, command);
    let found = [
        (metadata::IRREVERSIBLE, irreversible(&state, command, point.now.at_ms)),
        (metadata::LOCKOUT, lockout::describe(&state, &point, &lockouts)),
    ];
    let found: Vec<_> = found.into_iter().filter_map(|(name, text)| Some((name, text?))).collect();
    if found.is_empty() || DryRun::default().execute(&*records, point.now, caller, command).is_err()
    {
        return Ok(());
    }

    let texts: Vec<_> = found.iter().map(|(_, text)| text.as_str()).collect();
    let next =
        format!("to make the change, send it again without the header {}", metadata::CONFIRM_FIRST);
    let error = ApiError::new(Reason::PolicyInvalid, texts.join(" "), next);
    Err(found.into_iter().fold(error, |error, (name, text)| error.with(name, text)))
}

/// An approval has the effects of the command that it approves.
fn irreversible(state: &State<'_>, command: &Command, now_ms: u64) -> Option<String> {
    match command {
        Command::Approve(vote) => {
            command_description::irreversible(state, &state.approval(vote.approval)?, None, now_ms)
        }
        Command::BindRole(bind) => lost_limits(state, bind, now_ms),
        _ => command_description::irreversible_of_command(state, command, now_ms),
    }
}

/// Describes the limits of the binding that `bind` replaces, if the new one permits more or never ends.
fn lost_limits(state: &State<'_>, bind: &BindRole, now_ms: u64) -> Option<String> {
    let present = state.binding(&bind.grant)?;
    let rights = Rights { role: bind.grant.role, restriction: bind.restriction.as_deref() };
    let mut limits = Vec::new();

    let held = present.rights();
    if let Some(restriction) = held.restriction.filter(|_| !held.includes(rights)) {
        limits.extend(restriction.actions.as_ref().map(|actions| {
            let names: Vec<_> = actions.iter().map(ToString::to_string).collect();
            format!("permits only {}", names.join(", "))
        }));
        limits.extend(
            restriction.context.as_ref().map(|context| format!("requires the context {context}")),
        );
    }
    if bind.until_ms.is_none() && present.until_ms.is_some_and(|until_ms| until_ms > now_ms) {
        limits.push("has an end date".to_owned());
    }

    (!limits.is_empty()).then(|| {
        format!(
            "This widens an existing binding, which {}. To keep a limit, state it again.",
            limits.join(" and ")
        )
    })
}
