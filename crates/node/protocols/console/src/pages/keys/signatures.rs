//! The form that makes and verifies signatures and MACs.

use crate::display::full_name_of;
use crate::error::{ConsoleError, PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::UserPermissions;
use askama::Template;
use conclave_formats::signature::{self, Hash, SavedSignature, SignatureText};
use conclave_formats::{Algorithm, KeyKind};
use conclave_proto::{rpc, v1};

#[derive(Template)]
#[template(path = "sign.html")]
struct SignPage {
    frame: PageLayout,
    id: String,
    name: String,
    /// The hash of the digest field; `None` if the algorithm needs the whole message.
    hash: Option<Hash>,
    may: UserPermissions,
    message: String,
    digest: String,
    signature: String,
    /// The result of a verification.
    valid: Option<bool>,
}

/// Shows the form, with the result if it was submitted.
pub(super) async fn show(visit: &ConsoleRequest, key: &str) -> PageResult {
    let (frame, key, may) = super::load(visit, key, &["Sign", "Verify"]).await?;
    let algorithm: Algorithm = key.algorithm.parse().map_err(|_| PageError::nothing_here())?;
    let mut page = SignPage {
        frame,
        name: full_name_of(&key),
        id: key.id,
        hash: Hash::default_for(algorithm),
        may,
        message: visit.exact_form("message").to_owned(),
        digest: visit.form("digest").to_owned(),
        signature: visit.form("signature").to_owned(),
        valid: None,
    };
    if visit.is_change() {
        let digest = (!page.digest.is_empty()).then(|| signature::parse_digest(&page.digest));
        let digest = digest
            .map(|it| it.ok_or_else(|| PageError::field("The digest is not in hex.")))
            .transpose()?;
        let request = v1::SignRequest {
            key: page.id.clone(),
            message: page.message.clone().into_bytes(),
            digest,
            ..Default::default()
        };
        match visit.form("action") {
            "verify" => page.valid = Some(verify(visit, request, &page.signature).await?),
            _ => page.signature = sign(visit, request, algorithm).await?,
        }
    }
    Ok(ConsoleResponse::page(&page))
}

async fn sign(
    visit: &ConsoleRequest,
    request: v1::SignRequest,
    algorithm: Algorithm,
) -> Result<String, ConsoleError> {
    let caller = visit.with_reason(visit.caller.clone())?;
    let answer = if algorithm.spec().kind == KeyKind::Mac {
        let made = caller
            .call::<rpc::Mac>(v1::MacRequest {
                key: request.key,
                message: request.message,
                version: 0,
            })
            .await?;
        v1::SignAnswer {
            signature: made.mac,
            key_id: made.key_id,
            version: made.version,
            ..Default::default()
        }
    } else {
        caller.call::<rpc::Sign>(request).await?
    };
    Ok(SignatureText::of_response(
        &answer.key_id,
        answer.version,
        &answer.hash,
        &answer.padding,
        answer.signature,
    )
    .to_string())
}

async fn verify(
    visit: &ConsoleRequest,
    signed: v1::SignRequest,
    text: &str,
) -> Result<bool, ConsoleError> {
    if !matches!(SavedSignature::find(text.as_bytes()), Ok(Some(_))) {
        let problem =
            "Paste one whole signature, which starts with conclave:sig:v1: or is in base64 or hex.";
        return Err(PageError::field(problem).into());
    }
    let request = v1::VerifyRequest {
        key: signed.key,
        message: signed.message,
        digest: signed.digest,
        signature: text.into(),
        ..Default::default()
    };
    Ok(visit.call::<rpc::Verify>(request).await?.valid)
}
