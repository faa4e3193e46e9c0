//! Shifts a process's wall clock with libfaketime, leaving its monotonic clocks untouched.

use std::fs;
use std::path::{Path, PathBuf};

use super::need_library;
use crate::binary::BinaryUnderTest;
use crate::failure::{Failure, Result, require};

/// A wall clock that can be moved while the process runs.
pub struct FakeClock {
    file: PathBuf,
    library: PathBuf,
}

/// Returns the path of the libfaketime library, or fails if it is not installed.
pub fn preflight() -> Result<PathBuf> {
    need_library("faketime/libfaketimeMT.so.1", "faketime")
}

/// Fails unless a process has loaded the library, which a statically linked program does not.
pub fn require_loaded(pid: u32) -> Result<()> {
    let maps = fs::read_to_string(format!("/proc/{pid}/maps"))?;
    require(maps.contains("libfaketime"), || {
        "the program ignores LD_PRELOAD, so its clock cannot be moved".to_owned()
    })
}

impl FakeClock {
    /// Creates a clock that follows real time until it is shifted. Its control file is stored in `dir`.
    pub fn new(dir: &Path) -> Result<FakeClock> {
        let clock = FakeClock { library: preflight()?, file: dir.join("wall-clock") };
        clock.shift("+0")?;
        Ok(clock)
    }

    /// Sets the clock's offset from real time, for example `+1d`, `-3h` or `+90s`.
    pub fn shift(&self, offset: &str) -> Result<()> {
        // Renamed into place: the library must never read half a file.
        let fresh = self.file.with_extension("new");
        fs::write(&fresh, offset)?;
        fs::rename(&fresh, &self.file)
            .map_err(|error| Failure::harness(format!("cannot move the clock: {error}")))
    }

    /// Configures `binary` so that its processes use this clock.
    pub fn on(&self, binary: BinaryUnderTest) -> BinaryUnderTest {
        binary
            .with_env("LD_PRELOAD", &self.library)
            .with_env("FAKETIME_TIMESTAMP_FILE", &self.file)
            .with_env("FAKETIME_NO_CACHE", "1")
            .with_env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
    }
}
