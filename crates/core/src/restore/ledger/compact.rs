//! Compacts a ledger (revocation log) without reading the state.

use super::LedgerSet;
use super::line::{self, LedgerLine};
use uuid::Uuid;

/// Returns a ledger of the same state as `ledger`, with one line for each fact. Returns `None` unless `ledger` is an
/// undamaged ledger of a node of `cluster`, has the current format, and ends with a complete batch.
pub fn compacted(ledger: &str, cluster: Uuid) -> Option<String> {
    let mut text = line::heading(cluster) + "\n";
    let mut parsed = LedgerSet::default();
    if !ledger.starts_with(&text) || parsed.read(ledger.as_bytes(), cluster) != Ok(0) {
        return None;
    }
    let ledger = parsed.newest?;
    for ((table, key), fact) in ledger.facts {
        LedgerLine::Fact { table, key, fact: Some(fact) }.append_to(&mut text);
    }
    LedgerLine::Position(ledger.position).append_to(&mut text);
    Some(text)
}
