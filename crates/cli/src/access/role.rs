//! `conclave role …`.

use super::role_suggestion;
use crate::globals::GlobalArgs;
use crate::io::choice;
use crate::io::lockout::LockoutArgs;
use crate::io::output::{self, CliResult, CommandOutput, change_json};
use crate::io::pagination::{self, PageArgs};
use crate::io::table;
use crate::io::value_formats::{parse_label, parse_time, time_json, time_or_empty};
use clap::{Args, Subcommand};
use conclave_client::{Client, v1};
use serde_json::{Value, json};

const ROLES: [&str; 15] = [
    "Viewer",
    "Encrypter",
    "Decrypter",
    "Rewrapper",
    "Signer",
    "Verifier",
    "Rotator",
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
    /// Grant a role to a principal or a group, by creating a role binding
    ///
    /// Binding the same role in the same scope again replaces the binding, including its restrictions and its end date.
    Bind {
        #[command(flatten)]
        binding: RoleSubjectScopeArgs,
        /// When the binding expires: for example 2027-03-01, "2027-03-01 12:00" (UTC) or an RFC 3339 time
        #[arg(long, value_name = "TIME", value_parser = parse_time)]
        until: Option<prost_types::Timestamp>,
        /// Permit only these of the role's actions, for example Encrypt,GetKey
        #[arg(long, value_name = "ACTION,...", value_delimiter = ',')]
        only: Vec<String>,
        /// Permit a use of a key only if the request's encryption context has this pair, such as tenant=acme. Repeat a
        /// name to accept several values
        #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
        context: Vec<v1::ContextPair>,
    },
    /// Remove a role binding
    Unbind(RoleSubjectScopeArgs),
    /// Remove an AWS grant or key policy, with all its role bindings
    ///
    /// A key whose policy is removed has the default policy again.
    Revoke {
        /// The source of the bindings, as `role list` shows it: aws-grant:ID or aws-policy:ID
        #[arg(value_parser = parse_source)]
        source: BindingSource,
        /// Key ID (UUID) or alias
        #[arg(long)]
        key: String,
    },
    /// List all role bindings, or one page of them
    List(PageArgs),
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
    /// Check whether a principal may perform an action, and why; the exit code is 0 either way
    Check {
        /// Name or ID of the principal
        principal: String,
        /// The action, for example Encrypt or DisableKey
        action: String,
        /// Key ID (UUID) or alias
        key: Option<String>,
        /// A pair of the call's encryption context; repeatable
        #[arg(long, value_name = "NAME=VALUE", value_parser = parse_pair)]
        context: Vec<v1::ContextPair>,
    },
}

/// The ID of an AWS grant or key policy.
#[derive(Clone, Debug)]
pub enum BindingSource {
    /// A grant.
    Grant(String),
    /// A key policy.
    Policy(String),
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
    /// name. ring:NAME and key:NAME are looked up in the instance that --instance selects
    #[arg(long, default_value = "cluster")]
    scope: String,
    #[command(flatten)]
    lockout: LockoutArgs,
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
        RoleSubcommand::Bind { binding, until, only, context } => {
            let RoleSubjectScopeArgs { role, subject, scope, lockout } = binding;
            let answer = if only.is_empty() && context.is_empty() {
                use v1::bind_role_request::Subject::{Group, Principal};
                let subject = subject.principal.map(Principal).or(subject.group.map(Group));
                let request = v1::BindRoleRequest { request_id, role, subject, scope, until };
                lockout.change(&client, request, Client::bind_role).await?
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
                };
                lockout.change(&client, request, Client::bind_narrowed_role).await?
            };
            if answer.loosened {
                output::warn(
                    "this has replaced a binding that was narrowed further; to keep its restrictions, bind again with its --only and --context",
                );
            }
            Ok(binding_answer(answer, bindings_text))
        }
        RoleSubcommand::Unbind(RoleSubjectScopeArgs { role, subject, scope, lockout }) => {
            use v1::unbind_role_request::Subject::{Group, Principal};
            let name = subject.principal.clone().or(subject.group.clone()).unwrap_or_default();
            let subject = subject.principal.map(Principal).or(subject.group.map(Group));
            let request = v1::UnbindRoleRequest { request_id, role, subject, scope };
            let text = format!(
                "Removed the {} role from {name} in scope {}.",
                request.role, request.scope
            );
            let answer = lockout.change(&client, request, Client::unbind_role).await?;
            Ok(binding_answer(answer, |_| text))
        }
        RoleSubcommand::Revoke { source, key } => {
            let request = |id| v1::AccessDocumentRequest { request_id, key: key.clone(), id };
            let (what, answer) = match source {
                BindingSource::Grant(id) => ("grant", client.revoke_grant(request(id)).await?),
                BindingSource::Policy(id) => {
                    ("key policy", client.remove_access_policy(request(id)).await?)
                }
            };
            let text =
                format!("Removed the {what} {} and its role bindings from key {key}.", answer.id);
            Ok(CommandOutput::new(change_json!(answer, "id": answer.id), text))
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
        RoleSubcommand::Suggest { principal, recent_only } => {
            let answer =
                client.suggest_roles(v1::SuggestRolesRequest { principal, recent_only }).await?;
            Ok(role_suggestion::output(&answer))
        }
        RoleSubcommand::Check { principal, action, key, context } => {
            let key = key.unwrap_or_default();
            let request = v1::CheckRoleRequest { principal, action, key, context };
            let answer = client.check_role(request).await?;
            let word = if answer.allowed { "allowed" } else { "not allowed" };
            let text = format!("{word}: {}", answer.because);
            let json = json!({"allowed": answer.allowed, "because": answer.because});
            Ok(CommandOutput::new(json, text))
        }
    }
}

