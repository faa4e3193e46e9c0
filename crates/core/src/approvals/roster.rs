//! Finds the principals that could approve under a policy, and those that the policy has not accepted yet.

use super::accepted_approvers::{self, AcceptedEntitlements};
use super::entitlement::Entitlement;
use super::requirements::{PolicyInForce, bindings_with_groups, in_force_within};
use super::signing::SigningRule;
use crate::access::Resource;
use crate::access::credentials::Credential;
use crate::access::grant::{Scope, Subject};
use crate::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use crate::access::shared_logins;
use crate::ids::{PrincipalId, TokenId};
use crate::limits;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::Refusal;
use crate::state::State;
use std::collections::{BTreeMap, BTreeSet};

/// The most approvers that a refusal names. It is stored for retries, and must fit into a response's metadata.
const NAMED_APPROVERS: usize = 10;

/// The enabled principals with their bindings and tokens, read once for many policies.
pub struct ApproverRoster<'a> {
    state: &'a State<'a>,
    principals: BTreeMap<PrincipalId, PrincipalRecord>,
    bindings: BTreeMap<Scope, Vec<(PrincipalId, BindingRecord)>>,
    tokens: BTreeMap<PrincipalId, Vec<TokenRecord>>,
    /// The issuers whose logins cannot vote.
    shared_issuers: BTreeSet<String>,
}

impl<'a> ApproverRoster<'a> {
    /// Reads the roster as of `now_ms`, on the clock by which credentials and roles expire.
    pub fn read(state: &'a State<'a>, now_ms: u64) -> ApproverRoster<'a> {
        let (mut principals, mut bindings) = (BTreeMap::new(), BTreeMap::<_, Vec<_>>::new());
        for who in state.principals(None, usize::MAX) {
            if who.disabled || who.until_ms.is_some() {
                continue;
            }
            let held = bindings_with_groups(state, &Subject::Principal(who.id));
            for binding in held.into_iter().filter(|binding| binding.is_current(now_ms)) {
                bindings.entry(binding.grant.scope).or_default().push((who.id, binding));
            }
            principals.insert(who.id, who);
        }
        let (tokens, shared_issuers) =
            (live_tokens(state, now_ms), shared_logins::issuers_sharing_url(state));
        ApproverRoster { state, principals, bindings, tokens, shared_issuers }
    }

    /// How many approvers a cluster or instance policy lacks. Each needs an accepted role and login credential.
    pub fn shortfall(&self, need: &PolicyInForce) -> usize {
        let able: BTreeSet<_> = self.voters(need).into_iter().map(|it| it.principal).collect();
        usize::from(need.policy.quorum.get()).saturating_sub(able.len())
    }

    /// The entitlements of potential voters that the policies in `scope` (an instance or key) have not accepted.
    pub fn unaccepted(&self, scope: Scope) -> Vec<Entitlement> {
        let needs = in_force_within(self.state, scope);
        let near = self.bindings.iter().filter(|(at, _)| overlaps(self.state, **at, scope));
        let mut found = BTreeSet::new();
        for (id, binding) in near.flat_map(|(_, bindings)| bindings) {
            let Some(who) = self.principals.get(id) else { continue };
            let keys = ways_to_sign(self.state, who, SigningRule::AnyKey);
            let credentials = [self.logins(who), keys].concat().concat();
            for need in needs.iter().filter(|need| need.policy.counts(binding.grant.role)) {
                found.extend(AcceptedEntitlements::by(self.state, need, *id).lacks(
                    who,
                    binding,
                    &credentials,
                ));
            }
        }
        found.into_iter().collect()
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
            self.logins(who).iter().any(counts).then(|| who.name.clone())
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
            let logins = self.named_logins(who).into_iter().filter(|(_, it)| counts(it));
            let voter = |(login, _)| Voter { principal: who.id, binding: binding.clone(), login };
            found.extend(logins.map(voter));
        }
        found
    }

    /// The entitlements of each way in which a principal can log in and vote.
    fn logins(&self, who: &PrincipalRecord) -> Vec<Vec<Entitlement>> {
        self.named_logins(who).into_iter().map(|(_, entitlements)| entitlements).collect()
    }

    fn named_logins(&self, who: &PrincipalRecord) -> Vec<(VoterLogin, Vec<Entitlement>)> {
        let works = |credential: &Credential| match credential {
            Credential::Certificate(_) => !credential.is_pin(),
            Credential::Subject { issuer, .. } => {
                self.state.issuer(issuer).is_some() && !self.shared_issuers.contains(issuer)
            }
            Credential::SubjectPattern { .. } | Credential::SigningKey(_) => false,
        };
        let credentials = who.credentials().filter(works).map(|it| {
            let entitlements = accepted_approvers::of_credential(self.state, who, &it);
            (VoterLogin::Other(it), entitlements)
        });
        let tokens = self.tokens.get(&who.id).into_iter().flatten();
        let tokens = tokens.map(|it| (VoterLogin::Token(it.id), accepted_approvers::of_token(it)));
        credentials.chain(tokens).collect()
    }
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
    if !accepted_approvers::is_required(state) {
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
    lost.collect::<BTreeSet<_>>().into_iter().take(NAMED_APPROVERS).collect()
}

