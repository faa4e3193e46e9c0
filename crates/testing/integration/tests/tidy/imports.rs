//! The one list of which crate may import which. Dev-dependencies and tests are exempt.

use crate::tidy::TidyRule;
use crate::tidy::packages::{crate_of, folder_of};
use crate::tidy::sources::production_lines;

/// The workspace crates that each crate may depend on. A crate that is not listed may depend on none.
const ALLOWED: &[(&str, &[&str])] = &[
    ("core", &["formats"]),
    ("crypto", &["core", "formats"]),
    ("key-file", &["crypto", "formats"]),
    // An auditor has to read all that it uses.
    ("verify", &["core", "formats"]),
    ("storage", &["core", "platform", "verify"]),
    ("raft", &["core", "formats", "storage", "proto"]),
    ("service", &["core", "crypto", "formats", "proto"]),
    // The test fixture of api sends requests through front.
    ("api", &["core", "crypto", "formats", "front", "key-file", "proto", "report", "service"]),
    // A front end sees only the public API, so it cannot permit more than the API does. From core it takes the
    // values that in-process calls carry.
    ("front", &["core", "crypto", "formats", "proto"]),
    // From core they take the clock, entropy, presets and roles.
    ("key-protect", &["core", "formats", "front", "proto"]),
    // From crypto they take hashes and key encodings; they hold no key of the cluster.
    ("transit", &["core", "crypto", "formats", "front", "proto"]),
    ("aws-kms", &["core", "crypto", "formats", "front", "proto"]),
    ("kmip", &["core", "crypto", "formats", "front", "proto"]),
    ("console", &["core", "formats", "front", "proto", "report"]),
    ("recovery", &["core"]),
    ("report", &["core", "formats", "proto", "platform", "verify"]),
    ("client", &["proto", "formats", "platform"]),
    ("kms-plugin", &["client", "formats", "proto"]),
    ("pkcs11", &["client", "formats"]),
    // The Python SDK has an exception for each error reason.
    ("protogen", &["formats"]),
    ("outbound", &["formats", "platform"]),
    ("conventions", &["client", "formats"]),
    ("bench", &["client", "conventions", "embed", "formats", "platform", "proto"]),
    // Signed approvals are verified without a cluster. `conclave kmip` reads certificate requests.
    (
        "cli",
        &[
            "outbound",
            "verify",
            "config",
            "embed",
            "client",
            "conventions",
            "proto",
            "formats",
            "key-file",
            "core",
            "crypto",
            "report",
            "platform",
        ],
    ),
    ("config", &["formats", "core", "crypto"]),
    (
        "node",
        &[
            "outbound",
            "config",
            "core",
            "crypto",
            "formats",
            "storage",
            "raft",
            "service",
            "api",
            "console",
            "front",
            "key-file",
            "key-protect",
            "kmip",
            "aws-kms",
            "transit",
            "client",
            "conventions",
            "proto",
            "platform",
        ],
    ),
    (
        "offline",
        &[
            "cli",
            "client",
            "config",
            "conventions",
            "core",
            "crypto",
            "formats",
            "kmip",
            "node",
            "outbound",
            "proto",
            "raft",
            "recovery",
            "storage",
            "transit",
        ],
    ),
    (
        "server",
        &[
            "bench",
            "cli",
            "client",
            "config",
            "conventions",
            "core",
            "embed",
            "formats",
            "kms-plugin",
            "node",
            "offline",
            "proto",
            "storage",
        ],
    ),
    // Only with its feature `other-crates`.
    ("core-tests", &["api", "proto", "report", "service"]),
    ("testkit", &["core", "storage"]),
    (
        "simulator",
        &[
            "core", "crypto", "formats", "storage", "raft", "proto", "service", "api", "testkit",
            "checker", "report",
        ],
    ),
    // Its model is written from the manual, and must not borrow from the code that it checks.
    ("checker", &[]),
    ("harness", &["bench", "checker", "client", "formats", "testkit"]),
    (
        "fuzz",
        &[
            "api",
            "aws-kms",
            "bench",
            "cli",
            "client",
            "config",
            "console",
            "core",
            "crypto",
            "formats",
            "front",
            "key-file",
            "key-protect",
            "kmip",
            "kms-plugin",
            "node",
            "offline",
            "raft",
            "service",
            "storage",
            "testkit",
            "transit",
        ],
    ),
    ("microbench", &["simulator", "storage"]),
];

