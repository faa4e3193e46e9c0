//! Human-readable descriptions of commands, for the people who approve or sign them.
//!
//! Nodes and offline verifiers use the same description and differ only in their [`NameResolver`]. Each command builds
//! its own in `CommandRules::declare`, from the phrases in this folder.

// Layer: records
pub(crate) mod format_values;
mod key_use;
pub(crate) mod names;
pub mod parts;

// Layer: state
pub(crate) mod irreversible;

// Layer of this file: records

pub use format_values::quoted;
pub use irreversible::irreversible_effects;
pub(crate) use names::CommandDescriber;
pub use names::NameResolver;

use crate::access::document::{AccessDocument, Allowance};
use crate::access::grant::{Scope, Subject};
use crate::ids::{InstanceId, KeyId, PrincipalId};
use crate::machine::command::Command;
use crate::machine::declaration::Declaration;
use format_values::list;

/// Describes a command with all parameters that affect what it does, as an imperative phrase in lower case.
///
/// Free text appears in double quotes. Wrapped material and hashes of secrets are left out.
pub fn describe(command: &Command, names: &dyn NameResolver) -> String {
    // No policy can cover a command without a text: it comes from the cluster or from custodians, or needs no role.
    let text =
        Declaration::text_of(&CommandDescriber { names }, |record| command.rules().declare(record));
    text.unwrap_or_else(|| format!("run {}, which never needs approvals", command.name()))
}

impl CommandDescriber<'_> {
    pub(crate) fn key(&self, id: &KeyId) -> String {
        format!("key {}", self.names.key(*id))
    }

    pub(crate) fn instance(&self, id: &InstanceId) -> String {
        format!("instance {}", self.names.instance(*id))
    }

    pub(crate) fn principal(&self, id: &PrincipalId) -> String {
        format!("the principal {}", self.names.principal(*id))
    }

    /// The phrase that follows the name of an object; empty if its owner is unknown.
    pub(crate) fn of_owner(&self, owner: Option<PrincipalId>) -> String {
        owner.map_or_else(String::new, |id| format!(" of {}", self.principal(&id)))
    }

    pub(crate) fn scope(&self, scope: &Scope) -> String {
        match scope {
            Scope::Cluster => "the cluster".to_owned(),
            Scope::Instance(id) => self.instance(id),
            Scope::Ring(instance, ring) => {
                format!("key ring {} of {}", self.names.ring(*ring), self.instance(instance))
            }
            Scope::Key(id) => self.key(id),
        }
    }

    pub(crate) fn subject(&self, subject: &Subject) -> String {
        match subject {
            Subject::Principal(id) => self.principal(id),
            Subject::Group(group) => format!("the group {}", quoted(group)),
        }
    }

    /// Leaves the text out, because only the allowances decide what the document permits.
    pub(crate) fn access_document(&self, document: &AccessDocument) -> String {
        let AccessDocument { id, text: _, allowances, retirers } = document;
        let allowed = |Allowance { principal, actions, context }: &Allowance| {
            let actions = list(actions.iter().map(ToString::to_string), "nothing");
            let context = context.as_ref().map_or_else(String::new, |condition| {
                format!(", for key uses whose encryption context has {condition}")
            });
            format!("allows {} {actions}{context}", self.principal(principal))
        };
        let retires =
            retirers.iter().map(|retirer| format!("{} can retire it", self.principal(retirer)));

        let parts: Vec<_> = allowances.iter().map(allowed).chain(retires).collect();
        format!(
            "{id} ({})",
            if parts.is_empty() { "allows nothing".to_owned() } else { parts.join("; ") }
        )
    }
}
