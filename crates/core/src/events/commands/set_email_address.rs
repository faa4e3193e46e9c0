//! Setting a principal's mail address.

use super::SetMail;
use crate::access::model::PrincipalRecord;
use crate::access::principal_helpers;
use crate::access::services;
use crate::events::model::DeliveryRecord;
use crate::ids::RecipientId;
use crate::machine::prelude::*;
use crate::state::State;
use crate::{limits, seal};

impl CommandRules for SetMail {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place(CommandName::SetMail, Action::ManagePrincipals, Scope::Cluster)
    }

    fn target(&self, state: &State<'_>) -> CommandTarget {
        services::target(state, Some(self.principal))
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let mut record = principal_helpers::find(step.state, self.principal)?;
        set_mail(step, &mut record, self.mail.clone())?;
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.principal))
    }

    fn declare(&self, record: &mut Declaration) {
        decide!(
            Self {
                principal: record.since(1, "principal", principal),
                mail: record.since(1, "email", mail)
            } = self
        );

        record.text(&|words| match mail {
            Some(mail) => {
                format!("set the email address of {} to {mail}", words.principal(principal))
            }
            None => format!("remove the email address of {}", words.principal(principal)),
        });
    }

    fn irreversible_effects(&self, _: &EffectDescriber) -> Option<String> {
        None
    }

    fn on_restore(&self) -> RestoreRule {
        RestoreRule::Holds(&[ReappliedChange::Recipients])
    }
}

/// Sets the address in `record`, which the caller must store. A new recipient is notified of future events only.
pub(crate) fn set_mail(
    step: &mut ApplyContext,
    record: &mut PrincipalRecord,
    mail: Option<String>,
) -> Result<(), Refusal> {
    LimitKind::MailBytes.check(mail.as_ref().map_or(0, String::len), limits::MAIL_BYTES)?;
    set_checked_mail(step, record, mail);
    Ok(())
}

/// Like [`set_mail`], for an address that is known to be short enough.
pub(crate) fn set_checked_mail(
    step: &mut ApplyContext,
    record: &mut PrincipalRecord,
    mail: Option<String>,
) {
    let id = RecipientId(record.id.0);
    match (&record.mail, &mail) {
        (None, Some(_)) => {
            let next = DeliveryRecord::from(step.machine.next_event);
            step.state.put_delivery(id, &next);
        }
        (Some(_), None) => step.state.delete_delivery(id),
        _ => {}
    }
    record.mail = mail;
}
