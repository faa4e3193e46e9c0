//! The trait that every command implements: its metadata, its effect on the state, its texts for approvers and its
//! rule for restores.

use super::command::{Command, payload};
use super::command_name::CommandName;
use super::context::ApplyContext;
use super::declaration::Declaration;
use super::outcome::{Effect, Refusal};
use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::roles::Action;
use crate::approvals::bulk::model::BulkAction;
use crate::approvals::description::irreversible::EffectDescriber;
use crate::approvals::privilege_impact::{ImpliedAction, PrivilegeImpact};
use crate::audit::attributes::AuditFacts;
use crate::ids::{ApprovalId, KeyId};
use crate::restore::command_rules::RestoreRule;
use crate::state::State;
use std::fmt;

/// The interface through which the state machine authorizes, audits and applies a command.
pub(crate) trait CommandRules {
    /// Returns the command's name, its permitted callers and its target.
    fn about(&self) -> CommandSpec;

    /// Returns the target on which the caller is authorized. That of a command on a service is only known from the state.
    fn target(&self, _: &State<'_>) -> CommandTarget {
        self.about().acts_on
    }

    /// Returns the command's privilege impact, which can require approvals even if no policy covers its action.
    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        PrivilegeImpact::Nothing
    }

    /// Returns the other actions whose effect the command would have. It needs their approvals too.
    fn implied_actions(&self, _: &ApplyContext) -> Vec<ImpliedAction> {
        Vec::new()
    }

    /// Whether the command can widen somebody's rights in another way than by a grant, as joining a group does. It then
    /// needs its action from a binding that is not narrowed.
    fn widens_rights(&self, _: &ApplyContext) -> bool {
        false
    }

    /// Whether the command issues a credential. Sessions may not, or a stolen session would yield lasting access.
    fn issues_credentials(&self) -> bool {
        false
    }

    /// Returns the feature level that the command's field values need, in addition to that of the command type.
    fn since(&self) -> u32 {
        1
    }

    /// Applies the command for an authorized caller. Runs every check, in the precedence order of [`Refusal`], before
    /// changing any state.
    ///
    /// # Errors
    /// Returns a refusal, which is the same on every replica.
    fn apply(&self, step: &mut ApplyContext, who: &Authenticated) -> Result<Effect, Refusal>;

    /// Declares what the command does: a decision for the audit record about each field, taken with `decide!`, and then
    /// the text for approvers.
    fn declare(&self, record: &mut Declaration);

    /// Tells approvers, in whole sentences without user input, what the command does that no later command can undo.
    ///
    /// An effect counts if it loses or discloses key material, loses records or backups, removes or restricts something
    /// permanently, or shortens the time in which such a loss can be prevented. Returns `None` if another command reverses
    /// this one or replaces what it removes, such as a token, or if the command never waits for approvers.
    fn irreversible_effects(&self, effects: &EffectDescriber) -> Option<String>;

    /// Returns how a restore treats the command if the restored state predates it.
    fn on_restore(&self) -> RestoreRule;
}

/// The metadata of a command that is needed before applying it: name, permitted callers and target.
pub(crate) struct CommandSpec {
    /// The command's name in audit records and key histories.
    pub(crate) name: CommandName,
    pub(crate) given_by: RequiredCaller,
    /// The target, unless [`CommandRules::target`] finds a narrower one.
    pub(crate) acts_on: CommandTarget,
}

impl CommandSpec {
    /// Describes a command that a principal submits on a key.
    pub(crate) fn of_key(name: CommandName, action: Action, key: KeyId) -> Self {
        Self { name, given_by: RequiredCaller::Principal(action), acts_on: CommandTarget::Key(key) }
    }

    /// Describes a command that custodians authorize with their shares.
    pub(crate) fn of_custodian(name: CommandName) -> Self {
        Self {
            name,
            given_by: RequiredCaller::Custodian,
            acts_on: CommandTarget::Place(Scope::Cluster),
        }
    }

    /// Describes a command that the cluster proposes itself and that targets no key.
    pub(crate) fn of_cluster(name: CommandName) -> Self {
        Self {
            name,
            given_by: RequiredCaller::Cluster,
            acts_on: CommandTarget::Place(Scope::Cluster),
        }
    }

    /// Describes a command that a principal submits on the scope `place`.
    pub(crate) fn of_place(name: CommandName, action: Action, place: Scope) -> Self {
        Self {
            name,
            given_by: RequiredCaller::Principal(action),
            acts_on: CommandTarget::Place(place),
        }
    }
}

/// The kind of caller that may submit a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequiredCaller {
    /// A principal with a role that permits this action.
    Principal(Action),
    /// Any principal. The command performs its own authorization.
    AnyPrincipal,
    /// A custodian, or the holder of an operator certificate.
    Custodian,
    /// The cluster itself. No external request can act as this caller.
    Cluster,
}

