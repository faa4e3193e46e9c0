//! The page of one approval request.

use super::list::RequestList;
use super::vote;
use crate::display::{HtmlDescription, counted, sentence, time};
use crate::error::PageResult;
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::approvals::signing::{SigningKey, passkey_challenge};
use conclave_proto::{rpc, v1};
use conclave_report::key::facts;
use conclave_report::key::impact::{self, ImpactPart};
use data_encoding::BASE64URL_NOPAD;
use futures::try_join;

/// Number of keys per page of a request for many keys.
const KEYS_PER_PAGE: u32 = 1_000;
/// The number of waiting requests among which the next one is looked for.
const NEXT_CANDIDATES: usize = 3;

#[derive(Template)]
#[template(path = "approval.html")]
struct ApprovalPage<'a> {
    frame: PageLayout,
    visit: &'a ConsoleRequest,
    asked: v1::Approval,
    is_own: bool,
    is_open: bool,
    /// Whether the user can reject the request in this session.
    decides: bool,
    /// Whether the user's approval would count, if it has the signature that it needs.
    can_approve: bool,
    passkey: Option<PasskeyOffer>,
    /// The ID of another request that waits for the user.
    next: Option<String>,
    /// Who uses and holds the key; `None` if the user may not see that.
    uses: Option<Vec<ImpactPart>>,
    registrations: Vec<v1::Registration>,
    /// One page of the keys of a request for many keys.
    listed: v1::ListApprovalKeysAnswer,
}

/// What the page's script needs to have a passkey sign.
struct PasskeyOffer {
    challenge: String,
    /// The origins of the user's passkeys, separated by spaces.
    origins: String,
}

impl PasskeyOffer {
    fn of(viewer: &Viewer, request: &v1::Approval) -> Option<Self> {
        let origins: Vec<_> = viewer.passkeys().iter().filter_map(SigningKey::origin).collect();
        let challenge = BASE64URL_NOPAD.encode(&passkey_challenge(&vote::digest(request)?));
        (request.passkeys && !origins.is_empty())
            .then(|| Self { challenge, origins: origins.join(" ") })
    }
}

impl ApprovalPage<'_> {
    /// The changes of a manifest by kind. The node sends those first that need the most attention.
    fn change_groups(&self) -> impl Iterator<Item = (&str, &[v1::ManifestChange])> {
        self.asked.changes.chunk_by(|one, next| one.kind == next.kind).map(|group| {
            let heading = match group[0].kind.as_str() {
                "undoes-stop" => "Gives back revoked access",
                "irreversible" => "Cannot be undone",
                "new-access" => "New access",
                "policy" => "Approval policies",
                "removed-access" => "Removed access",
                _ => "Settings",
            };
            (heading, group)
        })
    }
}

fn is_passkey(signature: &v1::Signature) -> bool {
    SigningKey::from_bytes(&signature.key).is_ok_and(|key| key.is_passkey())
}

pub(in crate::pages) async fn show(visit: &ConsoleRequest, id: &str) -> PageResult {
    let (viewer, mut asked, waiting) = try_join!(
        Viewer::of(visit),
        vote::read(visit, id),
        RequestList::waiting_for_user(visit, NEXT_CANDIDATES),
    )?;
    let details = asked.key_details.take().unwrap_or_default();
    let (key, impact) = (details.key.unwrap_or_default(), details.impact);

    let cursor = visit.query("after").to_owned();
    let request = v1::ListApprovalKeysRequest { id: id.to_owned(), limit: KEYS_PER_PAGE, cursor };
    let listed = match asked.bulk {
        Some(_) => visit.call::<rpc::ListApprovalKeys>(request).await?,
        None => v1::ListApprovalKeysAnswer::default(),
    };

    let is_open = asked.state == "open";
    Ok(ConsoleResponse::page(&ApprovalPage {
        frame: PageLayout::new(visit, &viewer, "/approvals"),
        visit,
        listed,
        is_open,
        is_own: asked.requested_by == viewer.name,
        decides: asked.waits_for_caller && asked.credential_problem.is_empty(),
        can_approve: is_open && asked.vote_problem.is_empty(),
        passkey: PasskeyOffer::of(&viewer, &asked),
        next: waiting.requests.into_iter().map(|it| it.id).find(|other| *other != asked.id),
        uses: impact.as_ref().map(|answer| impact::users(answer, &facts::argument(&key))),
        registrations: impact.map(|impact| impact.registrations).unwrap_or_default(),
        asked,
    }))
}
