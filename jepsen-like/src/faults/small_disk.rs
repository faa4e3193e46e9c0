//! A disk that a test can fill, or cut off from power.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use super::{need_program, tool};
use crate::failure::{Failure, Result, require};
use crate::wait::wait_until;

/// A small file system that a test can fill. It is unmounted on drop.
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

    /// Mounts an ext4 file system of 1 GiB at `path`, from an image beside it.
    pub fn mount_image(path: &Path) -> Result<SmallDisk> {
        need_program("mkfs.ext4", "e2fsprogs")?;
        need_program("xfs_io", "xfsprogs")?;
        let disk = SmallDisk(path.to_owned());
        fs::create_dir_all(path)?;
        fs::File::create(disk.image())?.set_len(1 << 30)?;
        run(Command::new("mkfs.ext4")
            .args(["-q", "-m0", "-Elazy_journal_init"])
            .arg(disk.image()))?;
        run(Command::new("mount").arg("-oloop").arg(disk.image()).arg(path))?;
        fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
        Ok(disk)
    }

    /// Shuts the file system of an image down. What has not been synced is lost, and all further calls fail.
    pub fn cut_power(&self) -> Result<()> {
        run(Command::new("xfs_io").args(["-x", "-c", "shutdown"]).arg(&self.0))
    }

    /// Mounts an image again. No process may use it.
    pub fn restore_power(&self) -> Result<()> {
        run(Command::new("umount").arg(&self.0))?;
        // While the loop device exists, mounting it would return the file system that was shut down.
        let image = self.image().to_string_lossy().into_owned();
        wait_until(Duration::from_secs(20), "a free loop device", || {
            match tool("losetup", &["-j", &image]) {
                Ok(devices) if devices.is_empty() => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .map_err(|failure| Failure::harness(failure.to_string()))?;
        run(Command::new("mount").arg("-oloop").arg(image).arg(&self.0))
    }

    /// Writes everything to the image.
    pub fn sync(&self) -> Result<()> {
        run(Command::new("sync").arg("--file-system").arg(&self.0))
    }

    /// Fills all remaining space. Can be called again if space has been freed since.
    pub fn fill(&self) -> Result<()> {
        // It fails, but ext4 keeps what it could allocate, which is much faster than writing.
        Command::new("fallocate").args(["--length", "2G"]).arg(self.filler()).output()?;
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
        // A power loss may have removed the file.
        if self.filler().exists() {
            fs::remove_file(self.filler())?;
        }
        Ok(())
    }

    fn image(&self) -> PathBuf {
        self.0.with_extension("image")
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
