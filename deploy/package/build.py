#!/usr/bin/env python3
"""Builds the release artifacts on Debian 12 or later. It needs Rust, a C compiler, and the packages dpkg and rpm."""

import argparse
import hashlib
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

sys.dont_write_bytecode = True

import deb  # noqa: E402
import image  # noqa: E402
import rpm  # noqa: E402
import tarball  # noqa: E402
from dependencies import licenses, sbom  # noqa: E402
from release import ROOT, Release  # noqa: E402

DEFAULT_OUT = ROOT / "target/dist"
# Each builder gets an empty working directory, and returns the file that it has made there.
BUILDERS: dict[str, Callable[[Release, Path], Path]] = {
    "tarball": tarball.build,
    "deb": deb.build,
    "rpm": rpm.build,
    "image": image.build,
    "sbom": sbom,
    "licenses": licenses,
}
TOOLS = {"deb": ("dpkg-deb", "dpkg"), "rpm": ("rpmbuild", "rpm"), "image": ("dpkg-query", "dpkg")}


def main() -> int:
    """Builds the artifacts, and publishes them only once all have succeeded."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, help="package this program instead of building one")
    parser.add_argument("--out", type=Path, help="an empty or new directory (default: replace target/dist)")
    parser.add_argument("--only", action="append", choices=BUILDERS, help="build only this artifact; can be repeated")
    parser.add_argument("--revision", help="the packages' revision (default: the time of the last commit)")
    options = parser.parse_args()
    kinds = list(dict.fromkeys(options.only or BUILDERS))
    for tool, package in (TOOLS[kind] for kind in kinds if kind in TOOLS):
        if not shutil.which(tool):
            parser.error(f"{tool} is missing; run `apt-get install {package}`, or choose artifacts with --only")
    if options.out and options.out.exists() and (options.out.is_file() or any(options.out.iterdir())):
        parser.error(f"{options.out} is not an empty directory")
    if options.bin and not options.bin.is_file():
        parser.error(f"{options.bin} is not a file")
    if options.revision is not None and not options.revision.replace(".", "").isdecimal():
        parser.error("--revision takes digits and dots, such as 2 or 20261227.1")

    release = Release.of(options.bin.resolve() if options.bin else compile_program(), options.revision)
    with tempfile.TemporaryDirectory() as work:
        files = [BUILDERS[kind](release, Path(tempfile.mkdtemp(dir=work))) for kind in kinds]
        if not options.out:
            shutil.rmtree(DEFAULT_OUT, ignore_errors=True)
        publish(files, options.out or DEFAULT_OUT)
    return 0


def compile_program() -> Path:
    """Builds the release binary, and returns its path."""
    subprocess.run(["cargo", "build", "--release", "--locked", "--bin", "conclave"], cwd=ROOT, check=True)
    return Path(Release.metadata()["target_directory"], "release/conclave")


def publish(files: list[Path], out: Path) -> None:
    """Copies the artifacts to `out`, with their checksums."""
    out.mkdir(parents=True, exist_ok=True)
    sums = ""
    for file in files:
        print(shutil.copy(file, out))
        sums += f"{hashlib.sha256(file.read_bytes()).hexdigest()}  {file.name}\n"
    (out / "SHA256SUMS").write_text(sums)
    print(out / "SHA256SUMS")


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"error: {' '.join(map(str, error.cmd))} failed with exit code {error.returncode}")