/// Third-party crates, each with the only workspace crates that may depend on it.
const CONFINED_DEPENDENCIES: [(&str, &[&str]); 11] = [
    // Replacing the consensus library would affect one crate.
    ("openraft", &["raft"]),
    // Only storage makes bytes durable.
    ("redb", &["storage", "testkit"]),
    // storage, raft and api use no cipher, core only verifies signatures; clients encrypt streams, make certificates,
    // decrypt key files, and hash messages.
    (
        "aws-lc-rs",
        &[
            "core", "crypto", "client", "cli", "key-file", "outbound", "pkcs11", "bench", "fuzz",
            "testkit",
        ],
    ),
    ("aes-siv", &["crypto"]),
    ("sha3", &["crypto"]),
    ("hmac", &["crypto"]),
    // Only crypto handles shares.
    ("sharks", &["crypto"]),
    ("age", &["crypto"]),
    // Only one file in `node` reads OS entropy; all other code receives it as an argument. The SDK takes its salts
    // straight from the OS, so that a fork repeats none.
    ("getrandom", &["client", "node"]),
    ("rand", &["harness"]),
    // Only the microbenchmarks use criterion.
    ("criterion", &["microbench"]),
];

pub const OUR_CRATES_IN_MANIFESTS: TidyRule = TidyRule {
    name: "imports",
    why: "this crate may not import that one; see crates/testing/integration/tests/tidy/imports.rs",
    applies: is_manifest,
    broken_lines: |path, text| {
        let allowed = allowed(crate_of(path));
        let ours = |name: &str| name.strip_prefix("conclave-").map(str::to_owned);
        lines_of(text, |name| ours(name).is_some_and(|name| !allowed.contains(&name.as_str())))
    },
    planted: (
        "crates/raft/Cargo.toml",
        "[dependencies]\nconclave-core.workspace = true\nconclave-api.workspace = true\n",
    ),
    clean: (
        "crates/raft/Cargo.toml",
        "[dependencies]\nconclave-core.workspace = true\n[dev-dependencies]\nconclave-api.workspace = true\n",
    ),
};

pub const OUR_CRATES_IN_SOURCES: TidyRule = TidyRule {
    name: "imports",
    why: "this crate may not import that one; see crates/testing/integration/tests/tidy/imports.rs",
    applies: |path| path.ends_with(".rs") && path.contains("/src/"),
    broken_lines: |path, text| {
        let own = crate_of(path);
        let foreign = |name: &&str| *name != own && !allowed(own).contains(name);
        let breaks = |line: &str| names_in(line).iter().any(&foreign);
        production_lines(path, text).filter(|(_, line)| breaks(line)).map(|(n, _)| n).collect()
    },
    planted: (
        "crates/storage/src/lib.rs",
        "use conclave_core::ids::KeyId;\nuse conclave_crypto::x;\n",
    ),
    clean: (
        "crates/storage/src/lib.rs",
        "use conclave_core::ids::KeyId;\n#[cfg(test)]\nmod tests {\n    use conclave_testkit::SimDisk;\n}\n",
    ),
};

pub const TESTS_OF_CORE: TidyRule = TidyRule {
    name: "imports",
    why: "`.ci/test core` builds no crate that depends on core; move the test to that crate's folder beside this one",
    applies: |path| path.starts_with("crates/testing/core-tests/tests/core/"),
    broken_lines: |_, text| {
        let is_above_core = |name: &&str| !["core", "formats", "testkit"].contains(name);
        let lines = (1..).zip(text.lines());
        lines.filter(|(_, line)| names_in(line).iter().any(is_above_core)).map(|(n, _)| n).collect()
    },
    planted: ("crates/testing/core-tests/tests/core/x.rs", "use conclave_service::time;\n"),
    clean: ("crates/testing/core-tests/tests/core/x.rs", "use conclave_testkit::scale;\n"),
};

pub const EMBEDDING_ONLY_IN_BINARIES: TidyRule = TidyRule {
    name: "embedding",
    why: "every commit or edit of the manual would recompile this library and its dependents; pass the value down from `main`",
    applies: |path| {
        let is_binary = path.ends_with("/main.rs") || path.contains("/src/bin/");
        path.ends_with(".rs") && path.contains("/src/") && !is_binary
    },
    broken_lines: |path, text| {
        let embeds = |line: &str| line.contains("conclave_embed");
        production_lines(path, text).filter(|(_, line)| embeds(line)).map(|(n, _)| n).collect()
    },
    planted: ("crates/clients/bench/src/lib.rs", "use conclave_embed::commit;\n"),
    clean: ("crates/clients/bench/src/lib.rs", "use conclave_conventions::version::Build;\n"),
};

pub const FOREIGN_CRATES: TidyRule = TidyRule {
    name: "imports",
    why: "this dependency belongs to other crates only; see crates/testing/integration/tests/tidy/imports.rs",
    applies: is_manifest,
    broken_lines: |path, text| {
        let own = crate_of(path);
        let elsewhere = |name: &str| {
            CONFINED_DEPENDENCIES.iter().any(|(it, homes)| *it == name && !homes.contains(&own))
        };
        lines_of(text, elsewhere)
    },
    planted: ("crates/storage/Cargo.toml", "[dependencies]\naws-lc-rs.workspace = true\n"),
    clean: ("crates/shared/crypto/Cargo.toml", "[dependencies]\naws-lc-rs.workspace = true\n"),
};

