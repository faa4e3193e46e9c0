//! Describes a deadline for people, with the command that prevents it.

use super::credentials::{final_ms, lifetime_ms};
use super::{certificate_advice, key_advice, node_advice, undated};
use crate::access::binding_id;
use crate::access::render::{self, name_of, scope_text};
use crate::request::read_point::ViewAndTime;
use conclave_core::access::model::TokenRecord;
use conclave_core::approvals::ApprovalPolicySource;
use conclave_core::approvals::roster::{VoterLogin, visit_voters};
use conclave_core::health::deadlines::{Deadline, DeadlineKind, DeadlineSubject};
use conclave_core::ids::{KeyId, PrincipalId, TokenId};
use conclave_core::instances::DEFAULT;
use conclave_core::keys::model::KeyRecord;
use conclave_core::limits::{DAY_MS, TOKEN_LIFE_MS};
use conclave_core::machine::command::{Grant, Scope, Subject};
use conclave_core::state::State;
use conclave_formats::values::duration;
use conclave_formats::values::shell::options;
use conclave_formats::values::warning_period::warning_start_ms;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// A deadline in words.
pub(crate) struct Advice {
    /// What the deadline is about, such as "the key orders".
    pub(crate) subject: String,
    /// The ID or name by which programs recognize the subject.
    pub(crate) subject_id: String,
    /// The command line that prevents the deadline, or an instruction if no command does.
    pub(crate) next: String,
}

/// Returns what happens at a deadline, as the predicate of a sentence about its subject.
pub(crate) fn consequence(kind: DeadlineKind) -> &'static str {
    match kind {
        DeadlineKind::Credential
        | DeadlineKind::ClientCertificate
        | DeadlineKind::LastAdministrator
        | DeadlineKind::LastManager
        | DeadlineKind::LastOperator
        | DeadlineKind::LastApprovers
        | DeadlineKind::RoleBinding
        | DeadlineKind::NodeCertificate
        | DeadlineKind::KmipCertificate
        | DeadlineKind::UnsealCredential
        | DeadlineKind::CaCertificate
        | DeadlineKind::KeyExpiry => "expires",
        DeadlineKind::Share | DeadlineKind::SiteDrill => "is due for a drill",
        DeadlineKind::ObjectEnd => "reaches the end date that its KMIP client has set",
        DeadlineKind::KeyCertificate => "needs a new certificate",
        DeadlineKind::VersionLimit => "runs out of versions",
        DeadlineKind::UsageLimit => "reaches its usage limit",
        DeadlineKind::DiskSpace | DeadlineKind::AuditSpace => "is full",
    }
}

/// Writes the advice for deadlines from one state.
pub(crate) struct Advisor<'a> {
    state: &'a State<'a>,
    point: &'a ViewAndTime,
    /// The instances under whose policies each token can vote.
    voting_tokens: OnceCell<BTreeMap<TokenId, BTreeSet<Scope>>>,
}

impl<'a> Advisor<'a> {
    pub(crate) fn new(state: &'a State<'a>, point: &'a ViewAndTime) -> Self {
        Self { state, point, voting_tokens: OnceCell::new() }
    }

