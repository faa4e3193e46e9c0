//! Unwraps a stopped node's key hierarchy as `docs/design/formats-keys.md` describes, without Conclave's own cryptography, so that
//! leak scans know which bytes to look for.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use aes_siv::KeyInit;
use aes_siv::siv::Aes256Siv;
use aws_lc_rs::hkdf::{HKDF_SHA256, KeyType, Salt};
use conclave_core::ports::platform::Clock;
use conclave_core::state::State;
use conclave_formats::share_text::ShareText;
use conclave_harness::secret_scan::{SecretScanner, files_below};
use conclave_harness::{Failure, Result, require};
use conclave_storage::{FatalHook, FsDisk, StateFile};

/// A secret with its name.
pub type NamedSecret = (String, Vec<u8>);

/// Opens the state file of a stopped node.
pub fn state_file(data_dir: &Path) -> Result<StateFile> {
    let fatal = FatalHook::new(|reason, _| eprintln!("the state file cannot be read: {reason}"));
    let disk = FsDisk::open(data_dir).map_err(|error| Failure::harness(error.to_string()))?;
    StateFile::open(Arc::new(disk), Arc::new(TickingTestClock::default()), fatal)
        .map_err(|error| Failure::harness(error.to_string()))
}

/// Recovers the root key, wrapping keys and all key material from a data directory and its shares.
pub fn secrets(data_dir: &Path, shares: &[ShareText]) -> Result<Vec<NamedSecret>> {
    let root = root_key(shares)?;
    let read = state_file(data_dir)?.read();
    let state = State(&read);
    let seal = state.seal().ok_or_else(|| Failure::harness("the state has no seal"))?;
    let keyspace = seal.keyspace.0;

    let mut found = vec![("root key".to_owned(), root.clone())];
    let mut wrapping = Vec::new();
    for wrapped in &seal.wrapping_keys {
        let place = canonical(
            "conclave/wrapped-wrapping-key/v1",
            &[keyspace.as_bytes(), &seal.epoch.to_be_bytes(), &wrapped.generation.to_be_bytes()],
        );
        let key = unwrap("conclave/root-key/v1", &root, &place, &wrapped.wrapped)?;
        found.push((format!("wrapping key {}", wrapped.generation), key.clone()));
        wrapping.push((wrapped.generation, key));
    }
    for key in state.keys(None, 1_000) {
        for version in state.versions(key.id) {
            let Some(stored) = &version.material else { continue };
            let generation = stored.generation;
            let under = wrapping.iter().find(|(number, _)| *number == generation);
            let (_, under) = under.ok_or_else(|| Failure::harness("no such wrapping key"))?;
            let place = canonical(
                "conclave/wrapped-key-material/v1",
                &[
                    keyspace.as_bytes(),
                    key.id.bytes(),
                    &version.version.to_be_bytes(),
                    &[key.algorithm.number()],
                    &generation.to_be_bytes(),
                ],
            );
            let material = unwrap("conclave/wrapping-key/v1", under, &place, &stored.wrapped)?;
            found.push((
                format!("material of {} {}", key.aliases.join(","), version.version),
                material,
            ));
        }
    }
    Ok(found)
}

/// Reads a share file and adds the share, as bytes and as a string, to the patterns of a leak scan.
pub fn look_for_share(needles: &mut SecretScanner, file: &Path) -> Result<ShareText> {
    let text = fs::read_to_string(file)?;
    let share = ShareText::parse(&text).unwrap();
    let name = format!("share {} of epoch {}", share.header().index, share.header().epoch);
    needles.add(&name, share.bytes())?;
    needles.add(&format!("{name} without x"), &share.bytes()[1..])?;
    for line in text.lines().skip(1) {
        needles.add(&format!("text of {name}"), line.as_bytes())?;
        let letters: String = line.split(' ').skip(1).take(4).collect();
        needles.add(&format!("letters of {name}"), letters.as_bytes())?;
    }
    Ok(share)
}

pub fn copy_dir(from: &Path, to: &Path) -> Result<()> {
    use std::os::unix::fs::DirBuilderExt;
    for file in files_below(from)? {
        let copy = to.join(file.strip_prefix(from).unwrap_or(&file));
        let directory = copy.parent().unwrap_or(to);
        fs::DirBuilder::new().mode(0o700).recursive(true).create(directory)?;
        fs::copy(&file, copy)?;
    }
    Ok(())
}

/// Reconstructs the root key with an independent implementation of Shamir's secret sharing.
fn root_key(shares: &[ShareText]) -> Result<Vec<u8>> {
    let threshold = shares.first().map_or(0, |share| share.header().threshold);
    let shares: Vec<sharks::Share> = shares
        .iter()
        .take(threshold.into())
        .map(|share| sharks::Share::try_from(share.bytes()))
        .collect::<std::result::Result<_, _>>()
        .map_err(Failure::harness)?;
    let root = sharks::Sharks(threshold).recover(&shares).map_err(Failure::harness)?;
    require(root.len() == 32, || format!("a root key of {} bytes", root.len()))?;
    Ok(root)
}

/// Unwraps with AES-256-SIV under a key derived for `label`, authenticating `place` as associated data.
fn unwrap(label: &str, key: &[u8], place: &[u8], wrapped: &[u8]) -> Result<Vec<u8>> {
    let mut siv_key = [0; 64];
    let context = canonical("conclave/aes-256-siv/v1", &[]);
    Salt::new(HKDF_SHA256, label.as_bytes())
        .extract(key)
        .expand(&[&context], SivKeyLength)
        .and_then(|okm| okm.fill(&mut siv_key))
        .map_err(|error| Failure::harness(error.to_string()))?;
    let mut cipher =
        Aes256Siv::new_from_slice(&siv_key).map_err(|error| Failure::harness(error.to_string()))?;
    cipher.decrypt([place], wrapped).map_err(|_| {
        Failure::harness("a wrapped key does not open as docs/design/formats-keys.md says")
    })
}

/// Builds the canonical encoding: the label and each field, all length-prefixed.
fn canonical(label: &str, fields: &[&[u8]]) -> Vec<u8> {
    let all = std::iter::once(label.as_bytes()).chain(fields.iter().copied());
    all.flat_map(|field| [&(field.len() as u32).to_be_bytes()[..], field].concat()).collect()
}

struct SivKeyLength;

impl KeyType for SivKeyLength {
    fn len(&self) -> usize {
        64
    }
}

/// A fake clock that suffices for briefly reading a state file.
#[derive(Default)]
struct TickingTestClock(AtomicU64);

impl Clock for TickingTestClock {
    fn wall_ms(&self) -> u64 {
        self.elapsed_ms()
    }

    fn elapsed_ms(&self) -> u64 {
        self.0.fetch_add(1, Ordering::Relaxed)
    }

    fn boot(&self) -> Option<uuid::Uuid> {
        None
    }
}
