//! Generates the commands on principals, credentials, roles and recipients. None of them takes anything from the staff.

use super::*;
use crate::core::examples::{issuer_record, login};
use crate::core::rights;
use conclave_core::access::issuers::{IssuerRecord, LoginClient};
use conclave_core::access::login::Login;
use conclave_core::access::model::{AccessKey, BindingRecord, PrincipalRecord, TokenRecord};
use conclave_core::access::onboarding::{NewHome, NewRole, NewToken, Newcomer};
use conclave_core::access::restriction::{ContextCondition, Restriction, Rights};
use conclave_core::access::roles::Action;
use conclave_core::approvals::signing::SigningKey;
use conclave_core::events::model::NotificationDestination;
use conclave_core::events::topic::Topic;
use conclave_core::feature_levels::{BASELINE, SAFE_DEFAULTS};
use conclave_core::ids::{PrincipalId, RecipientId, TokenId};
use conclave_core::keys::lifecycle::KeyAction;

const GROUPS: [&str; 2] = ["shop", "books"];
const ISSUERS: [&str; 2] = ["okta", "keycloak"];

/// Unwraps the picked object. If there is none, the generator returns the command of `$create`.
macro_rules! or_create {
    ($picked:expr, $create:expr) => {
        match $picked {
            Some(object) => object,
            None => return $create,
        }
    };
}

fn is_staff(principal: PrincipalId) -> bool {
    STAFF.iter().any(|name| principal_id(name) == principal)
}

impl Workload {
    fn guest(&mut self) -> Option<PrincipalRecord> {
        let mut guests = self.state().principals(None, usize::MAX);
        guests.retain(|it| !is_staff(it.id) && !it.disabled);
        self.one_of(&guests)
    }

    /// Picks a valid token or session of a guest, with the caller that presents it.
    fn guest_token(&mut self, is_session: bool) -> Option<(Caller, TokenRecord)> {
        let mut tokens = self.state().tokens(None, usize::MAX);
        tokens.retain(|it| {
            let is_valid = !it.revoked && it.expires_at_ms.is_none_or(|end| end > self.now_ms());
            let is_wanted = it.session.is_some() == is_session && it.access_key.is_none();
            is_valid && is_wanted && !is_staff(it.principal)
        });
        let token = self.one_of(&tokens)?;
        let credential = CredentialRef::Token(token.id);
        Some((Caller::Principal { principal: token.principal, credential }, token))
    }

    fn secret_hash(&mut self) -> [u8; 32] {
        CanonicalHasher::new("test").text(&self.text()).finish()
    }

    fn address(&mut self) -> String {
        format!("{}@shop.example", self.text())
    }

    pub(super) fn create_principal(&mut self) -> (Caller, Command) {
        let instance = self.open_instance();
        let team =
            self.state().instance(instance).filter(|_| self.has_teams() && self.rng.chance(30));
        let prefix = team.as_ref().and_then(|it| it.login_prefixes.as_ref()?.first().cloned());
        let prefix = prefix.unwrap_or_else(|| "conclave://test/principal/".to_owned());

        let command = CreatePrincipal {
            id: PrincipalId(self.fresh_id()),
            name: team.map_or_else(String::new, |it| it.name + "/") + &self.text(),
            certificate: self.maybe(50, |it| prefix + &it.text()),
            mail: self.maybe(50, Self::address),
        };
        self.by_staff(Command::CreatePrincipal(command))
    }

    pub(super) fn onboard_principal(&mut self) -> (Caller, Command) {
        let command = self.newcomer();
        self.by_staff(Command::OnboardPrincipal(command))
    }

