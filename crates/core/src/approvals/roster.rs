//! Finds the principals that could approve under a policy, and those that the policy has not accepted yet.

use super::accepted_approvers::{AcceptedEntitlements, live_tokens};
use super::entitlement::Entitlement;
use super::headcount::Tally;
use super::requirements::{PolicyInForce, bindings_with_groups, in_force_within, needs_acceptance};
use super::signing::SigningRule;
use crate::access::credentials::Credential;
use crate::access::entitlements;
use crate::access::exclusive::Exclusion;
use crate::access::grant::{Scope, Subject};
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::roles::Action;
use crate::access::{Resource, shared_logins};
use crate::ids::{InstanceId, PrincipalId, TokenId};
use crate::instances::model::InstanceRecord;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;
use crate::state::State;
use crate::state::view::StateView;
use crate::{feature_levels, limits};
use std::collections::{BTreeMap, BTreeSet};

/// The enabled principals with their bindings and tokens, read once for many policies.
pub struct ApproverRoster<'a> {
    state: &'a State<'a>,
    principals: BTreeMap<PrincipalId, PrincipalRecord>,
    bindings: BTreeMap<Scope, Vec<(PrincipalId, BindingRecord)>>,
    tokens: BTreeMap<PrincipalId, Vec<TokenRecord>>,
    /// The issuers whose logins cannot vote.
    shared_issuers: BTreeSet<String>,
    /// Whether new requests [count people](super::counting).
    counts_people: bool,
}

