//! The form that encrypts and decrypts a short text.

use crate::display::full_name_of;
use crate::error::{PageError, PageResult};
use crate::layout::PageLayout;
use crate::request::ConsoleRequest;
use crate::response::ConsoleResponse;
use crate::viewer::UserPermissions;
use askama::Template;
use conclave_formats::ciphertext;
use conclave_proto::{rpc, v1};

#[derive(Template)]
#[template(path = "encrypt.html")]
struct EncryptPage<'a> {
    frame: PageLayout,
    id: String,
    name: String,
    may: UserPermissions,
    plaintext: String,
    ciphertext: String,
    associated_data: &'a str,
    /// What the submission has done.
    result: Option<String>,
}

/// Shows the form, with the result if it was submitted.
pub(super) async fn show(visit: &ConsoleRequest, key: &str) -> PageResult {
    let (frame, key, may) = super::load(visit, key, &["Encrypt", "Decrypt"]).await?;
    let mut page = EncryptPage {
        frame,
        name: full_name_of(&key),
        id: key.id,
        may,
        // Browsers send every line break as CRLF.
        plaintext: visit.exact_form("plaintext").replace("\r\n", "\n"),
        ciphertext: visit.form("ciphertext").to_owned(),
        associated_data: visit.exact_form("associated_data"),
        result: None,
    };
    if !visit.is_change() {
        return Ok(ConsoleResponse::page(&page));
    }
    let caller = visit.with_reason(visit.caller.clone())?;
    let (key, associated_data) = (page.id.clone(), page.associated_data.into());
    if visit.form("action") == "decrypt" {
        let found = ciphertext::find(page.ciphertext.as_bytes());
        let ciphertext =
            found.map_err(|error| PageError::field(&format!("Ciphertext: {error}.")))?.into();
        let request = v1::DecryptRequest { key, ciphertext, associated_data, ..Default::default() };
        let answer = caller.call::<rpc::Decrypt>(request).await?;
        let (version, bytes) = (answer.version, answer.plaintext.len());
        let text = String::from_utf8(answer.plaintext).ok().filter(|text| !text.contains('\0'));
        page.result = Some(match text {
            Some(_) => format!("Decrypted with version {version}."),
            None => format!(
                "Decrypted {bytes} bytes, which are not text. Use conclave decrypt to get them."
            ),
        });
        page.plaintext = text.unwrap_or_default();
    } else {
        let plaintext = page.plaintext.clone().into_bytes();
        let request = v1::EncryptRequest { key, plaintext, associated_data, ..Default::default() };
        let answer = caller.call::<rpc::Encrypt>(request).await?;
        page.ciphertext = ciphertext::text_of(&answer.ciphertext);
        page.result = Some(format!("Encrypted with version {}.", answer.version));
    }
    Ok(ConsoleResponse::page(&page))
}
