//! Approves, rejects or withdraws a request. Its own page is the confirmation.

use crate::display::sentence;
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::{ConsoleResponse, ROOT};
use crate::viewer::Viewer;
use askama::Template;
use conclave_core::approvals::signing::{ApproverSignature, Assertion};
use conclave_formats::names::qualified;
use conclave_proto::{rpc, v1};
use data_encoding::{BASE64URL_NOPAD, HEXLOWER};

/// A purge that drops the key's history takes the request with it.
#[derive(Template)]
#[template(path = "purged-request.html")]
struct PurgedRequestPage<'a> {
    frame: PageLayout,
    /// The ID of the key.
    id: &'a str,
}

pub(super) async fn read(visit: &ConsoleRequest, id: &str) -> Result<v1::Approval, ConsoleError> {
    let request = v1::GetApprovalRequest { id: id.to_owned() };
    Ok(visit.call::<rpc::GetApproval>(request).await?.approval.unwrap_or_default())
}

pub(super) fn digest(request: &v1::Approval) -> Option<[u8; 32]> {
    HEXLOWER.decode(request.digest.as_bytes()).ok()?.try_into().ok()
}

/// Returns what an approver must type for a request that cannot be undone: the name of its key or instance, or else `yes`.
/// The device of a passkey asks a second time instead.
pub(super) fn name_to_type(request: &v1::Approval) -> Option<String> {
    let v1::Approval { instance, key_aliases, key_id, irreversible, .. } = request;

    (!irreversible.is_empty()).then(|| match (instance.as_str(), key_id.as_str()) {
        ("", _) => "yes".to_owned(),
        (_, "") => instance.clone(),
        _ => qualified::key(instance, key_aliases, key_id),
    })
}

pub(in crate::pages) async fn approve(visit: &ConsoleRequest, id: &str) -> PageResult {
    let asked = read(visit, id).await?;
    let mut request = v1::ApproveRequest { id: id.to_owned(), ..Default::default() };

    if visit.ticked("signature") {
        request.signature = Some(passkey_signature(visit, &Viewer::of(visit).await?, &asked)?);
    } else if let Some(name) = name_to_type(&asked).filter(|name| name != visit.form("typed")) {
        return Err(PageError::wrong_name(&name).into());
    }

    visit.change_at_once::<rpc::Approve>(request).await?;
    let request = v1::GetApprovalRequest { id: id.to_owned() };
    if let Ok(None) = visit.find::<rpc::GetApproval>(request).await {
        let frame = PageLayout::new(visit, &Viewer::of(visit).await?, "/approvals");
        return Ok(ConsoleResponse::page(&PurgedRequestPage { frame, id: &asked.key_id }));
    }
    Ok(back_to(id))
}

/// A browser does not say which public key has signed, so each of the user's passkeys is tried.
fn passkey_signature(
    visit: &ConsoleRequest,
    viewer: &Viewer,
    request: &v1::Approval,
) -> Result<v1::Signature, PageError> {
    let [authenticator_data, client_data, signature] =
        &["authenticator_data", "client_data", "signature"]
            .map(|name| BASE64URL_NOPAD.decode(visit.form(name).as_bytes()).unwrap_or_default());
    let assertion = Assertion { authenticator_data, client_data, signature };

    for key in viewer.passkeys() {
        let signed = ApproverSignature::from_assertion(key, assertion)
            .map_err(|error| PageError::field(&sentence(&error.to_string())))?;
        if digest(request).is_some_and(|digest| signed.is_of_digest(&digest)) {
            return Ok(v1::Signature { key: key.to_bytes(), signature: signed.bytes().to_vec() });
        }
    }

    Err(PageError {
        next: "Choose a passkey that the page Passkeys lists. If you did, update your browser or password manager.".to_owned(),
        ..PageError::field(
            "None of your registered passkeys has signed this request at its own address.",
        )
    })
}

pub(in crate::pages) async fn reject(visit: &ConsoleRequest, id: &str) -> PageResult {
    if !visit.ticked("reason") {
        return Err(PageError::field("Tell the requester why you reject the request.").into());
    }

    let request = v1::DecideRequest { id: id.to_owned(), ..Default::default() };
    visit.change_at_once::<rpc::RejectApproval>(request).await?;
    Ok(back_to(id))
}

pub(in crate::pages) async fn withdraw(visit: &ConsoleRequest, id: &str) -> PageResult {
    let request = v1::DecideRequest { id: id.to_owned(), ..Default::default() };
    visit.change_at_once::<rpc::WithdrawApproval>(request).await?;
    Ok(back_to(id))
}

fn back_to(id: &str) -> ConsoleResponse {
    ConsoleResponse::go(&format!("{ROOT}/approvals/{id}"))
}
