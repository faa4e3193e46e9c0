//! Parses browser requests, and reads from the API on the user's behalf.

use crate::display::query_string;
use crate::error::{ConsoleError, PageError};
use crate::response::{ROOT, within_console};
use crate::session::ConsoleTlsMode;
use crate::single_sign_on::SingleSignOn;
use conclave_core::access::lookup_purpose::LookupPurpose;
use conclave_core::access::roles::Action;
use conclave_core::ports::platform::Clock;
use conclave_formats::token::{Token, find_bearer};
use conclave_formats::{Reason, approval_reason};
use conclave_front::InProcessClient;
use conclave_front::http_helpers::{fields, path_segments};
use conclave_proto::rpc::Rpc;
use conclave_proto::v1;
use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Uri};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The header in which browsers report whether a request is same-origin or cross-site.
const SITE: &str = "sec-fetch-site";

/// What all requests to a console have in common.
#[derive(Clone)]
pub(crate) struct ConsoleSettings {
    pub(crate) transport: ConsoleTlsMode,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) sso: Option<Arc<dyn SingleSignOn>>,
    /// The setting `console.url`.
    pub(crate) url: Option<Arc<str>>,
}

/// A parsed browser request, with the means to make API calls as its user.
pub(crate) struct ConsoleRequest {
    method: Method,
    /// The path segments after [`ROOT`].
    pub(crate) path: Vec<String>,
    /// The original path and query string of the request.
    pub(crate) address: String,
    query: BTreeMap<String, String>,
    form: BTreeMap<String, String>,
    /// Makes API calls with the user's session.
    pub(crate) caller: InProcessClient,
    /// Makes API calls without the session, authenticated only by the browser's client certificate, if any.
    pub(crate) without_session: InProcessClient,
    /// The id of the session in the request's cookie, if any.
    pub(crate) session: Option<Uuid>,
    pub(crate) transport: ConsoleTlsMode,
    /// The host and port by which the browser has reached this node.
    pub(crate) host: String,
    pub(crate) sso: Option<Arc<dyn SingleSignOn>>,
    pub(crate) console_url: Option<Arc<str>>,
    /// The cookie of a single sign-on that this browser has started.
    pub(crate) sso_cookie: Option<String>,
    /// Whether the request is same-origin, that is, sent by a page of this console.
    is_from_here: bool,
    /// Whether the request is cross-site, in which case the browser withholds the session cookie.
    pub(crate) is_from_elsewhere: bool,
    /// The error to show, once the request has been rejected.
    pub(crate) refused: Option<PageError>,
    pub(crate) clock: Arc<dyn Clock>,
    /// A new request id (idempotency key), embedded in the forms of the response for the next change.
    pub(crate) request_id: Uuid,
}

impl ConsoleRequest {
    pub(crate) fn new(
        parts: Parts,
        body: &[u8],
        mut client: InProcessClient,
        settings: ConsoleSettings,
    ) -> ConsoleRequest {
        let ConsoleSettings { transport, clock, sso, url: console_url } = settings;
        let Parts { method, uri, headers, .. } = parts;
        let secret = transport.secret(&headers);
        let form = fields(body);
        // The request id comes from the form, so submitting the form twice has only one effect.
        let id = form.get("request_id").map_or("", |id| id.trim()).to_owned();
        client.derive_request_ids(move |_, _| id.clone());
        // The button "Go back" of a confirmation shows the form again, with what was typed.
        let method = if form.contains_key("go_back") { Method::GET } else { method };
        ConsoleRequest {
            method,
            path: path_segments(uri.path().strip_prefix(ROOT).unwrap_or_default()),
            address: uri.path_and_query().map_or(ROOT, |it| it.as_str()).to_owned(),
            query: fields(uri.query().unwrap_or_default().as_bytes()),
            form,
            caller: secret.map_or_else(|| client.clone(), |it| client.clone().with_token(it)),
            request_id: client.new_request_id(),
            without_session: client,
            session: secret.and_then(|it| Token::parse(it).ok()).map(|token| token.token_id()),
            transport,
            host: host(&headers, &uri).unwrap_or_default().to_owned(),
            sso,
            sso_cookie: transport.sso_value(&headers).map(str::to_owned),
            is_from_here: is_from_here(&headers, &uri),
            is_from_elsewhere: headers.get(SITE).is_some_and(|site| site == "cross-site"),
            console_url,
            refused: None,
            clock,
        }
    }