impl<'a> ApproverRoster<'a> {
    /// Reads the roster as of `now_ms`, on the clock by which credentials and roles expire.
    pub fn read(state: &'a State<'a>, now_ms: u64) -> ApproverRoster<'a> {
        Self::of(state, state.principals(None, usize::MAX), live_tokens(state, now_ms), now_ms)
    }

    /// Like [`Self::read`], with only those who matter to the policies of the cluster and of these instances. `view` tells
    /// who they are, so it may lag behind `state` only by new roles on these instances as a whole.
    pub fn near(
        state: &'a State<'a>,
        view: &StateView,
        instances: impl IntoIterator<Item = InstanceId>,
        now_ms: u64,
    ) -> ApproverRoster<'a> {
        let instances = BTreeSet::from_iter(instances);
        let grants = instances.iter().flat_map(|id| state.grants_on(id.0, usize::MAX));
        let mut subjects = view.subjects_near(instances.iter().copied());
        subjects.extend(grants.map(|grant| grant.subject));

        let holders = view.principals_of(subjects).into_iter().filter_map(|id| state.principal(id));
        let people: Vec<_> = holders.filter(PrincipalRecord::can_approve).collect();
        let live = |who: &PrincipalRecord| {
            let tokens = view.tokens_of(who.id).filter_map(|token| state.token(token.id));
            (who.id, tokens.filter(|token| token.is_live_api_token(now_ms)).collect())
        };
        let tokens = people.iter().map(live).collect();
        Self::of(state, people, tokens, now_ms)
    }

    fn of(
        state: &'a State<'a>,
        candidates: Vec<PrincipalRecord>,
        tokens: BTreeMap<PrincipalId, Vec<TokenRecord>>,
        now_ms: u64,
    ) -> ApproverRoster<'a> {
        let (mut principals, mut bindings) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for who in candidates.into_iter().filter(PrincipalRecord::can_approve) {
            let held = bindings_with_groups(state, &Subject::Principal(who.id));
            for binding in held.into_iter().filter(|binding| binding.is_current(now_ms)) {
                bindings.entry(binding.grant.scope).or_default().push((who.id, binding));
            }
            principals.insert(who.id, who);
        }
        let shared_issuers = shared_logins::issuers_sharing_url(state);
        let counts_people = state.machine().feature_level() >= feature_levels::SAFE_DEFAULTS;
        ApproverRoster { state, principals, bindings, tokens, shared_issuers, counts_people }
    }

    /// How many approvers a cluster or instance policy lacks. Each needs an accepted role and login credential.
    pub fn shortfall(&self, need: &PolicyInForce) -> usize {
        self.shortfall_among(need, self.voters(need))
    }

    /// Like [`Self::shortfall`], and counts only those who have some role on the whole cluster.
    pub(super) fn shortfall_of_central_staff(&self, need: &PolicyInForce) -> usize {
        let central = self.bindings.get(&Scope::Cluster).map_or(&[][..], Vec::as_slice);
        let mut voters = self.voters(need);
        voters.retain(|voter| central.iter().any(|(id, _)| *id == voter.principal));
        self.shortfall_among(need, voters)
    }

    fn shortfall_among(&self, need: &PolicyInForce, voters: Vec<Voter>) -> usize {
        let able: BTreeSet<_> = voters.into_iter().map(|it| it.principal).collect();
        let mut tally = Tally::default();
        for who in able.iter().filter_map(|id| self.principals.get(id)) {
            tally.add(who.id, groups_of(self.state, need, who));
        }
        tally.missing(need, &need.policy.groups().map(String::as_str).collect::<Vec<_>>())
    }

    /// The entitlements of potential voters that the policies in `scope` (an instance or key) have not accepted.
    pub fn unaccepted(&self, view: &StateView, scope: Scope) -> Vec<Entitlement> {
        let needs = in_force_within(self.state, scope);
        let near = self.bindings.iter().filter(|(at, _)| overlaps(self.state, **at, scope));
        let mut found = BTreeSet::new();
        for (id, binding) in near.flat_map(|(_, bindings)| bindings) {
            let Some(who) = self.principals.get(id) else { continue };
            let keys = ways_to_sign(self.state, who, SigningRule::KeyOrPasskey);
            for need in needs.iter().filter(|need| need.policy.counts(binding.grant.role)) {
                let credentials = [self.logins(who, need), keys.clone()].concat().concat();
                let accepted = AcceptedEntitlements::by(self.state, need, *id);
                found.extend(accepted.lacks(who, binding, &credentials));
                found.extend(
                    need.policy.groups().filter_map(|it| accepted.lacks_membership(who, it)),
                );
            }
        }
        if let Scope::Instance(instance) = scope {
            found.extend(self.excluded_users(view, instance));
        }
        found.into_iter().collect()
    }

    /// The entitlements that keep principals from using keys in an instance, because its policy is exclusive.
    fn excluded_users(&self, view: &StateView, instance: InstanceId) -> Vec<Entitlement> {
        let (state, on) = (self.state, Resource::Instance(instance));
        let holders = view.principals_of(view.subjects_near([instance])).into_iter();

        let mut found = Vec::new();
        for who in holders.filter_map(|id| state.principal(id)).filter(|who| !who.disabled) {
            let Some(exclusion) = Exclusion::of(state, Action::Decrypt, on, who.id) else { break };
            let mut bindings = bindings_with_groups(state, &Subject::Principal(who.id));
            bindings.retain(|it| {
                it.grant.role.uses_keys()
                    && overlaps(state, it.grant.scope, Scope::Instance(instance))
            });
            if bindings.is_empty() {
                continue;
            }

            let logins = who.credentials().filter(|it| it.signing_key().is_none());
            let own_tokens =
                view.tokens_of(who.id).filter(|it| it.over_ms.is_none() && it.session.is_none());
            found.extend(bindings.iter().flat_map(|it| exclusion.of_binding(it)));
            found.extend(logins.flat_map(|it| exclusion.of_login(&it)));
            found.extend(own_tokens.flat_map(|it| exclusion.of_token(it)));
        }
        found
    }

    /// The bindings that make their holders approvers.
    fn holders(&self, need: &PolicyInForce) -> Vec<(&PrincipalRecord, &BindingRecord)> {
        let mut scopes = BTreeSet::from([Scope::Cluster, need.place]);
        if let Scope::Ring(instance, _) = need.place {
            scopes.insert(Scope::Instance(instance));
        }
        let bound = scopes.iter().filter_map(|scope| self.bindings.get(scope)).flatten();
        let approving = bound.filter(|(_, binding)| need.policy.is_full_approver(binding.rights()));
        approving.filter_map(|(id, binding)| Some((self.principals.get(id)?, binding))).collect()
    }

    /// The names of the principals that can approve anywhere within the place of a policy, and have an accepted login.
    fn approvers_within(&self, need: &PolicyInForce) -> BTreeSet<String> {
        let near = self.bindings.iter().filter(|(at, _)| overlaps(self.state, **at, need.place));
        let approving = near.flat_map(|(_, bindings)| bindings);
        let approving = approving.filter(|(_, it)| need.policy.is_approver(it.grant.role));
        let able = approving.filter_map(|(id, binding)| {
            let who = self.principals.get(id)?;
            let accepted = AcceptedEntitlements::by(self.state, need, *id);
            let counts = |it: &Vec<Entitlement>| accepted.lacks(who, binding, it).is_empty();
            self.logins(who, need).iter().any(counts).then(|| who.name.clone())
        });
        able.collect()
    }

    /// Each combination of a role binding and a login credential with which a principal can vote under a policy.
    fn voters(&self, need: &PolicyInForce) -> Vec<Voter> {
        let mut found = Vec::new();
        for (who, binding) in self.holders(need) {
            let accepted = AcceptedEntitlements::by(self.state, need, who.id);
            let counts = |it: &Vec<Entitlement>| accepted.lacks(who, binding, it).is_empty();
            if !ways_to_sign(self.state, who, need.policy.signing).iter().any(counts) {
                continue;
            }
            let logins = self.named_logins(who, need).into_iter().filter(|(_, it)| counts(it));
            let voter = |(login, _)| Voter { principal: who.id, binding: binding.clone(), login };
            found.extend(logins.map(voter));
        }
        found
    }

    /// The entitlements of each way in which a principal can log in and vote.
    fn logins(&self, who: &PrincipalRecord, need: &PolicyInForce) -> Vec<Vec<Entitlement>> {
        self.named_logins(who, need).into_iter().map(|(_, entitlements)| entitlements).collect()
    }

    fn named_logins(
        &self,
        who: &PrincipalRecord,
        need: &PolicyInForce,
    ) -> Vec<(VoterLogin, Vec<Entitlement>)> {
        let has_issuer =
            |it: &Credential| it.issuer().is_none_or(|name| self.state.issuer(name).is_some());
        let logs_in =
            |it: &Credential| !it.is_pin() && it.signing_key().is_none() && has_issuer(it);
        let votes_unsigned = |credential: &Credential| match credential {
            Credential::Certificate(_) => !self.counts_people,
            Credential::Subject { issuer, .. } => !self.shared_issuers.contains(issuer),
            Credential::SubjectPattern { .. } | Credential::SigningKey(_) => false,
        };
        let is_by_key = self.counts_people && need.policy.signing.is_required();

        let mut found = Vec::new();
        for login in who.credentials().filter(logs_in) {
            let ways = if is_by_key {
                vec![Vec::new()]
            } else if votes_unsigned(&login) {
                vec![entitlements::of_credential(self.state, who, &login)]
            } else if self.counts_people {
                ways_to_sign(self.state, who, SigningRule::AnyKey)
            } else {
                Vec::new()
            };
            found.extend(ways.into_iter().map(|way| (VoterLogin::Other(login.clone()), way)));
        }
        for token in self.tokens.get(&who.id).into_iter().flatten() {
            let way = if is_by_key { Vec::new() } else { entitlements::of_token(token) };
            found.push((VoterLogin::Token(token.id), way));
        }
        found
    }
}

