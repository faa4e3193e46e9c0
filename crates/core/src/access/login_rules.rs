//! Who may make a login, what ends one, and how one is revoked.

use super::caller::{Caller, CredentialRef};
use super::login::{Login, LoginKind, LoginRevocations};
use super::{AccessLookup, Authenticated};
use crate::ids::{PrincipalId, TokenId};
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;
use crate::state::record_store::Table;
use uuid::Uuid;

impl Login {
    /// Makes a login for a caller whose credential is valid at log index `index`. It lasts for `ttl_ms`, but no longer than
    /// the caller's token or JWT.
    ///
    /// # Errors
    /// [`Refusal::InSession`], or [`Refusal::CredentialInvalid`] if the credential cannot make this kind of login.
    pub fn new(
        facts: &dyn AccessLookup,
        who: &Authenticated,
        (id, kind): (TokenId, LoginKind),
        index: u64,
        now_ms: u64,
        ttl_ms: u64,
    ) -> Result<Self, Refusal> {
        use LoginKind::{Aws, Child, Session};
        let Caller::Principal { credential, .. } = who.caller() else {
            return Err(Refusal::CredentialInvalid);
        };
        let until =
            |end_ms: Option<u64>| now_ms.saturating_add(ttl_ms).min(end_ms.unwrap_or(u64::MAX));
        let end_ms = match (credential, kind) {
            (CredentialRef::Login(parent), Child) if parent.kind != Aws => {
                return Ok(Self {
                    id,
                    kind,
                    parents: parent.parents.iter().copied().chain([parent.id]).collect(),
                    created_at_ms: now_ms,
                    expires_at_ms: until(Some(parent.expires_at_ms)),
                    ..(**parent).clone()
                });
            }
            _ if who.is_in_session() => return Err(Refusal::InSession),
            (CredentialRef::Subject { expires_at_ms, .. }, _) => Some(*expires_at_ms),
            (CredentialRef::Token(token), Session | Child) => {
                facts.token(*token).ok_or(Refusal::CredentialInvalid)?.expires_at_ms
            }
            (CredentialRef::Certificate(..), Session | Child) => None,
            _ => return Err(Refusal::CredentialInvalid),
        };
        Ok(Self {
            id,
            kind,
            origin: credential.clone(),
            parents: Vec::new(),
            index,
            created_at_ms: now_ms,
            expires_at_ms: until(end_ms),
        })
    }

    /// Checks what ends the login itself. The caller checks that `origin` is valid.
    pub(super) fn check(
        &self,
        facts: &dyn AccessLookup,
        principal: PrincipalId,
        now_ms: u64,
    ) -> Result<(), Refusal> {
        // Removing a credential or its issuer and adding it again must not revive its logins.
        let added_at =
            self.origin.credential_id().and_then(|id| facts.principal(principal)?.added_at(&id));
        let added_at = match &self.origin {
            CredentialRef::Subject { issuer, .. } => {
                added_at.max(facts.issuer_added_again_at(issuer))
            }
            _ => added_at,
        };
        if facts.is_login_revoked(principal, self) || added_at.is_some_and(|at| at > self.index) {
            return Err(Refusal::CredentialInvalid);
        }
        if now_ms < self.expires_at_ms { Ok(()) } else { Err(Refusal::CredentialExpired) }
    }

    /// Revokes the login and its children.
    pub(crate) fn revoke(&self, step: &mut ApplyContext) {
        update_revocations(step, self.revocations_id(step.principal), |record| {
            record.revoked.insert((self.index, self.id));
            if record.revoked.len() > limits::REVOKED_LOGINS
                && let Some((index, _)) = record.revoked.pop_first()
            {
                record.valid_from = record.valid_from.max(index.saturating_add(1));
            }
        });
    }
}

/// Revokes a login of which only the id is known, and its children.
pub(super) fn revoke_by_id(step: &mut ApplyContext, login: TokenId) {
    update_revocations(step, login.0, |record| record.valid_from = u64::MAX);
}

/// Changes a record, and keeps it until every login that exists now has expired.
fn update_revocations(
    step: &mut ApplyContext,
    id: Uuid,
    change: impl FnOnce(&mut LoginRevocations),
) {
    let stored = step.read().login_revocations(id);
    let before_ms = stored.as_ref().map(|it| it.until_ms);
    let mut record = stored.unwrap_or_default();
    change(&mut record);
    record.until_ms = step.time.rights_ms().saturating_add(limits::REVOKED_LOGINS_MS);
    step.state.move_instant(Table::LoginRevocationEnds, id, before_ms, Some(record.until_ms));
    step.state.put(Table::LoginRevocations, id.as_bytes(), &record);
}

/// Deletes a bounded number of the records whose logins have all expired. Returns how many.
pub(crate) fn forget_revocations(step: &mut ApplyContext) -> u32 {
    let table = Table::LoginRevocationEnds;
    let mut forgotten = 0;
    for (at_ms, id) in step.read().due(table, step.time.unscaled_ms, limits::TOKENS_PER_TICK) {
        step.state.move_instant(table, id, Some(at_ms), None);
        step.state.0.delete(Table::LoginRevocations, id.as_bytes());
        forgotten += 1;
    }
    forgotten
}
