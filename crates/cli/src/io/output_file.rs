//! Output files of CLI commands: written atomically and readable only by their owner.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use crate::error::CliError;

/// An output file, written under a temporary name in the target directory with mode 0600. If dropped before
/// [`AtomicOutputFile::finish`], the temporary file is removed.
pub(crate) struct AtomicOutputFile {
    temporary: NamedTempFile,
    target: PathBuf,
}

/// Whether an existing file may be replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OverwritePolicy {
    /// Replace an existing file atomically.
    Replace,
    /// Fail if the file exists.
    Keep,
}

impl AtomicOutputFile {
    /// Creates the temporary file, which also checks that the directory is writable.
    pub(crate) fn create(target: &Path, existing: OverwritePolicy) -> Result<Self, CliError> {
        match std::fs::metadata(target) {
            Ok(found) if !found.is_file() => {
                return Err(CliError::usage(
                    format!("{} is not a regular file", target.display()),
                    "specify the path of a regular file",
                ));
            }
            Ok(_) if existing == OverwritePolicy::Keep => return Err(exists(target)),
            _ => {}
        }
        let temporary = tempfile::Builder::new()
            .prefix(".conclave-")
            .suffix(".tmp")
            .tempfile_in(directory(target))
            .map_err(|error| CliError::file(target, "written", &error))?;
        Ok(Self { temporary, target: target.to_owned() })
    }

    /// Returns the path of the temporary file.
    pub(crate) fn path(&self) -> &Path {
        self.temporary.path()
    }

    /// Writes all of `bytes`.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        let target = &self.target;
        self.temporary.write_all(bytes).map_err(|error| CliError::file(target, "written", &error))
    }

    /// A second handle to the temporary file, for a thread that writes it.
    pub(crate) fn handle(&self) -> Result<File, CliError> {
        self.temporary
            .as_file()
            .try_clone()
            .map_err(|error| CliError::file(&self.target, "written", &error))
    }

    /// Writes `line` and a newline, then finishes the file.
    pub(crate) fn finish_with_line(
        mut self,
        line: &str,
        existing: OverwritePolicy,
    ) -> Result<PathBuf, CliError> {
        self.write(line.as_bytes())?;
        self.write(b"\n")?;
        self.finish(existing)
    }

    /// Syncs the file and renames it to its final path. With [`OverwritePolicy::Keep`], fails if that path has been
    /// created in
    /// the meantime.
    pub(crate) fn finish(self, existing: OverwritePolicy) -> Result<PathBuf, CliError> {
        let Self { temporary, target } = self;
        let failed = |error: &dyn std::fmt::Display| CliError::file(&target, "written", error);
        temporary.as_file().sync_all().map_err(|error| failed(&error))?;
        match existing {
            OverwritePolicy::Replace => {
                temporary.persist(&target).map_err(|error| failed(&error))?
            }
            OverwritePolicy::Keep => temporary.persist_noclobber(&target).map_err(|error| {
                let taken = error.error.kind() == std::io::ErrorKind::AlreadyExists;
                if taken { exists(&target) } else { failed(&error) }
            })?,
        };
        File::open(directory(&target))
            .and_then(|directory| directory.sync_all())
            .map_err(|error| failed(&error))?;
        Ok(target)
    }
}

/// Creates a directory for secrets with mode 0700, unless it already exists.
pub(crate) fn make_private_dir(path: &Path) -> Result<(), CliError> {
    use std::os::unix::fs::DirBuilderExt;
    std::fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .map_err(|error| CliError::file(path, "created", &error))
}

/// Whether two paths name the same file, which need not exist yet.
pub(crate) fn is_same_file(a: &Path, b: &Path) -> bool {
    let id = |path: &Path| std::fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
    let is_same = |a, b| id(a).is_some() && id(a) == id(b);
    is_same(a, b) || a.file_name() == b.file_name() && is_same(directory(a), directory(b))
}

/// Returns the directory that contains `target`.
pub(crate) fn directory(target: &Path) -> &Path {
    match target.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => parent,
        _ => Path::new("."),
    }
}

/// Creates the error for an output path that is taken.
pub(crate) fn exists(target: &Path) -> CliError {
    CliError::usage(
        format!("{} already exists and will not be overwritten", target.display()),
        "move the existing file, or choose another path",
    )
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn names(dir: &Path) -> Vec<String> {
        let mut names: Vec<String> = std::fs::read_dir(dir)
            .unwrap()
            .map(|entry| entry.unwrap().file_name().into_string().unwrap())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_finished_file_is_whole_private_and_alone() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("out");
        std::fs::write(&target, "old").unwrap();
        let mut file = AtomicOutputFile::create(&target, OverwritePolicy::Replace).unwrap();
        file.write(b"new").unwrap();
        assert_eq!(std::fs::read(&target).unwrap(), b"old");
        file.finish(OverwritePolicy::Replace).unwrap();
        assert_eq!(std::fs::read(&target).unwrap(), b"new");
        assert_eq!(std::fs::metadata(&target).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(names(dir.path()), ["out"]);
    }

    #[test]
    fn a_dropped_file_leaves_nothing_and_the_old_content() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("out");
        std::fs::write(&target, "old").unwrap();
        let mut file = AtomicOutputFile::create(&target, OverwritePolicy::Replace).unwrap();
        file.write(b"half").unwrap();
        file.handle().unwrap().write_all(b"more").unwrap();
        drop(file);
        assert_eq!(std::fs::read(&target).unwrap(), b"old");
        assert_eq!(names(dir.path()), ["out"]);
    }

    #[test]
    fn what_must_not_be_overwritten_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let target = dir.path().join("out");
        let early = AtomicOutputFile::create(&target, OverwritePolicy::Keep).unwrap();
        std::fs::write(&target, "old").unwrap();
        let refused = early.finish(OverwritePolicy::Keep).unwrap_err();
        assert!(refused.error().message.contains("will not be overwritten"));
        assert_eq!(
            AtomicOutputFile::create(&target, OverwritePolicy::Keep).err().unwrap().exit_code(),
            2
        );
        assert_eq!(std::fs::read(&target).unwrap(), b"old");
        assert_eq!(names(dir.path()), ["out"]);
    }

    #[test]
    fn devices_directories_and_missing_directories_are_refused_at_once() {
        let dir = tempfile::tempdir().unwrap();
        for (path, code) in [
            (Path::new("/dev/null").to_owned(), 2),
            (dir.path().to_owned(), 2),
            (dir.path().join("no/out"), 1),
        ] {
            let failure = AtomicOutputFile::create(&path, OverwritePolicy::Replace).err().unwrap();
            assert_eq!(failure.exit_code(), code, "{}", path.display());
        }
    }
}
