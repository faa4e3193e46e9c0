//! What a browser asks.

use crate::session;
use crate::trouble::{Refused, Trouble};
use crate::{Console, Transport};
use conclave_core::seams::{Clock, random_uuid};
use conclave_formats::approval_reason;
use conclave_proto::rpc::{Change, Rpc};
use conclave_proto::{Caller, Services};
use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Uri};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// Where the console is.
pub(crate) const ROOT: &str = "/console";
/// What browsers say of where a request comes from.
const SITE: &str = "sec-fetch-site";

/// A request, taken apart.
pub(crate) struct Visit {
    method: Method,
    /// Parts of the path after [`ROOT`].
    pub(crate) path: Vec<String>,
    /// The path and the query as they were asked.
    pub(crate) address: String,
    query: Fields,
    form: Fields,
    /// Makes calls for whoever asks.
    pub(crate) caller: Caller,
    /// Makes calls without their session: their client certificate counts.
    pub(crate) without_session: Caller,
    /// The id of their session, if they show one.
    pub(crate) session: Option<Uuid>,
    pub(crate) transport: Transport,
    /// Whether a form comes from a page of this console.
    is_from_here: bool,
    /// Whether somebody has come by a link on another site. Then the browser keeps the session to itself.
    pub(crate) is_from_elsewhere: bool,
    /// What could not be done: then the page with the form is shown again.
    pub(crate) refused: Option<Refused>,
    pub(crate) clock: Arc<dyn Clock>,
    /// For the next change.
    pub(crate) request_id: Uuid,
}

type Fields = BTreeMap<String, String>;

impl Visit {
    pub(crate) fn new(console: Console<Services>, parts: Parts, body: &[u8]) -> Visit {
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
        let without_session = Caller::new(services.clone(), HeaderMap::new(), extensions.clone());
        Visit {
            method,
            path,
            address: uri.path_and_query().map_or(ROOT, |it| it.as_str()).to_owned(),
            query: fields(uri.query().unwrap_or_default().as_bytes()),
            form: fields(body),
            caller: Caller::new(services, as_caller, extensions),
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

    /// Whether it wants to change something.
    pub(crate) fn is_change(&self) -> bool {
        self.method == Method::POST
    }

    /// The page is shown again, with what could not be done.
    pub(crate) fn refused(&mut self, refused: Refused) {
        self.method = Method::GET;
        self.refused = Some(refused);
    }

    /// A field of the query; an empty one was not given.
    pub(crate) fn query(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    /// A field of the form.
    pub(crate) fn form(&self, name: &str) -> &str {
        self.form.get(name).map_or("", |value| value.trim())
    }

    /// Whether a box of the form was ticked.
    pub(crate) fn ticked(&self, name: &str) -> bool {
        !self.form(name).is_empty()
    }

    /// Refuses a form of another site.
    pub(crate) fn check_origin(&self) -> Result<(), Trouble> {
        if self.is_from_here { Ok(()) } else { Err(Refused::foreign().into()) }
    }

    /// Refuses a form that was made for another session: whoever has signed in since has not seen it.
    pub(crate) fn check_session(&self) -> Result<(), Trouble> {
        let made_for = Uuid::try_parse(self.form("session")).ok();
        if made_for == self.session { Ok(()) } else { Err(Refused::other_session().into()) }
    }

    /// A call that changes nothing.
    pub(crate) async fn call<R: Rpc>(&self, request: R::Request) -> Result<R::Answer, Trouble> {
        Ok(self.caller.call::<R>(request).await?)
    }

    /// A change. Its id was made with the form, so a form that is sent twice has one effect. The field `reason` of the
    /// form goes to the approvers, if the change needs any.
    pub(crate) async fn change<R: Rpc<Request: Change>>(
        &self,
        mut request: R::Request,
    ) -> Result<R::Answer, Trouble> {
        *request.request_id() = self.form("request_id").to_owned();
        Ok(self.with_reason(&self.caller)?.call::<R>(request).await?)
    }

    /// A caller that sends the field `reason` of the form with its calls.
    pub(crate) fn with_reason(&self, caller: &Caller) -> Result<Caller, Trouble> {
        let value = approval_reason::encode(self.form("reason"));
        let value =
            value.map_err(|error| Refused::field(&format!("Nothing was changed: {error}.")))?;
        let value = HeaderValue::try_from(value).expect("an encoded reason is printable ASCII");
        Ok(caller.with(approval_reason::HEADER, value))
    }

    /// The same caller in an instance.
    pub(crate) fn within(&self, instance: &str) -> Result<Caller, Trouble> {
        let value = HeaderValue::from_str(instance).map_err(|_| Refused::nothing_here())?;
        Ok(self.caller.with("x-conclave-instance", value))
    }
}

fn fields(encoded: &[u8]) -> Fields {
    form_urlencoded::parse(encoded).into_owned().filter(|(_, value)| !value.is_empty()).collect()
}

/// Browsers say where a request comes from, and no page can change that. Old ones say it only by the origin.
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
    // Only in a form do these mean something else.
    let part = part.replace('+', "%2B").replace('&', "%26").replace('=', "%3D");
    form_urlencoded::parse(part.as_bytes()).map(|(name, _)| name.into_owned()).collect()
}
