//! The approval of a key use: what it permits, and how a call consumes it.

use super::evidence;
use super::evidence::facts::{ApprovalStage, FURTHER_APPROVALS};
use super::policy::SignGrant;
use super::request_record::{ApprovalRecord, ApprovalState, GrantedUses};
use super::request_state::end;
use super::requirements::{PolicyInForce, approvers};
use super::tally::has_enough_approvals;
use crate::access::grant::Scope;
use crate::audit::fact_value::join_list;
use crate::machine::command::{Command, KeyUsePurpose, UseKey};
use crate::machine::context::ApplyContext;
use crate::machine::rules::CommandRules;
use crate::mutants::Mutant;
use crate::{access, codec};

/// Returns the request for several signatures that stands for `command`, if all its policies allow one.
pub(crate) fn several_uses(command: &Command, needs: &[PolicyInForce]) -> Option<Command> {
    let Command::UseKey(UseKey { key, purpose }) = command else { return None };
    let is_mac = matches!(purpose, KeyUsePurpose::Mac { .. });
    if !is_mac && !matches!(purpose, KeyUsePurpose::Sign { .. }) {
        return None;
    }

    let grant = SignGrant::of_all(needs.iter().map(|need| &need.policy))?;
    Some(Command::UseKey(UseKey {
        key: *key,
        purpose: KeyUsePurpose::Signatures { grant, is_mac },
    }))
}

/// Starts the count and the time of a request for several signatures, at its last approval.
pub(crate) fn granted_uses(step: &ApplyContext, command: &Command) -> Option<GrantedUses> {
    let Command::UseKey(UseKey { purpose: KeyUsePurpose::Signatures { grant, .. }, .. }) = command
    else {
        return None;
    };
    let until_ms = step.time.approvals_ms().saturating_add(grant.life_ms);
    Some(GrantedUses { left: grant.uses, until_ms })
}

/// Consumes one use of the caller's grant for this encoded command, if one exists and its votes are still valid.
pub(crate) fn consume_grant(step: &mut ApplyContext, command: &[u8]) -> bool {
    let requests = step.read().approvals_of(step.principal);
    let grants = match find(step, &requests, command) {
        Some(exact) => vec![exact],
        None => find_native(step, &requests, command).unwrap_or_default(),
    };
    let Some((first, further)) = grants.split_first() else { return false };

    evidence::record(step, first, ApprovalStage::Used);
    if !further.is_empty() {
        step.record_result(FURTHER_APPROVALS, &join_list(further.iter().map(|grant| grant.id)));
    }

    if !Mutant::DoneAgain.active() {
        grants.into_iter().for_each(|grant| count_use(step, grant.clone()));
    }
    true
}

fn count_use(step: &mut ApplyContext, mut grant: ApprovalRecord) {
    if let Some(uses) = &mut grant.uses {
        uses.left = uses.left.saturating_sub(1);
        step.record_result("uses_left", &uses.left);
        if uses.left > 0 {
            return step.state.put_approval(&grant);
        }
    }
    end(step, grant, ApprovalState::Executed { index: step.index });
}

fn find<'a>(
    step: &ApplyContext,
    requests: &'a [ApprovalRecord],
    command: &[u8],
) -> Option<&'a ApprovalRecord> {
    let state = step.read();
    requests.iter().find(|record| {
        record.command == command
            && record.state_at(&state, step.time.approvals_ms()) == ApprovalState::Granted
            && access::is_unrevoked(&state, record.requested_by, &record.credential)
            && has_enough_approvals(step, record)
    })
}

/// Finds grants for all native uses behind a command, such as the plaintext export behind a wrapped one. They disclose at
/// least as much, and a request from before an upgrade has that form.
fn find_native<'a>(
    step: &ApplyContext,
    requests: &'a [ApprovalRecord],
    command: &[u8],
) -> Option<Vec<&'a ApprovalRecord>> {
    let Ok(Command::UseKey(wanted)) = codec::decode(command) else { return None };

    // Those grants were given without asking the approvers of an implied action.
    let implied = wanted.implied_actions(step);
    let state = step.read();
    if implied.iter().any(|other| approvers(&state, other.action, Scope::Key(other.key)) > 0) {
        return None;
    }

    let grant_for = |purpose| {
        let native = Command::UseKey(UseKey { key: wanted.key, purpose });
        find(step, requests, &codec::encode(&native))
    };
    wanted.purpose.native_uses().map(grant_for).collect()
}
