//! Reapplies access changes from a ledger (revocation log): roles, principals, credentials and cluster settings.

use super::affected::RestoreProblem;
use super::command_rules::ReappliedChange;
use super::context::{RestoreContext, earlier};
use super::ledger_fact::{self, LedgerFact};
use crate::access::credentials::{Credential, PIN_PREFIX};
use crate::access::document::DocumentRecord;
use crate::access::grant::{DocumentKind, Scope};
use crate::access::issuers::IssuerRecord;
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::roles::Action;
use crate::access::{HeldRoles, Resource, document_change, principal_helpers};
use crate::approvals::manifest::marks::Access;
use crate::events::model::SubscriptionRecord;
use crate::ids::{PrincipalId, RecipientId};
use crate::machine::context::ApplyContext;
use crate::seal::endorsement::newest_key;
use crate::state::record_store::Table;
use crate::state::{MACHINE, MEMBERS, SEAL, decode_record};

pub(super) fn cluster(step: &mut ApplyContext, merge: &mut RestoreContext) {
    if let Some(LedgerFact::Cluster { deletion_floor_ms, approvals }) =
        merge.fact(Table::Meta, MACHINE)
    {
        let floor_ms = step.machine.deletion_floor_ms.max(deletion_floor_ms);
        merge.set(ReappliedChange::DeletionFloor, &mut step.machine.deletion_floor_ms, floor_ms);
        let mut policy = step.machine.approvals.clone();
        merge.tighten(step, &mut policy, approvals);
        step.machine.approvals = policy;
    }
    if let Some(LedgerFact::Members { removed, revoked, witnesses }) =
        merge.fact(Table::Meta, MEMBERS)
    {
        let mut members = step.read().members();
        for node in removed {
            if members.removed.insert(node) {
                merge.count(ReappliedChange::RemovedNodes);
            }
        }
        for node in witnesses.into_iter().flatten() {
            if members.sites.get_or_insert_default().witnesses.insert(node) {
                merge.count(ReappliedChange::Witnesses);
            }
        }
        for certificate in revoked {
            match members.revoked.iter_mut().find(|it| it.sha256 == certificate.sha256) {
                Some(known) => known.over_ms = known.over_ms.max(certificate.over_ms),
                None => {
                    members.revoked.push(certificate);
                    merge.count(ReappliedChange::RevokedCertificates);
                }
            }
        }
        step.state.put_members(&members);
    }
    if let Some(LedgerFact::Seal { epoch, dealt_epoch, wrapping_generation, endorsements }) =
        merge.fact(Table::Meta, SEAL)
        && let Some(mut seal) = step.read().seal()
    {
        let endorsements = endorsements.unwrap_or_default();
        let chain = |key: [u8; 32]| {
            (0..=endorsements.len()).map(|count| newest_key(key, &endorsements[..count])).collect()
        };
        merge.command_keys = step.machine.command_key.map(chain).unwrap_or_default();

        merge.report.was_rekeyed |=
            epoch > seal.epoch || wrapping_generation > seal.wrapping_generation();
        // Shares of the lost epochs still exist, so new shares must not reuse those epoch numbers.
        let dealt_epoch = seal.dealt_epoch.max(dealt_epoch);
        merge.set(ReappliedChange::SkippedEpochs, &mut seal.dealt_epoch, dealt_epoch);
        step.state.put_seal(&seal);
    }
}

pub(super) fn binding(
    step: &mut ApplyContext,
    merge: &mut RestoreContext,
    key: &[u8],
    value: &[u8],
) {
    let mut binding: BindingRecord = decode_record(value);
    if merge.is_removed(Table::Bindings, key) {
        step.state.delete_binding(&binding.grant);
        let instance = step.read().instance_containing(binding.grant.scope);
        Access::Binding(&binding.grant).mark(step, instance);
        return merge.count(ReappliedChange::Roles);
    }
    if let Some(LedgerFact::Binding { until_ms, restriction }) = merge.fact(Table::Bindings, key) {
        let restriction = match (&binding.restriction, restriction) {
            (Some(own), Some(later)) => {
                Some(Box::new(own.intersection(&later, binding.grant.role)))
            }
            (own, later) => later.or_else(|| own.clone()),
        };
        let until_ms = earlier(binding.until_ms, until_ms);
        let narrowed = BindingRecord { until_ms, restriction, ..binding.clone() };
        if narrowed != binding {
            let instance = step.read().instance_containing(binding.grant.scope);
            Access::Binding(&binding.grant).mark(step, instance);
        }
        merge.set(ReappliedChange::Roles, &mut binding, narrowed);
        step.state.put_binding(&binding);
    }
    if let Scope::Ring(_, ring) = binding.grant.scope {
        merge.bound_rings.insert(ring);
    }
}

