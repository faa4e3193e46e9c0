//! Converts principals, tokens, issuers and role bindings to API messages.

use super::client_certificates::pin_expiry_ms;
use crate::time::timestamp;
use conclave_core::access::credentials::Credential;
use conclave_core::access::document::DocumentRecord;
use conclave_core::access::issuers::IssuerRecord;
use conclave_core::access::login::{Login, LoginKind};
use conclave_core::access::model::{BindingRecord, PrincipalRecord, TokenRecord};
use conclave_core::access::restriction::{ContextCondition, Restriction};
use conclave_core::access::roles::Action;
pub use conclave_core::codec::hex;
use conclave_core::ids::{InstanceId, KeyId, PrincipalId};
use conclave_core::machine::command::{Grant, Scope, Subject};
use conclave_core::state::State;
use conclave_core::state::view::StateView;
use conclave_formats::access_key::{AccessKeyId, Account};
use conclave_proto::v1;

/// Renders a principal with its credentials.
pub fn principal(state: &State<'_>, view: &StateView, record: PrincipalRecord) -> v1::Principal {
    let credentials = record.credentials().map(|credential| v1::Credential {
        kind: kind(&credential).to_owned(),
        id: credential.id(),
        expires_at: pin_expiry_ms(state, &record, &credential).map(timestamp),
        last_used_at: state.credential_used_at_ms(&credential.id()).map(timestamp),
    });
    let credentials: Vec<_> = credentials.collect();
    let own = view.tokens_of(record.id).filter(|token| !token.revoked);
    let own = own.map(|token| v1::Credential {
        kind: if token.access_key.is_some() { "access-key" } else { "token" }.to_owned(),
        id: token.id.to_string(),
        expires_at: token.expires_at_ms.map(timestamp),
        last_used_at: state.credential_used_at_ms(&token.id.to_string()).map(timestamp),
    });
    let instances = record.home_rings.iter().flat_map(|all| all.keys());
    let mut home_rings: Vec<_> =
        instances.filter_map(|it| home_ring(state, &record, *it)).collect();
    home_rings.sort_by(|a, b| a.instance.cmp(&b.instance));
    v1::Principal {
        home_rings,
        home_instance: record
            .home_instance
            .and_then(|id| state.instance(id))
            .map(|it| it.name)
            .unwrap_or_default(),
        instance: record
            .instance
            .and_then(|id| state.instance(id))
            .map(|it| it.name)
            .unwrap_or_default(),
        id: record.id.to_string(),
        name: record.name,
        disabled: record.disabled,
        suspended: record.suspended.unwrap_or_default(),
        groups: record.groups.into_iter().collect(),
        credentials: credentials.into_iter().chain(own).collect(),
        email: record.mail.unwrap_or_default(),
    }
}

/// Renders a principal's home ring in an instance; `None` if it has none, or the instance was deleted.
pub fn home_ring(
    state: &State<'_>,
    principal: &PrincipalRecord,
    instance: InstanceId,
) -> Option<v1::HomeRing> {
    let id = principal.home_ring(instance)?;
    let name = state.ring(instance, id).map(|ring| ring.name);
    Some(v1::HomeRing {
        instance: state.instance(instance)?.name,
        deleted: name.is_none(),
        ring: name.unwrap_or_else(|| id.to_string()),
    })
}

fn kind(credential: &Credential) -> &'static str {
    match credential {
        Credential::Certificate(_) if credential.is_pin() => "cert-pin",
        Credential::Certificate(_) => "cert",
        Credential::Subject { .. } => "jwt",
        Credential::SubjectPattern { .. } => "jwt-pattern",
        Credential::SigningKey(_) => "signing-key",
    }
}

/// Renders a JWT issuer.
pub fn issuer(record: &IssuerRecord) -> v1::Issuer {
    let client = record.login_client.as_deref();
    let scopes = client.map_or("", |client| &client.scopes);
    v1::Issuer {
        name: record.name.clone(),
        url: record.url.clone(),
        audience: record.audience.clone(),
        algorithms: record.algorithms.iter().map(ToString::to_string).collect(),
        has_keys: record.keys.is_some(),
        login_client_id: client.map(|client| client.id.clone()).unwrap_or_default(),
        has_login_public_secret: client.is_some_and(|client| client.public_secret.is_some()),
        login_scopes: scopes.split_whitespace().map(str::to_owned).collect(),
    }
}