/// The groups that a policy requires, and for which it would count the principal.
fn groups_of<'a>(
    state: &State<'_>,
    need: &'a PolicyInForce,
    who: &PrincipalRecord,
) -> Vec<&'a str> {
    let is_accepted = |group: &str| {
        AcceptedEntitlements::by(state, need, who.id).lacks_membership(who, group).is_none()
    };
    let groups = need.policy.groups().map(String::as_str);
    groups.filter(|group| who.groups.contains(*group) && is_accepted(group)).collect()
}

/// Whether a principal can approve all that a policy guards in the cluster or in an instance.
pub(super) fn is_approver(state: &State<'_>, principal: PrincipalId, now_ms: u64) -> bool {
    if state.principal(principal).is_some_and(|it| it.is_service()) {
        return false;
    }
    let mut bindings = bindings_with_groups(state, &Subject::Principal(principal));
    bindings.retain(|it| it.is_current(now_ms));

    bindings.iter().any(|binding| {
        let approves = |need: PolicyInForce| need.policy.is_full_approver(binding.rights());
        match binding.grant.scope {
            Scope::Cluster => all_policies(state).any(approves),
            Scope::Instance(id) => policies_of(state, state.instance(id)).any(approves),
            Scope::Ring(..) | Scope::Key(_) => false,
        }
    })
}