/// The policies of the cluster, of its open instances and of their keys.
pub(super) fn all_policies(state: &State<'_>) -> impl Iterator<Item = PolicyInForce> {
    let open = state.instances().into_iter().filter(|it| it.closing.is_none());
    let scopes = [Scope::Cluster].into_iter().chain(open.map(|it| Scope::Instance(it.id)));
    // A key's policy also guards the role bindings of its instance, so it needs its approvers there.
    scopes.flat_map(move |scope| in_force_within(state, scope))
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
    keys.map(|key| accepted_approvers::of_credential(state, who, &key)).collect()
}

/// The valid tokens of each principal, without access keys and sessions: a session votes with its sign-in credential.
pub(super) fn live_tokens(
    state: &State<'_>,
    now_ms: u64,
) -> BTreeMap<PrincipalId, Vec<TokenRecord>> {
    let mut tokens = BTreeMap::<_, Vec<_>>::new();
    for token in state.tokens(None, usize::MAX) {
        if token.is_live_api_token(now_ms) {
            tokens.entry(token.principal).or_default().push(token);
        }
    }
    tokens
}

/// Refuses a new policy that has too few approvers. They do not need login credentials yet.
pub(crate) fn check_satisfiable(step: &ApplyContext, need: &PolicyInForce) -> Result<(), Refusal> {
    let (state, policy) = (step.read(), &need.policy);
    let on = Resource::of_scope(&state, need.place);
    let needed = policy.quorum.get();
    let is_able = |who: &PrincipalRecord| {
        let accepted = AcceptedEntitlements::by(&state, need, who.id);
        let keys = ways_to_sign(&state, who, policy.signing);
        bindings_with_groups(&state, &Subject::Principal(who.id)).iter().any(|binding| {
            binding.is_current(step.time.rights_ms())
                && on.is_in(binding.grant.scope)
                && policy.is_full_approver(binding.rights())
                && keys.iter().any(|key| accepted.lacks(who, binding, key).is_empty())
        })
    };
    let mut approvers = Vec::new();
    let (mut after, mut looked_at) = (None, 0);
    while approvers.len() < needed.into() {
        let page = state.principals(after, limits::PRINCIPALS_PER_SCAN_PAGE);
        let Some(last) = page.last() else {
            return Err(Refusal::TooFewApprovers { needed, role: policy.role, approvers });
        };
        (after, looked_at) = (Some(last.id), looked_at + page.len());
        if looked_at > limits::PRINCIPALS_SCANNED {
            // Stop searching: the check only guards against mistakes, and costs time on every replica.
            return Ok(());
        }
        let able =
            page.into_iter().filter(|it| !it.disabled && it.until_ms.is_none() && is_able(it));
        approvers.extend(able.map(|who| who.name));
    }
    Ok(())
}