    /// Describes a deadline. `detail` is that of its calendar entry, or describes a share's custodian, if known. A key's
    /// alias appears only if `may_read_key` says so.
    pub(crate) fn advise(
        &self,
        deadline: &Deadline,
        detail: &str,
        may_read_key: &dyn Fn(&KeyRecord) -> bool,
    ) -> Advice {
        let advice = match &deadline.subject {
            DeadlineSubject::Cluster if deadline.kind == DeadlineKind::SiteDrill => advice(
                "the recovery from a lost site",
                "",
                node_advice::site_drill(self.state).as_deref().unwrap_or(UPCOMING),
            ),
            DeadlineSubject::Cluster => advice("the Administrators' access", "", RECOVER),
            DeadlineSubject::Token(_, owner) if detail == undated::NO_CREDENTIAL => {
                let who = self.argument(*owner);
                let with = options([("token-out", format!("{who}-new.token"))]);
                self.of_locked_out(*owner, &format!("conclave token create {who}{with}"))
            }
            DeadlineSubject::Token(id, owner) => match self.state.token(*id) {
                Some(token) => self.of_token(&token),
                None => {
                    let name = name_of(self.state, *owner);
                    advice(format!("the token {id} of {name}"), id, UPCOMING)
                }
            },
            DeadlineSubject::Certificate(owner) => {
                self.of_certificate(*owner, deadline.at_ms, detail)
            }
            DeadlineSubject::Binding(grant) => self.of_binding(grant, deadline, may_read_key),
            DeadlineSubject::Node(id) => {
                let (subject, next) = node_advice::of_node(self.state, deadline.kind, *id, detail);
                advice(subject, id, next)
            }
            DeadlineSubject::Share(index) => advice(
                if detail.is_empty() { format!("share {index}") } else { detail.to_owned() },
                index,
                format!("conclave operator drill  # by the custodian of share {index}"),
            ),
            DeadlineSubject::Key(id) => self.of_key(deadline.kind, *id, may_read_key),
        };
        match deadline.kind {
            DeadlineKind::LastAdministrator => self.of_administrator(deadline, advice),
            DeadlineKind::LastManager => of_last_holder("Manager", advice),
            DeadlineKind::LastOperator => of_last_holder("Operator", advice),
            DeadlineKind::LastApprovers => self.of_approver(deadline, advice, may_read_key),
            _ => advice,
        }
    }

    fn of_administrator(&self, deadline: &Deadline, advice: Advice) -> Advice {
        let subject = match deadline.subject {
            DeadlineSubject::Cluster => advice.subject,
            _ => format!("the last Administrator's access ({})", advice.subject),
        };
        let is_certificate = matches!(deadline.subject, DeadlineSubject::Certificate(_));
        let next = match &deadline.subject {
            // Nobody is left who could run any other command.
            _ if deadline.at_ms <= self.point.now.rights_ms() && !is_certificate => RECOVER.into(),
            DeadlineSubject::Binding(_) => {
                "conclave role bind Administrator --principal NAME  # for another principal, because nobody \
                 can bind a role to themselves"
                    .to_owned()
            }
            _ => advice.next,
        };
        Advice { subject, next, subject_id: advice.subject_id }
    }

    fn of_approver(
        &self,
        deadline: &Deadline,
        advice: Advice,
        may_read_key: &dyn Fn(&KeyRecord) -> bool,
    ) -> Advice {
        let (scope, _) = self.scope_names(deadline.scope, may_read_key);
        let subject = format!("the last approver's access in {scope} ({})", advice.subject);
        let next = match deadline.subject {
            // A longer-lasting token would have postponed the deadline, had the policy accepted it.
            DeadlineSubject::Token(_, owner)
                if deadline.scope != Scope::Cluster
                    && self.has_token_beyond(owner, deadline.at_ms) =>
            {
                self.accept(deadline.scope, owner)
            }
            _ => advice.next,
        };
        Advice { subject, next, subject_id: advice.subject_id }
    }

    fn accept(&self, scope: Scope, owner: PrincipalId) -> String {
        let scope = scope_text(self.state, &self.point.view, scope);
        format!("conclave policy accept {scope} {}", self.argument(owner))
    }

    /// Returns the steps between the creation of a token and the revocation of the one that it replaces. A tenant's policy
    /// counts no token that an Administrator has created since it was set, until its approvers accept that token.
    fn handover(&self, old: &TokenRecord) -> String {
        let find_voting = || {
            let mut voting = BTreeMap::<_, BTreeSet<_>>::new();
            visit_voters(self.state, self.point.now.rights_ms(), &mut |need, voters| {
                let is_of_tenant = need.source == ApprovalPolicySource::Tenant;
                for voter in voters.into_iter().filter(|_| is_of_tenant) {
                    if let VoterLogin::Token(id) = voter.login {
                        voting.entry(id).or_default().insert(need.place);
                    }
                }
            });
            voting
        };
        let person = self.state.principal(old.principal).filter(|it| it.instance.is_none());
        let scopes = person.and_then(|_| self.voting_tokens.get_or_init(find_voting).get(&old.id));
        let Some(scopes) = scopes else { return "switch to it,".to_owned() };
        let accepts =
            scopes.iter().map(|scope| format!(" {};", self.accept(*scope, old.principal)));
        format!("while the old token still works:{}", accepts.collect::<String>())
    }

