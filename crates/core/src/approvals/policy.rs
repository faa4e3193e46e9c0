//! What an approval policy says: for which actions several principals must agree, and which.

use crate::codec::Stored;
use crate::roles::{Action, Role};
use minicbor::{Decode, Decoder, Encode, Encoder};
use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

/// How many distinct principals must agree, whoever asks included. Fewer than two cannot be expressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Quorum(u8);

impl Quorum {
    /// The least there is.
    pub const TWO: Quorum = Quorum(2);
    /// The most: more people than that are seldom awake in one week.
    pub const MOST: u8 = 8;

    /// 2 to 8.
    pub fn new(principals: u8) -> Option<Quorum> {
        (Quorum::TWO.0..=Quorum::MOST).contains(&principals).then_some(Quorum(principals))
    }

    /// How many principals.
    pub fn get(self) -> u8 {
        self.0
    }
}

impl<C> Encode<C> for Quorum {
    fn encode<W: minicbor::encode::Write>(
        &self,
        to: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), minicbor::encode::Error<W::Error>> {
        to.u8(self.0).map(|_| ())
    }
}

impl<'b, C> Decode<'b, C> for Quorum {
    fn decode(from: &mut Decoder<'b>, _: &mut C) -> Result<Quorum, minicbor::decode::Error> {
        let principals = from.u8()?;
        Quorum::new(principals)
            .ok_or_else(|| minicbor::decode::Error::message("2 to 8 principals can be asked for"))
    }
}

/// A policy by name. What is added to Conclave later falls under it, too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum ApprovalPreset {
    /// Deletion of keys.
    #[n(0)]
    DualDelete,
    /// Everything that destroys, or weakens what protects from that.
    #[n(1)]
    DualDestructive,
}

impl ApprovalPreset {
    /// All presets.
    pub const ALL: [ApprovalPreset; 2] =
        [ApprovalPreset::DualDelete, ApprovalPreset::DualDestructive];

    fn covers(self, action: Action) -> bool {
        match self {
            ApprovalPreset::DualDelete => action == Action::DeleteKey,
            ApprovalPreset::DualDestructive => matches!(
                action,
                Action::DeleteKey
                    | Action::PurgeKey
                    | Action::ExportKey
                    | Action::SetKeyPolicy
                    | Action::SetInstancePolicy
                    | Action::DeleteInstance
                    | Action::ManageRings
                    | Action::SetDeletionFloor
                    | Action::ManageMembers
            ),
        }
    }
}

impl fmt::Display for ApprovalPreset {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            ApprovalPreset::DualDelete => "dual-delete",
            ApprovalPreset::DualDestructive => "dual-destructive",
        })
    }
}

impl FromStr for ApprovalPreset {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let found = ApprovalPreset::ALL.into_iter().find(|preset| preset.to_string() == name);
        found.ok_or_else(|| {
            format!("there is no preset {name:?}; there are dual-delete and dual-destructive")
        })
    }
}

/// For which actions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Covered {
    /// Those of a preset.
    #[n(0)]
    Preset(#[n(0)] ApprovalPreset),
    /// These.
    #[n(1)]
    Actions(#[n(0)] BTreeSet<Action>),
}

/// Who must agree to what.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ApprovalPolicy {
    /// To what.
    #[n(0)]
    pub covered: Covered,
    /// How many.
    #[n(1)]
    pub quorum: Quorum,
    /// The role that those need who agree after the first.
    #[n(2)]
    pub role: Role,
    /// How long a request waits for them.
    #[n(3)]
    pub life_ms: u64,
    /// Whether only signed agreements count, that of whoever asks included.
    #[n(4)]
    pub signed: bool,
    /// Log index at which the scope first got a policy: later approvers need [`super::acceptance`]. Set by `apply`;
    /// `None` for policies from before that feature level.
    #[n(5)]
    pub set_at: Option<u64>,
}

impl Stored for ApprovalPolicy {}

impl ApprovalPolicy {
    /// Seven days, as in IBM Key Protect.
    pub const LIFE_MS: u64 = 7 * 24 * 3_600 * 1_000;

    /// Two principals, the second one a Manager, within seven days.
    pub fn dual(covered: Covered) -> ApprovalPolicy {
        let (quorum, role, life_ms) = (Quorum::TWO, Role::Manager, ApprovalPolicy::LIFE_MS);
        ApprovalPolicy { covered, quorum, role, life_ms, signed: false, set_at: None }
    }

    /// Whether it asks for approvals of an action. Whoever has the material decrypts without asking, so a policy for
    /// decryption is one for exports, too.
    pub fn covers(&self, action: Action) -> bool {
        match &self.covered {
            Covered::Preset(preset) => preset.covers(action),
            Covered::Actions(actions) => {
                let exports = action == Action::ExportKey && actions.contains(&Action::Decrypt);
                exports || actions.contains(&action)
            }
        }
    }

    /// Whether it covers every action that another policy covers.
    pub fn covers_all_of(&self, other: &ApprovalPolicy) -> bool {
        Action::ALL.into_iter().all(|action| self.covers(action) || !other.covers(action))
    }

    /// Whether it asks for at least as much as another one, in a cluster at this feature level.
    pub fn includes(&self, other: &ApprovalPolicy, level: u32) -> bool {
        Action::known_at(level).all(|action| self.covers(action) || !other.covers(action))
            && self.quorum >= other.quorum
            && self.role.includes(other.role)
            && self.signed >= other.signed
    }

    /// Asks for what either of two asks for, in a cluster at this feature level: all members must write the same.
    #[must_use]
    pub fn with(&self, other: &ApprovalPolicy, level: u32) -> ApprovalPolicy {
        let covered = Action::known_at(level).filter(|it| self.covers(*it) || other.covers(*it));
        ApprovalPolicy {
            covered: Covered::Actions(covered.collect()),
            quorum: self.quorum.max(other.quorum),
            signed: self.signed | other.signed,
            ..self.clone()
        }
    }

    /// Whether a role lets its holder be one of those who agree: by approving, or by requesting.
    pub fn counts(&self, role: Role) -> bool {
        let is_asked = |action: &Action| action.is_use() && self.covers(*action);
        let mut uses = Action::ALL.iter().filter(|action| is_asked(action));
        self.is_approver(role) || role.changes() || uses.any(|action| role.permits(*action))
    }

    /// Whether a role lets its holder approve.
    pub fn is_approver(&self, role: Role) -> bool {
        role.includes(self.role)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::features;

    #[test]
    fn whoever_guards_decryption_guards_exports() {
        let guarding = |action| ApprovalPolicy::dual(Covered::Actions([action].into()));
        for (named, covers) in [(Action::Decrypt, true), (Action::Encrypt, false)] {
            assert_eq!(guarding(named).covers(Action::ExportKey), covers, "{named}");
        }
    }

    #[test]
    fn policies_are_merged_of_what_all_members_know() {
        let guarding = |preset| ApprovalPolicy::dual(Covered::Preset(preset));
        let (most, least) =
            (guarding(ApprovalPreset::DualDestructive), guarding(ApprovalPreset::DualDelete));
        for level in [1, features::IMPORTS] {
            let merged = least.with(&most, level);
            let Covered::Actions(actions) = &merged.covered else { panic!("{merged:?}") };
            assert!(actions.iter().all(|action| action.since() <= level), "{actions:?}");
            assert!(merged.includes(&most, level));
        }
        assert!(!least.with(&most, 1).includes(&most, features::IMPORTS));
    }
}