/// The module with the types of data format 1.
const OLD_FORMAT_FOLDER: &str = "crates/offline/commands/src/migrate/data/format1/";
/// The migration command's file, and the only lines in it that may refer to the old format's module.
const OLD_FORMAT_USER: (&str, [&str; 2]) = (
    "crates/offline/commands/src/migrate/data/mod.rs",
    ["mod format1;", "use format1::Format1Directory;"],
);

pub const OLD_FORMAT: TidyRule = TidyRule {
    name: "old format",
    why: "the types of data format 1 stay in their module; `migrate data` sees only `Format1Directory`",
    applies: |path| {
        path.ends_with(".rs") && path.contains("/src/") && !path.starts_with(OLD_FORMAT_FOLDER)
    },
    broken_lines: |path, text| {
        let (user, allowed) = OLD_FORMAT_USER;
        let breaks = |line: &str| {
            let mut words = line.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
            words.any(|word| word == "format1") && !(path == user && allowed.contains(&line))
        };
        (1..).zip(text.lines()).filter(|(_, line)| breaks(line)).map(|(n, _)| n).collect()
    },
    planted: ("crates/offline/commands/src/migrate/data/mod.rs", "pub mod format1;\n"),
    clean: (
        "crates/offline/commands/src/migrate/data/mod.rs",
        "mod format1;\nuse format1::Format1Directory;\n",
    ),
};

fn is_manifest(path: &str) -> bool {
    path.ends_with("/Cargo.toml")
}

fn allowed(own: &str) -> &'static [&'static str] {
    ALLOWED.iter().find(|(name, _)| *name == own).map_or(&[], |(_, allowed)| allowed)
}

/// Returns the manifest line numbers of dependencies, including build dependencies, for which `breaks` is true.
fn lines_of(manifest: &str, breaks: impl Fn(&str) -> bool) -> Vec<usize> {
    let mut counts = false;
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(manifest.lines().map(str::trim)) {
        if let Some(section) = line.strip_prefix('[') {
            let section = section.trim_end_matches(']');
            counts = section.contains("dependencies") && !section.contains("dev-dependencies");
            let single = section.split_once("dependencies.").map(|(_, name)| name);
            if counts && single.is_some_and(&breaks) {
                lines.push(number);
            }
        } else if counts && packages(line).any(&breaks) {
            lines.push(number);
        }
    }
    lines
}

/// Returns the package names in a manifest dependency line: its key, and the value of `package = "…"` if present.
fn packages(line: &str) -> impl Iterator<Item = &str> {
    let key = line.split(['.', '=', ' ']).next().filter(|key| !key.starts_with('#'));
    let renamed = line.split_once("package = \"").and_then(|(_, rest)| rest.split('"').next());
    key.into_iter().chain(renamed)
}

/// Returns the workspace crates that a line of Rust refers to: `conclave_core` yields `core`.
fn names_in(line: &str) -> Vec<&str> {
    let ends = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let words = line.split(ends).filter_map(|word| word.strip_prefix("conclave_"));
    let known = |name: &&str| *name == "formats" || *name == "proto" || is_ours(name);
    words.filter(known).collect()
}

fn is_ours(name: &str) -> bool {
    ALLOWED.iter().any(|(it, _)| *it == name)
}

#[test]
fn the_node_and_the_command_line_are_independent_even_through_other_crates() {
    fn reaches(from: &str, to: &str) -> bool {
        allowed(from).iter().any(|next| *next == to || reaches(next, to))
    }

    assert!(reaches("server", "kmip"), "through node");
    for (from, to) in [
        ("node", "cli"),
        ("cli", "node"),
        ("cli", "bench"),
        ("cli", "kmip"),
        ("cli", "storage"),
        ("cli", "service"),
    ] {
        let path = format!("{}Cargo.toml", folder_of(from));
        let manifest = format!("[dependencies]\nconclave-{to}.workspace = true\n");

        assert_eq!((OUR_CRATES_IN_MANIFESTS.broken_lines)(&path, &manifest), [2], "{from}: {to}");
        assert!(!reaches(from, to), "{from} may import {to} indirectly");
    }
}

#[test]
fn renamed_and_single_sections_are_seen_too() {
    let manifest = "[dependencies.conclave-api]\npath = \"x\"\n[target.'cfg(unix)'.dependencies]\nx = { package = \"conclave-api\" }\n# conclave-api\n";
    assert_eq!(lines_of(manifest, |name| name == "conclave-api"), [1, 4]);
}
