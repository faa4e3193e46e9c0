//! The deadlines of access: credentials, role bindings, the last holders of the cluster's roles, and each policy's approvers.

use super::credentials::{self, End};
use super::{CalendarEntry, undated};
use crate::access::credential_uses::CredentialUses;
use crate::access::{binding_id, client_certificates, silent_clients};
use conclave_core::access::credentials::Credential;
use conclave_core::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use conclave_core::access::restriction::Rights;
use conclave_core::access::roles::Role;
use conclave_core::approvals::roster::{self, Voter, VoterLogin};
use conclave_core::approvals::{ApprovalPolicySource, PolicyInForce};
use conclave_core::health::deadlines::{DeadlineKind, DeadlineSubject};
use conclave_core::ids::PrincipalId;
use conclave_core::limits::DEADLINE_REMINDER_MS;
use conclave_core::machine::command::{Scope, Subject};
use conclave_core::state::State;
use std::collections::{BTreeMap, BTreeSet};

/// How long a principal can go on using a right, in ascending order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Lasts {
    Until(End),
    Forever,
}

impl From<Option<End>> for Lasts {
    fn from(end: Option<End>) -> Self {
        end.map_or(Self::Forever, Self::Until)
    }
}

/// What is known about the holders of one cluster-wide role.
#[derive(Default)]
struct RoleAccess {
    /// The longest access; `None` if no holder has a known way to log in.
    longest: Option<Lasts>,
    /// Whether a holder has a certificate that no node has seen.
    has_unseen: bool,
    first_holder: Option<PrincipalId>,
}

/// The enabled principals, and their tokens and access keys that are not revoked.
struct Principals<'a> {
    state: &'a State<'a>,
    all: BTreeMap<PrincipalId, (PrincipalRecord, Vec<TokenRecord>)>,
    now_ms: u64,
}

/// Returns the deadlines of access at `now_ms`, and the number of records that were read to find them.
pub(super) fn find(
    state: &State<'_>,
    unreported: &CredentialUses,
    now_ms: u64,
) -> (Vec<CalendarEntry>, usize) {
    let (principals, tokens) = (state.principals(None, usize::MAX), state.tokens(None, usize::MAX));
    let bindings = state.bindings(usize::MAX);
    let mut records = principals.len() + tokens.len() + bindings.len();
    let enabled = principals.into_iter().filter(|it| !it.disabled);
    let mut all: BTreeMap<_, _> = enabled.map(|it| (it.id, (it, Vec::new()))).collect();
    for token in tokens.into_iter().filter(|it| !it.revoked && it.session.is_none()) {
        if let Some((_, owned)) = all.get_mut(&token.principal) {
            owned.push(token);
        }
    }
    let principals = Principals { state, all, now_ms };
    let mut found = Vec::new();
    let fetching = bindings.iter().filter(|binding| is_for_fetching(binding, now_ms));
    let fetching: BTreeSet<_> = fetching.map(|binding| &binding.grant.subject).collect();
    // The Administrator of a recovery is meant to last an hour.
    for (owner, tokens) in principals.all.values().filter(|(it, _)| it.until_ms.is_none()) {
        let groups = owner.groups.iter().cloned().map(Subject::Group);
        let mut subjects = groups.chain([Subject::Principal(owner.id)]);
        let may_be_silent = subjects.any(|subject| fetching.contains(&subject))
            || silent_clients::is_kmip_client(state, owner);

        found.extend(credentials::in_use(
            state,
            unreported,
            (owner, tokens),
            may_be_silent,
            now_ms,
        ));
        if may_be_silent {
            found.extend(undated::entry(state, owner, tokens, now_ms));
        }
    }
    let is_held = |it: &&BindingRecord| match &it.grant.subject {
        Subject::Principal(id) => principals.all.get(id).is_some_and(|it| it.0.until_ms.is_none()),
        Subject::Group(_) => true,
    };
    let current = bindings.iter().filter(|it| it.is_current(now_ms)).filter(is_held);
    found.extend(current.filter_map(of_binding).map(|end| end.entry(DeadlineKind::RoleBinding)));
    found.extend(principals.last_holders(&bindings));

    let mut approvers = BTreeSet::new();
    let mut policies = BTreeMap::<Scope, End>::new();
    roster::visit_voters(state, now_ms, &mut |need, voters| {
        records += voters.len();
        approvers.extend(principals.last_voting_tokens(&voters));

        let Some(end) = principals.last_approver(need, voters) else { return };
        // The cluster's policy also applies in each instance.
        let is_repeated = need.source == ApprovalPolicySource::Cluster
            && policies.get(&Scope::Cluster) == Some(&end);
        if !is_repeated && policies.get(&need.place).is_none_or(|other| end < *other) {
            policies.insert(need.place, end);
        }
    });

    // An approver may go for months without a request to approve, so an unused token counts too.
    let in_use = found.iter().filter(|entry| entry.deadline.kind == DeadlineKind::Credential);
    let in_use: BTreeSet<_> = in_use.map(|entry| entry.deadline.subject.clone()).collect();
    approvers.retain(|end: &End| !in_use.contains(&end.subject));
    found.extend(approvers.into_iter().map(|end| end.entry(DeadlineKind::Credential)));

    let auditor = principals.last_auditor_token(&bindings);
    let auditor =
        auditor.filter(|end| found.iter().all(|entry| entry.deadline.subject != end.subject));
    found.extend(auditor.map(|end| end.entry(DeadlineKind::Credential)));

    // A team renews the credentials of its services.
    for CalendarEntry { deadline, .. } in &mut found {
        let owner = deadline.owner().and_then(|id| principals.all.get(&id));
        if let Some(instance) = owner.and_then(|(owner, _)| owner.instance) {
            deadline.scope = Scope::Instance(instance);
        }
    }

    found.extend(policies.into_iter().map(|(scope, end)| {
        let mut entry = end.entry(DeadlineKind::LastApprovers);
        entry.deadline.scope = scope;
        entry
    }));
    (found, records)
}

