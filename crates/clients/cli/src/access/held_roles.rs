//! Shows the roles that a principal or a group has after a change. A failure here never fails the change.

use super::bindings::{PAGE, bindings_text, is_held_by, is_of_group, role_named, roles_text};
use crate::io::output;
use conclave_client::v1::unbind_role_request::Subject;
use conclave_client::{Client, v1};
use conclave_core::access::roles::Action;

/// The most remaining bindings that a warning lists.
const MAX_LISTED: usize = 10;

/// How much of the cluster a list of bindings covers.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Listing {
    Instances,
    Cluster,
}

/// Formats the roles of a new principal, including those of its groups.
pub(super) async fn text(principal: &v1::Principal, client: &Client) -> String {
    let Some((mut held, _)) = listed_bindings(client).await else { return String::new() };
    held.retain(|binding| is_held_by(binding, principal));
    roles_text(&held)
}

/// Warns of the bindings through which `name` still has `role`, or a role that includes it.
pub(super) async fn warn_of_remaining(role: &str, name: &str, subject: &Subject, client: &Client) {
    let Some((mut held, Listing::Cluster)) = listed_bindings(client).await else {
        output::note(&format!(
            "note: {name} may have the role {role} in other scopes or through a group; your roles do not show that"
        ));
        return;
    };

    let now = jiff::Timestamp::now().as_second();
    held.retain(|binding| {
        includes(&binding.role, role) && binding.until.is_none_or(|until| until.seconds > now)
    });
    match subject {
        Subject::Principal(principal) => {
            let found =
                client.get_principal(principal).await.ok().and_then(|found| found.principal);
            let Some(principal) = found.filter(|principal| !principal.disabled) else { return };
            held.retain(|binding| is_held_by(binding, &principal));
        }
        Subject::Group(group) => held.retain(|binding| is_of_group(binding, group)),
    }
    if held.is_empty() {
        return;
    }

    let omitted = held.len().saturating_sub(MAX_LISTED);
    held.truncate(MAX_LISTED);
    output::warn(&format!("{name} still has permissions of the role {role} through:"));
    output::note_raw(&bindings_text(&held));
    if omitted > 0 {
        output::note(&format!("and {omitted} more"));
    }
}

/// Returns the bindings that the caller may list. The caller's own come first, because a refused listing would be audited.
async fn listed_bindings(client: &Client) -> Option<(Vec<v1::Binding>, Listing)> {
    let request = v1::ListBindingsRequest { limit: PAGE, cursor: None, own: true };
    let own = client.list_bindings_page(request).await.ok()?;

    let permits_listing = |binding: &v1::Binding| {
        let only = binding.restriction.as_ref().map_or(&[][..], |found| found.actions.as_slice());
        role_named(&binding.role).is_some_and(|role| role.permits(Action::ListAccess))
            && (only.is_empty() || only.contains(&Action::ListAccess.to_string()))
    };
    let listing = |binding: v1::Binding| match binding.scope.split(':').next()? {
        "cluster" => Some(Listing::Cluster),
        "instance" => Some(Listing::Instances),
        _ => None,
    };
    let listing = own.bindings.into_iter().filter(permits_listing).filter_map(listing).max()?;
    Some((client.list_bindings().await.ok()?, listing))
}

fn includes(role: &str, other: &str) -> bool {
    role_named(role).zip(role_named(other)).is_some_and(|(role, other)| {
        Action::ALL.into_iter().all(|action| role.permits(action) || !other.permits(action))
    })
}
