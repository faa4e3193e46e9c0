//! The layout data shared by all pages: current section, signed-in user, error and hidden form fields.

use crate::error::{ConsoleError, PageError};
use crate::request::ConsoleRequest;
use crate::viewer::{Section, UserPermissions, Viewer};
use askama::filters::{Html, HtmlSafe};
use std::fmt;
use uuid::Uuid;

pub(crate) struct PageLayout {
    /// The path of the section that the page belongs to; `None` for an error page.
    place: Option<&'static str>,
    pub(crate) sections: Vec<Section>,
    /// The name of the signed-in principal.
    pub(crate) person: String,
    pub(crate) is_suspended: bool,
    /// The signed-in principal's permissions at cluster scope.
    pub(crate) may: UserPermissions,
    /// The URL of this page, to which a form can return.
    pub(crate) url: String,
    pub(crate) refused: Option<PageError>,
    pub(crate) hidden: HiddenFormFields,
    /// The reason in the submitted form.
    pub(crate) reason: String,
}

impl PageLayout {
    /// Returns the layout of a page in the section with the path `place`.
    pub(crate) fn new(visit: &ConsoleRequest, viewer: &Viewer, place: &'static str) -> PageLayout {
        PageLayout { place: Some(place), ..PageLayout::outside_sections(visit, Some(viewer)) }
    }

    /// Like [`Self::new`], for a page that needs nothing else of the viewer.
    pub(crate) async fn of(
        visit: &ConsoleRequest,
        place: &'static str,
    ) -> Result<PageLayout, ConsoleError> {
        Ok(PageLayout::new(visit, &Viewer::of(visit).await?, place))
    }

    /// Fails for a form that the user's roles would not let them submit.
    pub(crate) fn only_if(self, is_permitted: bool) -> Result<PageLayout, PageError> {
        if is_permitted { Ok(self) } else { Err(PageError::not_permitted()) }
    }

    /// Returns the layout of an error page. `viewer` is `None` if the caller's identity cannot be determined.
    pub(crate) fn outside_sections(visit: &ConsoleRequest, viewer: Option<&Viewer>) -> PageLayout {
        PageLayout {
            place: None,
            sections: viewer.map(Viewer::sections).unwrap_or_default(),
            person: viewer.map(|it| it.name.clone()).unwrap_or_default(),
            is_suspended: viewer.is_some_and(Viewer::is_suspended),
            may: viewer.map(Viewer::on_cluster).unwrap_or_default(),
            url: visit.url_with(&[]),
            refused: visit.refused.clone(),
            reason: visit.form("reason").to_owned(),
            hidden: HiddenFormFields {
                session: visit.session,
                request_id: visit.request_id,
                reason: visit.ticked("confirmed").then(|| visit.form("reason").to_owned()),
            },
        }
    }

    pub(crate) fn is_in(&self, section: &Section) -> bool {
        self.place == Some(section.path)
    }

    /// Whether the menu has the section with this path.
    pub(crate) fn shows(&self, path: &str) -> bool {
        self.sections.iter().any(|it| it.path == path)
    }
}

/// The hidden fields of every form: the session id (a CSRF check) and the request id (idempotency key).
#[derive(Clone, Debug)]
pub(crate) struct HiddenFormFields {
    session: Option<Uuid>,
    request_id: Uuid,
    /// The reason from the confirmation that has led back to the form.
    reason: Option<String>,
}

impl fmt::Display for HiddenFormFields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HiddenFormFields { session, request_id, reason } = self;
        if let Some(reason) = reason {
            let reason = askama::filters::escape(reason, Html).map_err(|_| fmt::Error)?;
            write!(f, r#"<input type="hidden" name="reason" value="{reason}">"#)?;
        }
        write!(f, r#"<input type="hidden" name="request_id" value="{request_id}">"#)?;
        let Some(session) = session else { return Ok(()) };
        write!(f, r#"<input type="hidden" name="session" value="{session}">"#)
    }
}

/// Safe without escaping: `fmt` escapes the reason.
impl HtmlSafe for HiddenFormFields {}
