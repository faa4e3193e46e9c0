//! The signed statement that ties receipts to a key. A receipt names only a log index, so that it can cover many purges.

use super::model::ErasureSubject;
use super::status::{Erasure, ErasureStatus};
use crate::ids::KeyspaceId;

/// The first line of a statement's text.
pub const STATEMENT_FORMAT: &str = "conclave erasure statement v1";

/// Returns the text that node `issuer` signs: what was erased at which log index, and which nodes have to attest it.
pub fn text(
    keyspace: KeyspaceId,
    issuer: u32,
    erasure: &Erasure,
    status: &ErasureStatus,
) -> String {
    let Erasure { subject, index, at_ms, .. } = *erasure;
    let name = match subject {
        ErasureSubject::PurgedKey(key)
        | ErasureSubject::KeyMaterial(key)
        | ErasureSubject::TrimmedVersions(key) => format!("key {key}\n"),
        ErasureSubject::WrappingKey(generation) => format!("wrapping_key {generation}\n"),
        ErasureSubject::EarlierReleases => String::new(),
    };
    let attested = status.receipts.iter().map(|signed| signed.receipt.node);
    let mut nodes: Vec<u32> = attested.chain(status.open.iter().copied()).collect();
    nodes.sort_unstable();
    let nodes: Vec<String> = nodes.iter().map(u32::to_string).collect();
    let (kind, nodes) = (subject.kind(), nodes.join(" "));
    format!(
        "{STATEMENT_FORMAT}\nkeyspace {keyspace}\nnode {issuer}\nkind {kind}\n{name}log_index {index}\n\
         at_ms {at_ms}\nnodes {nodes}\n"
    )
}
