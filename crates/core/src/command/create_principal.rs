//! Creating a principal.

use super::set_mail::set_mail;
use crate::access::Authenticated;
use crate::facts::Facts;
use crate::features;
use crate::grant::Scope;
use crate::ids::PrincipalId;
use crate::limits;
use crate::model::PrincipalRecord;
use crate::outcome::{Bounded, Effect, ObjectKind, Refusal};
use crate::roles::Action;
use crate::rules::{About, Rules};
use crate::seal;
use crate::step::Step;
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;

/// Creates a principal.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreatePrincipal {
    /// Id, made by the node.
    #[n(0)]
    pub id: PrincipalId,
    /// Unique name.
    #[n(1)]
    pub name: String,
    /// SAN URI of client certificates that stand for it: its first credential.
    #[n(2)]
    pub certificate: Option<String>,
    /// Where it gets mail.
    #[n(3)]
    pub mail: Option<String>,
}

impl Rules for CreatePrincipal {
    fn about(&self) -> About {
        About::of_place("CreatePrincipal", Action::ManagePrincipals, Scope::Cluster)
    }

    fn since(&self) -> u32 {
        self.mail.as_ref().map_or(1, |_| features::NOTICES)
    }

    fn facts(&self) -> Facts {
        Facts::one("principal", self.id)
    }

    fn gives_credentials(&self) -> bool {
        true
    }

    fn apply(&self, step: &mut Step<'_, '_>, _: &Authenticated) -> Result<Effect, Refusal> {
        seal::confirmed(step.state)?;
        let read = step.read();
        if read.principal(self.id).is_some() || read.principal_named(&self.name).is_some() {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Principal });
        }
        if self.certificate.as_ref().is_some_and(|uri| read.owner_of(uri).is_some()) {
            return Err(Refusal::AlreadyExists { what: ObjectKind::Certificate });
        }
        Bounded::NameBytes.check(self.name.len(), limits::NAME_BYTES)?;
        let uri_len = self.certificate.as_ref().map_or(0, String::len);
        Bounded::CertificateBytes.check(uri_len, limits::CERTIFICATE_URI_BYTES)?;
        let mut record = PrincipalRecord {
            id: self.id,
            name: self.name.clone(),
            disabled: false,
            groups: BTreeSet::new(),
            certificate: self.certificate.clone(),
            tokens: 0,
            since: step.since(),
            credentials: None,
            mail: None,
            until_ms: None,
            joined: None,
        };
        set_mail(step, &mut record, self.mail.clone())?;
        step.state.put_principal(&record);
        Ok(Effect::Principal(self.id))
    }
}
