//! Approval policies: which actions need the approval of several principals, and who may approve.

use super::signing::SigningRule;
use crate::access::grant::Scope;
use crate::access::restriction::Rights;
use crate::access::roles::{Action, Role};
use crate::annotations::AnnotationValues;
use crate::codec::Encodable;
use crate::keys::operation::Operation;
use crate::limits;
use conclave_formats::values::name::{UnknownName, choose};
use minicbor::{Decode, Decoder, Encode, Encoder};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// The number of distinct principals that must approve. Always at least two.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ApprovalQuorum(u8);

impl ApprovalQuorum {
    /// The smallest quorum.
    pub const TWO: Self = Self(2);
    /// The largest quorum: more approvers are rarely available within one week.
    pub const MOST: u8 = 8;

    /// Returns `None` unless `principals` is between 2 and 8.
    pub fn new(principals: u8) -> Option<Self> {
        (Self::TWO.0..=Self::MOST).contains(&principals).then_some(Self(principals))
    }

    /// Returns the valid quorum that is nearest to `principals`.
    pub fn at_least(principals: usize) -> Self {
        Self(u8::try_from(principals).unwrap_or(u8::MAX).clamp(Self::TWO.0, Self::MOST))
    }

    /// The number of principals.
    pub fn get(self) -> u8 {
        self.0
    }
}

impl<C> Encode<C> for ApprovalQuorum {
    fn encode<W: minicbor::encode::Write>(
        &self,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        to.u8(self.0).map(|_| ())
    }
}

impl<'b, C> Decode<'b, C> for ApprovalQuorum {
    fn decode(from: &mut Decoder<'b>, _: &mut C) -> Result<Self, minicbor::decode::Error> {
        let principals = from.u8()?;
        Self::new(principals).ok_or_else(|| {
            minicbor::decode::Error::message("the number of approvers must be 2 to 8")
        })
    }
}

/// A named set of actions that need approval. It also covers matching actions that later releases add.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum ApprovalPreset {
    /// Deletion of keys.
    #[n(0)]
    DualDelete,
    /// Every action that destroys keys or weakens the protection against their destruction.
    #[n(1)]
    DualDestructive,
    /// Every command that gives access or destroys, and none that stops; see [`super::dual_control`]. Only the cluster's
    /// policy can have this preset.
    #[n(2)]
    DualControl,
}

impl ApprovalPreset {
    /// All presets.
    pub const ALL: [Self; 3] = [Self::DualDelete, Self::DualDestructive, Self::DualControl];

    pub(super) fn covers(self, action: Action) -> bool {
        match self {
            Self::DualDelete => action == Action::DeleteKey,
            Self::DualDestructive => action.is_destructive(),
            // For the other actions, the verdict depends on the command.
            Self::DualControl => matches!(
                action,
                Action::DeleteKey
                    | Action::PurgeKey
                    | Action::DeleteInstance
                    | Action::ExportKey
                    | Action::EnableKey
                    | Action::RestoreKey
                    | Action::SetApprovalPolicy
            ),
        }
    }
}

impl fmt::Display for ApprovalPreset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::DualDelete => "dual-delete",
            Self::DualDestructive => "dual-destructive",
            Self::DualControl => "dual-control",
        })
    }
}

impl FromStr for ApprovalPreset {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        choose("preset", name, Self::ALL)
    }
}

/// The actions that an approval policy covers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum CoveredActions {
    /// The actions of a preset.
    #[n(0)]
    Preset(#[n(0)] ApprovalPreset),
    /// An explicit set of actions.
    #[n(1)]
    Actions(#[n(0)] BTreeSet<Action>),
}

/// Specifies which actions need approval, by how many principals and with which role.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ApprovalPolicy {
    /// The actions that need approval.
    #[n(0)]
    pub covered: CoveredActions,
    /// The number of principals that must approve.
    #[n(1)]
    pub quorum: ApprovalQuorum,
    /// The role that approvers must hold.
    #[n(2)]
    pub role: Role,
    /// How long a request stays open for approvals, in milliseconds.
    #[n(3)]
    pub life_ms: u64,
    /// How approvals must be signed. The same rule applies to the requester.
    #[n(4)]
    pub signing: SigningRule,
    /// Log index at which the scope first got a policy: later approvers need [`crate::approvals::accepted_approvers`]. Set by `apply`;
    /// `None` for policies from before that feature level.
    #[n(5)]
    pub set_at: Option<u64>,
    /// The groups that must each supply one of the approvers. Never an empty set.
    #[n(6)]
    pub groups: Option<BTreeSet<String>>,
    /// What one approval of `Sign` permits. `None` for one signature of exactly the requested bytes.
    #[n(7)]
    pub sign_grant: Option<SignGrant>,
}

