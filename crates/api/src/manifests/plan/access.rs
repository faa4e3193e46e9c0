//! Plans issuers, principals, groups and role bindings.

use super::{Described, Planner, Stop, changed, items, mistake};
use crate::access::{parse_credentials, parse_restriction};
use crate::events::parse::optional_mail;
use crate::manifests::export;
use conclave_core::access::Resource;
use conclave_core::access::credentials::{Credential, PIN_PREFIX};
use conclave_core::access::model::PrincipalRecord;
use conclave_core::access::restriction::Restriction;
use conclave_core::approvals::signing::SigningKey;
use conclave_core::ids::PrincipalId;
use conclave_core::machine::command::{
    AddCredential, AddIssuer, BindRole, Command, CreatePrincipal, Grant, RevokeCredential, Scope,
    SetGroupMember, SetHomeRing, SetMail, Subject, UnbindRole,
};
use conclave_proto::v1;
use conclave_proto::v1::add_credential_request::Credential as Given;
use conclave_service::error::ApiError;
use conclave_service::request::validate;
use data_encoding::HEXLOWER_PERMISSIVE;
use std::collections::BTreeMap;

impl Planner<'_> {
    pub(super) fn issuer(&mut self, entry: &v1::ManifestIssuer) -> Result<(), Stop> {
        self.covers(None)?;
        self.describe(Described::Named("issuer", entry.name.clone()))?;
        let v1::ManifestIssuer {
            name,
            url,
            audience,
            algorithms,
            jwks,
            login_client_id,
            login_scopes,
        } = entry.clone();
        let present = self.state().issuer(&name);
        let given = v1::AddIssuerRequest {
            name,
            url,
            audience,
            algorithms,
            jwks,
            login_client_id,
            login_scopes,
            ..Default::default()
        };

        let issuer =
            parse_credentials::issuer(&parse_credentials::completed(given, present.clone()))?;
        // Editors change line ends and indentation.
        let compared = |record| {
            let entry = export::issuer(record);
            v1::ManifestIssuer { jwks: entry.jwks.split_whitespace().collect(), ..entry }
        };
        if present.map(compared) != Some(compared(issuer.clone())) {
            self.push(Command::AddIssuer(AddIssuer { issuer }))?;
        }
        Ok(())
    }

    pub(super) fn principal(&mut self, entry: &v1::ManifestPrincipal) -> Result<(), Stop> {
        let name = &entry.name;
        validate::principal_or_service_name(name)?;
        self.covers(name.split_once('/').map(|(instance, _)| instance))?;
        self.describe(Described::Named("principal", name.clone()))?;
        let mail = entry.email.as_deref().map(optional_mail).transpose()?;

        if self.state().principal_named(name).is_none() {
            let (id, name, mail) =
                (PrincipalId(self.new_id()), name.clone(), mail.clone().flatten());
            self.push(Command::CreatePrincipal(CreatePrincipal {
                id,
                name,
                certificate: None,
                mail,
            }))?;
            if items(&entry.cert_sans).is_empty() && items(&entry.jwt_subjects).is_empty() {
                self.notes.push(format!(
                    "{0} will need a token to log in: conclave token create {0} --token-out FILE",
                    entry.name
                ));
            }
        }
        let Some(present) = self.find_principal(name)? else {
            self.notes.push(format!("{name} is disabled, and stays so"));
            return Ok(());
        };
        if present.is_suspended() {
            self.notes.push(format!("{name} is suspended, and stays so"));
        }

        let principal = present.id;
        if let Some(mail) = changed(mail, present.mail.clone()) {
            self.push(Command::SetMail(SetMail { principal, mail }))?;
        }
        for credential in self.credentials(entry, &present)? {
            if self.state().owner_of(&credential.id()) != Some(principal) {
                self.push(Command::AddCredential(AddCredential { principal, credential }))?;
            }
        }
        self.home_rings(&entry.home_rings, &present)?;

        for role in items(&entry.roles) {
            let (role, subject) = (validate::role(role)?, Subject::Principal(principal));
            self.bind(
                Grant { role, subject, scope: present.scope(), source: None },
                Some(None),
                Some(None),
            )?;
        }
        Ok(())
    }

    fn home_rings(&mut self, names: &[String], owner: &PrincipalRecord) -> Result<(), Stop> {
        for name in names {
            let (instance, ring) = self.find_ring(name)?;
            self.describe(Described::Named("home ring", format!("{} {instance}", owner.name)))?;
            if owner.home_ring(instance) != Some(ring) {
                self.push(Command::SetHomeRing(SetHomeRing {
                    principal: owner.id,
                    instance,
                    ring,
                    is_home: true,
                }))?;
            }
        }
        Ok(())
    }

    fn credentials(
        &self,
        entry: &v1::ManifestPrincipal,
        owner: &PrincipalRecord,
    ) -> Result<Vec<Credential>, ApiError> {
        let parse = |given| parse_credentials::credential(Some(&given), &self.node.ctx.config);
        let signing_keys = items(&entry.signing_keys).iter().map(|line| {
            let key =
                SigningKey::from_openssh_base64(line.trim().split_once(' ').unwrap_or_default().1);
            let key = key.map_err(|error| ApiError::field("signing_keys", error))?;
            // One key pair can have several forms.
            let own = owner
                .credentials()
                .find(|it| it.signing_key().is_some_and(|own| own.is_same_pair(&key)));
            Ok(own.unwrap_or(Credential::SigningKey(key)))
        });
        let certificates =
            items(&entry.cert_sans).iter().map(|name| match name.strip_prefix(PIN_PREFIX) {
                Some(hex) => parse(Given::CertSha256(
                    HEXLOWER_PERMISSIVE.decode(hex.as_bytes()).unwrap_or_default(),
                )),
                None => parse(Given::CertSan(name.clone())),
            });
        let subjects =
            items(&entry.jwt_subjects).iter().map(|it| parse(Given::JwtSubject(it.clone())));
        signing_keys.chain(certificates).chain(subjects).collect()
    }

    pub(super) fn group(&mut self, entry: &v1::ManifestGroup) -> Result<(), Stop> {
        self.covers(None)?;
        let group = validate::group(&entry.name)?;
        self.describe(Described::Named("group", group.clone()))?;

        for name in items(&entry.members) {
            if let Some(new) = self.find_principal(name)?.filter(|it| !it.groups.contains(&group)) {
                self.push(Command::SetGroupMember(SetGroupMember {
                    group: group.clone(),
                    principal: new.id,
                    member: true,
                }))?;
            }
        }
        Ok(())
    }

    pub(super) fn binding(&mut self, entry: &v1::ManifestBinding) -> Result<(), Stop> {
        let (role, scope) = (validate::role(&entry.role)?, self.find_scope(&entry.scope)?);
        let subject = match (entry.principal.as_str(), entry.group.as_str()) {
            (name, "") if !name.is_empty() => match self.find_principal(name)? {
                Some(principal) => Subject::Principal(principal.id),
                None => return Ok(()),
            },
            ("", group) if !group.is_empty() => {
                Subject::Group(parse_credentials::group_with_roles(group)?)
            }
            _ => {
                return Err(mistake(
                    "a binding has either a principal or a group",
                    "name one of them",
                )
                .into());
            }
        };

        let is_known = self.reach.point.view.group_members(&entry.group).any(export::is_described)
            || self.described.contains(&Described::Named("group", entry.group.clone()));
        if !is_known
            && !entry.group.is_empty()
            && !entry.group.contains(':')
            && self.reach.scope == Scope::Cluster
        {
            self.notes.push(format!("the group {} has no members", entry.group));
        }

        let restriction = entry.restriction.as_ref().map(|given| {
            let is_narrowed = *given != v1::Restriction::default();
            is_narrowed
                .then(|| parse_restriction::restriction(Some(given), role).map(Box::new))
                .transpose()
        });
        let until_ms = validate::time("until", entry.until)?
            .map(|at_ms| Some(at_ms).filter(|at_ms| *at_ms > 0));
        self.bind(Grant { role, subject, scope, source: None }, until_ms, restriction.transpose()?)
    }

    /// The outer `None` keeps what the binding has.
    fn bind(
        &mut self,
        grant: Grant,
        until_ms: Option<Option<u64>>,
        restriction: Option<Option<Box<Restriction>>>,
    ) -> Result<(), Stop> {
        self.describe(Described::Binding(grant.clone()))?;
        let present = self.state().binding(&grant).map(|it| (it.until_ms, it.restriction));
        let kept = present.clone().unwrap_or_default();
        let wanted = (until_ms.unwrap_or(kept.0), restriction.unwrap_or(kept.1));

        let now_ms = self.reach.point.now.rights_ms();
        let has_ended = |until_ms: Option<u64>| until_ms.is_some_and(|end_ms| end_ms <= now_ms);
        if has_ended(wanted.0) {
            if present.is_some_and(|(until_ms, _)| !has_ended(until_ms)) {
                return self.push(Command::UnbindRole(UnbindRole { grant }));
            }
            let name = export::binding_name(&self.state(), &grant).unwrap_or_default();
            self.notes.push(format!("{name} is not granted, because its end has passed"));
            return Ok(());
        }
        if present.as_ref() != Some(&wanted) {
            let (id, (until_ms, restriction)) = (self.new_id(), wanted);
            self.push(Command::BindRole(BindRole { grant, id, until_ms, restriction }))?;
        }
        Ok(())
    }

    /// Removes what the lists of a principal's entry leave out.
    pub(super) fn remove_omitted_of_principal(
        &mut self,
        entry: &v1::ManifestPrincipal,
    ) -> Result<(), Stop> {
        let Some(present) = self.find_principal(&entry.name)? else { return Ok(()) };
        let wanted = self.credentials(entry, &present)?;

        for credential in present.credentials().filter(|it| !wanted.contains(it)) {
            let list = match credential {
                Credential::SigningKey(_) => &entry.signing_keys,
                Credential::Certificate(_) => &entry.cert_sans,
                Credential::Subject { .. } | Credential::SubjectPattern { .. } => {
                    &entry.jwt_subjects
                }
            };
            if list.is_some() {
                self.push(Command::RevokeCredential(RevokeCredential {
                    credential: credential.id(),
                }))?;
            }
        }

        let mut roles = self.state().bindings_of(&Subject::Principal(present.id));
        let now_ms = self.reach.point.now.rights_ms();
        roles.retain(|it| {
            entry.roles.is_some() && it.grant.scope == present.scope() && it.is_current(now_ms)
        });
        self.unbind_omitted(roles.into_iter().map(|it| it.grant))
    }

    /// Returns the lasting members that a group has before any part, by name.
    fn members(&self, group: &str) -> BTreeMap<String, PrincipalId> {
        let all = self.reach.point.view.group_members(group);
        all.filter(|it| export::is_described(it)).map(|it| (it.name.clone(), it.id)).collect()
    }

    pub(super) fn remove_omitted_members(&mut self, entry: &v1::ManifestGroup) -> Result<(), Stop> {
        let Some(wanted) = &entry.members else { return Ok(()) };
        let members = self.members(&entry.name);

        for (_, principal) in members.into_iter().filter(|(name, _)| !wanted.items.contains(name)) {
            self.push(Command::SetGroupMember(SetGroupMember {
                group: entry.name.clone(),
                principal,
                member: false,
            }))?;
        }
        Ok(())
    }

    pub(super) fn remove_omitted_bindings(&mut self, owns: &[String]) -> Result<(), Stop> {
        let mut owned = std::collections::BTreeSet::new();
        for (position, name) in owns.iter().enumerate() {
            self.entry = ("owns", position);
            owned.insert(self.find_scope(name)?);
        }
        if owned.is_empty() {
            return Ok(());
        }

        let state = self.state();
        let is_owned = |grant: &Grant| {
            let on = Resource::of_scope(&state, grant.scope);
            owned.contains(&grant.scope)
                || owned.iter().any(|scope| *scope != Scope::Cluster && on.is_in(*scope))
        };
        let grants = export::bindings(&state, self.reach).map(|it| it.grant);
        let grants: Vec<_> = grants.filter(is_owned).collect();
        self.unbind_omitted(grants)
    }

    fn unbind_omitted(&mut self, grants: impl IntoIterator<Item = Grant>) -> Result<(), Stop> {
        for grant in grants {
            if !self.described.contains(&Described::Binding(grant.clone())) {
                self.push(Command::UnbindRole(UnbindRole { grant }))?;
            }
        }
        Ok(())
    }
}