    fn has_token_beyond(&self, owner: PrincipalId, at_ms: u64) -> bool {
        let mut usable =
            self.point.view.tokens_of(owner).filter(|it| it.is_api_token() && !it.revoked);
        usable.any(|it| it.expires_at_ms.unwrap_or(u64::MAX) > at_ms)
    }

    /// A principal as a command-line argument. A name that begins with a dash would be read as an option.
    fn argument(&self, id: PrincipalId) -> String {
        Some(name_of(self.state, id)).filter(|it| !it.starts_with('-')).unwrap_or(id.to_string())
    }

    fn of_token(&self, token: &TokenRecord) -> Advice {
        let (shown, who) = (render::token(self.state, token), self.argument(token.principal));
        let (name, now_ms) = (&shown.principal, self.point.now.rights_ms());
        let ttl = rounded(lifetime_ms(token).min(TOKEN_LIFE_MS));
        if token.access_key.is_some() {
            let id = &shown.access_key_id;
            // Even the default instance is named, because CONCLAVE_INSTANCE may select another.
            let with = options([
                ("instance", shown.instance.clone()),
                ("expires", ttl),
                ("out", format!("{name}-new.credentials")),
            ]);
            let next = format!(
                "conclave access-key create {who}{with}  # {BY_ADMINISTRATOR}; switch to it, then: conclave token revoke {id}"
            );
            return advice(format!("the access key {id} of {name}"), id, next);
        }
        let (id, expires_ms) = (token.id, token.expires_at_ms.unwrap_or(u64::MAX));
        let (last_ms, lifetime_ms) = (final_ms(token), lifetime_ms(token));
        let since_ms = expires_ms.saturating_sub(lifetime_ms);
        let renews_ms = now_ms.max(warning_start_ms(Some(since_ms), expires_ms));
        // A renewal helps only if it gives a whole lifetime, and does not lead straight into the last warning.
        let can_renew = now_ms < expires_ms
            && renews_ms.saturating_add(lifetime_ms) <= last_ms
            && renews_ms < warning_start_ms(Some(token.created_at_ms), last_ms);
        let bound = |extension: &str| {
            token.bound_certificate.map(|_| format!("{name}.{extension}")).unwrap_or_default()
        };
        let next = if can_renew {
            let file = format!("{name}.token");
            let with = options([
                ("expires", ttl),
                ("token-file", file.clone()),
                ("token-out", file),
                ("client-cert", bound("pem")),
                ("client-key", bound("key")),
            ]);
            format!("conclave token renew{with}")
        } else {
            let longest = token.max_expires_at_ms.map(|it| it.saturating_sub(token.created_at_ms));
            let with = options([
                ("expires", ttl),
                ("max-ttl", longest.map(rounded).unwrap_or_default()),
                ("bind-cert", bound("pem")),
                ("token-out", format!("{name}-new.token")),
            ]);
            let handover = self.handover(token);
            format!(
                "conclave token create {who}{with}  # {BY_ADMINISTRATOR}; {handover} then: conclave token revoke {id}"
            )
        };
        advice(format!("the token {id} of {name}"), id, next)
    }

    fn of_certificate(&self, owner: PrincipalId, at_ms: u64, detail: &str) -> Advice {
        let name = name_of(self.state, owner);
        let subject = format!("the client certificate of {name}");

        match self.state.principal(owner) {
            Some(client) if detail == undated::NO_CREDENTIAL => {
                self.of_locked_out(owner, &certificate_advice::pin_file(self.state, &client))
            }
            Some(client) if detail == undated::NO_DATE => {
                let next = certificate_advice::missing_date(self.state, &client);
                advice(format!("{subject}, whose expiry is unknown"), name, next)
            }
            client => {
                let now_ms = self.point.now.rights_ms();
                let next = client.and_then(|client| {
                    certificate_advice::renewal(self.state, &client, at_ms, now_ms)
                });
                advice(subject, name, next.as_deref().unwrap_or(UPCOMING))
            }
        }
    }

    fn of_locked_out(&self, owner: PrincipalId, command: &str) -> Advice {
        let name = name_of(self.state, owner);
        let next = format!(
            "{command}  # or another credential, {BY_ADMINISTRATOR}; disable the principal instead if it is retired"
        );
        advice(
            format!("the principal {name}, which has no credential for its next start"),
            name,
            next,
        )
    }

