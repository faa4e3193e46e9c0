//! Generates approval policies, and the votes on approval requests.

use super::*;
use crate::core::approvals::sign;
use conclave_core::access::roles::Action;
use conclave_core::approvals::ApprovalRecord;
use conclave_core::approvals::policy::{
    ApprovalPolicy, ApprovalPreset, ApprovalQuorum, CoveredActions, SignGrant,
};
use conclave_core::approvals::roster::ApproverRoster;
use conclave_core::approvals::signing::SigningRule;
use conclave_core::keys::lifecycle::KeyAction;

impl Workload {
    /// The command that advances the most recent request.
    pub(super) fn next_for_request(&self) -> Option<CommandKind> {
        let request = self.state().approval(self.recent_request?)?;
        match request.state_at(&self.state(), self.now_ms()) {
            ApprovalState::Open => Some(CommandKind::Approve),
            ApprovalState::Granted if request.bulk.is_some() => {
                Some(CommandKind::ContinueKeyChanges)
            }
            ApprovalState::Granted => Some(CommandKind::UseKey),
            _ => None,
        }
    }

    /// Picks a request that is in the state `wanted`, preferably the most recent one.
    pub(super) fn request_in(&mut self, wanted: &ApprovalState) -> Option<ApprovalRecord> {
        let (state, now_ms) = (self.state(), self.now_ms());
        let is_wanted = |it: &ApprovalRecord| it.state_at(&state, now_ms) == *wanted;
        if let Some(recent) =
            self.recent_request.and_then(|id| state.approval(id)).filter(is_wanted)
        {
            return Some(recent);
        }
        let found: Vec<_> =
            state.approvals(None, usize::MAX).into_iter().filter(is_wanted).collect();
        self.one_of(&found)
    }

    pub(super) fn set_approval_policy(&mut self) -> (Caller, Command) {
        let key = self.key_for(KeyAction::SetPolicy);
        let (scope, present) = match (self.rng.below(10), key) {
            (0..7, Some(key)) => (Scope::Key(key.id), key.approvals),
            (0..9, _) => (Scope::Instance(self.open_instance()), None),
            _ => (Scope::Cluster, None),
        };
        let level = self.level();
        let mut policy = self.approval_policy();
        if self.has_teams() && matches!(scope, Scope::Key(_)) && policy.covers(Action::Sign) {
            policy.sign_grant =
                self.maybe(50, |it| SignGrant { uses: 1 + it.rng.below(3) as u32, life_ms: HOUR });
        }
        // A key's policy can only become stricter.
        let policy = present.map_or(policy.clone(), |present| present.with(&policy, level));
        let is_removed = !matches!(scope, Scope::Key(_)) && self.flip();
        let existing_keys = matches!(scope, Scope::Instance(_)) && self.rng.chance(30);
        let may_exclude = matches!(scope, Scope::Instance(_)) && self.has_teams();
        let exclusive = self.maybe(20, Self::flip).filter(|_| may_exclude);
        self.by_staff(Command::SetApprovalPolicy(SetApprovalPolicy {
            exclusive,
            scope,
            policy: (!is_removed).then_some(policy),
            existing_keys: (existing_keys && !is_removed).then_some(true),
        }))
    }

    /// Most policies cover few actions and ask for more than two principals, so that a way around them shows.
    fn approval_policy(&mut self) -> ApprovalPolicy {
        // Actions that a Manager performs on a key or an instance are drawn more often than the others.
        let is_likely = |action: &Action| Role::Manager.permits(*action) && action.is_change();
        let likely: Vec<_> = Action::ALL.into_iter().filter(is_likely).collect();
        let covered = match self.rng.below(10) {
            0 => CoveredActions::Preset(*self.rng.pick(&ApprovalPreset::ALL)),
            _ => {
                let actions = [&likely[..], &likely[..], &Action::ALL[..]];
                CoveredActions::Actions(actions.map(|from| *self.rng.pick(from)).into())
            }
        };
        ApprovalPolicy {
            covered,
            quorum: ApprovalQuorum::new(*self.rng.pick(&[2, 3, 3, 4])).unwrap(),
            role: *self.rng.pick(&[Role::Manager, Role::Manager, Role::Writer, Role::KeyPurge]),
            life_ms: *self.rng.pick(&[HOUR, ApprovalPolicy::LIFE_MS]),
            signing: SigningRule::from_flags(self.rng.chance(30), false),
            set_at: None,
            groups: None,
            sign_grant: None,
        }
    }

    pub(super) fn approve(&mut self) -> (Caller, Command) {
        let Some(request) = self.request_in(&ApprovalState::Open) else {
            return self.set_approval_policy();
        };
        let is_signed =
            request.needs(&self.state()).iter().any(|need| need.policy.signing.is_required());
        let has_voted = |name: &str| {
            let mut voters = request.approvals.iter().map(|it| it.principal);
            voters.any(|it| it == principal_id(name))
                || (!is_signed && request.requested_by == principal_id(name))
        };
        let left: Vec<_> = STAFF.into_iter().filter(|name| !has_voted(name)).collect();
        let Some(name) = self.one_of(&left) else { return self.withdraw_approval() };
        let signs = self.rng.chance(if is_signed { 90 } else { 10 });
        let signature = signs.then(|| sign(&self.cluster, name, request.id));
        (caller_named(name), Command::Approve(Approve { approval: request.id, signature }))
    }

    pub(super) fn reject_approval(&mut self) -> (Caller, Command) {
        let Some(request) = self.request_in(&ApprovalState::Open) else {
            return self.set_approval_policy();
        };
        self.by_staff(Command::RejectApproval(RejectApproval { approval: request.id }))
    }

    pub(super) fn withdraw_approval(&mut self) -> (Caller, Command) {
        let Some(request) = self.request_in(&ApprovalState::Open) else {
            return self.set_approval_policy();
        };
        self.by_staff(Command::WithdrawApproval(WithdrawApproval { approval: request.id }))
    }

    /// Accepts new approvers of a key. If there are none, gives a member of the staff a token that needs acceptance.
    pub(super) fn accept_approvers(&mut self) -> (Caller, Command) {
        let key = self.key_where(KeyAction::SetPolicy, |key| key.approvals.is_some());
        let scope = key.map_or(Scope::Instance(home()), |key| Scope::Key(key.id));
        let entitlements = ApproverRoster::read(&self.state(), self.now_ms())
            .unaccepted(&self.cluster.machine.view, scope);
        if entitlements.is_empty() {
            return (caller_named("admin"), create_token("mia", &self.text(), 400 * DAY));
        }
        self.by_staff(Command::AcceptApprovers(AcceptApprovers { scope, entitlements }))
    }
}