/// The target of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommandTarget {
    /// An existing key. Its due timers run before the command is checked.
    Key(KeyId),
    /// A key that the command creates in the given scope.
    NewKey(KeyId, Scope),
    /// A scope: the cluster, an instance, a key ring or a key.
    Place(Scope),
    /// An approval request.
    Approval(ApprovalId),
}

impl CommandTarget {
    /// Returns the existing key whose due timers must run before the command, if there is one.
    pub(crate) fn existing_key(self) -> Option<KeyId> {
        match self {
            Self::Key(key) | Self::Place(Scope::Key(key)) => Some(key),
            Self::NewKey(..) | Self::Place(_) | Self::Approval(_) => None,
        }
    }

    /// Returns the scope in which the command acts.
    pub(crate) fn scope(self) -> Scope {
        match self {
            Self::Key(id) => Scope::Key(id),
            Self::NewKey(_, place) | Self::Place(place) => place,
            Self::Approval(_) => Scope::Cluster,
        }
    }
}

impl Command {
    pub(crate) fn rules(&self) -> &dyn CommandRules {
        payload!(self)
    }

    /// The scope in which the caller needs the command's action.
    pub fn scope(&self, state: &State<'_>) -> Scope {
        self.rules().target(state).scope()
    }

    /// The feature level that the cluster must have before this command is proposed.
    pub fn since(&self) -> u32 {
        self.kind_since().max(self.rules().since())
    }

    /// Checks that this command may be proposed at feature level `level`. A command from the log is applied at any level.
    ///
    /// # Errors
    /// [`Refusal::FeatureLevel`].
    pub fn check_level(&self, level: u32) -> Result<(), Refusal> {
        match self.since() {
            needed if needed > level => Err(Refusal::FeatureLevel { needed, level }),
            _ => Ok(()),
        }
    }

    /// Whether the command takes access away, or may be needed on the way there. These may use the disks' reserve.
    pub fn is_stop(&self) -> bool {
        match self {
            Self::SetSuspension(set) => set.suspended,
            Self::SetVersionEnabled(set) => !set.enabled,
            Self::SetGroupMember(set) => !set.member,
            Self::OnboardTeam(team) => !team.gives_access(),
            Self::ChangeKeys(change) => change.action == BulkAction::Disable,
            Self::Seal(_)
            | Self::DisableKey(_)
            | Self::DisablePrincipal(_)
            | Self::RevokeToken(_)
            | Self::RevokeCredential(_)
            | Self::RevokeCertificate(_)
            | Self::UnbindRole(_)
            | Self::RemoveIssuer(_)
            | Self::RemoveAccessDocument(_)
            | Self::RetireGrant(_)
            | Self::StopRecovery(_)
            | Self::SignIn(_)
            | Self::SignOut(_)
            | Self::Approve(_)
            | Self::ContinueKeyChanges(_) => true,
            _ => false,
        }
    }

    /// Whether a principal can have the command logged without holding any role.
    pub fn needs_no_role(&self) -> bool {
        self.rules().about().given_by == RequiredCaller::AnyPrincipal
    }

    /// The command's name in audit records.
    pub fn name(&self) -> &'static str {
        self.rules().about().name.as_str()
    }

    /// Adds the facts that the command's audit record has at feature level `level`.
    pub fn add_facts(&self, facts: AuditFacts, level: u32, is_refused: bool) -> AuditFacts {
        Declaration::add_facts(facts, level, is_refused, |record| self.rules().declare(record))
    }

    /// Whether an audit record may keep the encoded command, because it holds nothing secret or erasable.
    pub fn may_be_recorded(&self) -> bool {
        Declaration::is_public(|record| self.rules().declare(record))
    }

    /// The action that the caller's roles must permit; `None` for commands that are not authorized by role.
    pub fn action(&self) -> Option<Action> {
        match self.rules().about().given_by {
            RequiredCaller::Principal(action) => Some(action),
            RequiredCaller::AnyPrincipal | RequiredCaller::Custodian | RequiredCaller::Cluster => {
                None
            }
        }
    }

    /// Returns how a restore treats this command if the restored state predates it.
    pub fn on_restore(&self) -> RestoreRule {
        self.rules().on_restore()
    }

    /// The key that the command acts on, if any.
    pub fn key(&self) -> Option<KeyId> {
        match self.rules().about().acts_on {
            CommandTarget::Key(key) | CommandTarget::NewKey(key, _) => Some(key),
            CommandTarget::Place(_) | CommandTarget::Approval(_) => None,
        }
    }
}

impl fmt::Display for Command {
    /// Prints only the name, to keep the command's contents out of logs.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}
