//! What each command says of itself, and how it is done.

use crate::access::Authenticated;
use crate::approvals::Stake;
use crate::facts::Facts;
use crate::grant::Scope;
use crate::ids::{ApprovalId, KeyId};
use crate::outcome::{Effect, Refusal};
use crate::roles::Action;
use crate::step::Step;

/// What the state machine asks of each command.
pub(crate) trait Rules {
    /// What is known of it before it is done.
    fn about(&self) -> About;

    /// What it means for those who may approve: then it needs approvals although no policy names its action.
    fn stake(&self, _: &Step<'_, '_>) -> Stake {
        Stake::Nothing
    }

    /// Whether it gives somebody a credential. A session gives none: whoever has copied one would keep what it opens.
    fn gives_credentials(&self) -> bool {
        false
    }

    /// The feature level that what it says needs, beside that of the command itself.
    fn since(&self) -> u32 {
        1
    }

    /// What it is about, for the audit chain: no descriptions, labels or secrets.
    fn facts(&self) -> Facts {
        Facts::default()
    }

    /// The feature level from which audit records have these facts. All members must write the same record.
    fn facts_since(&self) -> u32 {
        1
    }

    /// What it does for a caller who may give it. It checks everything, in the order of [`Refusal`], before
    /// it changes anything.
    ///
    /// # Errors
    /// A refusal, the same on every replica.
    fn apply(&self, step: &mut Step<'_, '_>, who: &Authenticated) -> Result<Effect, Refusal>;
}

/// What is known of a command before it is done.
pub(crate) struct About {
    /// How audit records and the history of its key call it.
    pub(crate) name: &'static str,
    pub(crate) given_by: GivenBy,
    /// There the permission is judged.
    pub(crate) acts_on: ActsOn,
}

impl About {
    /// Of a command that a principal gives, on a key.
    pub(crate) fn of_key(name: &'static str, action: Action, key: KeyId) -> About {
        About { name, given_by: GivenBy::Principal(action), acts_on: ActsOn::Key(key) }
    }

    /// Of a command that shares stand behind.
    pub(crate) fn of_custodian(name: &'static str) -> About {
        About { name, given_by: GivenBy::Custodian, acts_on: ActsOn::Place(Scope::Cluster) }
    }

    /// Of a command that the cluster gives itself, on no key.
    pub(crate) fn of_cluster(name: &'static str) -> About {
        About { name, given_by: GivenBy::Cluster, acts_on: ActsOn::Place(Scope::Cluster) }
    }

    /// Of a command that a principal gives, in a part of the cluster.
    pub(crate) fn of_place(name: &'static str, action: Action, place: Scope) -> About {
        About { name, given_by: GivenBy::Principal(action), acts_on: ActsOn::Place(place) }
    }
}

/// Who gives a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GivenBy {
    /// A principal with a role that permits this.
    Principal(Action),
    /// A principal; the command itself says whether it may.
    AnyPrincipal,
    /// A custodian, or the holder of an operator certificate.
    Custodian,
    /// The cluster itself. No call from outside becomes this.
    Cluster,
}

/// On what a command acts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ActsOn {
    /// A key. Its timers that are due run before the command is judged.
    Key(KeyId),
    /// A key that it creates, in a part of the cluster.
    NewKey(KeyId, Scope),
    /// A part of the cluster.
    Place(Scope),
    /// What somebody has asked for.
    Approval(ApprovalId),
}

impl ActsOn {
    /// The key that must be brought up to date first.
    pub(crate) fn present_key(self) -> Option<KeyId> {
        match self {
            ActsOn::Key(key) | ActsOn::Place(Scope::Key(key)) => Some(key),
            ActsOn::NewKey(..) | ActsOn::Place(_) | ActsOn::Approval(_) => None,
        }
    }

    /// Where it acts.
    pub(crate) fn scope(self) -> Scope {
        match self {
            ActsOn::Key(id) => Scope::Key(id),
            ActsOn::NewKey(_, place) | ActsOn::Place(place) => place,
            ActsOn::Approval(_) => Scope::Cluster,
        }
    }
}
