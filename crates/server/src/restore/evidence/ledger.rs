//! Revocation ledgers as evidence.

use super::{Directory, Gathered};
use crate::restore::unusable;
use conclave_client::{Error, Reason};
use conclave_core::restore::ledger::{HEADING_START, LedgerError, LedgerSet};
use conclave_formats::text::{InputText, packaging, read_large};
use conclave_formats::values::counted;
use conclave_recovery::{Kind, LedgerState, Source, SourceId};
use conclave_storage::erasure::LEDGER_FILE;
use std::collections::btree_map::Entry;
use std::fs;
use std::path::{Path, PathBuf};
use uuid::Uuid;

impl Gathered {
    /// Adds a ledger that the operator has supplied. With a `survivor`, it must be of that directory's cluster, and the
    /// directory's own ledger is left out: it knows nothing that the log has missed.
    pub(crate) fn add_ledger(
        &mut self,
        path: &Path,
        survivor: Option<&Directory>,
    ) -> Result<Option<SourceId>, Error> {
        let name = path.display().to_string();
        let file = read_large(path).map_err(|error| unusable(&name, &error))?;

        let is_own = |own: PathBuf| {
            path.canonicalize().is_ok_and(|given| given == own)
                || fs::read(&own).is_ok_and(|original| is_copy_of(&file, &original))
        };
        let own =
            survivor.and_then(|directory| directory.path.join(LEDGER_FILE).canonicalize().ok());
        if own.is_some_and(is_own) {
            self.warn(format!("{name} is this node's own ledger, which shows nothing that the node has missed, so it is not used"));
            return Ok(None);
        }

        let cluster =
            survivor.map(|directory| directory.position().0).or_else(|| cluster_of(&file));
        self.add_trusted(name, &file, cluster.unwrap_or_default()).map(Some)
    }

    /// Adds a ledger that the operator has supplied, and that must be of `cluster`.
    pub(in crate::restore) fn add_ledger_of(
        &mut self,
        path: &Path,
        cluster: Uuid,
    ) -> Result<SourceId, Error> {
        let file = read_large(path).map_err(|error| unusable(&path.display(), &error))?;
        self.add_trusted(path.display().to_string(), &file, cluster)
    }

    pub(super) fn add_trusted(
        &mut self,
        name: String,
        file: &[u8],
        cluster: Uuid,
    ) -> Result<SourceId, Error> {
        let refused = |error: LedgerError| {
            let next = "use the `ledger` file of another node of the old cluster";
            let why = packaging(file).map_or(error.to_string(), |cause| cause.to_string());
            Error::new(Reason::LocalFile, format!("{name}: {why}"), next)
        };
        let mut ledger = LedgerSet::default();
        let dropped = ledger.read_copy(file, cluster).map_err(refused)?;
        if dropped > 0 {
            let bytes = counted(dropped as u64, "byte");
            self.warn(format!("dropped an incomplete write ({bytes}) at the end of {name}"));
        }

        let index = ledger.index().unwrap_or(0);
        let at_ms = Some(ledger.until_ms());
        match self.ledgers.entry(cluster) {
            Entry::Vacant(entry) => {
                entry.insert(ledger);
            }
            Entry::Occupied(mut entry) => {
                entry.get_mut().read_copy(file, cluster).map_err(refused)?;
            }
        }
        Ok(self.put(Source {
            at_ms,
            ..Source::new(name, cluster, index, Kind::Ledger(LedgerState::Trusted))
        }))
    }
}

/// Whether `file` was copied from `original`, which may have grown since. Only the periodic time marks, which repeat
/// an index, differ between nodes. Before the first of them, the ledgers of two nodes can be identical.
fn is_copy_of(file: &[u8], original: &[u8]) -> bool {
    let copy = words(file);
    let indexes: Vec<_> = copy.split(" at ").skip(1).map(|mark| mark.split(' ').next()).collect();
    let has_periodic_mark = indexes.windows(2).any(|pair| pair[0] == pair[1]);

    has_periodic_mark && words(original).starts_with(&copy)
}

fn cluster_of(file: &[u8]) -> Option<Uuid> {
    words(file).split(' ').nth(1)?.parse().ok()
}

/// Returns the text from the heading on, without the differences that an editor or a mail program makes.
fn words(file: &[u8]) -> String {
    let joined = InputText::decode(file).parse_exact(|text| {
        let words = text.split_whitespace().filter(|word| *word != ">");
        let words = words.skip_while(|word| !word.starts_with(HEADING_START));
        Ok::<_, ()>(words.collect::<Vec<_>>().join(" "))
    });
    joined.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_earlier_or_mailed_copy_of_a_ledger_is_recognized() {
        let own = b"conclave-ledger-v3 id\nat 7 500\nat 7 1000\nat 7 2000\n";

        assert!(is_copy_of(own, own));
        assert!(is_copy_of(
            b"Here it is:\r\n> conclave-ledger-v3 id\r\n> at 7 500\r\n> at 7 1000\r\n",
            own
        ));
        assert!(!is_copy_of(b"conclave-ledger-v3 id\nat 7 500\nat 7 1001\n", own));
        assert!(!is_copy_of(
            b"conclave-ledger-v3 id\nat 7 500\nat 7 1000\nat 7 2000\nat 8 2500\n",
            own
        ));
        assert!(!is_copy_of(b"conclave-ledger-v3 id\nat 7 500\n", own));
        assert!(!is_copy_of(b"something else", own));
    }
}
