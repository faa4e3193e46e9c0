//! Erasure bundles: files of signed receipts that can be verified offline. Verification reads only signed text.

use super::render::{nodes, trimmed_versions};
use crate::approvals::trust_file::{self, TrustedKeys};
use crate::error::CliError;
use crate::io::output::{CliResult, CommandOutput};
use crate::io::output_file::{OutputFile, OverwritePolicy};
use crate::io::{table, text_file};
use conclave_client::{Error, Reason, v1};
use conclave_conventions::exit;
use conclave_core::approvals::signing::SigningKey;
use conclave_core::erasure::receipt::{RECEIPT_FORMAT, is_signed_text};
use conclave_core::erasure::statement::STATEMENT_FORMAT;
use conclave_formats::text::{InputError, InputText, LINE_BREAK};
use data_encoding::{BASE64, HEXLOWER};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::Path;
use std::str::FromStr;

const CREATE_ONE: &str = "create one: conclave erasure show KEY_ID --bundle FILE";

/// How many ways to join the wrapped lines of a bundle are tried. Each takes one signature check.
const UNWRAPPING_ATTEMPTS: usize = 4096;

/// The file written by `erasure show --bundle`.
#[derive(Debug, Serialize, Deserialize)]
struct ErasureBundle {
    statement: SignedLines,
    receipts: Vec<SignedLines>,
}

#[derive(Debug, Serialize, Deserialize)]
struct SignedLines {
    /// The signed text, in which each of these lines ends with a line feed.
    lines: Vec<String>,
    /// The Ed25519 public key, in hexadecimal.
    key: String,
    /// The Ed25519 signature, as Base64.
    signature: String,
}

impl ErasureBundle {
    /// Reads a bundle as it was written or, if its signatures do not match that, as mail and editors leave it.
    fn parse(text: &InputText) -> Result<Self, InputError> {
        const PROBLEM: &str = "not an erasure bundle";
        // File names in a receipt may have the very characters that cleaning replaces.
        if let Ok(exact) = text.parse_exact(|json| text_file::parse_json::<Self>(json, PROBLEM))
            && exact.receipts.iter().chain([&exact.statement]).all(|it| it.signing_key().is_some())
        {
            return Ok(exact);
        }
        let json = text.parse_json_with_line_breaks(|json| text_file::parse_json(json, PROBLEM))?;
        let mut bundle: Self = serde_json::from_value(with_joined_fields(json))
            .map_err(|_| InputError::Missing { what: "erasure bundle" })?;
        let mut attempts_left = UNWRAPPING_ATTEMPTS;
        for signed in [&mut bundle.statement].into_iter().chain(&mut bundle.receipts) {
            signed.join_lines(&mut attempts_left)?;
        }
        Ok(bundle)
    }
}

/// Joins the names of fields and their string values, none of which has spaces. Only the signed lines are in an array.
fn with_joined_fields(value: Value) -> Value {
    let joined = |text: &str| text.replace([LINE_BREAK, ' '], "");
    let field = |(name, value): (String, Value)| match value {
        Value::String(text) => (joined(&name), Value::String(joined(&text))),
        other => (joined(&name), with_joined_fields(other)),
    };
    match value {
        Value::Object(fields) => Value::Object(fields.into_iter().map(field).collect()),
        Value::Array(items) => items.into_iter().map(with_joined_fields).collect(),
        other => other,
    }
}

impl SignedLines {
    fn of(signed: &v1::SignedText) -> Self {
        let lines = signed.text.lines().map(str::to_owned).collect();
        Self {
            lines,
            key: HEXLOWER.encode(&signed.node_key),
            signature: BASE64.encode(&signed.signature),
        }
    }

    /// Returns the values of the lines that start with the word `name`.
    fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.lines.iter().filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
    }

    fn value<T: FromStr>(&self, name: &str) -> Option<T> {
        self.values(name).next()?.parse().ok()
    }

    /// Returns the key, if it has signed exactly these lines.
    fn signing_key(&self) -> Option<[u8; 32]> {
        let text: String = self.lines.iter().flat_map(|line| [line, "\n"]).collect();
        let key = HEXLOWER.decode(self.key.as_bytes()).ok()?.try_into().ok()?;
        let signature = BASE64.decode(self.signature.as_bytes()).ok()?.try_into().ok()?;
        (text.lines().eq(&self.lines) && is_signed_text(&key, &text, &signature)).then_some(key)
    }

    /// Joins wrapped lines. Each break took the place of a space or of nothing, and only the signature tells which. A
    /// program wraps either between words or at a column, so nearly all breaks are of one kind.
    fn join_lines(&mut self, attempts_left: &mut usize) -> Result<(), InputError> {
        let split = |line: &String| -> Vec<String> {
            line.split(LINE_BREAK).filter(|it| !it.is_empty()).map(str::to_owned).collect()
        };
        if !self.lines.iter().any(|line| line.contains(LINE_BREAK)) {
            return Ok(());
        }
        let parts: Vec<_> = self.lines.iter().map(split).collect();
        let breaks: usize = parts.iter().map(|line| line.len().saturating_sub(1)).sum();
        // Breaks are numbered from 1, so 0 is no exception.
        let exceptions = (0..=breaks).flat_map(|a| (a..=breaks).map(move |b| [a, b]));
        for (exceptions, is_space) in exceptions.flat_map(|it| [(it, false), (it, true)]) {
            let mut number = 0;
            let mut append = |line: String, part: String| {
                number += 1;
                line + if is_space != exceptions.contains(&number) { " " } else { "" } + &part
            };
            let lines = parts.iter().map(|line| line.iter().cloned().reduce(&mut append));
            self.lines = lines.map(Option::unwrap_or_default).collect();
            if self.signing_key().is_some() {
                return Ok(());
            }
            // Long texts count as several attempts.
            let cost = 1 + self.lines.iter().map(|line| 16 + line.len()).sum::<usize>() / 4096;
            let Some(left) = attempts_left.checked_sub(cost) else { break };
            *attempts_left = left;
        }
        Err(InputError::Missing { what: "valid signature of the wrapped lines" })
    }

    /// Checks that the text has this format and is signed with the trusted key of the node it names. Returns that node.
    fn signer(&self, format: &str, trusted: &TrustedKeys) -> Result<u32, CliError> {
        let verified = || {
            let key = self.signing_key()?;
            (self.lines.first()? == format).then_some((self.value("node")?, key))
        };
        let (node, key) = verified().ok_or_else(|| {
            let node = self.value::<u32>("node").map(|node| format!(" (node {node})"));
            invalid(&format!("a signature does not match its text{}", node.unwrap_or_default()))
        })?;
        let signer = trusted.get(&SigningKey::ed25519(key));
        if signer.is_none_or(|signer| signer.name != trusted_name(node)) {
            let text =
                format!("the trust file does not list the key with which node {node} has signed");
            let next = "compare the file with the output of `conclave erasure list --node-keys`";
            return Err(Error::new(Reason::InvalidArgument, text, next).into());
        }
        Ok(node)
    }
}