    fn of_binding(
        &self,
        grant: &Grant,
        deadline: &Deadline,
        may_read_key: &dyn Fn(&KeyRecord) -> bool,
    ) -> Advice {
        let state = self.state;
        let (holder, name) = match &grant.subject {
            Subject::Principal(id) => ("principal", name_of(state, *id)),
            Subject::Group(name) => ("group", name.clone()),
        };
        let (shown, scope) = self.scope_names(grant.scope, may_read_key);

        // The command grants the same lifetime again. If that is unknown, the reader has to choose one.
        let binding = state.binding(grant);
        let granted_ms = binding.as_ref().and_then(binding_id::granted_ms);
        let lifetime_ms = granted_ms.and_then(|since_ms| deadline.at_ms.checked_sub(since_ms));

        let restriction = binding.and_then(|it| it.restriction);
        let restriction = restriction.as_deref().map(render::restriction).unwrap_or_default();
        let pairs = restriction.context.iter();
        let with = [
            (holder, name.clone()),
            ("scope", scope),
            ("expires", lifetime_ms.map_or_else(|| "DURATION".to_owned(), rounded)),
            ("only", restriction.actions.join(",")),
        ];
        let with = with
            .into_iter()
            .chain(pairs.map(|it| ("context", format!("{}={}", it.name, it.value))));

        let may_lapse = deadline.kind == DeadlineKind::RoleBinding;
        let otherwise = if may_lapse { "  # or let it expire" } else { "" };
        let next = format!("conclave role bind {}{}{otherwise}", grant.role, options(with));
        advice(format!("the role {} of {holder} {name} in {shown}", grant.role), &name, next)
    }

    /// Returns a scope as a sentence shows it, and as an argument of a command.
    fn scope_names(
        &self,
        scope: Scope,
        may_read_key: &dyn Fn(&KeyRecord) -> bool,
    ) -> (String, String) {
        let text = scope_text(self.state, &self.point.view, scope);
        let key = if let Scope::Key(id) = scope { self.state.key(id) } else { None };
        let Some(key) = key else { return (text.clone(), text) };

        let is_readable = may_read_key(&key);
        let name = render::key_scope_name(self.state, &self.point.view, scope);
        let argument = crate::keys::argument::visible_key_argument(self.state, &key, is_readable);
        (name.filter(|_| is_readable).unwrap_or(text), format!("key:{argument}"))
    }

    fn of_key(
        &self,
        kind: DeadlineKind,
        id: KeyId,
        may_read_key: &dyn Fn(&KeyRecord) -> bool,
    ) -> Advice {
        let key = self.state.key(id);
        let readable = key.as_ref().filter(|key| may_read_key(key));
        let name = readable.and_then(|key| key.aliases.first().cloned());
        let instance = readable.and_then(|key| self.state.instance(key.instance));
        let place = instance.filter(|it| it.name != DEFAULT);
        let place = place.map(|it| format!(" in instance {}", it.name)).unwrap_or_default();
        let subject = format!("the key {}{place}", name.unwrap_or_else(|| id.to_string()));

        let next = match &key {
            Some(key) => {
                key_advice::next(self.state, kind, key, readable.is_some(), self.point.now.at_ms)
            }
            None => UPCOMING.to_owned(),
        };
        advice(subject, id, next)
    }
}

/// The advice for a deadline whose subject is gone.
const UPCOMING: &str = "conclave operator upcoming";
/// The owner of a credential sees its deadline too, but may not create another.
const BY_ADMINISTRATOR: &str = "by an Administrator";
const RECOVER: &str =
    "conclave operator recover start --admin --token-out recovery.token  # by the custodians";

fn advice(subject: impl Into<String>, id: impl ToString, next: impl Into<String>) -> Advice {
    Advice { subject: subject.into(), subject_id: id.to_string(), next: next.into() }
}

fn of_last_holder(role: &str, advice: Advice) -> Advice {
    Advice { subject: format!("the last {role}'s access ({})", advice.subject), ..advice }
}

/// Formats a lifetime as an argument. One of several days is rounded to days, and any other one to minutes.
fn rounded(ms: u64) -> String {
    let unit_ms = if ms >= 2 * DAY_MS { DAY_MS } else { 60_000 };
    duration::format((ms.saturating_add(unit_ms / 2) / unit_ms).max(1) * (unit_ms / 1_000))
}