fn parse_source(text: &str) -> Result<BindingSource, String> {
    match text.split_once(':') {
        Some(("aws-grant", id)) => Ok(BindingSource::Grant(id.to_owned())),
        Some(("aws-policy", id)) => Ok(BindingSource::Policy(id.to_owned())),
        _ => Err(
            "write aws-grant:ID or aws-policy:ID, as in the SOURCE column of `conclave role list`"
                .to_owned(),
        ),
    }
}

fn parse_pair(text: &str) -> Result<v1::ContextPair, String> {
    let (name, value) =
        parse_label(text).map_err(|_| format!("`{text}` is not a pair: write NAME=VALUE"))?;
    Ok(v1::ContextPair { name, value })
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

pub(super) fn binding_json(binding: &v1::Binding) -> Value {
    json!({
        "id": binding.id,
        "role": binding.role,
        "subject": binding.subject,
        "scope": binding.scope,
        "until": time_json(binding.until),
        "restriction": binding.restriction.as_ref().map(restriction_json),
        "source": Some(&binding.source).filter(|it| !it.is_empty()),
    })
}

pub(super) fn restriction_json(restriction: &v1::Restriction) -> Value {
    let pair = |it: &v1::ContextPair| json!({"name": it.name, "value": it.value});
    json!({
        "actions": restriction.actions,
        "context": restriction.context.iter().map(pair).collect::<Vec<_>>(),
        "exact_context": restriction.exact_context,
    })
}

fn bindings_text(bindings: &[v1::Binding]) -> String {
    let row = |binding: &v1::Binding| {
        let until = time_or_empty(binding.until);
        [binding.role.clone(), binding.subject.clone(), binding.scope.clone(), until]
    };
    if bindings.iter().all(|binding| binding.restriction.is_none()) {
        return table::table(["ROLE", "SUBJECT", "SCOPE", "UNTIL"], bindings.iter().map(row));
    }
    let rows = bindings.iter().map(|binding| {
        let [role, subject, scope, until] = row(binding);
        let restriction = binding.restriction.clone().unwrap_or_default();
        let mut context: Vec<_> =
            restriction.context.iter().map(|it| format!("{}={}", it.name, it.value)).collect();
        context.extend(restriction.exact_context.then(|| "(no other pairs)".to_owned()));
        [role, subject, scope, until, restriction.actions.join(","), context.join(" ")]
    });
    if bindings.iter().all(|binding| binding.source.is_empty()) {
        return table::table(["ROLE", "SUBJECT", "SCOPE", "UNTIL", "ONLY", "CONTEXT"], rows);
    }
    let rows = rows.zip(bindings).map(|([role, subject, scope, until, only, context], binding)| {
        [role, subject, scope, until, only, context, binding.source.clone()]
    });
    table::table(["ROLE", "SUBJECT", "SCOPE", "UNTIL", "ONLY", "CONTEXT", "SOURCE"], rows)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_binding_has_its_stable_json_fields() {
        let binding = v1::Binding {
            id: "b1".to_owned(),
            role: "Manager".to_owned(),
            subject: "group:owners".to_owned(),
            scope: "cluster".to_owned(),
            ..Default::default()
        };
        assert_eq!(
            binding_json(&binding),
            json!({"id": "b1", "role": "Manager", "subject": "group:owners", "scope": "cluster",
                "until": null, "restriction": null, "source": null})
        );
    }

    #[test]
    fn every_role_can_be_named() {
        let mut all = conclave_core::access::roles::Role::ALL.map(|role| role.to_string());
        let mut offered = ROLES.map(str::to_owned);
        all.sort();
        offered.sort();
        assert_eq!(offered, all);
    }
}