/// Whether a binding lets a program fetch keys. Whole Managers are taken for people, who notice an expiry themselves.
fn is_for_fetching(binding: &BindingRecord, now_ms: u64) -> bool {
    let rights = binding.rights();
    binding.is_current(now_ms)
        && silent_clients::can_fetch(rights)
        && rights != Rights::of(Role::Manager)
}

fn is_lasting_token(end: &End) -> bool {
    matches!(end.subject, DeadlineSubject::Token(..)) && !end.is_short_lived()
}

fn of_binding(binding: &BindingRecord) -> Option<End> {
    // An Administrator gets the longest notice, because there may be nobody else who can renew the binding.
    let since_ms =
        binding_id::granted_ms(binding).filter(|_| binding.grant.role != Role::Administrator);
    Some(End::new(DeadlineSubject::Binding(binding.grant.clone()), since_ms, binding.until_ms?))
}

impl Principals<'_> {
    /// Returns how long a credential other than a token lasts; `None` for a certificate that no node has seen.
    fn of_credential(&self, who: &PrincipalRecord, credential: &Credential) -> Option<Lasts> {
        let Credential::Certificate(_) = credential else { return Some(Lasts::Forever) };
        let used = client_certificates::known(self.state, who, credential).into_iter();
        let latest = used.map(|certificate| certificate.validity).max_by_key(|it| it.until_ms)?;
        Some(credentials::of_certificate(who, latest).into())
    }

    /// Returns the entries for the days from which nobody is an Administrator, a cluster-wide Manager or an Operator.
    fn last_holders(&self, bindings: &[BindingRecord]) -> Vec<CalendarEntry> {
        let administrators = self.access_of(Role::Administrator, bindings);
        let mut found = Vec::new();

        for (role, kind) in [
            (Role::Manager, DeadlineKind::LastManager),
            (Role::Operator, DeadlineKind::LastOperator),
        ] {
            let access = self.access_of(role, bindings);
            // One item is enough for a credential that is also the last Administrator's.
            if access.longest != administrators.longest {
                found.extend(self.last_holder(kind, access));
            }
        }

        found.extend(self.last_administrator(administrators));
        found
    }

    /// Returns the end of the token after which no Auditor can log in, unless it was issued for one task.
    fn last_auditor_token(&self, bindings: &[BindingRecord]) -> Option<End> {
        match self.access_of(Role::Auditor, bindings).longest? {
            Lasts::Until(end) => Some(end).filter(is_lasting_token),
            Lasts::Forever => None,
        }
    }

    /// Finds how long the holders of a whole, cluster-wide role can use it, whether or not they ever have.
    fn access_of(&self, role: Role, bindings: &[BindingRecord]) -> RoleAccess {
        let is_full = |binding: &&BindingRecord| {
            binding.grant.role.approves_as(role)
                && binding.grant.scope == Scope::Cluster
                && binding.restriction.is_none()
        };
        let mut access = RoleAccess::default();

        for binding in bindings.iter().filter(is_full) {
            let bound = Lasts::from(of_binding(binding));
            let holds = |who: &PrincipalRecord| match &binding.grant.subject {
                Subject::Principal(id) => *id == who.id,
                Subject::Group(name) => who.groups.contains(name),
            };
            let holders = self
                .all
                .values()
                .filter(|(who, _)| who.until_ms.is_none() && !who.is_suspended() && holds(who));

            for (who, tokens) in holders {
                access.first_holder.get_or_insert(who.id);
                for login in self.logins(who, tokens) {
                    access.has_unseen |= login.is_none();
                    access.longest =
                        access.longest.max(login.map(|login| login.min(bound.clone())));
                }
            }
            if self.is_group_of_issuer(&binding.grant.subject) {
                access.longest = access.longest.max(Some(bound));
            }
        }
        access
    }

    /// An Administrator can appoint another Manager or Operator, so access that is given for one task raises no warning.
    fn last_holder(&self, kind: DeadlineKind, access: RoleAccess) -> Option<CalendarEntry> {
        match access.longest {
            Some(Lasts::Forever) => None,
            Some(Lasts::Until(end)) if end.is_short_lived() => {
                Some(CalendarEntry { warns_at_ms: None, ..end.entry(kind) })
            }
            Some(Lasts::Until(end)) => Some(end.entry(kind)),
            None if access.has_unseen => None,
            None => Some(undated::without_token(kind, access.first_holder?, self.now_ms)),
        }
    }

    /// Returns the entry for the day from which nobody can manage principals and roles. It stays after that day.
    fn last_administrator(&self, access: RoleAccess) -> Option<CalendarEntry> {
        match access.longest {
            Some(Lasts::Forever) => None,
            Some(Lasts::Until(end)) => Some(end.entry(DeadlineKind::LastAdministrator)),
            None if access.has_unseen || self.all.is_empty() => None,
            // The last token was revoked or deleted. A date that moves only weekly is announced only weekly.
            None => {
                let at_ms = self.now_ms - self.now_ms % DEADLINE_REMINDER_MS;
                let end = End::new(DeadlineSubject::Cluster, None, at_ms);
                Some(end.entry(DeadlineKind::LastAdministrator))
            }
        }
    }

    /// Returns how long each of a principal's ways to log in lasts, as in [`Self::of_credential`].
    fn logins(&self, who: &PrincipalRecord, tokens: &[TokenRecord]) -> Vec<Option<Lasts>> {
        let logs_in = |it: &Credential| match it.issuer() {
            Some(issuer) => self.state.issuer(issuer).is_some(),
            None => matches!(it, Credential::Certificate(_)) && !it.is_pin(),
        };
        let others = who.credentials().filter(logs_in).map(|it| self.of_credential(who, &it));
        let tokens = tokens.iter().filter(|it| it.is_api_token());
        others.chain(tokens.map(|it| Some(credentials::of_token(it, self.now_ms).into()))).collect()
    }

    /// Whether the subject is a group that JWTs assert, whose members the cluster does not know.
    fn is_group_of_issuer(&self, subject: &Subject) -> bool {
        let Subject::Group(name) = subject else { return false };
        name.split_once(':').is_some_and(|(issuer, _)| self.state.issuer(issuer).is_some())
    }

    /// Returns how long the credential lasts with which `voter` logs in.
    fn of_login(&self, voter: &Voter) -> Option<Lasts> {
        let (who, tokens) = self.all.get(&voter.principal)?;
        Some(match &voter.login {
            VoterLogin::Token(id) => {
                let token = tokens.iter().find(|token| token.id == *id)?;
                credentials::of_token(token, self.now_ms).into()
            }
            VoterLogin::Other(other) => self.of_credential(who, other).unwrap_or(Lasts::Forever),
        })
    }

    /// Returns the end of each approver's last token, unless it was issued for one task or another login outlasts it.
    fn last_voting_tokens(&self, voters: &[Voter]) -> Vec<End> {
        let mut longest = BTreeMap::<PrincipalId, Option<Lasts>>::new();
        for voter in voters {
            let known = longest.entry(voter.principal).or_default();
            *known = known.take().max(self.of_login(voter));
        }

        let ends = longest.into_values().filter_map(|lasts| match lasts? {
            Lasts::Until(end) => Some(end),
            Lasts::Forever => None,
        });
        ends.filter(is_lasting_token).collect()
    }

    /// Returns the end that leaves a policy one approver short. A policy that is short already has an alarm of its own.
    fn last_approver(&self, need: &PolicyInForce, voters: Vec<Voter>) -> Option<End> {
        let mut longest = BTreeMap::<PrincipalId, Lasts>::new();
        for voter in voters {
            let principal = voter.principal;
            let lasts = self.of_login(&voter)?.min(of_binding(&voter.binding).into());
            if longest.get(&principal).is_none_or(|other| *other < lasts) {
                longest.insert(principal, lasts);
            }
        }
        let mut longest: Vec<Lasts> = longest.into_values().collect();
        longest.sort();
        match longest.into_iter().rev().nth(usize::from(need.policy.quorum.get()) - 1)? {
            Lasts::Until(end) => Some(end),
            Lasts::Forever => None,
        }
    }
}
