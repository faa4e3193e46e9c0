//! Finds the scopes in which a caller may have lost a key use, so that a watch need not authorize its other uses again.

use super::Authenticated;
use super::authorization::subjects;
use super::grant::Scope;
use super::model::BindingRecord;
use crate::mutants::Mutant;
use crate::state::view::StateView;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A caller and the view in which its uses were last valid. It does not follow the records of keys.
#[derive(Debug)]
pub struct RightsTracker {
    view: Arc<StateView>,
    who: Authenticated,
    /// The first expiry among the caller's current bindings.
    next_expiry_ms: u64,
}

impl RightsTracker {
    /// Starts from the rights that `who` has in `view` at `now_ms`.
    pub fn new(view: Arc<StateView>, who: Authenticated, now_ms: u64) -> Self {
        let current =
            binding_lists(&view, &who).flatten().filter(|binding| binding.is_current(now_ms));
        let next_expiry_ms = current.filter_map(|binding| binding.until_ms).min();

        Self { view, who, next_expiry_ms: next_expiry_ms.unwrap_or(u64::MAX) }
    }

    /// The log index of the view.
    pub fn index(&self) -> u64 {
        self.view.index()
    }

    /// Moves to a later view, in which the caller has authenticated as `who`. Returns the scopes in which a key use that was
    /// allowed may now be refused. Bindings only permit, so a new one adds no scope.
    pub fn advance(
        &mut self,
        view: Arc<StateView>,
        who: Authenticated,
        now_ms: u64,
    ) -> BTreeSet<Scope> {
        if who != self.who {
            *self = Self::new(view, who, now_ms);
            return BTreeSet::from([Scope::Cluster]);
        }

        let mut scopes = view.scopes_with_other_rules(&self.view);
        let has_expiry = now_ms >= self.next_expiry_ms && !Mutant::WatchMissesExpiry.active();
        let mut has_other_bindings = false;
        for (before, after) in binding_lists(&self.view, &who).zip(binding_lists(&view, &who)) {
            // Views share the list of a subject until it changes.
            let is_shared = std::ptr::eq(before, after) || (before.is_empty() && after.is_empty());
            if has_expiry || !(is_shared || Mutant::WatchMissesBindings.active()) {
                has_other_bindings = true;
                let lost = before.iter().filter(|binding| !is_kept(binding, after, now_ms));
                scopes.extend(lost.map(|binding| binding.grant.scope));
            }
        }

        if has_other_bindings {
            *self = Self::new(view, who, now_ms);
        } else {
            self.view = view;
        }
        scopes
    }
}

/// Returns the bindings of the caller and of each of its groups.
fn binding_lists<'a>(
    view: &'a StateView,
    who: &'a Authenticated,
) -> impl Iterator<Item = &'a [BindingRecord]> {
    subjects(who.caller().principal(), who.groups()).map(|subject| view.bindings_of(&subject))
}

/// Whether `binding` is unexpired and among `bindings`, which are in the order of their scopes.
fn is_kept(binding: &BindingRecord, bindings: &[BindingRecord], now_ms: u64) -> bool {
    let scope = binding.grant.scope;
    let first = bindings.partition_point(|other| other.grant.scope < scope);
    let mut in_scope = bindings[first..].iter().take_while(|other| other.grant.scope == scope);

    binding.is_current(now_ms) && in_scope.any(|other| other == binding)
}
