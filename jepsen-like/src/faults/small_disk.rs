//! A disk that a test can fill.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::failure::{Failure, Result, require};

/// A small tmpfs mount that a test can fill. It is unmounted on drop.
pub struct SmallDisk(PathBuf);

impl SmallDisk {
    /// Mounts a disk of 400 MiB at `path`.
    pub fn mount(path: &Path) -> Result<SmallDisk> {
        fs::create_dir_all(path)?;
        run(Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=400m,mode=0700", "tmpfs"])
            .arg(path))?;
        Ok(SmallDisk(path.to_owned()))
    }

    /// Fills all remaining space. Can be called again if space has been freed since.
    pub fn fill(&self) -> Result<()> {
        let full = ["dd", "if=/dev/zero", "bs=1M", "oflag=append", "conv=notrunc"];
        let filler = format!("of={}", self.filler().display());
        // `dd` is expected to fail, once the disk is full.
        let output = Command::new(full[0]).args(&full[1..]).arg(filler).output()?;
        require(!output.status.success(), || "the disk did not fill up".to_owned())
    }

    /// Takes up all but `mib` MiB of the free space.
    pub fn leave_free(&self, mib: u64) -> Result<()> {
        self.fill()?;
        let filler = fs::File::options().write(true).open(self.filler())?;
        Ok(filler.set_len(filler.metadata()?.len().saturating_sub(mib << 20))?)
    }

    /// Frees the space again.
    pub fn empty(&self) -> Result<()> {
        Ok(fs::remove_file(self.filler())?)
    }

    fn filler(&self) -> PathBuf {
        self.0.join("filler")
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // A lazy unmount completes once no process uses the file system any more.
        let _ = run(Command::new("umount").arg("--lazy").arg(&self.0));
    }
}

fn run(command: &mut Command) -> Result<()> {
    let output = command.output()?;
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    if output.status.success() {
        Ok(())
    } else {
        Err(Failure::harness(format!("{command:?}: {text}")))
    }
}
