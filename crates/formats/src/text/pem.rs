//! Reads PEM sections, also from one line, and with text between them.

use base64ct::{Base64, Encoding};
use zeroize::Zeroizing;

use super::InputText;
use super::error::InputError;
use super::pasted::{clean, plain_characters};
use super::wrapped::find_marker;

/// The labels of unencrypted private keys: PKCS #8, SEC 1 and PKCS #1.
const PRIVATE_KEY_LABELS: [&str; 3] = ["PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY"];

/// The decoded content of a PEM section.
type Der = Zeroizing<Vec<u8>>;

impl InputText {
    /// Returns the content of every PEM section that has one of the `labels`. Fails if there is none; `what` names such a
    /// section in errors.
    pub fn pem(&self, labels: &[&str], what: &'static str) -> Result<Vec<Der>, InputError> {
        let sections = sections(&clean(&without_disabled(&self.text)), labels, what)?;
        if sections.is_empty() { Err(self.missing(what)) } else { Ok(sections) }
    }

    /// Returns the DER of all certificates, in order.
    pub fn certificates(&self) -> Result<Vec<Vec<u8>>, InputError> {
        let sections = self.pem(&["CERTIFICATE"], "PEM certificate")?;
        Ok(sections.iter().map(|der| der.to_vec()).collect())
    }

    /// Returns the DER of the first private key.
    pub fn private_key(&self) -> Result<Der, InputError> {
        Ok(self.pem(&PRIVATE_KEY_LABELS, "PEM private key")?.swap_remove(0))
    }
}

/// Removes the first line of each section that somebody has disabled by putting something before it. If other sections are
/// well-formed, any prefix counts, as for other PEM parsers; otherwise only a comment mark does.
fn without_disabled(text: &str) -> Zeroizing<String> {
    let text = plain_characters(text);
    let has_well_formed = text.lines().any(|line| line.starts_with("-----BEGIN "));
    let is_disabled = |line: &str| {
        let Some((prefix, _)) = line.split_once("-BEGIN") else { return false };
        let prefix = prefix.trim_end_matches('-');
        // A quote opens a pasted file, and files that were concatenated may lack the line end between them.
        let is_start =
            prefix.is_empty() || prefix.ends_with(['"', '\'', '`']) || prefix.contains("-END");
        has_well_formed && !is_start
            || [";", "//"].iter().any(|mark| prefix.trim_start().starts_with(mark))
    };
    let mut enabled = Zeroizing::new(String::with_capacity(text.len()));
    enabled.extend(text.split_inclusive('\n').filter(|line| !is_disabled(line)));
    enabled
}

fn sections(mut text: &str, labels: &[&str], what: &'static str) -> Result<Vec<Der>, InputError> {
    let damaged = InputError::Damaged { what };
    let wants_key = labels.contains(&PRIVATE_KEY_LABELS[0]);
    let mut found = Vec::new();
    // Word processors merge dashes, so their number does not matter.
    while let Some((label, rest)) = after(text, "-BEGIN").and_then(|rest| rest.split_once('-')) {
        text = rest;
        if wants_key && is_label(label, "ENCRYPTED PRIVATE KEY") {
            return Err(InputError::EncryptedKey);
        }
        if !labels.iter().any(|wanted| is_label(label, wanted)) {
            continue;
        }
        let body = rest.trim_start_matches(['-', ' ', '\n']);
        if body.starts_with("Proc-Type") {
            return Err(InputError::EncryptedKey);
        }
        let (body, end) = body.split_once('-').ok_or(damaged)?;
        let end = end.trim_start_matches(['-', ' ', '\n']);
        find_marker(end, "END").filter(|marker| marker.start == 0).ok_or(damaged)?;
        found.push(decode(body).ok_or(damaged)?);
    }
    Ok(found)
}

fn after<'a>(text: &'a str, marker: &str) -> Option<&'a str> {
    text.get(find_marker(text, marker)?.end..)
}

fn is_label(found: &str, label: &str) -> bool {
    let is_letter = |c: &u8| !c.is_ascii_whitespace();
    found.bytes().filter(is_letter).eq(label.bytes().filter(is_letter))
}

/// Decodes base64 in constant time, ignoring whitespace.
fn decode(body: &str) -> Option<Der> {
    let mut bytes = Zeroizing::new(Vec::with_capacity(body.len()));
    bytes.extend(body.bytes().filter(|c| !c.is_ascii_whitespace()));
    let mut der = Zeroizing::new(vec![0; bytes.len()]);
    let length = Base64::decode(&bytes, &mut der).ok()?.len();
    der.truncate(length);
    (length > 0).then_some(der)
}