/// Renders a token's metadata. The secret is never included: only the token's holder has it.
pub fn token(state: &State<'_>, record: &TokenRecord) -> v1::Token {
    v1::Token {
        id: record.id.to_string(),
        principal: name_of(state, record.principal),
        created_at: Some(timestamp(record.created_at_ms)),
        expires_at: record.expires_at_ms.map(timestamp),
        revoked: record.revoked,
        last_used_at: state.credential_used_at_ms(&record.id.to_string()).map(timestamp),
        bound_certificate: record.bound_certificate.map_or_else(String::new, |hash| hex(&hash)),
        session: record.session.is_some(),
        max_expires_at: record.max_expires_at_ms.map(timestamp),
        child: false,
        instance: record
            .access_key
            .as_ref()
            .and_then(|it| state.instance(it.instance))
            .map(|it| it.name)
            .unwrap_or_default(),
        access_key_id: record.access_key.as_ref().map_or_else(String::new, |it| {
            AccessKeyId { account: Account(it.account), token: record.id.0 }.to_string()
        }),
    }
}

/// Renders a login like a stored session.
pub fn login(view: &StateView, principal: PrincipalId, login: &Login) -> v1::Token {
    v1::Token {
        id: login.id.to_string(),
        principal: crate::keys::render::name_of(view, principal),
        created_at: Some(timestamp(login.created_at_ms)),
        expires_at: Some(timestamp(login.expires_at_ms)),
        max_expires_at: Some(timestamp(login.expires_at_ms)),
        session: true,
        child: login.kind == LoginKind::Child,
        ..v1::Token::default()
    }
}

/// Renders a role binding.
pub fn binding(state: &State<'_>, view: &StateView, record: &BindingRecord) -> v1::Binding {
    let Grant { role, subject, scope, source } = &record.grant;
    v1::Binding {
        id: record.id.to_string(),
        role: role.to_string(),
        subject: match subject {
            Subject::Principal(id) => format!("principal:{}", name_of(state, *id)),
            Subject::Group(group) => format!("group:{group}"),
        },
        scope: scope_text(state, view, *scope),
        scope_name: String::new(),
        until: record.until_ms.map(timestamp),
        restriction: record.restriction.as_deref().map(restriction),
        source: source.map_or_else(String::new, |it| it.document.to_string()),
    }
}

/// Renders a grant or an access policy.
pub fn access_document(record: DocumentRecord) -> v1::AccessDocument {
    v1::AccessDocument {
        id: record.document.id.id.to_string(),
        key_id: record.key.to_string(),
        created_at: Some(timestamp(record.created_at_ms)),
        names_principals: !record.document.allowances.is_empty(),
        text: record.document.text,
    }
}

/// Renders what a binding permits less than its role.
pub fn restriction(restriction: &Restriction) -> v1::Restriction {
    let Restriction { actions, context } = restriction;
    let pairs = context.iter().flat_map(ContextCondition::flat_pairs);
    let mut actions = actions.clone();
    // An empty list would read as all actions. Only a restore can leave no action.
    actions.iter_mut().filter(|all| all.is_empty()).for_each(|all| all.extend([Action::Status]));
    v1::Restriction {
        actions: actions.iter().flatten().map(ToString::to_string).collect(),
        context: pairs
            .map(|(name, value)| v1::ContextPair { name: name.to_owned(), value: value.to_owned() })
            .collect(),
        exact_context: context.as_ref().is_some_and(|it| it.exact),
    }
}

/// Formats a scope. Instances and rings are shown by name, or by id if they no longer exist.
pub(crate) fn scope_text(state: &State<'_>, view: &StateView, scope: Scope) -> String {
    let instance_name = |id: InstanceId| {
        view.instance(id).map_or_else(|| id.to_string(), |instance| instance.name.clone())
    };
    match scope {
        Scope::Cluster => "cluster".to_owned(),
        Scope::Instance(instance) => format!("instance:{}", instance_name(instance)),
        Scope::Ring(instance, ring) => {
            let name = state.ring(instance, ring).map_or_else(|| ring.to_string(), |r| r.name);
            format!("ring:{}/{name}", instance_name(instance))
        }
        Scope::Key(key) => format!("key:{key}"),
    }
}

/// Returns `INSTANCE/ALIAS`, if the key exists and has an alias. Does not check who may know that name.
pub(crate) fn key_name(state: &State<'_>, view: &StateView, id: KeyId) -> Option<String> {
    let key = state.key(id)?;
    Some(format!("{}/{}", view.instance(key.instance)?.name, key.aliases.first()?))
}

/// Returns `key:INSTANCE/ALIAS`, if the scope is a key that has a [`key_name`].
pub(crate) fn key_scope_name(state: &State<'_>, view: &StateView, scope: Scope) -> Option<String> {
    let Scope::Key(id) = scope else { return None };
    Some(format!("key:{}", key_name(state, view, id)?))
}

/// Returns a principal's name, or its id if the principal no longer exists.
pub(crate) fn name_of(state: &State<'_>, id: PrincipalId) -> String {
    state.principal(id).map_or_else(|| id.to_string(), |record| record.name)
}