/// Lets one approval permit several signatures of any messages, for tools that sign the time or a fresh nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct SignGrant {
    /// The most signatures.
    #[n(0)]
    pub uses: u32,
    /// The time after the last approval in which they must be made, in milliseconds.
    #[n(1)]
    pub life_ms: u64,
}

impl SignGrant {
    /// Returns what all of `policies` that cover `Sign` permit; `None` if one insists on exact bytes, or none covers it.
    pub(crate) fn of_all<'a>(
        policies: impl IntoIterator<Item = &'a ApprovalPolicy>,
    ) -> Option<Self> {
        let covering = policies.into_iter().filter(|policy| policy.covers(Action::Sign));
        let grants: Vec<Self> = covering.map(|policy| policy.sign_grant).collect::<Option<_>>()?;
        let uses = grants.iter().map(|grant| grant.uses).min()?;
        Some(Self { uses, life_ms: grants.iter().map(|grant| grant.life_ms).min()? })
    }

    /// Whether both numbers are within their limits.
    pub fn is_valid(self) -> bool {
        limits::GRANT_USES.contains(&self.uses) && limits::GRANT_LIFE_MS.contains(&self.life_ms)
    }
}

impl Encodable for ApprovalPolicy {}

impl CoveredActions {
    /// Whether this is the preset `dual-control`, which judges commands instead of actions.
    pub fn is_dual_control(&self) -> bool {
        *self == Self::Preset(ApprovalPreset::DualControl)
    }

    /// Returns the warning for a policy with these actions in a scope that has objects, if it needs one.
    pub fn object_warning(&self) -> Option<&'static str> {
        (self.covers(Action::ExportKey) && !self.is_dual_control()).then_some(
            "under this approval policy, KMIP clients need approval to fetch their keys, so their machines and databases will \
             not start; use dual-control on the cluster instead, or a policy that covers neither ExportKey, Decrypt nor Sign",
        )
    }

    fn covers(&self, action: Action) -> bool {
        self.names(action) || (action == Action::ExportKey && self.needs_secret_material())
    }

    fn needs_secret_material(&self) -> bool {
        Operation::key_uses().any(|it| it.bypassed_by_export && self.names(it.action))
    }

    fn names(&self, action: Action) -> bool {
        match self {
            Self::Preset(preset) => preset.covers(action),
            Self::Actions(actions) => actions.contains(&action),
        }
    }
}

impl ApprovalPolicy {
    /// The default lifetime of a request: seven days, as in IBM Key Protect.
    pub const LIFE_MS: u64 = 7 * 24 * 3_600 * 1_000;

    /// A dual-control policy: the requester and one Manager must approve within seven days.
    pub fn dual(covered: CoveredActions) -> Self {
        let (quorum, role, life_ms) = (ApprovalQuorum::TWO, Role::Manager, Self::LIFE_MS);
        Self {
            covered,
            quorum,
            role,
            life_ms,
            signing: SigningRule::Optional,
            set_at: None,
            groups: None,
            sign_grant: None,
        }
    }

    /// The groups that must each supply one of the approvers.
    pub fn groups(&self) -> impl Iterator<Item = &String> {
        // A restore can merge policies from a ledger, which is unsigned. No quorum could serve more groups.
        self.groups.iter().flatten().take(ApprovalQuorum::MOST.into())
    }

    /// Whether one of the approvers must be a member of `group`.
    pub fn requires_group(&self, group: &str) -> bool {
        self.groups().any(|required| required == group)
    }

    /// Returns the feature level that the settings need.
    pub(crate) fn since(&self) -> u32 {
        let is_extended =
            self.groups.is_some() || self.sign_grant.is_some() || self.signing.allows_passkeys();
        if is_extended { crate::feature_levels::SAFE_DEFAULTS } else { self.role.since() }
    }

    /// Whether the policy requires approval for `action`. A policy that exported material could bypass also covers
    /// export.
    pub fn covers(&self, action: Action) -> bool {
        self.covered.covers(action)
    }

    /// Whether the policy has the preset `dual-control`.
    pub fn is_dual_control(&self) -> bool {
        self.covered.is_dual_control()
    }

    /// Whether the policy can be set in `scope`. A tenant's policy cannot delay cluster-wide commands, so it could not keep
    /// the promise of `dual-control`. Only a key's policy can grant several signatures.
    pub fn fits(&self, scope: Scope) -> bool {
        let is_on_signing_key = matches!(scope, Scope::Key(_)) && self.covers(Action::Sign);
        (scope == Scope::Cluster || !self.is_dual_control())
            && self.sign_grant.is_none_or(|grant| grant.is_valid() && is_on_signing_key)
    }

    /// Whether the policy covers an operation that anybody who knows the key material could perform without approval.
    pub(crate) fn needs_secret_material(&self) -> bool {
        self.covered.needs_secret_material()
    }