/// A principal that can vote under a policy, with the role binding and the credential that allow it.
pub struct Voter {
    /// The principal.
    pub principal: PrincipalId,
    /// Its binding of the approvers' role, held directly or through a group.
    pub binding: BindingRecord,
    /// The credential with which it logs in.
    pub login: VoterLogin,
}

/// The credential with which a [`Voter`] logs in.
pub enum VoterLogin {
    /// An API token.
    Token(TokenId),
    /// A certificate name or the subject of an issuer.
    Other(Credential),
}

/// Calls `visit` for each policy, with all who can vote under it at `now_ms`. The cluster's own policy comes first.
pub fn visit_voters(
    state: &State<'_>,
    now_ms: u64,
    visit: &mut dyn FnMut(&PolicyInForce, Vec<Voter>),
) {
    let roster = std::cell::LazyCell::new(|| ApproverRoster::read(state, now_ms));
    all_policies(state).for_each(|need| visit(&need, roster.voters(&need)));
}

/// Whether any policy has too few approvers at `now_ms`, on the clock by which credentials and roles expire.
pub fn has_unsatisfiable_policy(state: &State<'_>, now_ms: u64) -> bool {
    if !needs_acceptance(state) {
        return false;
    }
    let roster = std::cell::LazyCell::new(|| ApproverRoster::read(state, now_ms));
    all_policies(state).any(|need| roster.shortfall(&need) > 0)
}

/// The names of the approvers that can vote only through `issuer`, and without whom a policy has too few.
pub(crate) fn dependent_on_issuer(state: &State<'_>, issuer: &str, now_ms: u64) -> Vec<String> {
    let with = std::cell::LazyCell::new(|| ApproverRoster::read(state, now_ms));
    let without = std::cell::LazyCell::new(|| {
        let mut roster = ApproverRoster::read(state, now_ms);
        roster.shared_issuers.insert(issuer.to_owned());
        roster
    });
    let short = all_policies(state).filter(|need| without.shortfall(need) > 0);
    let lost = short.flat_map(|it| &with.approvers_within(&it) - &without.approvers_within(&it));
    lost.collect::<BTreeSet<_>>().into_iter().take(limits::NAMED_APPROVERS).collect()
}

/// The policies of the cluster, of its open instances and of their keys.
pub(super) fn all_policies(state: &State<'_>) -> impl Iterator<Item = PolicyInForce> {
    in_force_within(state, Scope::Cluster).into_iter().chain(policies_of(state, state.instances()))
}

/// The policies that are in force in those of `instances` that are open.
pub(super) fn policies_of(
    state: &State<'_>,
    instances: impl IntoIterator<Item = InstanceRecord>,
) -> impl Iterator<Item = PolicyInForce> {
    let open = instances.into_iter().filter(|it| it.closing.is_none());
    // A key's policy also guards the role bindings of its instance, so it needs its approvers there.
    open.flat_map(move |it| in_force_within(state, Scope::Instance(it.id)))
}

