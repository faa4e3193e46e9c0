#!/usr/bin/env python3
"""Builds the program and the PKCS #11 module of the packages into target/packaged. It needs Rust and a C compiler."""

import argparse
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

sys.dont_write_bytecode = True

import optimization_profile  # noqa: E402
from release import MODULE, ROOT, release_directory, run  # noqa: E402

PROFILE = "packaged"
MODULE_PROFILE = "module"


def main() -> int:
    """Prints the path of the program."""
    argparse.ArgumentParser(description=__doc__).parse_args()
    print(compile_program())
    return 0


def compile_program() -> Path:
    """Builds the program and the module beside it, and returns the program's path."""
    folder = release_directory().with_name(PROFILE)
    built = compile_with(optimization_profile.compiler_flags(folder) + linker_flags())

    shutil.copy2(compile_module(), folder)
    return Path(shutil.copy2(built, folder))


def compile_module() -> Path:
    """The module has a profile of its own, because it must catch its panics."""
    return cargo_build(MODULE_PROFILE, ["--package", "conclave-pkcs11", "--lib"], linker_flags()) / MODULE


def linker_flags() -> list[str]:
    """Merges identical functions where Rust links with its own LLD. The GNU linker cannot do that."""
    libraries = Path(run("rustc", "--print", "target-libdir").strip())
    uses_lld = libraries.parent.name == "x86_64-unknown-linux-gnu" and (libraries.parent / "bin/gcc-ld").is_dir()
    return ["-Clink-arg=-Wl,--icf=all"] if uses_lld else []


def compile_with(flags: list[str]) -> Path:
    """Builds the program with these further compiler flags, and returns the path at which Cargo leaves it."""
    return cargo_build(PROFILE, ["--package", "conclave-server", "--bin", "conclave"], flags) / "conclave"


def cargo_build(profile: str, selection: list[str], flags: list[str]) -> Path:
    """Builds the selected target, and returns its folder."""
    target_directory = release_directory().parent
    # With an explicit target, the flags do not apply to build scripts and macros.
    triple = run("rustc", "--print", "host-tuple").strip()
    command = ["cargo", "build", "--profile", profile, "--target", triple, "--locked", "--no-default-features"]
    command += selection

    subprocess.run(command, cwd=ROOT, env=os.environ | compiler_settings(target_directory, flags), check=True)
    return target_directory / triple / profile


def compiler_settings(target_directory: Path, flags: list[str]) -> dict[str, str]:
    """Returns the variables that pass `flags` to rustc, and keep this machine's paths out of the build."""
    cargo_home = Path(os.environ.get("CARGO_HOME") or Path.home() / ".cargo")
    # Both compilers use the last mapping that matches, so an inner directory follows the outer one.
    mappings = [f"{ROOT}=/conclave", f"{target_directory}=/target"]
    mappings += [f"{registry}=/crates" for registry in sorted(cargo_home.glob("registry/src/*"))]

    return {
        # These replace the flags in .cargo/config.toml, which only the simulator needs.
        "CARGO_ENCODED_RUSTFLAGS": "\x1f".join(flags + [f"--remap-path-prefix={mapping}" for mapping in mappings]),
        "CFLAGS": shlex.join(f"-ffile-prefix-map={mapping}" for mapping in mappings),
        "CC_SHELL_ESCAPED_FLAGS": "1",
        "CARGO_INCREMENTAL": "0",
    }


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"error: {' '.join(map(str, error.cmd))} failed with exit code {error.returncode}")
