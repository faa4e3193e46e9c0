//! `conclave role …`.

use super::bindings::{self, ROLES, binding_json, bindings_text};
use super::{binding_scope, role_check, role_suggestion, unbind};
use crate::globals::GlobalArgs;
use crate::io::choice;
use crate::io::expiry::{NewExpiry, parse_new_expiry};
use crate::io::output::{CliResult, CommandOutput, change_json};
use crate::io::value_formats::parse_label;
use crate::options::narrowing::InstanceFilter;
use clap::{Args, Subcommand};
use conclave_client::v1;
use serde_json::Value;

/// Verbs of `role`.
#[derive(Debug, Subcommand)]
pub enum RoleSubcommand {
    /// Grant a role to a principal or a group, by creating a role binding
    ///
    /// Binding the same role in the same scope again changes the binding, which keeps the limits that you omit.
    /// To request a role for yourself, give --reason and an --expires of at most a day.
    Bind {
        #[command(flatten)]
        binding: RoleSubjectScopeArgs,
        /// When the binding expires: a duration such as 90d, a time such as 2027-03-01, or never
        #[arg(long = "expires", value_name = "WHEN", value_parser = parse_new_expiry)]
        until: Option<NewExpiry>,
        /// Permit only these of the role's actions, for example Encrypt,GetKey
        #[arg(long, value_name = "ACTION,...", value_delimiter = ',')]
        only: Vec<String>,
        /// Permit a use of a key only if the request's encryption context has this pair, such as tenant=acme. Repeat a
        /// name to accept several values
        #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
        context: Vec<v1::ContextPair>,
        /// Remove the limits of an existing binding that you omit
        #[arg(long)]
        replace: bool,
    },
    /// Revoke a role by removing its binding, or remove an AWS grant or key policy with all its bindings
    ///
    /// A role needs --principal or --group, and a grant or key policy needs --key. A key whose policy is removed has the
    /// default policy again.
    ///
    /// With a selected instance and no --scope, the command removes the role both in that instance and on the cluster.
    Unbind(unbind::UnbindArgs),
    /// List role bindings: who has which role, and where
    List(bindings::ListArgs),
    /// Suggest narrower roles for a principal, based on what it has done
    ///
    /// The command changes nothing. It prints a shell script, whose comments list the permissions that the principal
    /// has not used and any gaps in the recorded usage. Review the script before you run it. In a cluster with very
    /// many keys, pass --timeout 60s.
    Suggest {
        /// Name or ID of the principal
        principal: String,
        /// Keep only the key uses of the last 90 days. A client that unwraps its data key only when it starts, such as
        /// Kubernetes or another product's seal, may then fail at its next start
        #[arg(long)]
        recent_only: bool,
    },
    /// Check whether a principal may perform an action, and why; the exit code is 1 if not
    Check {
        /// Name or ID of the principal
        principal: String,
        /// The action, for example Encrypt or DisableKey
        action: String,
        /// Key alias, INSTANCE/ALIAS or ID (UUID)
        key: Option<String>,
        /// A pair of the call's encryption context; repeatable
        #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
        context: Vec<v1::ContextPair>,
    },
}

/// The role, subject and scope that identify a binding.
#[derive(Debug, Args)]
pub struct RoleSubjectScopeArgs {
    /// The role
    #[arg(value_parser = choice::one_of(ROLES))]
    role: String,
    #[command(flatten)]
    subject: SubjectArgs,
    /// Where the role applies: cluster, instance:NAME, ring:NAME, ring:INSTANCE/NAME or key:NAME. An ID can replace a
    /// name. ring:NAME and key:NAME are looked up in the instance that --instance selects [default: the selected
    /// instance; without one, cluster if there is only one instance]
    #[arg(long)]
    scope: Option<String>,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct SubjectArgs {
    /// Name or ID of the principal
    #[arg(long)]
    principal: Option<String>,
    /// Name of the group
    #[arg(long)]
    group: Option<String>,
}

pub(crate) async fn run(verb: RoleSubcommand, globals: &GlobalArgs) -> CliResult {
    let (client, request_id) = (globals.client()?, globals.request_id());
    match verb {
        RoleSubcommand::Bind { binding, until, only, context, replace } => {
            let never_expires = matches!(until, Some(NewExpiry(None)));
            let until = until.and_then(|NewExpiry(at)| at);
            let RoleSubjectScopeArgs { role, subject, scope } = binding;
            let scope = binding_scope::for_grant(&role, scope, globals)?;
            let answer = if only.is_empty() && context.is_empty() {
                use v1::bind_role_request::Subject::{Group, Principal};
                let subject = subject.principal.map(Principal).or(subject.group.map(Group));
                let request = v1::BindRoleRequest {
                    request_id,
                    role,
                    subject,
                    scope,
                    until,
                    never_expires,
                    replace,
                };
                client.bind_role(request).await?
            } else {
                use v1::bind_narrowed_role_request::Subject::{Group, Principal};
                let subject = subject.principal.map(Principal).or(subject.group.map(Group));
                let actions = only.iter().map(|name| name.trim().to_owned()).collect();
                let restriction = Some(v1::Restriction { actions, context, exact_context: false });
                let request = v1::BindNarrowedRoleRequest {
                    request_id,
                    role,
                    subject,
                    scope,
                    until,
                    restriction,
                    never_expires,
                    replace,
                };
                client.bind_narrowed_role(request).await?
            };

            let shown: Vec<Value> = answer.binding.iter().map(binding_json).collect();
            Ok(CommandOutput::new(
                change_json!(answer, "bindings": shown),
                bindings_text(answer.binding.as_slice()),
            ))
        }
        RoleSubcommand::Unbind(args) => unbind::run(args, globals, &client).await,
        RoleSubcommand::List(args) => bindings::list(args, globals, &client).await,
        RoleSubcommand::Suggest { principal, recent_only } => {
            let mut answer =
                client.suggest_roles(v1::SuggestRolesRequest { principal, recent_only }).await?;
            if let Some(mut instance) = InstanceFilter::for_list(globals).await? {
                role_suggestion::narrow(&mut answer, &mut instance).await;
            }
            Ok(role_suggestion::output(&answer))
        }
        RoleSubcommand::Check { principal, action, key, context } => {
            let key = key.unwrap_or_default();
            let request =
                v1::CheckRoleRequest { principal, action, key, context, ..Default::default() };
            role_check::run(request, globals, &client).await
        }
    }
}

fn parse_pair(text: &str) -> Result<v1::ContextPair, String> {
    let (name, value) =
        parse_label(text).map_err(|_| format!("`{text}` is not a pair: write NAME=VALUE"))?;
    Ok(v1::ContextPair { name, value })
}