/// The name under which a trust file lists a node's key.
pub(super) fn trusted_name(node: u32) -> String {
    format!("node-{node}")
}

/// Writes the statement and the receipts of an erasure to a file.
pub(super) fn write(answer: &v1::ErasureAnswer, path: &Path) -> Result<(), CliError> {
    let receipts = answer.erasure.iter().flat_map(|erasure| &erasure.receipts);
    let bundle = ErasureBundle {
        statement: SignedLines::of(&answer.statement.clone().unwrap_or_default()),
        receipts: receipts.filter_map(|it| it.signed.as_ref()).map(SignedLines::of).collect(),
    };
    let text = serde_json::to_string_pretty(&bundle).unwrap_or_default();
    OutputFile::create(path, OverwritePolicy::Replace)?
        .finish_with_line(&text, OverwritePolicy::Replace)?;
    Ok(())
}

/// Verifies a bundle against the trusted node keys in the file `trust`.
pub(crate) fn verify(path: &Path, trust: &Path) -> CliResult {
    let ErasureBundle { statement, receipts } = ErasureBundle::parse(&text_file::read(path)?)
        .map_err(|error| text_file::invalid(path, error, CREATE_ONE))?;
    let trusted = trust_file::read(trust, "create it: conclave erasure list --node-keys >FILE")?;
    statement.signer(STATEMENT_FORMAT, &trusted)?;
    let field = |name: &str| statement.value::<String>(name);
    let index = statement.value::<u64>("log_index").unwrap_or(u64::MAX);
    let departed: BTreeSet<u32> =
        statement.values("left_without_receipt").filter_map(|id| id.parse().ok()).collect();
    let (mut attested, mut kept) = (BTreeSet::new(), 0);
    for receipt in &receipts {
        let node = receipt.signer(RECEIPT_FORMAT, &trusted)?;
        if receipt.value("keyspace") != field("keyspace")
            || receipt.value("log_index") < Some(index)
        {
            return Err(invalid(&format!(
                "the receipt of node {node} does not cover this erasure"
            )));
        }
        // The receipt of a node's other member says nothing about the disk of the one that has left.
        if !departed.contains(&node) && attested.insert(node) {
            kept += receipt.values("kept").chain(receipt.values("kept_until_ms")).count();
        }
    }
    let required =
        statement.values("nodes").flat_map(|ids| ids.split(' ')).filter_map(|id| id.parse().ok());
    let open: Vec<u32> = required.filter(|node| !attested.contains(node)).collect();
    let (attested, generation) = (Vec::from_iter(attested), statement.value::<u32>("wrapping_key"));
    let (trimmed, below) = (field("trimmed_key"), statement.value::<u32>("versions_below"));
    let subject = field("key").map(|key| format!("key {key}"));
    let subject =
        subject.or(trimmed.as_ref().zip(below).map(|(key, below)| trimmed_versions(key, below)));
    let subject = subject.or(generation.map(|generation| format!("wrapping key {generation}")));
    let result = match open.is_empty() {
        true => "valid: all nodes have attested".to_owned(),
        false => format!("incomplete: no receipt of node {}", nodes(&open)),
    };
    let text = table::fields(&[
        ("result", result),
        ("erasure of", subject.unwrap_or_default()),
        ("keyspace", field("keyspace").unwrap_or_default()),
        ("attested by nodes", nodes(&attested)),
        ("kept files", kept.to_string()),
    ]);
    let json = json!({
        "complete": open.is_empty(), "kind": field("kind"), "key_id": field("key").or(trimmed),
        "versions_below": below, "wrapping_key": generation,
        "keyspace": field("keyspace"), "log_index": index, "attested": attested, "open": open, "kept_files": kept,
    });
    Ok(CommandOutput::new(json, text).with_code(if open.is_empty() {
        exit::DONE
    } else {
        exit::REFUSED
    }))
}

fn invalid(why: &str) -> CliError {
    Error::new(Reason::InvalidArgument, why, "do not trust this bundle").into()
}