/// Removes a grant or an access policy that was later removed. A replaced policy goes entirely, because its text must
/// describe its bindings, and a ledger has no text.
pub(super) fn access_document(
    step: &mut ApplyContext,
    merge: &mut RestoreContext,
    place: &[u8],
    value: &[u8],
) {
    let record: DocumentRecord = decode_record(value);
    // The purge of a key removes its documents, and the report names the key for that.
    let is_purged = merge.fact(Table::Tombstones, record.key.bytes()).is_some();
    if is_purged || !merge.is_removed(Table::AccessDocuments, place) {
        return;
    }
    document_change::remove(step, &record);
    if let Some(key) =
        step.read().key(record.key).filter(|_| record.document.id.kind == DocumentKind::Policy)
    {
        let name = super::reapply_keys::reported_name(step, &key);
        merge.name(RestoreProblem::AccessPolicyRemoved, name, Some(key.id.0));
    }
}

/// Removes an issuer that was later removed or replaced: its old keys may be compromised, and ledgers are unsigned.
pub(super) fn issuer(
    step: &mut ApplyContext,
    merge: &mut RestoreContext,
    key: &[u8],
    value: &[u8],
) {
    let issuer: IssuerRecord = decode_record(value);
    let is_same = merge.fact(Table::Issuers, key) == Some(ledger_fact::issuer(&issuer));
    if merge.ledger.is_some() && !is_same && !issuer.removed {
        merge.name(RestoreProblem::IssuerReplaced, issuer.name.clone(), None);
        Access::Issuer(&issuer.name).mark(step, None);
        step.state.put_issuer(&IssuerRecord { keys: None, removed: true, ..issuer });
        merge.count(ReappliedChange::Issuers);
    }
}

pub(super) fn principal(
    step: &mut ApplyContext,
    merge: &mut RestoreContext,
    key: &[u8],
    value: &[u8],
) {
    let mut principal: PrincipalRecord = decode_record(value);
    if let Some(LedgerFact::Principal {
        disabled,
        groups,
        credentials,
        mail,
        home_rings,
        suspended,
        can_resume,
    }) = merge.fact(Table::Principals, key)
    {
        if disabled {
            let disabled_at =
                if principal.disabled { principal.disabled_at } else { Some(step.index) };
            principal.disabled_at = disabled_at.filter(|_| can_resume.is_some());
        }
        let (disabled, groups) = (principal.disabled || disabled, &principal.groups & &groups);
        merge.set(ReappliedChange::DisabledPrincipals, &mut principal.disabled, disabled);
        if suspended == Some(true) {
            merge.set(ReappliedChange::SuspendedPrincipals, &mut principal.suspended, suspended);
        }
        for group in &principal.groups - &groups {
            Access::Membership(principal.id, &group).mark(step, None);
        }
        merge.set(ReappliedChange::Groups, &mut principal.groups, groups);
        if let Some(joined) = &mut principal.joined {
            joined.retain(|group, _| principal.groups.contains(group));
        }
        let ids = principal.credentials().map(|credential| credential.id());
        for id in ids.filter(|id| !credentials.contains(id)).collect::<Vec<_>>() {
            principal_helpers::remove_credential(step.state, &mut principal, &id);
            Access::Credential(&id).mark(step, principal.instance);
            merge.count(ReappliedChange::Credentials);
        }
        let mut later_pins = credentials.iter().filter(|id| id.starts_with(PIN_PREFIX));
        if later_pins.any(|id| principal.credentials().all(|it| it.id() != *id)) {
            merge.name(RestoreProblem::PinLost, principal.name.clone(), Some(principal.id.0));
        }
        if principal.home_rings != home_rings {
            merge.name(
                RestoreProblem::HomeRingChanged,
                principal.name.clone(),
                Some(principal.id.0),
            );
        }
        if principal.mail.take_if(|address| Some(&*address) != mail.as_ref()).is_some() {
            step.state.delete_delivery(RecipientId(principal.id.0));
            merge.count(ReappliedChange::Recipients);
            if mail.is_some() {
                merge.name(
                    RestoreProblem::EmailChanged,
                    principal.name.clone(),
                    Some(principal.id.0),
                );
            }
        }
        step.state.put_principal(&principal);
    }
    note_administrator(step, merge, &principal);
}