    pub(super) fn newcomer(&mut self) -> OnboardPrincipal {
        let principal = match self.guest().filter(|_| self.flip()) {
            Some(guest) => Newcomer::Existing(guest.id),
            None => Newcomer::New { name: self.text(), mail: self.maybe(50, Self::address) },
        };
        let instance = self.open_instance();
        let home = self.maybe(50, |workload| NewHome::New(instance, workload.text()));
        let scope = home.is_none().then_some(Scope::Instance(instance));
        let role = *self.rng.pick(&[Role::Reader, Role::Writer, Role::Manager]);

        OnboardPrincipal {
            seed: self.fresh_id(),
            principal,
            credentials: Vec::from_iter(self.maybe(50, |workload| {
                Credential::SigningKey(SigningKey::ed25519(workload.secret_hash()))
            })),
            token: self.maybe(50, |workload| NewToken {
                hash: workload.secret_hash(),
                ttl_ms: DAY,
                until_ms: None,
            }),
            groups: self.flip().then(|| GROUPS[0].to_owned()).into_iter().collect(),
            home,
            roles: vec![NewRole { role, scope, restriction: None }],
            pin: None,
        }
    }

    pub(super) fn disable_principal(&mut self) -> (Caller, Command) {
        let principal = or_create!(self.guest(), self.create_principal()).id;
        self.by_staff(Command::DisablePrincipal(DisablePrincipal { principal }))
    }

    pub(super) fn set_suspension(&mut self) -> (Caller, Command) {
        let guest = or_create!(self.guest(), self.create_principal());
        let command = SetSuspension { principal: guest.id, suspended: !guest.is_suspended() };
        self.by_staff(Command::SetSuspension(command))
    }

    pub(super) fn set_group_member(&mut self) -> (Caller, Command) {
        let guest = or_create!(self.guest(), self.create_principal());
        let group = (*self.rng.pick(&GROUPS)).to_owned();
        let (principal, member) = (guest.id, !guest.groups.contains(&group));
        self.by_staff(Command::SetGroupMember(SetGroupMember { group, principal, member }))
    }

    pub(super) fn set_home_ring(&mut self) -> (Caller, Command) {
        let (guest, instance) =
            (or_create!(self.guest(), self.create_principal()), self.open_instance());
        let removed = guest.home_ring(instance).filter(|_| self.flip());
        let ring = removed.unwrap_or_else(|| self.ring_in(instance));
        let command =
            SetHomeRing { principal: guest.id, instance, ring, is_home: removed.is_none() };
        self.by_staff(Command::SetHomeRing(command))
    }

    pub(super) fn create_token(&mut self) -> (Caller, Command) {
        let access_key = |it: &mut Self| {
            Box::new(AccessKey { instance: it.open_instance(), account: 7, secret: it.material() })
        };
        let command = CreateToken {
            principal: or_create!(self.guest(), self.create_principal()).id,
            token: TokenId(self.fresh_id()),
            hash: self.secret_hash(),
            ttl_ms: *self.rng.pick(&[DAY, 90 * DAY, 300 * DAY]),
            bound_certificate: self.maybe(10, Self::secret_hash),
            access_key: self.maybe(20, access_key),
            max_ttl_ms: self.maybe(20, |_| 300 * DAY),
            until_ms: None,
        };
        self.by_staff(Command::CreateToken(command))
    }

    pub(super) fn revoke_token(&mut self) -> (Caller, Command) {
        let (_, token) = or_create!(self.guest_token(false), self.create_token());
        self.by_staff(Command::RevokeToken(RevokeToken { token: token.id }))
    }

    pub(super) fn renew_token(&mut self) -> (Caller, Command) {
        let (holder, token) = or_create!(self.guest_token(false), self.create_token());
        let command = RenewToken {
            shown: token.hash,
            hash: self.secret_hash(),
            ttl_ms: 100 * DAY,
            keeps_secret: self.maybe(50, |_| true),
            signed: None,
        };
        (holder, Command::RenewToken(command))
    }

    pub(super) fn sign_in(&mut self) -> (Caller, Command) {
        let (holder, token) = or_create!(self.guest_token(false), self.create_token());
        let command = SignIn {
            token: TokenId(self.fresh_id()),
            hash: self.secret_hash(),
            ttl_ms: 8 * HOUR,
            bound_certificate: None,
            network: self.maybe(50, |_| "192.0.2.7".to_owned()),
            shown: Some(token.hash),
        };
        (holder, Command::SignIn(command))
    }

