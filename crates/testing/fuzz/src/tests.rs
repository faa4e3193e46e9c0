//! Replays the corpus, which has valid inputs and those that once made a target fail.

use std::fs;
use std::path::{Path, PathBuf};

fn folder(name: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(name)).unwrap();
    entries.map(|entry| entry.unwrap().path()).collect()
}

/// An input whose name starts with `valid` must be accepted. Otherwise the fuzzer would no longer get past the first check.
fn replay(name: &str, target: fn(&[u8]) -> bool) {
    let mut valid = 0;
    for path in folder(&format!("corpus/{name}")) {
        println!("{}", path.display());
        let is_accepted = target(&fs::read(&path).unwrap());
        if path.file_name().unwrap().to_str().unwrap().starts_with("valid") {
            assert!(is_accepted, "{} is refused", path.display());
            valid += 1;
        }
    }
    assert!(valid > 0, "{name} has no valid input");
    assert!(!target(b"\xff\xff"), "{name} accepts everything");
}

macro_rules! replays {
    ($($name:ident)*) => {
        $(
            #[test]
            fn $name() {
                replay(stringify!($name), crate::$name);
            }
        )*

        #[test]
        fn every_program_and_every_corpus_is_replayed() {
            for name in ["programs", "corpus"] {
                let mut found: Vec<_> = folder(name).iter().map(|path| path.file_stem().unwrap().to_owned()).collect();
                found.sort();
                assert_eq!(found, [$(stringify!($name)),*], "{name}");
            }
        }
    };
}

replays! {
    audit_exports audit_files aws_kms backups bundles certificates cluster_files configuration connection_prefaces console envelopes grpc
    host_bundles identity_files json key_files key_protect key_search kmip ledgers log_segments login manifests old_records peer_messages private_keys receipts records
    saved_values shares sigv4 snapshots ssh_signatures streams text tokens transit ttlv unseal_responses vault_responses
}
