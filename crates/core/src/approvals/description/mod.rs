//! Human-readable descriptions of commands, for the people who approve or sign them.
//!
//! Nodes and offline verifiers use the same description and differ only in their [`NameResolver`]. Each command builds
//! its own in `CommandRules::describe`, from the phrases in this folder.

pub(crate) mod format_values;
pub(crate) mod irreversible;
mod key_use;

pub use format_values::quoted;
pub use irreversible::irreversible_effects;

use crate::access::document::{AccessDocument, Allowance};
use crate::access::grant::{Scope, Subject};
use crate::ids::{InstanceId, KeyId, PrincipalId, RingId, TokenId};
use crate::machine::command::Command;
use crate::machine::command_name::CommandName;
use format_values::list;

/// Resolves ids to names in command descriptions. The defaults print ids, as an offline verifier must.
pub trait NameResolver {
    /// Formats a time given in milliseconds since the Unix epoch.
    fn time(&self, at_ms: u64) -> String;

    /// Names a key, without the word "key".
    fn key(&self, id: KeyId) -> String {
        id.to_string()
    }

    /// Names an instance, without the word "instance".
    fn instance(&self, id: InstanceId) -> String {
        id.to_string()
    }

    /// Names a key ring, without the words "key ring".
    fn ring(&self, id: RingId) -> String {
        id.to_string()
    }

    /// Names a principal.
    fn principal(&self, id: PrincipalId) -> String {
        id.to_string()
    }

    /// Returns the principal that a token or an access key belongs to.
    fn token_owner(&self, _: TokenId) -> Option<PrincipalId> {
        None
    }

    /// Returns the principal that has the credential with this ID.
    fn credential_owner(&self, _: &str) -> Option<PrincipalId> {
        None
    }
}

/// Describes a command with all parameters that affect what it does, as an imperative phrase in lower case.
///
/// Free text appears in double quotes. Wrapped material and hashes of secrets are left out.
pub fn describe(command: &Command, names: &dyn NameResolver) -> String {
    command.rules().describe(&CommandDescriber { names })
}

/// Builds the phrases of a command description from [`NameResolver`].
pub(crate) struct CommandDescriber<'a> {
    pub(crate) names: &'a dyn NameResolver,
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

    /// Describes a command that no approval policy can cover: it comes from the cluster or from custodians, or needs no role.
    pub(crate) fn never_needs_approvals(&self, name: CommandName) -> String {
        format!("run {}, which never needs approvals", name.as_str())
    }
}
