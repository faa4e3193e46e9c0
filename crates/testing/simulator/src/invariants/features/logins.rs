//! Invariant: a login works on every node until it expires, or it or a credential behind it is revoked, and never afterwards.
//!
//! From docs/guide/credentials.md#login-tokens and docs/design/authentication.md#logins: restarts, seals and wrapping key
//! rotations end no login, but the removal of the node that has issued it does.
//!
//! Not detected: a login that outlives the removal of its node, or expires a few minutes early. No client asks for temporary AWS
//! credentials.

use conclave_checker::violation::Violation;
use conclave_testkit::trace::Micros;

use super::{Model, check_history};
use crate::evidence::RunEvidence;
use crate::feature_history::{CredentialChange, OK, ProbeRecord};
use crate::plan::Fault;

/// Name of the invariant.
pub const NAME: &str = "a login works until it ends";

/// How far the time of credentials can be ahead of the wall clocks: it runs on for the rest of a run if they are set back.
const CLOCK_TOLERANCE_MS: u64 = 10 * 60_000;

const INVALID: &str = "UNAUTHENTICATED";
const EXPIRED: &str = "TOKEN_EXPIRED";

/// Checks the invariant.
pub fn check(evidence: &RunEvidence) -> Vec<Violation> {
    check_history::<Credentials>(NAME, &evidence.features.logins, evidence)
}

#[derive(Clone, Default)]
struct Credentials(Vec<Credential>);

#[derive(Clone, Default)]
struct Credential {
    parent: Option<usize>,
    issuer: Option<u32>,
    /// `None` for an API token, which outlasts every run.
    expires_at_ms: Option<u64>,
    is_revoked: bool,
}

impl Model for Credentials {
    type Change = CredentialChange;
    type Probe = usize;

    fn apply(&mut self, change: CredentialChange) {
        match change {
            CredentialChange::CreateToken => self.0.push(Credential::default()),
            CredentialChange::LogIn { parent, issuer, expires_at_ms } => self.0.push(Credential {
                parent: Some(parent),
                issuer: Some(issuer),
                expires_at_ms: Some(expires_at_ms),
                is_revoked: false,
            }),
            CredentialChange::Revoke(number) => self.0[number].is_revoked = true,
        }
    }

    fn outcomes(&self, probe: &ProbeRecord<usize>, run: &RunEvidence) -> Vec<&'static str> {
        let presented = &self.0[probe.what];
        let chain = || std::iter::successors(Some(presented), |link| Some(&self.0[link.parent?]));
        let is_revoked = chain().any(|link| link.is_revoked);
        let expires_at_ms = chain().filter_map(|link| link.expires_at_ms).min().unwrap_or(u64::MAX);

        let mut outcomes = Vec::new();
        if !is_revoked && *probe.time_ms.start() < expires_at_ms {
            outcomes.push(OK);
        }
        if is_revoked
            || presented.issuer.is_some_and(|node| may_be_replaced(run, node, probe.returned))
        {
            outcomes.push(INVALID);
        }
        if probe.time_ms.end() + CLOCK_TOLERANCE_MS >= expires_at_ms {
            outcomes.push(EXPIRED);
        }
        outcomes
    }
}

/// Whether `node` may have lost its disk by the time `by`, after which a new member replaces it.
fn may_be_replaced(run: &RunEvidence, node: u32, by: Micros) -> bool {
    run.plan.faults.iter().any(|timed| {
        matches!(timed.fault, Fault::LoseDisk { .. } | Fault::LoseSite { .. })
            && timed.fault.nodes().contains(&node)
            && run.ready + timed.at_ms * 1_000 <= by
    })
}

#[cfg(test)]
mod tests {
    use super::super::tests::{NOW_MS, accepted, accepted_in, quiet_run};
    use super::CredentialChange::{CreateToken, LogIn, Revoke};
    use super::*;
    use crate::plan::ScheduledFault;

    const LATER_MS: u64 = NOW_MS + CLOCK_TOLERANCE_MS + 1;

    fn login(parent: usize, expires_at_ms: u64) -> CredentialChange {
        LogIn { parent, issuer: 2, expires_at_ms }
    }

    #[test]
    fn a_revocation_must_end_exactly_the_credential_and_its_descendants() {
        // A token, a login, its child, and a second login.
        let family = [CreateToken, login(0, LATER_MS), login(1, LATER_MS), login(0, LATER_MS)];
        for (revoked, outcomes) in
            [(0, [INVALID; 4]), (1, [OK, INVALID, INVALID, OK]), (2, [OK, OK, INVALID, OK])]
        {
            let changes = [&family[..], &[Revoke(revoked)]].concat();
            for (presented, outcome) in outcomes.into_iter().enumerate() {
                assert_eq!(accepted::<Credentials>(&changes, presented), [outcome], "{changes:?}");
            }
        }
    }

    #[test]
    fn a_login_and_its_child_must_expire_neither_late_nor_early() {
        for (expires_at_ms, outcomes) in
            [(NOW_MS, &[EXPIRED][..]), (NOW_MS + 1, &[OK, EXPIRED]), (LATER_MS, &[OK])]
        {
            let changes = [CreateToken, login(0, expires_at_ms), login(1, LATER_MS)];
            assert_eq!(accepted::<Credentials>(&changes, 1), outcomes);
            assert_eq!(accepted::<Credentials>(&changes, 2), outcomes);
        }
    }

    #[test]
    fn no_fault_but_the_loss_of_its_issuer_may_end_a_login() {
        for (at_ms, fault, outcomes) in [
            (0, Fault::LoseDisk { node: 2, down_ms: 1 }, &[OK, INVALID][..]),
            (60_000, Fault::LoseDisk { node: 2, down_ms: 1 }, &[OK]),
            (0, Fault::LoseDisk { node: 3, down_ms: 1 }, &[OK]),
            (0, Fault::LoseState { node: 2, down_ms: 1 }, &[OK]),
            (0, Fault::Seal, &[OK]),
        ] {
            let mut run = quiet_run();
            run.plan.faults.push(ScheduledFault { at_ms, fault });
            let changes = [CreateToken, login(0, LATER_MS)];
            assert_eq!(accepted_in::<Credentials>(&run, &changes, 1), outcomes);
        }
    }
}
