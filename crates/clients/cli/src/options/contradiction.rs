//! Fails if an argument names a target outside the instance of a typed `--instance`. The argument takes precedence.

use super::narrowing::InstanceFilter;
use super::scope_place::ScopePlace;
use super::table::{self, OptionEffect};
use super::typed::TypedCommand;
use crate::error::CliError;
use crate::globals::GlobalArgs;
use clap::ArgMatches;

/// Checks the scope, key, instance, principal or approval request that the command line names.
pub(crate) async fn check_arguments(
    globals: &GlobalArgs,
    arguments: &ArgMatches,
) -> Result<(), CliError> {
    let command = TypedCommand::of(arguments);
    let effect = table::effect(&command.name, "instance");
    let compares = effect == Some(OptionEffect::Compare);
    if globals.typed_instance().is_none() || !(compares || effect == Some(OptionEffect::Narrow)) {
        return Ok(());
    }

    let Some(scope) = target(&command, compares, globals).await else { return Ok(()) };
    check_scope(&scope, globals).await
}

/// Checks one scope. This never fails, so that it cannot stop a revocation.
pub(crate) async fn check_scope(scope: &str, globals: &GlobalArgs) -> Result<(), CliError> {
    let Some(instance) = globals.typed_instance() else { return Ok(()) };
    if is_plainly_within(scope, instance) {
        return Ok(());
    }

    let is_within = match InstanceFilter::find(instance, globals).await {
        Ok(mut filter) => filter.contains(scope).await,
        // The command itself will report other failures.
        Err(error) => error.reason != conclave_client::Reason::NotFound,
    };
    if is_within {
        return Ok(());
    }
    let problem = format!(
        "--instance {instance} cannot limit this command: its arguments select the scope {scope}"
    );
    Err(CliError::usage(problem, "omit --instance, or correct the arguments"))
}

async fn target(
    command: &TypedCommand<'_>,
    compares: bool,
    globals: &GlobalArgs,
) -> Option<String> {
    match command.name.split(' ').next()? {
        "instance" => {
            Some(format!("instance:{}", command.text("name")?.trim_start_matches("instance:")))
        }
        "approval" => {
            let id = command.text("id")?;
            let request = globals.client().ok()?.get_approval(id).await.ok()?.approval?;
            Some(scope_of(&request.instance))
        }
        "principal" | "token" if compares => {
            let name = command.text("name").or_else(|| command.text("principal"))?;
            let found = globals.client().ok()?.get_principal(name).await.ok()?.principal?;
            Some(scope_of(&found.instance))
        }
        _ => match command.text("key") {
            Some(key) => Some(format!("key:{}", key.trim_start_matches("key:"))),
            None => command.text("scope").map(str::to_owned),
        },
    }
}

fn scope_of(instance: &str) -> String {
    if instance.is_empty() { "cluster".to_owned() } else { format!("instance:{instance}") }
}

/// Whether the text alone shows that `scope` is within `instance`, which saves a call.
fn is_plainly_within(scope: &str, instance: &str) -> bool {
    [ScopePlace::Selected, ScopePlace::Named(instance)].contains(&ScopePlace::of(scope))
}
