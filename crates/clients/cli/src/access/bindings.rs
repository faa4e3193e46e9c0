//! `conclave role list`, and the text and JSON of role bindings.

use crate::globals::GlobalArgs;
use crate::io::output::CliResult;
use crate::io::pagination::{self, PageArgs};
use crate::io::value_formats::{minute_or, time_json};
use crate::io::{choice, table};
use crate::options::narrowing::InstanceFilter;
use clap::Args;
use conclave_client::{Client, Error, v1};
use conclave_core::access::roles::Role;
use serde_json::{Value, json};

/// The page size with which a whole list is read.
pub(super) const PAGE: u32 = 1_000;

pub(super) const ROLES: [&str; 17] = [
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
    "KeyAdmin",
    "Proposer",
    "Manager",
    "KeyPurge",
    "Auditor",
    "Operator",
    "Administrator",
];

/// Arguments of `role list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Show only the bindings of this principal and of its groups
    #[arg(long, value_name = "NAME")]
    principal: Option<String>,
    /// Show only the bindings of this group
    #[arg(long, value_name = "NAME", conflicts_with = "principal")]
    group: Option<String>,
    /// Show only the bindings of this role
    #[arg(long, value_parser = choice::one_of(ROLES))]
    role: Option<String>,
    /// Show only the bindings that apply to this key: those on the key, its key ring, its instance and the cluster
    #[arg(long)]
    key: Option<String>,
    #[command(flatten)]
    page: PageArgs,
}

pub(super) async fn list(args: ListArgs, globals: &GlobalArgs, client: &Client) -> CliResult {
    let (mut bindings, next) = fetch(&args, client).await?;

    if let Some(name) = &args.principal {
        let principal = client.get_principal(name).await?.principal.unwrap_or_default();
        bindings.retain(|binding| is_held_by(binding, &principal));
    }
    if let Some(group) = &args.group {
        bindings.retain(|binding| is_of_group(binding, group));
    }
    if let Some(role) = &args.role {
        bindings.retain(|binding| binding.role == *role);
    }
    // With --key, the instance only says where to look for the key.
    if args.key.is_none()
        && let Some(mut instance) = InstanceFilter::for_list(globals).await?
    {
        instance.retain_applicable(&mut bindings, v1::Binding::shown_scope).await;
        instance.note_omitted();
    }

    let shown: Vec<Value> = bindings.iter().map(binding_json).collect();
    Ok(pagination::answer("bindings", &shown, bindings_text(&bindings), next))
}

/// Reads the wanted page with the cursor of the next one, or else the whole list.
async fn fetch(args: &ListArgs, client: &Client) -> Result<(Vec<v1::Binding>, Option<u64>), Error> {
    let wanted = args.page.wanted();
    if wanted.is_none() && args.key.is_none() {
        return Ok((client.list_bindings().await?, None));
    }

    let (limit, mut cursor) = wanted.unwrap_or((PAGE, None));
    let mut bindings = Vec::new();
    loop {
        let page = match args.key.clone() {
            Some(key) => {
                client.list_key_bindings(v1::ListKeyBindingsRequest { key, limit, cursor }).await?
            }
            None => {
                client
                    .list_bindings_page(v1::ListBindingsRequest { limit, cursor, own: false })
                    .await?
            }
        };
        bindings.extend(page.bindings);
        cursor = page.next_cursor;

        if cursor.is_none() || wanted.is_some() {
            return Ok((bindings, cursor));
        }
    }
}

/// Whether a binding names the principal or one of the groups that the cluster knows it to be in.
pub(super) fn is_held_by(binding: &v1::Binding, principal: &v1::Principal) -> bool {
    match binding.subject.split_once(':') {
        Some(("group", name)) => principal.groups.iter().any(|group| group == name),
        Some((_, name)) => principal.name == name,
        None => false,
    }
}

/// Whether a binding names the group, which may have the prefix `group:`.
pub(super) fn is_of_group(binding: &v1::Binding, group: &str) -> bool {
    binding.subject == group || binding.subject.strip_prefix("group:") == Some(group)
}

pub(super) fn role_named(name: &str) -> Option<Role> {
    Role::ALL.into_iter().find(|role| role.to_string().eq_ignore_ascii_case(name))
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

/// Formats the roles of one principal, to follow its other fields.
pub(super) fn roles_text(bindings: &[v1::Binding]) -> String {
    match bindings {
        [] => "\nno roles\n".to_owned(),
        _ => format!("\n{}", bindings_text(bindings)),
    }
}

pub(super) fn bindings_text(bindings: &[v1::Binding]) -> String {
    let row = |binding: &v1::Binding| {
        let until = minute_or(binding.until, "");
        [binding.role.clone(), binding.subject.clone(), binding.shown_scope().to_owned(), until]
    };
    if bindings.iter().all(|binding| binding.restriction.is_none()) {
        return table::table(["ROLE", "SUBJECT", "SCOPE", "EXPIRES"], bindings.iter().map(row));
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
        return table::table(["ROLE", "SUBJECT", "SCOPE", "EXPIRES", "ONLY", "CONTEXT"], rows);
    }

    let rows = rows.zip(bindings).map(|([role, subject, scope, until, only, context], binding)| {
        [role, subject, scope, until, only, context, binding.source.clone()]
    });
    table::table(["ROLE", "SUBJECT", "SCOPE", "EXPIRES", "ONLY", "CONTEXT", "SOURCE"], rows)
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
        let mut all = Role::ALL.map(|role| role.to_string());
        let mut offered = ROLES.map(str::to_owned);
        all.sort();
        offered.sort();
        assert_eq!(offered, all);
    }
}
