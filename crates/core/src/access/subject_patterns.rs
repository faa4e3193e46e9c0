//! Subject patterns, such as `system:serviceaccount:shop:*`. Every subject belongs to at most one principal.

use super::AccessLookup;
use super::credentials::{Credential, pattern_id, subject_id};
use crate::ids::PrincipalId;
use crate::limits;
use crate::machine::outcome::IssuerProblem;
use crate::state::State;
use conclave_formats::limits::MAX_ASSERTED;

/// The characters that a `*` may follow. Otherwise `shop*` would also match the namespace `shop-test`.
const SEPARATORS: [char; 2] = [':', '/'];

/// Returns the principal that a JWT's subject stands for, with the matching prefix if it does so through a pattern.
pub fn owner<'a>(
    facts: &dyn AccessLookup,
    issuer: &str,
    subject: &'a str,
) -> Option<(PrincipalId, Option<&'a str>)> {
    if let Some(principal) = facts.owner_of(&subject_id(issuer, subject)) {
        return Some((principal, None));
    }
    // The subject enters the log and the audit records, so it must be one that could be a credential itself.
    if subject.chars().count() > MAX_ASSERTED || subject.contains(char::is_control) {
        return None;
    }
    covering(facts, issuer, subject).map(|(principal, prefix)| (principal, Some(prefix)))
}

/// Checks the part of a pattern before its `*`.
///
/// # Errors
/// [`IssuerProblem::PatternForm`].
pub fn check_prefix(prefix: &str) -> Result<(), IssuerProblem> {
    let is_valid = prefix.ends_with(SEPARATORS) && !prefix.contains('*');
    if is_valid { Ok(()) } else { Err(IssuerProblem::PatternForm) }
}

/// Refuses a new credential of `principal` that overlaps another. A principal may have both a pattern and single subjects
/// in it, so that it can move from one to the other without an outage.
pub(super) fn check_new(
    state: &State<'_>,
    principal: PrincipalId,
    credential: &Credential,
) -> Result<(), IssuerProblem> {
    let overlapping = match credential {
        Credential::Subject { issuer, subject } => covering(state, issuer, subject)
            .filter(|(owner, _)| *owner != principal)
            .map(|(_, prefix)| pattern_id(issuer, prefix)),
        Credential::SubjectPattern { issuer, prefix } => {
            check_prefix(prefix)?;
            let wider = covering(state, issuer, prefix).map(|(_, it)| pattern_id(issuer, it));
            let narrower = state.credentials_from(credential.id().trim_end_matches('*'), 1);
            // Of this many subjects, at least one is not the principal's own.
            let enough = limits::CREDENTIALS_PER_PRINCIPAL + 1;
            let mut subjects = state.credentials_from(&subject_id(issuer, prefix), enough);
            subjects.retain(|(_, owner)| *owner != principal);
            wider.or_else(|| narrower.into_iter().chain(subjects).next().map(|(id, _)| id))
        }
        Credential::Certificate(_) | Credential::SigningKey(_) => None,
    };
    overlapping.map_or(Ok(()), |credential| Err(IssuerProblem::Overlap { credential }))
}

/// Returns the owner and the prefix of the pattern that matches `subject`.
fn covering<'a>(
    facts: &dyn AccessLookup,
    issuer: &str,
    subject: &'a str,
) -> Option<(PrincipalId, &'a str)> {
    let mut prefixes = subject.match_indices(SEPARATORS).map(|(at, _)| &subject[..=at]);
    prefixes.find_map(|prefix| Some((facts.owner_of(&pattern_id(issuer, prefix))?, prefix)))
}
