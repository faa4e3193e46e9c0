//! `conclave role …`.

use crate::globals::GlobalArgs;
use crate::io::choice;
use crate::io::output::{CliResult, CommandOutput, change_json};
use crate::io::pagination::{self, PageArgs};
use crate::io::table;
use crate::io::value_formats::{parse_time, time_json, time_or_empty};
use clap::{Args, Subcommand};
use conclave_client::v1;
use serde_json::{Value, json};

const ROLES: [&str; 8] = [
    "Reader",
    "ReaderPlus",
    "Writer",
    "Manager",
    "KeyPurge",
    "Auditor",
    "Operator",
    "Administrator",
];

/// Verbs of `role`.
#[derive(Debug, Subcommand)]
pub enum RoleSubcommand {
    /// Bind a role to a principal or a group
    Bind {
        #[command(flatten)]
        binding: RoleSubjectScopeArgs,
        /// When the binding expires: for example 2027-03-01, "2027-03-01 12:00" (UTC) or an RFC 3339 time
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        until: Option<prost_types::Timestamp>,
    },
    /// Remove a role binding
    Unbind(RoleSubjectScopeArgs),
    /// List all role bindings, or one page of them
    List(PageArgs),
    /// Check whether a principal may perform an action, and why; the exit code is 0 either way
    Check {
        /// Name or ID of the principal
        principal: String,
        /// The action, for example Encrypt or DisableKey
        action: String,
        /// Key ID (UUID) or alias
        key: Option<String>,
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
    /// Scope of the binding: cluster, instance:NAME, ring:NAME or key:NAME; an ID can replace the name
    #[arg(long, default_value = "cluster")]
    scope: String,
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
        RoleSubcommand::Bind { binding: RoleSubjectScopeArgs { role, subject, scope }, until } => {
            use v1::bind_role_request::Subject::{Group, Principal};
            let subject = subject.principal.map(Principal).or(subject.group.map(Group));
            let request = v1::BindRoleRequest { request_id, role, subject, scope, until };
            Ok(binding_answer(client.bind_role(request).await?, bindings_text))
        }
        RoleSubcommand::Unbind(RoleSubjectScopeArgs { role, subject, scope }) => {
            use v1::unbind_role_request::Subject::{Group, Principal};
            let name = subject.principal.clone().or(subject.group.clone()).unwrap_or_default();
            let subject = subject.principal.map(Principal).or(subject.group.map(Group));
            let request = v1::UnbindRoleRequest { request_id, role, subject, scope };
            let text = format!(
                "Removed the {} role from {name} in scope {}.",
                request.role, request.scope
            );
            Ok(binding_answer(client.unbind_role(request).await?, |_| text))
        }
        RoleSubcommand::List(args) => {
            let (bindings, next) = match args.wanted() {
                Some((limit, cursor)) => {
                    let page = client
                        .list_bindings_page(v1::ListBindingsRequest { limit, cursor })
                        .await?;
                    (page.bindings, page.next_cursor)
                }
                None => (client.list_bindings().await?, None),
            };
            let shown: Vec<Value> = bindings.iter().map(binding_json).collect();
            Ok(pagination::answer("bindings", &shown, bindings_text(&bindings), next))
        }
        RoleSubcommand::Check { principal, action, key } => {
            let key = key.unwrap_or_default();
            let request = v1::CheckRoleRequest { principal, action, key };
            let answer = client.check_role(request).await?;
            let word = if answer.allowed { "allowed" } else { "not allowed" };
            let text = format!("{word}: {}", answer.because);
            let json = json!({"allowed": answer.allowed, "because": answer.because});
            Ok(CommandOutput::new(json, text))
        }
    }
}

fn binding_answer(
    answer: v1::BindingAnswer,
    text: impl FnOnce(&[v1::Binding]) -> String,
) -> CommandOutput {
    let bindings: Vec<v1::Binding> = answer.binding.into_iter().collect();
    let shown: Vec<Value> = bindings.iter().map(binding_json).collect();
    let json = change_json!(answer, "bindings": shown);
    CommandOutput::new(json, text(&bindings))
}

fn binding_json(binding: &v1::Binding) -> Value {
    json!({
        "id": binding.id,
        "role": binding.role,
        "subject": binding.subject,
        "scope": binding.scope,
        "until": time_json(binding.until),
    })
}

fn bindings_text(bindings: &[v1::Binding]) -> String {
    let rows = bindings.iter().map(|binding| {
        let until = time_or_empty(binding.until);
        [binding.role.clone(), binding.subject.clone(), binding.scope.clone(), until]
    });
    table::table(["ROLE", "SUBJECT", "SCOPE", "UNTIL"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binding_has_the_promised_fields() {
        let binding = v1::Binding {
            id: "b1".to_owned(),
            role: "Manager".to_owned(),
            subject: "group:owners".to_owned(),
            scope: "cluster".to_owned(),
            until: None,
        };
        assert_eq!(
            binding_json(&binding),
            json!({"id": "b1", "role": "Manager", "subject": "group:owners", "scope": "cluster",
                "until": null})
        );
    }
}
