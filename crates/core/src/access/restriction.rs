//! Restrictions, which narrow a role binding to some of its role's actions or to some encryption contexts.

use super::roles::{Action, Role};
use crate::limits;
use crate::machine::outcome::RestrictionProblem;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The name and value pairs that a call's associated data stands for.
pub type EncryptionContext = BTreeMap<String, String>;

/// What a binding permits less than its role. At least one field is set.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct Restriction {
    /// The only actions of the role that the binding permits.
    #[n(0)]
    pub actions: Option<BTreeSet<Action>>,
    /// The condition for every key use. It also rules out the actions that would [evade it](Action::evades_context).
    #[n(1)]
    pub context: Option<ContextCondition>,
}

/// A condition on the encryption context of a key use. A use that has no context never meets one.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct ContextCondition {
    /// The names that the context must have, each with the values of which it must have one.
    #[n(0)]
    pub pairs: BTreeMap<String, BTreeSet<String>>,
    /// Whether the context must have no other names.
    #[n(1)]
    pub exact: bool,
}

impl ContextCondition {
    /// Whether a use with this context meets the condition.
    pub fn is_met_by(&self, context: &EncryptionContext) -> bool {
        self.is_met(context.len(), |name| context.get(name).map(String::as_str))
    }

    /// Like [`Self::is_met_by`], for a context with `len` distinct names whose values `value_of` returns.
    pub fn is_met<'a>(&self, len: usize, value_of: impl Fn(&str) -> Option<&'a str>) -> bool {
        let has = |(name, values): (&String, &BTreeSet<String>)| {
            value_of(name).is_some_and(|value| values.contains(value))
        };
        self.pairs.iter().all(has) && (!self.exact || len == self.pairs.len())
    }

    /// Whether every context that meets `other` meets this condition too.
    pub fn includes(&self, other: &Self) -> bool {
        let is_narrowed = |(name, values): (&String, &BTreeSet<String>)| {
            other.pairs.get(name).is_some_and(|theirs| theirs.is_subset(values))
        };
        self.pairs.iter().all(is_narrowed)
            && (!self.exact || (other.exact && other.pairs.len() == self.pairs.len()))
    }

    /// Each name with each of its values.
    pub fn flat_pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.pairs.iter();
        pairs.flat_map(|(name, values)| values.iter().map(move |it| (name.as_str(), it.as_str())))
    }

    /// Returns the condition that exactly those contexts meet that meet both; `None` if there are no such contexts.
    fn intersection(&self, other: &Self) -> Option<Self> {
        let mut pairs = self.pairs.clone();
        for (name, values) in &other.pairs {
            let both = pairs.get(name).map_or_else(|| values.clone(), |own| own & values);
            pairs.insert(name.clone(), both);
        }
        let has_extra_names = |it: &Self| it.exact && it.pairs.len() < pairs.len();
        let is_impossible = has_extra_names(self)
            || has_extra_names(other)
            || pairs.values().any(BTreeSet::is_empty);
        (!is_impossible).then_some(Self { pairs, exact: self.exact || other.exact })
    }

    fn check(&self) -> Result<(), RestrictionProblem> {
        let has_blank = self.pairs.iter().any(|(name, all)| name.is_empty() || all.is_empty());
        if has_blank || (self.pairs.is_empty() && !self.exact) {
            return Err(RestrictionProblem::Empty);
        }
        let bytes: usize = self.flat_pairs().map(|(name, value)| name.len() + value.len()).sum();
        if self.flat_pairs().count() > limits::CONDITION_PAIRS || bytes > limits::CONDITION_BYTES {
            return Err(RestrictionProblem::TooLarge);
        }
        Ok(())
    }
}

impl fmt::Display for ContextCondition {
    /// Formats the condition as `"env"="prod" and "tenant"="a"|"b"`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Audit records store this text, so it must not depend on the Unicode tables of a build, as `Debug` does.
        let quoted = |it: &String| format!("\"{}\"", it.replace('\\', "\\\\").replace('"', "\\\""));
        let pair = |(name, values): (&String, &BTreeSet<String>)| {
            let values: Vec<_> = values.iter().map(quoted).collect();
            format!("{}={}", quoted(name), values.join("|"))
        };
        let Self { pairs, exact } = self;
        let mut parts: Vec<_> = pairs.iter().map(pair).collect();
        if *exact {
            parts.push(if parts.is_empty() { "no pairs" } else { "no other pairs" }.to_owned());
        }
        f.write_str(&parts.join(" and "))
    }
}

