//! Per-record checksums for the state file. redb verifies pages only during recovery, so bit rot would otherwise go
//! undetected on ordinary reads.

use conclave_core::codec::canonical_hash::BufferedHasher;

use crate::limits::{CHECK_BYTES, SHOWN_KEY_BYTES};

/// Domain separation string, so that the checksum differs from every other digest in Conclave.
const DOMAIN: &[u8] = b"conclave storage record check v1";

/// Computes a record's checksum over its table name, key (both length-prefixed) and value.
pub(crate) fn record_check(table: &str, key: &[u8], value: &[u8]) -> [u8; CHECK_BYTES] {
    let mut parts = BufferedHasher::default();
    parts.add(DOMAIN);
    parts.add(&(table.len() as u64).to_le_bytes()).add(table.as_bytes());
    parts.add(&(key.len() as u64).to_le_bytes()).add(key).add(value);
    let mut check = [0; CHECK_BYTES];
    check.copy_from_slice(&parts.finish()[..CHECK_BYTES]);
    check
}

/// Returns the stored form of a value: its checksum, then its bytes. Nothing is encrypted.
pub(crate) fn with_checksum(table: &str, key: &[u8], value: &[u8]) -> Vec<u8> {
    let mut stored = Vec::with_capacity(CHECK_BYTES + value.len());
    stored.extend_from_slice(&record_check(table, key, value));
    stored.extend_from_slice(value);
    stored
}

/// Returns the value inside a stored record, or `None` if its checksum does not match.
pub(crate) fn verified<'a>(table: &str, key: &[u8], stored: &'a [u8]) -> Option<&'a [u8]> {
    let (check, value) = stored.split_at_checked(CHECK_BYTES)?;
    (check == record_check(table, key, value)).then_some(value)
}

/// Builds the error message for a corrupt record, naming its file, table and key (in hex, shortened).
pub(crate) fn damaged(file: &str, table: &str, key: &[u8]) -> String {
    let shown: String = key.iter().take(SHOWN_KEY_BYTES).map(|b| format!("{b:02x}")).collect();
    let more = if key.len() > SHOWN_KEY_BYTES { "…" } else { "" };
    format!(
        "{file}: the record in table `{table}` under key 0x{shown}{more} is damaged: its checksum does not match"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_flipped_bit_and_each_moved_record_is_found() {
        let stored = with_checksum("keys", b"k1", b"value");
        assert_eq!(verified("keys", b"k1", &stored), Some(b"value".as_slice()));
        for bit in 0..stored.len() * 8 {
            let mut bad = stored.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(verified("keys", b"k1", &bad), None, "bit {bit}");
        }
        assert_eq!(verified("keys", b"k2", &stored), None);
        assert_eq!(verified("tokens", b"k1", &stored), None);
        assert_eq!(verified("keys", b"k1", &stored[..CHECK_BYTES - 1]), None);
    }

    #[test]
    fn check_is_golden() {
        let hex: String =
            record_check("keys", b"k", b"v").iter().map(|b| format!("{b:02x}")).collect();
        assert_eq!(hex, "2720a887f288d541");
    }
}
