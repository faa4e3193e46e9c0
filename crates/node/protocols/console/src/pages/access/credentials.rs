//! The list of tokens, the rows that show credentials, and the forms that add and revoke them.

use super::navigation::{back, has_words, page_of, principal_url};
use crate::display::{HtmlTime, time};
use crate::error::{PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::access::roles::Action;
use conclave_core::approvals::signing::SigningKey;
use conclave_proto::{rpc, v1};
use futures::try_join;

#[derive(Template)]
#[template(path = "tokens.html")]
struct TokenListPage<'a> {
    frame: PageLayout,
    credentials: Vec<CredentialRow>,
    total: usize,
    next: Option<String>,
    search: &'a str,
}

/// A credential that has neither expired nor been revoked, as the template `credentials.html` shows it.
pub(super) struct CredentialRow {
    pub(super) id: String,
    pub(super) principal: String,
    pub(super) principal_url: String,
    pub(super) kind: &'static str,
    /// Whether the cluster stores it as a token, which has its own expiry and its own call for the revocation.
    pub(super) is_token: bool,
    pub(super) is_revocable: bool,
    pub(super) is_current_session: bool,
    pub(super) created: Option<HtmlTime>,
    pub(super) ends: Option<HtmlTime>,
    pub(super) last_used: Option<HtmlTime>,
}

impl CredentialRow {
    /// Returns the valid tokens, sessions and access keys, sorted by principal and then by age.
    pub(super) fn of_tokens(
        visit: &ConsoleRequest,
        viewer: &Viewer,
        mut tokens: Vec<v1::Token>,
    ) -> Vec<CredentialRow> {
        let now = HtmlTime::ms(visit.clock.wall_ms());
        tokens.retain(|it| {
            !it.revoked && time(it.expires_at.as_ref()).is_none_or(|end| Some(end) > now)
        });
        tokens.sort_by_cached_key(|it| (it.principal.clone(), time(it.created_at.as_ref())));
        let session = visit.session.map(|id| id.to_string());
        let row = |it: v1::Token| CredentialRow {
            kind: match (it.session, it.access_key_id.is_empty()) {
                (true, _) => "session",
                (false, true) => "token",
                (false, false) => "access key",
            },
            is_token: true,
            is_revocable: viewer.may_on_principal(Action::ManagePrincipals, &it.principal),
            is_current_session: session.as_ref() == Some(&it.id),
            created: time(it.created_at.as_ref()),
            ends: time(it.expires_at.as_ref()),
            last_used: time(it.last_used_at.as_ref()),
            id: if it.access_key_id.is_empty() { it.id } else { it.access_key_id },
            principal_url: principal_url(&it.principal),
            principal: it.principal,
        };
        tokens.into_iter().map(row).collect()
    }

    /// Returns a principal's credentials other than tokens.
    pub(super) fn of_principal(viewer: &Viewer, principal: &v1::Principal) -> Vec<CredentialRow> {
        let row = |it: &v1::Credential| {
            let kind = match it.kind.as_str() {
                "token" | "access-key" => return None,
                "cert" => "client certificate",
                "cert-pin" => "KMIP certificate",
                "jwt" => "JWT subject",
                "jwt-pattern" => "JWT subject pattern",
                "signing-key" if it.id.starts_with("passkey:") => "passkey",
                "signing-key" => "signing key",
                _ => "credential",
            };
            Some(CredentialRow {
                id: it.id.clone(),
                principal: principal.name.clone(),
                principal_url: principal_url(&principal.name),
                kind,
                is_token: false,
                is_revocable: viewer.may_on_principal(Action::ManagePrincipals, &principal.name),
                is_current_session: false,
                created: None,
                ends: time(it.expires_at.as_ref()),
                last_used: time(it.last_used_at.as_ref()),
            })
        };
        principal.credentials.iter().filter_map(row).collect()
    }
}

pub(super) async fn list(visit: &ConsoleRequest) -> PageResult {
    let (viewer, found) =
        try_join!(Viewer::of(visit), visit.call::<rpc::ListTokens>(Default::default()))?;
    let search = visit.query("search").trim();
    let mut rows = CredentialRow::of_tokens(visit, &viewer, found.tokens);
    rows.retain(|it| has_words(&format!("{} {} {}", it.principal, it.kind, it.id), search));

    let total = rows.len();
    let (credentials, next) = page_of(visit, rows);
    let frame = PageLayout::new(visit, &viewer, "/access");
    Ok(ConsoleResponse::page(&TokenListPage { frame, credentials, total, next, search }))
}

pub(in crate::pages) async fn revoke_token(visit: &ConsoleRequest) -> PageResult {
    let token_id = visit.form("credential").to_owned();
    visit
        .change::<rpc::RevokeToken>(v1::RevokeTokenRequest { token_id, ..Default::default() })
        .await?;
    Ok(back(visit))
}

pub(in crate::pages) async fn revoke(visit: &ConsoleRequest) -> PageResult {
    let id = visit.exact_form("credential").to_owned();
    visit
        .change::<rpc::RevokeCredential>(v1::RevokeCredentialRequest { id, ..Default::default() })
        .await?;
    Ok(back(visit))
}

pub(super) fn is_private_key(text: &str) -> bool {
    text.contains("PRIVATE KEY")
}

pub(in crate::pages) async fn add_signing_key(visit: &ConsoleRequest) -> PageResult {
    let line = visit.form("signing_key");
    if is_private_key(line) {
        let message = "This is a private key, which only its owner may have. Have them make a new one, and paste its .pub file.";
        return Err(PageError::field(message).into());
    }

    let base64 = SigningKey::SSH_TYPES.iter().find_map(|kind| line.strip_prefix(kind));
    let key = base64.map(SigningKey::from_openssh_base64).ok_or_else(|| {
        PageError::field(
            "Paste one public key: the line from the page Passkeys, or from a .pub file.",
        )
    })?;
    let key = key.map_err(|error| PageError::field(&format!("Signing key: {error}.")))?;

    let principal = visit.given("principal").to_owned();
    let url = principal_url(&principal);
    let credential = Some(v1::add_credential_request::Credential::SigningKey(key.to_bytes()));
    let request = v1::AddCredentialRequest { principal, credential, ..Default::default() };
    visit.change::<rpc::AddCredential>(request).await?;
    Ok(ConsoleResponse::go(&url))
}