/// Whether one scope contains the other.
fn overlaps(state: &State<'_>, one: Scope, other: Scope) -> bool {
    Resource::of_scope(state, one).is_in(other) || Resource::of_scope(state, other).is_in(one)
}

/// The entitlements of each way in which a principal can meet `rule`. An unsigned approval needs none.
fn ways_to_sign(
    state: &State<'_>,
    who: &PrincipalRecord,
    rule: SigningRule,
) -> Vec<Vec<Entitlement>> {
    if !rule.is_required() {
        return vec![Vec::new()];
    }

    let keys = who.credentials().filter(|credential| rule.accepts(credential.signing_key()));
    keys.map(|key| entitlements::of_credential(state, who, &key)).collect()
}

/// Refuses a new policy that has too few approvers. They do not need login credentials yet, but those who have only a
/// certificate need a signing key.
pub(crate) fn check_satisfiable(step: &ApplyContext, need: &PolicyInForce) -> Result<(), Refusal> {
    let (state, policy) = (step.read(), &need.policy);
    let on = Resource::of_scope(&state, need.place);
    let needed = policy.quorum.get();
    let groups: Vec<&str> = policy.groups().map(String::as_str).collect();
    let has_only_certificates = |who: &PrincipalRecord| {
        let mut credentials = who.credentials().filter(|it| !it.is_pin()).peekable();
        who.tokens == 0
            && credentials.peek().is_some()
            && credentials.all(|it| matches!(it, Credential::Certificate(_)))
    };
    let is_able = |who: &PrincipalRecord| {
        if step.counts_people() && has_only_certificates(who) {
            return false;
        }
        let accepted = AcceptedEntitlements::by(&state, need, who.id);
        let keys = ways_to_sign(&state, who, policy.signing);
        bindings_with_groups(&state, &Subject::Principal(who.id)).iter().any(|binding| {
            binding.is_current(step.time.rights_ms())
                && on.is_in(binding.grant.scope)
                && policy.is_full_approver(binding.rights())
                && keys.iter().any(|key| accepted.lacks(who, binding, key).is_empty())
        })
    };
    // A team that has enough approvers of its own needs no search.
    let mut own = Tally::default();
    for who in on.instance().into_iter().flat_map(|id| principals_bound_on(&state, id)) {
        if who.can_approve() && is_able(&who) {
            own.add(who.id, groups_of(&state, need, &who));
        }
    }
    if own.missing(need, &groups) == 0 {
        return Ok(());
    }

    let (mut approvers, mut tally) = (Vec::new(), Tally::default());
    let (mut after, mut looked_at) = (None, 0);
    while tally.missing(need, &groups) > 0 {
        let page = state.principals(after, limits::PRINCIPALS_PER_SCAN_PAGE);
        let Some(last) = page.last() else {
            if approvers.len() >= needed.into() {
                return Err(Refusal::GroupLacksApprover);
            }
            return Err(Refusal::TooFewApprovers { needed, role: policy.role, approvers });
        };
        (after, looked_at) = (Some(last.id), looked_at + page.len());
        if looked_at > limits::PRINCIPALS_SCANNED {
            // Stop searching: the check only guards against mistakes, and costs time on every replica.
            return Ok(());
        }
        let able = page.into_iter().filter(|it| it.can_approve() && is_able(it));
        for who in able {
            tally.add(who.id, groups_of(&state, need, &who));
            approvers.push(who.name);
        }
    }
    Ok(())
}

/// Some of the principals that have a role of their own on a whole instance.
fn principals_bound_on(state: &State<'_>, instance: InstanceId) -> Vec<PrincipalRecord> {
    let grants = state.grants_on(instance.0, limits::PRINCIPALS_PER_SCAN_PAGE);
    let ids = grants.into_iter().filter_map(|grant| match grant.subject {
        Subject::Principal(id) => Some(id),
        Subject::Group(_) => None,
    });
    BTreeSet::from_iter(ids).into_iter().filter_map(|id| state.principal(id)).collect()
}
