//! Removing a trusted JWT issuer.

use crate::access::Authenticated;
use crate::access::grant::Scope;
use crate::access::issuers::IssuerRecord;
use crate::access::roles::Action;
use crate::audit::facts::AuditFacts;
use crate::machine::context::ApplyContext;
use crate::machine::outcome::{Effect, ObjectKind, Refusal};
use crate::machine::rules::{CommandRules, CommandSpec};
use minicbor::{Decode, Encode};

/// Removes a JWT issuer. Its JWTs are no longer accepted.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RemoveIssuer {
    /// The name of the issuer.
    #[n(0)]
    pub name: String,
}

impl CommandRules for RemoveIssuer {
    fn about(&self) -> CommandSpec {
        CommandSpec::of_place("RemoveIssuer", Action::ManagePrincipals, Scope::Cluster)
    }

    fn facts(&self) -> AuditFacts {
        AuditFacts::one("issuer", &self.name)
    }

    fn apply(&self, step: &mut ApplyContext, _: &Authenticated) -> Result<Effect, Refusal> {
        let issuer = step.read().issuer(&self.name);
        let issuer = issuer.ok_or(Refusal::NotFound { what: ObjectKind::Issuer })?;
        step.state.put_issuer(&IssuerRecord { keys: None, removed: true, ..issuer });
        Ok(Effect::Issuer)
    }
}
