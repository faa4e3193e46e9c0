//! Descriptions of the commands for principals, credentials, roles and subscriptions.

use super::CommandDescriber;
use super::format_values::{duration, list, quoted};
use crate::access::credentials::Credential;
use crate::access::document::{AccessDocument, Allowance};
use crate::codec::hex;
use crate::events::model::NotificationDestination;
use crate::machine::command::*;

impl CommandDescriber<'_> {
    pub(super) fn create_principal(&self, command: &CreatePrincipal) -> String {
        let CreatePrincipal { id: _, name, certificate, mail } = command;
        let certificate =
            certificate.iter().map(|uri| format!("the certificate name {}", quoted(uri)));
        let mail = mail.iter().map(|address| format!("the email address {address}"));
        let details = list(certificate.chain(mail), "no credential");
        format!("create the principal {name} with {details}")
    }

    pub(super) fn disable_principal(&self, command: &DisablePrincipal) -> String {
        let DisablePrincipal { principal } = command;
        format!("disable {}", self.principal(principal))
    }

    pub(super) fn set_mail(&self, SetMail { principal, mail }: &SetMail) -> String {
        match mail {
            Some(mail) => {
                format!("set the email address of {} to {mail}", self.principal(principal))
            }
            None => format!("remove the email address of {}", self.principal(principal)),
        }
    }

    pub(super) fn set_group_member(&self, command: &SetGroupMember) -> String {
        let SetGroupMember { group, principal, member } = command;
        match member {
            true => format!("add {} to the group {group}", self.principal(principal)),
            false => format!("remove {} from the group {group}", self.principal(principal)),
        }
    }

    pub(super) fn set_home_ring(&self, command: &SetHomeRing) -> String {
        let SetHomeRing { principal, instance, ring, is_home } = command;
        let (principal, ring) =
            (self.principal(principal), self.scope(&Scope::Ring(*instance, *ring)));
        match is_home {
            true => format!("make {ring} the home ring of {principal}"),
            false => format!("remove {ring} as the home ring of {principal}"),
        }
    }

    pub(super) fn create_token(&self, command: &CreateToken) -> String {
        let CreateToken {
            token,
            principal,
            hash: _,
            ttl_ms,
            bound_certificate,
            access_key,
            max_ttl_ms,
        } = command;
        let bound = bound_certificate.map_or_else(String::new, |sha256| {
            format!(", bound to the certificate with SHA-256 {}", hex(&sha256))
        });
        let (owner, life) = (self.principal(principal), duration(*ttl_ms));
        let kind = access_key.as_ref().map_or("a token".to_owned(), |it| {
            format!("an access key in {}", self.scope(&Scope::Instance(it.instance)))
        });
        let most = max_ttl_ms
            .map_or_else(String::new, |it| format!(" and renewable up to {}", duration(it)));
        format!("create {kind} for {owner} with ID {token}, valid for {life}{most}{bound}")
    }

    pub(super) fn add_credential(&self, command: &AddCredential) -> String {
        let AddCredential { principal, credential } = command;
        let matches = match credential {
            Credential::SubjectPattern { .. } => ", which accepts every subject that matches it,",
            _ => "",
        };
        let credential = quoted(&credential.id());
        format!("add the credential {credential}{matches} to {}", self.principal(principal))
    }

    pub(super) fn revoke_credential(&self, command: &RevokeCredential) -> String {
        let RevokeCredential { credential } = command;
        format!("revoke the credential {}", quoted(credential))
    }

    pub(super) fn remove_issuer(&self, RemoveIssuer { name }: &RemoveIssuer) -> String {
        format!("stop trusting OIDC issuer {name}")
    }

    pub(super) fn bind_role(&self, command: &BindRole) -> String {
        let BindRole {
            grant: Grant { role, subject, scope, source: _ },
            id: _,
            until_ms,
            restriction,
        } = command;
        let until = until_ms.map_or_else(String::new, |at| format!(" until {}", self.0.time(at)));
        let (subject, scope) = (self.subject(subject), self.scope(scope));
        let (actions, context) = restriction
            .as_deref()
            .map_or((None, None), |it| (it.actions.as_ref(), it.context.as_ref()));
        let only = actions.map_or_else(String::new, |all| {
            format!(", only for {}", list(all.iter().map(ToString::to_string), "nothing"))
        });
        let context = context.map_or_else(String::new, |condition| {
            format!(", for key uses whose encryption context has {condition}")
        });
        format!("bind the role {role} to {subject} in {scope}{until}{only}{context}")
    }

    pub(super) fn unbind_role(&self, command: &UnbindRole) -> String {
        let UnbindRole { grant: Grant { role, subject, scope, source: _ } } = command;
        let (subject, scope) = (self.subject(subject), self.scope(scope));
        format!("unbind the role {role} from {subject} in {scope}")
    }

    pub(super) fn put_access_document(&self, command: &PutAccessDocument) -> String {
        let PutAccessDocument { key, document } = command;
        let (key, described) = (self.key(key), self.access_document(document));
        match document.id.kind {
            DocumentKind::Grant => format!("give {key} the grant {described}"),
            DocumentKind::Policy => format!("replace the access policy of {key} by {described}"),
        }
    }

    pub(super) fn remove_access_document(&self, command: &RemoveAccessDocument) -> String {
        let RemoveAccessDocument { key, document } = command;
        format!("remove {document} and its role bindings from {}", self.key(key))
    }

    /// Leaves the text out, because only the allowances decide what the document permits.
    pub(super) fn access_document(&self, document: &AccessDocument) -> String {
        let AccessDocument { id, text: _, allowances, retirers } = document;
        let allowed = |Allowance { principal, actions, context }: &Allowance| {
            let actions = list(actions.iter().map(ToString::to_string), "nothing");
            let context = context.as_ref().map_or_else(String::new, |condition| {
                format!(", for key uses whose encryption context has {condition}")
            });
            format!("allows {} {actions}{context}", self.principal(principal))
        };
        let retires = retirers.iter().map(|it| format!("{} can retire it", self.principal(it)));
        let parts: Vec<_> = allowances.iter().map(allowed).chain(retires).collect();
        format!(
            "{id} ({})",
            if parts.is_empty() { "allows nothing".to_owned() } else { parts.join("; ") }
        )
    }

    pub(super) fn add_subscription(&self, command: &AddSubscription) -> String {
        let AddSubscription { id: _, name, to, topics } = command;
        let events = list(topics.iter().map(|topic| topic.name().to_owned()), "all events");
        let to = match to {
            NotificationDestination::Webhook { host, wrapped: _ } => format!("a webhook on {host}"),
            NotificationDestination::Mail(address) => address.clone(),
        };
        format!("add the subscription {name}, which sends {events} to {to}")
    }

    pub(super) fn remove_subscription(&self, command: &RemoveSubscription) -> String {
        let RemoveSubscription { name, id: _ } = command;
        format!("remove the subscription {name}")
    }
}
