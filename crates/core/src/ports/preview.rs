//! What a node says about a change before a person confirms it.

use crate::ids::KeyId;
use crate::machine::command::Scope;
use crate::machine::consequences::Consequences;
use std::sync::Arc;

/// Decides whether the change of a call goes ahead, with the consequences of its preview accepted.
#[derive(Clone)]
pub struct Confirmation(pub Arc<dyn Fn(Preview) -> bool + Send + Sync>);

/// The result of a change's dry run, in the words that its approvers get too.
#[derive(Clone, Debug, Default)]
pub struct Preview {
    /// The command, as an imperative phrase.
    pub description: String,
    /// What is different once it has run, in whole sentences.
    pub effects: Vec<String>,
    /// Whom it affects, in whole sentences.
    pub context: Vec<String>,
    /// What cannot be undone.
    pub irreversible: Option<String>,
    /// Who would be locked out.
    pub lockout: Option<String>,
    /// The side effects that it needs to have accepted.
    pub consequences: Consequences,
    /// Set if it waits for approval.
    pub wait: Option<Wait>,
    /// The name of the key, principal, instance or cluster that it is about.
    pub target: String,
    /// What it is about, whichever name that has by the time of the confirmation.
    pub scope: Option<Scope>,
    /// The key that it stops, destroys or purges.
    pub ended_key: Option<KeyId>,
    /// Whether it seals the cluster.
    pub seals: bool,
    /// Whether the caller must present a credential again, because a session alone cannot make it.
    pub needs_credential: bool,
}

/// The approvals for which a change waits.
#[derive(Clone, Debug)]
pub struct Wait {
    /// The number of approvals that the new request lacks.
    pub missing: u32,
    /// The approvers' role; empty if any role can approve that could make the change.
    pub role: String,
    /// Whether approvals must be signed.
    pub is_signed: bool,
    /// The principal that keeps some access meanwhile.
    pub keeps_access: Option<String>,
}