    /// Whether the request is a form submission (`POST`).
    pub(crate) fn is_change(&self) -> bool {
        self.method == Method::POST
    }

    /// Records the error to show. A `POST` becomes a `GET`, so that the form's page can be shown again.
    pub(crate) fn refuse(&mut self, refused: PageError) {
        self.method = Method::GET;
        self.refused = Some(refused);
    }

    /// Returns a query parameter, or an empty string if it is absent.
    pub(crate) fn query(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    /// Returns the query string as it was sent, with its empty and repeated parameters.
    pub(crate) fn raw_query(&self) -> &str {
        self.address.split_once('?').map_or("", |(_, query)| query)
    }

    /// Returns a trimmed form field, or an empty string if it is absent.
    pub(crate) fn form(&self, name: &str) -> &str {
        self.exact_form(name).trim()
    }

    /// Like [`Self::form`], with the spaces around the value.
    pub(crate) fn exact_form(&self, name: &str) -> &str {
        self.form.get(name).map_or("", String::as_str)
    }

    /// Returns the submitted fields, so that a page can submit them again. It never repeats a token.
    pub(crate) fn form_fields(&self) -> impl Iterator<Item = (&String, &String)> {
        self.form.iter().filter(|(name, _)| *name != "token")
    }

    /// Returns the values of a query parameter that can be repeated.
    pub(crate) fn query_values(&self, name: &str) -> Vec<String> {
        let pairs = form_urlencoded::parse(self.raw_query().as_bytes());
        pairs.filter(|(given, _)| given == name).map(|(_, value)| value.into_owned()).collect()
    }

    /// Returns the time against which the form's relative times are read. It stays that of its first submission, so that
    /// confirming and repeating it make the same change.
    pub(crate) fn form_time_ms(&self) -> u64 {
        self.form("submitted_at").parse().unwrap_or_else(|_| self.clock.wall_ms())
    }

    /// Returns the page that has a form without one of its own, such as a button in a row.
    pub(crate) fn back(&self) -> Option<&str> {
        Some(self.form("back")).filter(|url| !url.is_empty()).map(within_console)
    }

    /// Returns a form field, or else the query parameter of the same name.
    pub(crate) fn given(&self, name: &str) -> &str {
        match self.form(name) {
            "" => self.query(name),
            typed => typed,
        }
    }

    /// Whether the form's checkbox `name` was ticked.
    pub(crate) fn ticked(&self, name: &str) -> bool {
        !self.form(name).is_empty()
    }

    /// Rejects a form submitted from another origin (CSRF protection).
    pub(crate) fn check_origin(&self) -> Result<(), ConsoleError> {
        if self.is_from_here { Ok(()) } else { Err(PageError::foreign().into()) }
    }

    /// Rejects a form that was rendered for another session: the user now signed in may never have seen it.
    pub(crate) fn check_session(&self) -> Result<(), ConsoleError> {
        let made_for = Uuid::try_parse(self.form("session")).ok();
        if made_for == self.session { Ok(()) } else { Err(PageError::other_session().into()) }
    }

    /// Makes a read-only API call as the user.
    pub(crate) async fn call<R: Rpc>(
        &self,
        request: R::Request,
    ) -> Result<R::Answer, ConsoleError> {
        Ok(self.caller.call::<R>(request).await?)
    }

    /// Like [`ConsoleRequest::call`], for a part of a page that may not exist; see [`find`].
    pub(crate) async fn find<R: Rpc>(
        &self,
        request: R::Request,
    ) -> Result<Option<R::Answer>, ConsoleError> {
        find::<R>(&self.caller, request).await
    }

    /// Returns a key with its newest versions, if it exists and the user may read it. Leaves no audit record.
    pub(crate) async fn find_key(&self, key: &str) -> Result<Option<v1::Key>, ConsoleError> {
        Ok(self.caller.look_up_key(LookupPurpose::optional([Action::GetKey]), key).await?)
    }

    /// Returns a caller without the session: with the form's token or, if it has none, the browser's client certificate.
    pub(crate) fn with_presented_credential(&self) -> InProcessClient {
        match self.form("token") {
            "" => self.without_session.clone(),
            // If no token is found, the node reports what is wrong with the text.
            text => {
                let token = find_bearer(&text.into());
                let token = token.as_ref().map_or(text, |it| it.as_str());
                self.without_session.clone().with_token(token)
            }
        }
    }

    /// Returns the URL of this page with these query parameters replaced.
    pub(crate) fn url_with(&self, changes: &[(&str, &str)]) -> String {
        let path = self.address.split('?').next().unwrap_or(ROOT);
        let is_kept = |name: &str| changes.iter().all(|it| it.0 != name);
        let given = self.query.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let mut fields: Vec<_> = given.filter(|(name, _)| is_kept(name)).collect();
        fields.extend(changes);
        match query_string(&fields).as_str() {
            "" => path.to_owned(),
            query => format!("{path}?{query}"),
        }
    }

    /// Returns `caller` with the form's `reason` field as its approval reason.
    pub(crate) fn with_reason(
        &self,
        caller: InProcessClient,
    ) -> Result<InProcessClient, PageError> {
        let value = approval_reason::encode(self.form("reason"));
        let value =
            value.map_err(|error| PageError::field(&format!("Nothing was changed: {error}.")))?;
        let value = HeaderValue::try_from(value).expect("an encoded reason is printable ASCII");
        Ok(caller.with(approval_reason::HEADER, value))
    }

    /// Returns a caller whose calls are scoped to `instance`.
    pub(crate) fn within(&self, instance: &str) -> Result<InProcessClient, ConsoleError> {
        let value = HeaderValue::from_str(instance).map_err(|_| PageError::nothing_here())?;
        Ok(self.caller.clone().in_instance(value))
    }
}

/// Reads something that the user's roles do not show to exist, such as the erasure of a key. Returns `None` if there is
/// no such thing for this user. That is an answer and not a refused request, so it leaves no audit record.
pub(crate) async fn find<R: Rpc>(
    caller: &InProcessClient,
    request: R::Request,
) -> Result<Option<R::Answer>, ConsoleError> {
    const ABSENT: &[Reason] =
        &[Reason::NotFound, Reason::PermissionDenied, Reason::KeyState, Reason::InvalidArgument];
    match caller.call_expecting::<R>(request, ABSENT).await {
        Err(error) if error.reason().is_some_and(|it| ABSENT.contains(&it)) => Ok(None),
        found => Ok(Some(found?)),
    }
}

/// Whether the request is same-origin, per the unforgeable `Sec-Fetch-Site` or, in old browsers, `Origin`.
fn is_from_here(headers: &HeaderMap, uri: &Uri) -> bool {
    if let Some(site) = headers.get(SITE) {
        return site == "same-origin";
    }
    let origin = headers.get(ORIGIN).and_then(|origin| origin.to_str().ok());
    let origin = origin.and_then(|origin| origin.split_once("://")).map(|(_, host)| host);
    origin.is_some() && origin == host(headers, uri)
}

fn host<'a>(headers: &'a HeaderMap, uri: &'a Uri) -> Option<&'a str> {
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    host.or_else(|| uri.authority().map(|authority| authority.as_str()))
}
