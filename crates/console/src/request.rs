//! Parses browser requests and makes API calls on the user's behalf.

use crate::error::{ConsoleError, PageError};
use crate::{Console, ConsoleTransport, session};
use conclave_core::ports::platform::{Clock, random_uuid};
use conclave_formats::approval_reason;
use conclave_proto::rpc::{Change, Rpc};
use conclave_proto::{InProcessClient, Services};
use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Uri};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The URL path prefix of the console.
pub(crate) const ROOT: &str = "/console";
/// The header in which browsers report whether a request is same-origin or cross-site.
const SITE: &str = "sec-fetch-site";

/// A parsed browser request, with the means to make API calls as its user.
pub(crate) struct ConsoleRequest {
    method: Method,
    /// The path segments after [`ROOT`].
    pub(crate) path: Vec<String>,
    /// The original path and query string of the request.
    pub(crate) address: String,
    query: UrlEncodedFields,
    form: UrlEncodedFields,
    /// Makes API calls with the user's session.
    pub(crate) caller: InProcessClient,
    /// Makes API calls without the session, authenticated only by the browser's client certificate, if any.
    pub(crate) without_session: InProcessClient,
    /// The id of the session in the request's cookie, if any.
    pub(crate) session: Option<Uuid>,
    pub(crate) transport: ConsoleTransport,
    /// Whether the request is same-origin, that is, sent by a page of this console.
    is_from_here: bool,
    /// Whether the request is cross-site, in which case the browser withholds the session cookie.
    pub(crate) is_from_elsewhere: bool,
    /// The error from a rejected form submission, set when the form's page is rendered again.
    pub(crate) refused: Option<PageError>,
    pub(crate) clock: Arc<dyn Clock>,
    /// A new request id (idempotency key), embedded in the forms of the response for the next change.
    pub(crate) request_id: Uuid,
}

type UrlEncodedFields = BTreeMap<String, String>;

impl ConsoleRequest {
    pub(crate) fn new(console: Console<Services>, parts: Parts, body: &[u8]) -> ConsoleRequest {
        let Console { services, transport, clock, entropy } = console;
        let Parts { method, uri, headers, extensions, .. } = parts;
        let path = uri.path().strip_prefix(ROOT).unwrap_or_default();
        let path = path.split('/').filter(|part| !part.is_empty()).map(decoded).collect();
        let secret = session::shown(&headers, transport);
        let session = secret.as_deref().and_then(session::id_of);
        let mut as_caller = HeaderMap::new();
        if let Some(secret) = &secret {
            as_caller.insert(http::header::AUTHORIZATION, session::bearer(secret));
        }
        let without_session =
            InProcessClient::new(services.clone(), HeaderMap::new(), extensions.clone());
        ConsoleRequest {
            method,
            path,
            address: uri.path_and_query().map_or(ROOT, |it| it.as_str()).to_owned(),
            query: fields(uri.query().unwrap_or_default().as_bytes()),
            form: fields(body),
            caller: InProcessClient::new(services, as_caller, extensions),
            without_session,
            session,
            transport,
            is_from_here: is_from_here(&headers, &uri),
            is_from_elsewhere: headers.get(SITE).is_some_and(|site| site == "cross-site"),
            refused: None,
            clock,
            request_id: random_uuid(&*entropy),
        }
    }

    /// Whether the request is a form submission (`POST`).
    pub(crate) fn is_change(&self) -> bool {
        self.method == Method::POST
    }

    /// Turns a rejected `POST` into a `GET`, so that the form's page is shown again with the error.
    pub(crate) fn refused(&mut self, refused: PageError) {
        self.method = Method::GET;
        self.refused = Some(refused);
    }

    /// Returns a query parameter, or an empty string if it is absent.
    pub(crate) fn query(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    /// Returns a trimmed form field, or an empty string if it is absent.
    pub(crate) fn form(&self, name: &str) -> &str {
        self.form.get(name).map_or("", |value| value.trim())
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

    /// Runs a mutation as the user. The request id comes from the form, so submitting it twice has only one effect. The
    /// form's `reason` field is passed to the approvers if the mutation needs approval.
    pub(crate) async fn change<R: Rpc<Request: Change>>(
        &self,
        mut request: R::Request,
    ) -> Result<R::Answer, ConsoleError> {
        *request.request_id() = self.form("request_id").to_owned();
        Ok(self.with_reason(&self.caller)?.call::<R>(request).await?)
    }

    /// Returns a copy of `caller` that sends the form's `reason` field as the approval reason.
    pub(crate) fn with_reason(
        &self,
        caller: &InProcessClient,
    ) -> Result<InProcessClient, ConsoleError> {
        let value = approval_reason::encode(self.form("reason"));
        let value =
            value.map_err(|error| PageError::field(&format!("Nothing was changed: {error}.")))?;
        let value = HeaderValue::try_from(value).expect("an encoded reason is printable ASCII");
        Ok(caller.with(approval_reason::HEADER, value))
    }

    /// Returns a caller whose calls are scoped to `instance`.
    pub(crate) fn within(&self, instance: &str) -> Result<InProcessClient, ConsoleError> {
        let value = HeaderValue::from_str(instance).map_err(|_| PageError::nothing_here())?;
        Ok(self.caller.with("x-conclave-instance", value))
    }
}

fn fields(encoded: &[u8]) -> UrlEncodedFields {
    form_urlencoded::parse(encoded).into_owned().filter(|(_, value)| !value.is_empty()).collect()
}

/// Whether the request is same-origin, per the unforgeable `Sec-Fetch-Site` or, in old browsers, `Origin`.
fn is_from_here(headers: &HeaderMap, uri: &Uri) -> bool {
    if let Some(site) = headers.get(SITE) {
        return site == "same-origin";
    }
    let host = headers.get(HOST).and_then(|host| host.to_str().ok());
    let host = host.or_else(|| uri.authority().map(|authority| authority.as_str()));
    let origin = headers.get(ORIGIN).and_then(|origin| origin.to_str().ok());
    let origin = origin.and_then(|origin| origin.split_once("://")).map(|(_, host)| host);
    origin.is_some() && origin == host
}

fn decoded(part: &str) -> String {
    // These characters are special to the form decoder but literal in a path, so escape them first.
    let part = part.replace('+', "%2B").replace('&', "%26").replace('=', "%3D");
    form_urlencoded::parse(part.as_bytes()).map(|(name, _)| name.into_owned()).collect()
}
