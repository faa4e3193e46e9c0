//! Tells a front end what a change would do, so that its user can confirm it.

use super::command_description::{self, DisplayNameResolver};
use super::effects::{self, Effects};
use super::{confirmation, lockout, render};
use crate::access::render::name_of;
use crate::error::ApiError;
use crate::request::call_context::{CallContext, IdempotencyKey};
use crate::request::node_context::NodeContext;
use crate::request::read_point::ViewAndTime;
use conclave_core::access::roles::Action;
use conclave_core::access::{self, Resource};
use conclave_core::approvals::ApprovalRecord;
use conclave_core::approvals::description::NameResolver;
use conclave_core::approvals::lockout::caused_by;
use conclave_core::machine::command::{Command, Scope};
use conclave_core::machine::consequences::Consequences;
use conclave_core::machine::entry::Caller;
use conclave_core::machine::idempotency::stored_response;
use conclave_core::machine::outcome::{Effect, Refusal};
use conclave_core::machine::rehearsal;
use conclave_core::ports::preview::{Confirmation, Preview, Wait};
use conclave_core::state::State;
use conclave_formats::Reason;
use conclave_formats::names::qualified;
use std::sync::Arc;

/// Returns the consequences that the user has accepted. A retry passes, and gets the result of its first attempt.
///
/// The inner error is the refusal that the command would get.
pub(crate) async fn confirm(
    ctx: &Arc<NodeContext>,
    call: &CallContext,
    Confirmation(goes_ahead): &Confirmation,
    idempotency: IdempotencyKey,
    (caller, command): (&Caller, &Command),
) -> Result<Result<Consequences, Refusal>, ApiError> {
    let (caller, copy) = (caller.clone(), command.clone());
    let predicted = confirmation::predict(ctx, call, command, move |ctx, call, point| {
        let records = ctx.replica().state();
        let state = State(&*records);
        let is_new =
            stored_response(&state, caller.principal(), idempotency.id, idempotency.digest)
                .is_none();
        Ok(is_new.then(|| preview(ctx, call, point, &state, &caller, &copy)))
    });

    let preview = match predicted.await? {
        None => return Ok(Ok(call.accepted)),
        Some(Ok(preview)) => preview,
        Some(Err(refusal)) => return Ok(Err(refusal)),
    };
    let accepted = preview.consequences;
    if goes_ahead(preview) {
        return Ok(Ok(accepted));
    }
    Err(ApiError::new(Reason::PolicyInvalid, "the change is not confirmed", "confirm it")
        .held_back())
}

fn preview(
    ctx: &NodeContext,
    call: &CallContext,
    point: &ViewAndTime,
    state: &State<'_>,
    caller: &Caller,
    command: &Command,
) -> Result<Preview, Refusal> {
    let now = point.now;
    let who = access::authenticate(state, caller, now.rights_ms())?;
    let run = rehearsal::of_command(state, now, caller, command, call.reason.is_some())?;
    let after = State(&*run.after);
    let loses_access = effects::losing_access(state, command).map(|id| name_of(state, id));

    let mut preview = Preview {
        irreversible: command_description::irreversible_of_command(state, command, now.at_ms),
        lockout: lockout::describe(
            state,
            point,
            &caused_by(state, &point.view, now, &who, command),
        ),
        consequences: run.accepted,
        needs_credential: run.needs_credential,
        seals: matches!(command, Command::Seal(_)),
        target: (loses_access.clone().or_else(|| name_of_target(state, command)))
            .unwrap_or_else(|| ctx.config.cluster_name.clone()),
        scope: Some(command.scope(state)),
        ..Preview::default()
    };

    let request = match run.effect {
        Effect::Waits { approval } => after.approval(approval),
        _ => None,
    };
    let effects = if let Some(request) = request {
        // The user has accepted nothing yet.
        let unaccepted = ApprovalRecord { accepted: None, ..request.clone() };
        let shown = render::detailed(&after, point, &unaccepted, &who);
        preview.description = shown.description;
        preview.context = shown.context;
        preview.wait = Some(Wait {
            missing: shown.missing.unwrap_or(shown.needed),
            role: shown.role,
            is_signed: shown.signed,
            keeps_access: loses_access,
        });
        Effects::of_request(&after, &request, now)
    } else {
        preview.description = command_description::of_command(state, command, now.at_ms)
            + &command_description::row_warnings(state, command, now);
        Effects::of(state, &after, command, now.at_ms)
    };

    // The confirmed call makes another key, with an ID of its own.
    if let Command::CreateKey(create) = command {
        preview.description = preview.description.replace(&format!("key {}", create.key), "a key");
    }
    // A role such as KeyPurge acts on keys without seeing their names.
    if let Scope::Key(id) = command.scope(state) {
        let on = Resource::of_scope(state, Scope::Key(id));
        let sees = |action| point.held(&who).permit(action, on).is_ok();
        if ![Action::GetKey, Action::ListKeys, Action::ListAccess].into_iter().any(sees) {
            let named = DisplayNameResolver { state, instance: None }.key(id);
            preview.description = preview.description.replace(&named, &id.to_string());
            preview.target = id.to_string();
        }
    }

    Ok(Preview {
        ended_key: command.key().filter(|_| effects.ends_key),
        effects: effects.sentences,
        ..preview
    })
}

fn name_of_target(state: &State<'_>, command: &Command) -> Option<String> {
    let instance = state.instance(state.instance_containing(command.scope(state))?)?.name;
    Some(match command.key().and_then(|id| state.key(id)) {
        Some(key) => qualified::key(&instance, &key.aliases, &key.id.to_string()),
        None => instance,
    })
}