    /// Whether this policy covers every action that `other` covers.
    pub fn covers_all_of(&self, other: &Self) -> bool {
        Action::ALL.into_iter().all(|action| self.covers(action) || !other.covers(action))
    }

    /// Whether this policy is at least as strict as `other`, for the actions known at feature level `level`.
    pub fn includes(&self, other: &Self, level: u32) -> bool {
        self.guards_all_of(other, level)
            && self.quorum >= other.quorum
            && self.role.approves_as(other.role)
            && self.signing >= other.signing
            && other.groups().all(|group| self.requires_group(group))
            && self.sign_grant == SignGrant::of_all([self, other])
    }

    /// Merges two policies, taking the stricter settings. Uses only actions known at `level`, so all members agree.
    #[must_use]
    pub fn with(&self, other: &Self, level: u32) -> Self {
        let prevails = |one: &Self, two| one.is_dual_control() && one.guards_all_of(two, level);
        let covered = if prevails(self, other) || prevails(other, self) {
            CoveredActions::Preset(ApprovalPreset::DualControl)
        } else {
            let is_guarded = |action: &Action| self.guards(*action) || other.guards(*action);
            CoveredActions::Actions(Action::known_at(level).filter(is_guarded).collect())
        };

        let groups: BTreeSet<String> = self.groups().chain(other.groups()).cloned().collect();
        let one_each = ApprovalQuorum::at_least(groups.len());
        Self {
            covered,
            groups: Some(groups).filter(|groups| !groups.is_empty()),
            quorum: self.quorum.max(other.quorum).max(one_each),
            signing: self.signing.max(other.signing),
            sign_grant: SignGrant::of_all([self, other]),
            ..self.clone()
        }
    }

    fn guards_all_of(&self, other: &Self, level: u32) -> bool {
        Action::known_at(level).all(|action| self.guards(action) || !other.guards(action))
    }

    /// Whether the policy stands for `action` when policies are compared. `dual-control` judges every change, so it supersedes
    /// any list of changes, and only the list of all changes replaces it.
    fn guards(&self, action: Action) -> bool {
        self.covers(action) || (self.is_dual_control() && action.is_change())
    }

    /// Whether a holder of `role` can count towards the quorum, as an approver or as the requester.
    pub fn counts(&self, role: Role) -> bool {
        let is_asked = |action: &Action| action.is_use() && self.covers(*action);
        let mut uses = Action::ALL.iter().filter(|action| is_asked(action));
        self.is_approver(role) || role.changes() || uses.any(|action| role.permits(*action))
    }

    /// Whether a role lets its holder approve.
    pub fn is_approver(&self, role: Role) -> bool {
        role.approves_as(self.role)
    }

    /// Whether a binding lets its holder approve every request, including those that change the policy or appoint
    /// approvers. Only such approvers keep a policy from locking everybody out.
    pub fn is_full_approver(&self, rights: Rights<'_>) -> bool {
        rights.is_unrestricted() && self.is_approver(rights.role)
    }
}

/// The unsigned policies of the cluster, or of one instance and its keys, that need the same approvers and keep the
/// [earlier counting](super::counting).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ExemptPolicy {
    #[n(0)]
    pub(super) owner: Scope,
    #[n(1)]
    pub(super) role: Role,
    #[n(2)]
    pub(super) quorum: ApprovalQuorum,
}

/// What a command that creates a key or changes a policy can do in addition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct PolicyExtras {
    /// Whether deleting a key is to need two principals. `None` leaves the approval policy as it is.
    #[n(0)]
    pub dual_delete: Option<bool>,
    /// The annotations to write.
    #[n(1)]
    pub annotations: AnnotationValues,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::feature_levels;

    #[test]
    fn a_policy_on_decryption_also_covers_exports() {
        let guarding = |action| ApprovalPolicy::dual(CoveredActions::Actions([action].into()));
        for (named, covers) in [(Action::Decrypt, true), (Action::Encrypt, false)] {
            assert_eq!(guarding(named).covers(Action::ExportKey), covers, "{named}");
        }
    }

    #[test]
    fn merged_policies_use_only_actions_that_all_members_support() {
        let guarding = |preset| ApprovalPolicy::dual(CoveredActions::Preset(preset));
        let (most, least) =
            (guarding(ApprovalPreset::DualDestructive), guarding(ApprovalPreset::DualDelete));
        for level in [1, feature_levels::FORMAT_2] {
            let merged = least.with(&most, level);
            let CoveredActions::Actions(actions) = &merged.covered else { panic!("{merged:?}") };
            assert!(actions.iter().all(|action| action.since() <= level), "{actions:?}");
            assert!(merged.includes(&most, level));
        }
        assert!(!least.with(&most, 1).includes(&most, feature_levels::FORMAT_2));
    }
}
