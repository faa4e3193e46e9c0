//! The web console, served at `/console` and described in `docs/guide/console.md`.
//!
//! The console is a front end: each page makes in-process `conclave.v1` calls with the user's credentials, so the usual
//! roles, limits, approvals and auditing apply. It stores no state: a session is a cluster token, which is valid on
//! every node.
//!
//! No template says what a change will do or has done. The node's dry run writes the page that confirms it, see [`change`],
//! and the browser is then sent to the present state.
//!
//! Tests: `.ci/test console`, and `.ci/run console` in a browser.

mod assets;
mod change;
mod display;
mod error;
mod layout;
mod pages;
mod request;
mod response;
mod session;
mod single_sign_on;
mod viewer;

use conclave_core::ports::platform::Clock;
use conclave_front::http_helpers::read_body;
use conclave_front::{FrontEnd, InProcessClient, ResponseFuture};
use futures::FutureExt;
use http::header::ACCEPT;
use http::request::Parts;
use http::{Method, Response};
use request::{ConsoleRequest, ConsoleSettings};
use response::{ConsoleResponse, ROOT};
use std::sync::Arc;
use tokio::sync::Semaphore;
use tonic::body::Body;

pub use pages::{Form, KeyForm, REPORT_BYTES};
pub use session::ConsoleTlsMode;
pub use single_sign_on::{SingleSignOn, SsoError, SsoResponse, SsoStart};

/// Maximum size of a form body in bytes. The largest form has a key's description and labels twice, percent-encoded.
pub const FORM_BYTES: usize = 768 * 1024;
/// Maximum fields in a form. A parsed field takes many times its size, and forms are parsed before authentication.
const FORM_FIELDS: usize = 4_096;

/// The forms that go on after their browsers have left. Any further ones end with their connections, or a flood of abandoned
/// requests could fill the memory.
static DETACHED_FORMS: Semaphore = Semaphore::const_new(64);

/// The web console front end.
pub struct Console(ConsoleSettings);

impl Console {
    /// Creates the front end.
    pub fn new(transport: ConsoleTlsMode, clock: Arc<dyn Clock>) -> Console {
        Console(ConsoleSettings { transport, clock, sso: None, url: None })
    }

    /// Offers sign-in through this identity provider, if there is one.
    #[must_use]
    pub fn with_single_sign_on(self, sso: Option<Arc<dyn SingleSignOn>>) -> Console {
        Console(ConsoleSettings { sso, ..self.0 })
    }

    /// Lets users create passkeys at the setting `console.url`, if it is set.
    #[must_use]
    pub fn with_url(self, url: Option<&str>) -> Console {
        Console(ConsoleSettings { url: url.map(Arc::from), ..self.0 })
    }

    async fn answer(&self, parts: Parts, body: Body, client: InProcessClient) -> Response<Body> {
        if is_browser_at_root(&parts) {
            return ConsoleResponse::go(ROOT).into_http();
        }
        if let Some(asset) = assets::find(&parts) {
            return asset;
        }
        let form = read_body(body, FORM_BYTES).await.ok();
        let Some(form) = form.filter(|it| it.split(|byte| *byte == b'&').count() <= FORM_FIELDS)
        else {
            return ConsoleResponse::too_long(FORM_BYTES).into_http();
        };

        let request = ConsoleRequest::new(parts, &form, client, self.0.clone());
        let permit = request.is_change().then(|| DETACHED_FORMS.try_acquire().ok()).flatten();
        let response = pages::respond(request).map(ConsoleResponse::into_http);
        match permit {
            Some(permit) => tokio::spawn(response.inspect(|_| drop(permit)))
                .await
                .unwrap_or_else(|_| ConsoleResponse::interrupted().into_http()),
            None => response.await,
        }
    }
}

impl FrontEnd for Console {
    fn matches(&self, request: &Parts) -> bool {
        let rest = request.uri.path().strip_prefix(ROOT);
        rest.is_some_and(|it| it.is_empty() || it.starts_with('/')) || is_browser_at_root(request)
    }

    fn serve(&self, request: Parts, body: Body, client: InProcessClient) -> ResponseFuture<'_> {
        self.answer(request, body, client).boxed()
    }
}

/// Whether the request is a browser navigating to `/`, which is redirected to the console.
fn is_browser_at_root(request: &Parts) -> bool {
    let accepts = request.headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    request.method == Method::GET
        && request.uri.path() == "/"
        && accepts.is_some_and(|accepts| accepts.contains("text/html"))
}
