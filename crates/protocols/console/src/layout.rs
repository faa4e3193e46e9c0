//! The layout data shared by all pages: current section, signed-in user, messages and hidden form fields.

use crate::error::{ConsoleError, PageError};
use crate::request::ConsoleRequest;
use askama::filters::HtmlSafe;
use conclave_proto::{rpc, v1};
use std::collections::BTreeMap;
use std::fmt;
use uuid::Uuid;

pub(crate) struct PageLayout {
    /// The navigation section that the page belongs to.
    pub(crate) place: &'static str,
    /// The name of the signed-in principal.
    pub(crate) person: String,
    /// The signed-in principal's permissions at cluster scope.
    pub(crate) may: UserPermissions,
    pub(crate) said: Option<FlashMessage>,
    pub(crate) refused: Option<PageError>,
    pub(crate) hidden: HiddenFormFields,
}

impl PageLayout {
    pub(crate) async fn of(
        visit: &ConsoleRequest,
        place: &'static str,
    ) -> Result<PageLayout, ConsoleError> {
        let request = v1::ListPermissionsRequest { scope: "cluster".to_owned() };
        let answer = visit.call::<rpc::ListPermissions>(request).await?;
        let (may, said) = (UserPermissions::of(&answer), FlashMessage::of(visit));
        Ok(PageLayout { place, person: answer.principal, may, said, ..PageLayout::empty(visit) })
    }

    /// Returns a layout without user or permissions, for when the caller's identity cannot be determined.
    pub(crate) fn empty(visit: &ConsoleRequest) -> PageLayout {
        let hidden = HiddenFormFields { session: visit.session, request_id: visit.request_id };
        PageLayout {
            place: "",
            person: String::new(),
            may: UserPermissions::default(),
            said: None,
            refused: visit.refused.clone(),
            hidden,
        }
    }
}

/// The actions that the user may perform in one scope, each with the number of approvers it requires.
#[derive(Clone, Debug, Default)]
pub(crate) struct UserPermissions(BTreeMap<String, u32>);

impl UserPermissions {
    pub(crate) fn of(answer: &v1::ListPermissionsAnswer) -> UserPermissions {
        UserPermissions(
            answer.permissions.iter().map(|it| (it.action.clone(), it.approvers)).collect(),
        )
    }

    pub(crate) fn has(&self, action: &str) -> bool {
        self.0.contains_key(action)
    }

    pub(crate) fn approvers(&self, action: &str) -> u32 {
        self.0.get(action).copied().unwrap_or_default()
    }
}

/// The hidden fields of every form: the session id (a CSRF check) and the request id (idempotency key).
#[derive(Clone, Copy, Debug)]
pub(crate) struct HiddenFormFields {
    session: Option<Uuid>,
    request_id: Uuid,
}

impl fmt::Display for HiddenFormFields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let HiddenFormFields { session, request_id } = self;
        write!(f, r#"<input type="hidden" name="request_id" value="{request_id}">"#)?;
        let Some(session) = session else { return Ok(()) };
        write!(f, r#"<input type="hidden" name="session" value="{session}">"#)
    }
}

/// Safe without escaping: the only variable output is two UUIDs.
impl HtmlSafe for HiddenFormFields {}

/// A status message about the previous action. The `said` query parameter selects it, so no state is stored.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FlashMessage(&'static str);

impl FlashMessage {
    const ALL: [(&'static str, &'static str); 24] = [
        (
            FlashMessage::BEFORE,
            "This form was already submitted, so nothing was changed again. The current state is shown below.",
        ),
        ("created", "The key was created."),
        ("changed", "The key was changed."),
        ("instance-created", "The instance was created. To use its keys, grant a role on it."),
        ("ring-created", "The key ring was created."),
        ("rotated", "The key was rotated. The new version will be used for new data."),
        ("enabled", "The key was enabled."),
        ("disabled", "The key was disabled. It can no longer be used."),
        ("deleted", "The deletion was requested."),
        ("cancelled", "The deletion was cancelled. Enable the key to use it again."),
        ("destroyed", "The key was destroyed."),
        ("restored", "The key was restored."),
        ("purged", "The key was purged. This cannot be undone."),
        ("waits", "This change requires approval. Nothing has changed yet."),
        ("approved", "You approved the request."),
        ("rejected", "You rejected the request. It will not be executed."),
        ("withdrawn", "You withdrew the request. It will not be executed."),
        ("revoked", "The token was revoked."),
        ("bound", "The role was granted."),
        ("unbound", "The role was removed."),
        ("grant-revoked", "The grant was revoked."),
        ("policy-removed", "The key policy and its roles were removed."),
        ("signed-out", "You have signed out."),
        ("session-over", "Your session is no longer valid. Sign in again."),
    ];

    /// The message code for a form that was submitted again after it had already taken effect.
    const BEFORE: &'static str = "before";

    /// Returns the message code for the next page: `code`, or `BEFORE` if the request was a replay.
    pub(crate) fn done(code: &'static str, replayed: bool) -> &'static str {
        if replayed { FlashMessage::BEFORE } else { code }
    }

    pub(crate) fn of(visit: &ConsoleRequest) -> Option<FlashMessage> {
        let code = visit.query("said");
        let (_, text) = FlashMessage::ALL.into_iter().find(|(known, _)| *known == code)?;
        visit.refused.is_none().then_some(FlashMessage(text))
    }
}

impl fmt::Display for FlashMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}
