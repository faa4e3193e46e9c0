//! Creating a principal.

use super::CreatePrincipal;
use crate::access::grant::Subject;
use crate::access::model::PrincipalRecord;
use crate::access::services;
use crate::approvals::PrivilegeImpact;
use crate::approvals::description::format_values::{list, quoted};
use crate::events::commands::set_email_address::set_mail;
use crate::ids::InstanceId;
use crate::machine::prelude::*;
use crate::state::State;
use crate::{feature_levels, instances, limits, seal};
use conclave_formats::names::qualified;

impl CommandRules for CreatePrincipal {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(
            CommandName::CreatePrincipal,
            Action::ManagePrincipals,
            Scope::Cluster,
        )
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        services::target_of_name(state, &self.name)
    }

    fn stake(&self, _: &ApplyContext) -> PrivilegeImpact {
        match self.is_service() && self.certificate.is_some() {
            true => PrivilegeImpact::As(Subject::Principal(self.id)),
            false => PrivilegeImpact::Nothing,
        }
    }

    fn since(&self) -> u32 {
        if self.is_service() { feature_levels::SAFE_DEFAULTS } else { 1 }
    }

    fn issues_credentials(&self) -> bool {
        true
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let mut record = PrincipalRecord {
            certificate: self.certificate.clone(),
            since: step.since(),
            instance: self.instance_with_room(step)?,
            ..PrincipalRecord::new(self.id, self.name.clone())
        };

        let read = step.read();
        if read.principal(self.id).is_some() || read.principal_named(&self.name).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Principal });
        }
        // Before the next check, which would tell a team which certificate names others have.
        record.credentials().try_for_each(|it| services::check_credential(&read, &record, &it))?;
        if self.certificate.as_ref().is_some_and(|uri| read.owner_of(uri).is_some()) {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Certificate });
        }
        let (_, own_name) = qualified::split(&self.name);
        LimitKind::NameBytes.check(own_name.len(), limits::NAME_BYTES)?;
        let uri_len = self.certificate.as_ref().map_or(0, String::len);
        LimitKind::CertificateBytes.check(uri_len, limits::CERTIFICATE_URI_BYTES)?;

        set_mail(step, &mut record, self.mail.clone())?;
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.id))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                id: record.since(1, "principal", id),
                name: record.fact("name", name),
                certificate: record.fact("credential", certificate),
                mail: record.fact("email", mail)
            } = self
        );

        record.text(&|_| {
            let certificate =
                certificate.iter().map(|uri| format!("the certificate name {}", quoted(uri)));
            let mail = mail.iter().map(|address| format!("the email address {address}"));
            let details = list(certificate.chain(mail), "no credential");
            format!("create the principal {name} with {details}")
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Lost
    }
}

impl CreatePrincipal {
    fn is_service(&self) -> bool {
        qualified::split(&self.name).0.is_some()
    }

    /// Returns the instance of a new service, if it is open and has room for one more.
    fn instance_with_room(&self, step: &ApplyContext) -> Result<Option<InstanceId>, Refusal> {
        let (Some(name), _) = qualified::split(&self.name) else { return Ok(None) };
        let id = step.read().instance_named(name);
        let id = id.ok_or(Refusal::NotFound { what: ObjectKind::Instance })?;

        let present = step.read().services(&instances::find_open(step, id)?).len();
        LimitKind::Services.check(present + 1, limits::SERVICES_PER_INSTANCE)?;
        Ok(Some(id))
    }
}
