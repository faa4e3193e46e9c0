//! The page on which a person creates a passkey. It only shows the public key: adding that is a change like any other.

use crate::display::sentence;
use crate::error::{PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::approvals::signing::{SigningKey, relying_party};
use data_encoding::BASE64URL_NOPAD;
use http::Uri;

#[derive(Template)]
#[template(path = "passkeys.html")]
struct PasskeyPage<'a> {
    frame: PageLayout,
    registered: &'a [SigningKey],
    /// The origin of `console.url`, if a browser can make passkeys there.
    origin: Option<String>,
    /// The passkey that the browser has just made.
    created: Option<SigningKey>,
}

pub(super) async fn show(visit: &ConsoleRequest) -> PageResult {
    let viewer = Viewer::of(visit).await?;
    let origin = visit.console_url.as_deref().and_then(origin_of);

    let created = origin.as_deref().filter(|_| visit.is_change()).map(|origin| {
        let spki = BASE64URL_NOPAD.decode(visit.form("public_key").as_bytes()).unwrap_or_default();
        let key = SigningKey::from_spki(&spki).and_then(|key| key.for_origin(origin));
        key.map_err(|error| PageError::field(&sentence(&error.to_string())))
    });

    Ok(ConsoleResponse::page(&PasskeyPage {
        frame: PageLayout::outside_sections(visit, Some(&viewer)),
        registered: viewer.passkeys(),
        created: created.transpose()?,
        origin,
    }))
}

/// Returns the origin of a URL as a browser writes it.
fn origin_of(url: &str) -> Option<String> {
    let url: Uri = url.to_ascii_lowercase().parse().ok()?;
    let (scheme, host) = (url.scheme_str()?, url.host()?);

    let origin = match (scheme, url.port_u16()) {
        (_, None) | ("https", Some(443)) | ("http", Some(80)) => format!("{scheme}://{host}"),
        (_, Some(port)) => format!("{scheme}://{host}:{port}"),
    };
    relying_party(&origin).is_some().then_some(origin)
}