    pub(super) fn sign_out(&mut self) -> (Caller, Command) {
        if self.rng.chance(30) {
            let (_, token) = or_create!(self.guest_token(false), self.create_token());
            let login = Login {
                id: TokenId(self.fresh_id()),
                origin: CredentialRef::Token(token.id),
                expires_at_ms: self.now_ms() + HOUR,
                ..login()
            };
            let command = SignOut { token: login.id, revokes_own_token: None };
            let credential = CredentialRef::Login(Box::new(login));
            return (
                Caller::Principal { principal: token.principal, credential },
                Command::SignOut(command),
            );
        }
        let found = self.guest_token(true).or_else(|| self.guest_token(false));
        let (holder, token) = or_create!(found, self.create_token());
        let revokes_own_token = token.session.is_none().then_some(true);
        (holder, Command::SignOut(SignOut { token: token.id, revokes_own_token }))
    }

    pub(super) fn bind_role(&mut self) -> (Caller, Command) {
        let guest = or_create!(self.guest(), self.create_principal());
        let subject = match self.maybe(25, |it| *it.rng.pick(&GROUPS)) {
            Some(group) => Subject::Group(group.to_owned()),
            None => Subject::Principal(guest.id),
        };
        let known = Role::ALL
            .into_iter()
            .filter(|role| !role.is_narrow() || self.level() >= LEVEL_OF_0_2_0);
        let role = *self.rng.pick(&known.collect::<Vec<_>>());
        let key = self.key_for(KeyAction::Read).filter(|_| !role.is_administrative());
        let scope = key.map_or(Scope::Cluster, |key| {
            let ring = Scope::Ring(key.instance, key.ring);
            *self.rng.pick(&[Scope::Instance(key.instance), ring, ring, Scope::Key(key.id)])
        });
        // Binding again changes the restriction or the end date.
        let again = self
            .maybe(40, Self::guest_binding)
            .flatten()
            .filter(|it| it.grant.role.permits(Action::Encrypt));
        let grant = again.map_or(Grant { role, subject, scope, source: None }, |it| it.grant);
        let restriction = self.maybe(60, |it| it.restriction(grant.role)).flatten();
        let command = BindRole {
            grant,
            id: self.fresh_id(),
            until_ms: self.maybe(25, |it| it.now_ms() + it.period()),
            restriction: restriction.map(Box::new),
        };
        self.by_staff(Command::BindRole(command))
    }

    /// Returns a restriction for a binding of `role`, unless the draw is invalid or the feature level too low.
    pub(super) fn restriction(&mut self, role: Role) -> Option<Restriction> {
        let pairs = [("tenant", "a"), ("tenant", "b"), ("env", "prod")];
        let context = self.maybe(50, |it| {
            let pairs: Vec<_> = pairs.into_iter().filter(|_| it.flip()).collect();
            ContextCondition { exact: it.rng.chance(20), ..rights::condition(&pairs) }
        });
        let context = context.filter(|_| Rights::of(role).actions().any(Action::has_context));
        let fits = |it: &Action| context.is_none() || !it.evades_context();
        let actions = self.maybe(60, |it| {
            Rights::of(role).actions().filter(fits).filter(|_| it.flip()).collect()
        });
        let is_known = self.level() >= LEVEL_OF_0_2_0;
        Some(Restriction { actions, context }).filter(|it| is_known && it.check(role).is_ok())
    }

    fn guest_binding(&mut self) -> Option<BindingRecord> {
        let mut bindings = self.state().bindings(usize::MAX);
        bindings.retain(|it| !matches!(it.grant.subject, Subject::Principal(id) if is_staff(id)));
        bindings.retain(|it| it.grant.source.is_none());
        self.one_of(&bindings)
    }

