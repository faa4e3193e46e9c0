//! Embeds the Git commit in the binary, so that benchmark reports can name it.

use std::process::Command;

fn main() {
    // Skip in debug builds: tracking the commit forces a rebuild after each one, and their results are not kept.
    if std::env::var("PROFILE").is_ok_and(|profile| profile != "release") {
        println!("cargo:rustc-env=CONCLAVE_COMMIT=debug");
        println!("cargo:rerun-if-changed=build.rs");
        return;
    }
    println!("cargo:rustc-env=CONCLAVE_COMMIT={}", commit().unwrap_or("unknown".to_owned()));
    for moves in ["logs/HEAD", "HEAD"] {
        if let Some(path) = git(&["rev-parse", "--git-path", moves]) {
            println!("cargo:rerun-if-changed={path}");
        }
    }
}

/// Returns the abbreviated hash of `HEAD`, or `None` outside a Git repository.
fn commit() -> Option<String> {
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    Some(text.trim().to_owned()).filter(|text| output.status.success() && !text.is_empty())
}