/// Names the KMIP clients that were enrolled after the backup, which may notice their loss only at their next start. A ledger
/// has no names, so the key ring says which client it was.
pub(super) fn name_lost_clients(step: &ApplyContext, merge: &mut RestoreContext) {
    let Some(ledger) = merge.ledger else { return };
    let state = step.read();

    for (id, fact) in ledger.principal_facts() {
        let LedgerFact::Principal { disabled: false, credentials, home_rings, .. } = fact else {
            continue;
        };
        let has_pin = credentials.iter().any(|held| held.starts_with(PIN_PREFIX));
        if !has_pin || state.principal(PrincipalId(id)).is_some() {
            continue;
        }

        let home = home_rings.into_iter().flatten().find_map(|(instance, ring)| {
            let ring = state.ring(instance, ring)?.name;
            Some(format!(" with --instance {} --ring {ring}", state.instance(instance)?.name))
        });
        let name = format!("(enrolled after the backup{})", home.unwrap_or_default());
        merge.name(RestoreProblem::PinLost, name, Some(id));
    }
}

/// Records whether this principal is an Administrator that can still log in after the restore.
fn note_administrator(
    step: &ApplyContext,
    merge: &mut RestoreContext,
    principal: &PrincipalRecord,
) {
    let state = step.read();
    let roles = HeldRoles::by(&state, principal.id, &principal.groups, step.time.rights_ms());
    if principal.disabled
        || roles.permit_unrestricted(Action::ManagePrincipals, Resource::Cluster).is_err()
    {
        return;
    }
    merge.administrators.insert(principal.id);
    let signs_in = |credential: Credential| match credential {
        Credential::Certificate(_) => !credential.is_pin(),
        Credential::Subject { issuer, .. } | Credential::SubjectPattern { issuer, .. } => {
            state.issuer(&issuer).is_some()
        }
        Credential::SigningKey(_) => false,
    };
    if principal.until_ms.is_none() && principal.credentials().any(signs_in) {
        merge.report.administrator_until_ms = u64::MAX;
    }
}

/// Revokes a token that was later revoked. A renewed token gets its new secret, or is revoked if nothing proves that secret.
pub(super) fn token(step: &mut ApplyContext, merge: &mut RestoreContext, key: &[u8], value: &[u8]) {
    let mut token: TokenRecord = decode_record(value);
    if token.revoked {
        return;
    }

    let later = merge.fact(Table::Tokens, key);
    let is_unchanged = merge.ledger.is_none() || later == Some(ledger_fact::token(&token));
    if !is_unchanged && !renew(step, merge, &mut token, later.as_ref()) {
        if matches!(later, Some(LedgerFact::Token { revoked: false, .. })) {
            let holder = step.read().principal(token.principal).map(|it| it.name);
            merge.name(RestoreProblem::TokenRenewed, holder.unwrap_or_default(), Some(token.id.0));
        }
        principal_helpers::end(
            step.state,
            TokenRecord { revoked: true, ..token },
            step.time.unscaled_ms,
        );
        merge.count(ReappliedChange::Tokens);
    } else if token.is_api_token() && merge.administrators.contains(&token.principal) {
        let until_ms = &mut merge.report.administrator_until_ms;
        *until_ms = token.expires_at_ms.unwrap_or(u64::MAX).max(*until_ms);
    }
}

/// Applies the renewal in the fact `later`. Returns whether the token has a secret that its holder may still use.
fn renew(
    step: &mut ApplyContext,
    merge: &mut RestoreContext,
    token: &mut TokenRecord,
    later: Option<&LedgerFact>,
) -> bool {
    let Some(LedgerFact::Token { revoked: false, renewal, .. }) = later else { return false };
    let [own_ms, later_ms] =
        [&token.renewal, renewal].map(|it| it.as_ref().map(|renewal| renewal.at_ms));
    if own_ms.is_some() && later_ms <= own_ms {
        // Either the ledger of a descendant has renewed the token already, or the fact comes from the same renewal.
        return !merge.may_relax || *renewal == token.renewal;
    }
    let Some(renewal) =
        renewal.as_ref().filter(|it| it.is_signed_by(&merge.command_keys, token.id))
    else {
        return false;
    };

    let end_ms = renewal.at_ms.saturating_add(renewal.ttl_ms).min(token.latest_expiry_ms());
    token.expires_at_ms = token.expires_at_ms.map(|earlier_ms| earlier_ms.max(end_ms));
    (token.hash, token.former, token.extended_from_ms) = (renewal.hash, None, None);
    token.renewal = Some(renewal.clone());
    step.state.put_token(token);
    merge.count(ReappliedChange::Tokens);
    true
}

pub(super) fn subscription(
    step: &mut ApplyContext,
    merge: &mut RestoreContext,
    key: &[u8],
    value: &[u8],
) {
    let subscription: SubscriptionRecord = decode_record(value);
    let is_same =
        merge.fact(Table::Subscriptions, key) == Some(LedgerFact::Subscription(subscription.id));
    if merge.ledger.is_some() && !is_same {
        step.state.delete_subscription(&subscription);
        merge.count(ReappliedChange::Recipients);
    }
}