    pub(super) fn unbind_role(&mut self) -> (Caller, Command) {
        let grant = or_create!(self.guest_binding(), self.bind_role()).grant;
        self.by_staff(Command::UnbindRole(UnbindRole { grant }))
    }

    pub(super) fn add_credential(&mut self) -> (Caller, Command) {
        let principal = or_create!(self.guest(), self.create_principal()).id;
        let credential = match self.rng.below(4) {
            3 => pattern(self.rng.pick::<&str>(&ISSUERS), &format!("{}:", self.text())),
            0 => Credential::SigningKey(SigningKey::ed25519(self.secret_hash())),
            1 if self.flip() => Credential::Certificate(
                conclave_core::access::credentials::pin_id(&self.secret_hash()),
            ),
            1 => Credential::Certificate(format!("conclave://test/principal/{}", self.text())),
            _ => subject(self.rng.pick::<&str>(&ISSUERS), &self.text()),
        };
        self.by_staff(Command::AddCredential(AddCredential { principal, credential }))
    }

    pub(super) fn revoke_credential(&mut self) -> (Caller, Command) {
        let guest = or_create!(self.guest(), self.create_principal());
        let ids: Vec<_> = guest.credentials().map(|it| it.id()).collect();
        let credential = or_create!(self.one_of(&ids), self.add_credential());
        self.by_staff(Command::RevokeCredential(RevokeCredential { credential }))
    }

    pub(super) fn add_issuer(&mut self) -> (Caller, Command) {
        let name = (*self.rng.pick(&ISSUERS)).to_owned();
        // Issuers sometimes have the same URL, and then sometimes the same keys.
        let url = format!("https://issuer-{}.example", self.rng.below(2));
        let percent = if self.level() >= BASELINE { 30 } else { 0 };
        let login_client = self.maybe(percent, |workload| {
            let id = workload.text();
            let has_secret = workload.level() >= SAFE_DEFAULTS && id.len().is_multiple_of(2);
            let public_secret = has_secret.then(|| id.clone());
            Box::new(LoginClient { id, scopes: workload.text(), public_secret })
        });
        let issuer = IssuerRecord {
            name,
            url,
            login_client,
            keys: self.maybe(70, Self::text),
            ..issuer_record()
        };
        self.by_staff(Command::AddIssuer(AddIssuer { issuer }))
    }

    pub(super) fn remove_issuer(&mut self) -> (Caller, Command) {
        let issuers = self.state().issuers();
        let name = or_create!(self.one_of(&issuers), self.add_issuer()).name;
        self.by_staff(Command::RemoveIssuer(RemoveIssuer { name }))
    }

    pub(super) fn set_mail(&mut self) -> (Caller, Command) {
        let principal = or_create!(self.guest(), self.create_principal()).id;
        let mail = self.maybe(70, Self::address);
        self.by_staff(Command::SetMail(SetMail { principal, mail }))
    }

    pub(super) fn add_subscription(&mut self) -> (Caller, Command) {
        let to = match self.flip() {
            true => NotificationDestination::Mail(self.address()),
            false => NotificationDestination::Webhook {
                host: "hooks.example".to_owned(),
                wrapped: self.material(),
                is_chat: (self.has_teams() && self.flip()).then_some(true),
            },
        };
        let topics = self.maybe(50, |it| *it.rng.pick(&Topic::ALL)).into_iter().collect();
        let (id, name) = (RecipientId(self.fresh_id()), self.text());
        let instance = (self.has_teams() && self.flip()).then(|| self.open_instance());
        self.by_staff(Command::AddSubscription(AddSubscription { id, name, to, topics, instance }))
    }

    pub(super) fn remove_subscription(&mut self) -> (Caller, Command) {
        let subscriptions = self.state().subscriptions();
        let found = or_create!(self.one_of(&subscriptions), self.add_subscription());
        let command = RemoveSubscription { name: found.name, id: found.id };
        self.by_staff(Command::RemoveSubscription(command))
    }
}