impl Restriction {
    /// Checks that the restriction makes sense for a binding of `role`, and is within the limits.
    ///
    /// # Errors
    /// The first problem.
    pub fn check(&self, role: Role) -> Result<(), RestrictionProblem> {
        if *self == Self::default() || self.actions.as_ref().is_some_and(BTreeSet::is_empty) {
            return Err(RestrictionProblem::Empty);
        }
        let mut named = self.actions.iter().flatten().copied();
        if let Some(action) = named.clone().find(|action| !role.permits(*action)) {
            return Err(RestrictionProblem::NotOfRole { role, action });
        }
        let Some(condition) = &self.context else { return Ok(()) };
        condition.check()?;
        if let Some(action) = named.find(|action| action.evades_context()) {
            return Err(RestrictionProblem::ActionWithoutContext { action });
        }
        let rights = Rights { role, restriction: Some(self) };
        match rights.actions().any(Action::has_context) {
            true => Ok(()),
            false => Err(RestrictionProblem::UnusedCondition),
        }
    }

    /// Returns the restriction that permits exactly what both permit.
    pub(crate) fn intersection(&self, other: &Self, role: Role) -> Self {
        let mut actions = match (&self.actions, &other.actions) {
            (Some(own), Some(theirs)) => Some(own & theirs),
            (own, theirs) => own.clone().or_else(|| theirs.clone()),
        };
        let context = match (&self.context, &other.context) {
            (Some(own), Some(theirs)) => {
                let both = own.intersection(theirs);
                if both.is_none() {
                    let of_role = || Rights::of(role).actions().collect();
                    actions
                        .get_or_insert_with(of_role)
                        .retain(|action| !action.is_use() && !action.evades_context());
                }
                both
            }
            (own, theirs) => own.clone().or_else(|| theirs.clone()),
        };
        Self { actions, context }
    }
}

/// What one binding permits: its role, less its restriction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rights<'a> {
    /// The role.
    pub role: Role,
    /// The restriction, if the binding is narrowed.
    pub restriction: Option<&'a Restriction>,
}

impl<'a> Rights<'a> {
    /// The rights of a binding that is not narrowed.
    pub fn of(role: Role) -> Self {
        Self { role, restriction: None }
    }

    /// Whether the binding has no restriction.
    pub fn is_unrestricted(self) -> bool {
        self.restriction.is_none()
    }

    /// Whether the binding permits `action`, at least with some encryption context.
    pub fn permits(self, action: Action) -> bool {
        let is_kept = |it: &Restriction| {
            let is_named = it.actions.as_ref().is_none_or(|only| only.contains(&action));
            let can_match = it.context.is_none() || !action.evades_context();
            (is_named && can_match) || action.is_for_every_binding()
        };
        self.role.permits(action) && self.restriction.is_none_or(is_kept)
    }

    /// The actions that the binding permits, at least with some encryption context.
    pub fn actions(self) -> impl Iterator<Item = Action> {
        Action::ALL.into_iter().filter(move |action| self.permits(*action))
    }

    /// The condition under which the binding permits `action`, if there is one.
    pub fn condition(self, action: Action) -> Option<&'a ContextCondition> {
        self.restriction?.context.as_ref().filter(|_| action.is_use())
    }

    /// Whether the binding permits `action` with every context that meets `wanted`; `None` stands for all contexts.
    pub fn covers(self, action: Action, wanted: Option<&ContextCondition>) -> bool {
        let includes = |own: &ContextCondition| wanted.is_some_and(|wanted| own.includes(wanted));
        self.permits(action) && self.condition(action).is_none_or(includes)
    }

    /// Whether replacing this binding with `other`, of the same role, would add nothing to its holder's rights.
    pub fn includes(self, other: Rights<'_>) -> bool {
        self.is_unrestricted()
            || (!other.is_unrestricted()
                && other.actions().all(|action| self.covers(action, other.condition(action))))
    }

    /// Whether the binding lets its holder approve `action`, if a policy accepts its role. Approvers do not see the
    /// encryption context of a use, so a binding with a condition approves no use.
    pub fn counts_for(self, action: Action) -> bool {
        self.is_unrestricted() || self.covers(action, None)
    }
}
