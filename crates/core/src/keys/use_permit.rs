//! Decides from one view of the state whether a key may be used. A [`UsePermit`] represents a positive decision.

use super::lifecycle::{self, KeyState, LifecycleStatus};
use super::model::{KeyRecord, VersionRecord};
use super::operation::{Operation, RequiredKeyKind};
use crate::access::roles::Action;
use crate::access::{Authorized, Resource};
use crate::approvals::policy::ApprovalPolicy;
use crate::ids::KeyId;
use crate::instances::check_open;
use crate::instances::model::InstanceClosure;
use crate::machine::outcome::{Effect, KeyKindProblem, Refusal};
use crate::mutants::Mutant;
use conclave_formats::KeyKind;

/// Proof that a caller may use one key version for one operation, according to one view of the state. The store of
/// unwrapped keys requires a permit for every access. Only [`permit_use`] creates one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsePermit {
    key: KeyId,
    version: u32,
    changed_at: u64,
}

impl UsePermit {
    /// The key.
    pub fn key(&self) -> KeyId {
        self.key
    }

    /// The version.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Log index at which the version last changed.
    pub fn changed_at(&self) -> u64 {
        self.changed_at
    }
}

/// Proof that a key operation needs no approvals, or has received all the approvals that it needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ApprovalClearance {
    key: KeyId,
    operation: Operation,
}

impl ApprovalClearance {
    /// Returns the proof if neither the cluster's approval policy nor the key's covers `operation`.
    pub fn free(
        of_cluster: Option<&ApprovalPolicy>,
        key: &KeyRecord,
        operation: Operation,
    ) -> Option<Self> {
        let action = operation.key_use()?.action;
        let is_guarded = of_cluster.into_iter().chain(&key.approvals).any(|it| it.covers(action));
        let is_free = !is_guarded || Mutant::NobodyIsAsked.active();
        is_free.then_some(Self { key: key.id, operation })
    }

    /// Returns the proof for the second half of a granted re-encryption, whose request has met the policies of `key` too.
    pub(super) fn implied_encryption(key: KeyId) -> Self {
        Self { key, operation: Operation::Encrypt }
    }

    /// Returns the proof if `effect` grants an approved use for `operation`. The state machine grants each use only once.
    pub fn given(effect: &Effect, operation: Operation) -> Option<Self> {
        let Effect::MayUse { key, action } = *effect else { return None };
        (operation.key_use()?.action == action).then_some(Self { key, operation })
    }
}

/// Decides whether `version` of `key` may be used at `now_ms`, in milliseconds since the Unix epoch. `key` must have
/// all timers due by then applied; see [`crate::keys::timers::as_of`]. `authorized` proves the caller's permission and
/// `consent` the required approvals; both must be for a use of this key. `closing` is the closing state of the key's
/// instance.
///
/// # Errors
/// [`Refusal::PermissionDenied`], [`Refusal::KeyState`], [`Refusal::KeyKind`], [`Refusal::InstanceClosing`],
/// [`Refusal::VersionTooOld`] or [`Refusal::VersionDisabled`].
pub fn permit_use(
    authorized: Authorized,
    consent: ApprovalClearance,
    key: &KeyRecord,
    version: &VersionRecord,
    closing: Option<InstanceClosure>,
    now_ms: u64,
) -> Result<UsePermit, Refusal> {
    let action = authorized.action();
    let needed = consent.operation.key_use().map_or(action, |spec| spec.action);
    // A front end that encrypts for its client reads the public key; see `LookupPurpose::is_encryption`.
    let encrypts = (consent.operation, action) == (Operation::GetPublicKey, Action::Encrypt)
        && key.algorithm.spec().kind == KeyKind::Decryption;
    let fits = action == needed || encrypts;
    if authorized.on() != Resource::of_key(key) || consent.key != key.id || !fits {
        return Err(Refusal::PermissionDenied { action: needed });
    }
    check_key(key, closing, consent.operation, now_ms)?;
    key.check_min_version(consent.operation, version.version)?;
    // A version does not store the key's state: it is usable if the key is usable and the version is enabled.
    if !version.enabled {
        return Err(Refusal::VersionDisabled { version: version.version });
    }
    Ok(UsePermit { key: key.id, version: version.version, changed_at: version.changed_at })
}

/// Checks that the key's state and kind allow `operation`, and that its instance is not closing.
pub fn check_key(
    key: &KeyRecord,
    closing: Option<InstanceClosure>,
    operation: Operation,
    now_ms: u64,
) -> Result<(), Refusal> {
    let spec = operation.key_use().ok_or(Refusal::PermissionDenied { action: Action::Encrypt })?;
    let action = spec.lifecycle;
    if key.state.is_usable() && key.has_expired_material(now_ms) {
        return Err(Refusal::KeyKind { problem: KeyKindProblem::MaterialExpired });
    }
    let at = key.situation(now_ms);
    let state = if Mutant::IgnoreDisabled.active() { KeyState::Enabled } else { at.state };
    if lifecycle::transition(&key.policy, LifecycleStatus { state, ..at }, action).is_err() {
        return Err(Refusal::KeyState { state, action, allowed: key.allowed(now_ms) });
    }
    let problem = match spec.key {
        _ if key.awaits_import.is_some() => Some(KeyKindProblem::AwaitsImport),
        RequiredKeyKind::Exportable if key.origin().exportable => None,
        RequiredKeyKind::Exportable if key.is_export_locked() => Some(KeyKindProblem::ExportLocked),
        RequiredKeyKind::Exportable => Some(KeyKindProblem::NotExportable),
        RequiredKeyKind::Kinds(kinds) => {
            let fits = kinds.contains(&key.algorithm.spec().kind)
                || key.supports_as_transit_key(operation);
            match &key.object {
                Some(object) => object.problem_with(operation, now_ms),
                None => (!fits).then(|| wrong_kind(key)),
            }
        }
    };
    problem.map_or(Ok(()), |problem| Err(Refusal::KeyKind { problem }))?;
    check_open::is_open(closing)
}

/// Checks that some operation of this key counts against a usage limit.
pub(crate) fn check_limit_applies(key: &KeyRecord) -> Result<(), Refusal> {
    let fits = |required| matches!(required, RequiredKeyKind::Kinds(all) if all.contains(&key.algorithm.spec().kind));
    let applies = Operation::key_uses().any(|it| it.counts_against_limit && fits(it.key));
    if applies { Ok(()) } else { Err(Refusal::KeyKind { problem: wrong_kind(key) }) }
}

fn wrong_kind(key: &KeyRecord) -> KeyKindProblem {
    let is_secret = key.algorithm.spec().kind == KeyKind::Secret;
    if is_secret { KeyKindProblem::Secret } else { KeyKindProblem::Algorithm }
}
