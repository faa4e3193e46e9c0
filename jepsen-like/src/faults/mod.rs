//! Fault injection from outside the process. Each module has a preflight check that fails, naming the package to
//! install, if this machine cannot inject the fault: a run without faults would prove nothing.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use crate::failure::{Failure, Result};

pub mod delay;
pub mod faketime;
pub mod netns;
pub mod small_disk;
pub mod stall_probe;
pub mod strace;

/// Runs an external tool that must succeed, and returns its stdout.
pub(crate) fn tool(program: &str, args: &[&str]) -> Result<String> {
    let out = Command::new(program)
        .args(args)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| Failure::harness(format!("cannot run {program}: {error}")))?;
    if !out.status.success() {
        return Err(Failure::harness(format!(
            "{program} {}: {}: {}",
            args.join(" "),
            out.status,
            String::from_utf8_lossy(&out.stderr)
        )));
    }
    Ok(String::from_utf8_lossy(&out.stdout).into_owned())
}

/// Fails with the name of the Debian package to install unless `program` is in `PATH` or an `sbin` directory.
pub(crate) fn need_program(program: &str, package: &str) -> Result<()> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path)
        .chain(["/usr/sbin".into(), "/sbin".into()])
        .any(|dir| dir.join(program).is_file());
    if found {
        Ok(())
    } else {
        Err(Failure::harness(format!("{program} is missing: apt-get install {package}")))
    }
}

/// Fails unless the harness runs as root, which it needs to create namespaces and trace processes.
pub(crate) fn need_root(why: &str) -> Result<()> {
    if rustix::process::geteuid().is_root() {
        Ok(())
    } else {
        Err(Failure::harness(format!("{why} needs root: run it as root or in a container as root")))
    }
}

/// Fails with the name of the Debian package to install unless the file exists.
pub(crate) fn need_file(path: &Path, package: &str) -> Result<()> {
    if path.is_file() {
        Ok(())
    } else {
        Err(Failure::harness(format!("{} is missing: apt-get install {package}", path.display())))
    }
}

/// Returns the path of a library of this machine's architecture, or fails like [`need_file`].
pub(crate) fn need_library(name: &str, package: &str) -> Result<PathBuf> {
    let path = PathBuf::from(format!("/usr/lib/{}-linux-gnu/{name}", std::env::consts::ARCH));
    need_file(&path, package).map(|()| path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_tool_fails_and_names_its_package() {
        let text = need_program("no-such-tool-here", "some-package").unwrap_err().to_string();
        assert!(text.starts_with("HARNESS") && text.contains("some-package"), "{text}");
        let text = need_file(Path::new("/no/such/file"), "other-package").unwrap_err().to_string();
        assert!(text.contains("other-package"), "{text}");
        need_program("sh", "dash").unwrap();
    }

    #[test]
    fn a_failing_tool_reports_its_own_output() {
        let text = tool("sh", &["-c", "echo broken >&2; exit 4"]).unwrap_err().to_string();
        assert!(text.contains("broken"), "{text}");
        assert_eq!(tool("sh", &["-c", "echo fine"]).unwrap(), "fine\n");
    }
}
