#!/usr/bin/env python3
"""Builds the release artifacts on Debian 12 or later. It needs Rust, a C compiler, pip, mdBook, dpkg and rpm."""

import argparse
import importlib.util
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

sys.dont_write_bytecode = True

import book  # noqa: E402
import chart  # noqa: E402
import checksums  # noqa: E402
import deb  # noqa: E402
import image  # noqa: E402
import optimization_profile  # noqa: E402
import python_sdk  # noqa: E402
import rpm  # noqa: E402
import tag  # noqa: E402
import tarball  # noqa: E402
from dependencies import licenses, sbom  # noqa: E402
from program import compile_program  # noqa: E402
from release import MODULE, ROOT, WORKSPACE, Program, Release, source_time  # noqa: E402
from targets import target_of  # noqa: E402

DEFAULT_OUT = ROOT / "target/dist"
DEFAULT_MAINTAINER = "The Conclave project <conclave@example.org>"
# Each builder gets an empty working directory, and returns the file that it has made there.
BUILDERS: dict[str, Callable[[Release, Path], Path]] = {
    "tarball": tarball.build,
    "deb": deb.build,
    "rpm": rpm.build,
    "image": image.build,
    "chart": chart.build,
    "wheel": python_sdk.build,
    "sbom": sbom,
    "licenses": licenses,
}
TOOLS = {"deb": ("dpkg-deb", "dpkg"), "rpm": ("rpmbuild", "rpm"), "image": ("dpkg-query", "dpkg")}


def main() -> int:
    """Builds the artifacts, and publishes them only once all have succeeded."""
    options = parse_arguments()
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as work:
        release = describe(options, Path(work))
        os.environ["SOURCE_DATE_EPOCH"] = str(release.time)
        files = [BUILDERS[kind](release, Path(tempfile.mkdtemp(dir=work))) for kind in options.only]
        if not options.out:
            shutil.rmtree(DEFAULT_OUT, ignore_errors=True)
        publish(files, options.out or DEFAULT_OUT)
    return 0


def parse_arguments() -> argparse.Namespace:
    """Returns the options, once they are valid and the tools for them are installed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin", type=Path, help="package this program and the module beside it; build neither")
    parser.add_argument("--out", type=Path, help="an empty or new directory (default: replace target/dist)")
    parser.add_argument("--only", action="append", choices=BUILDERS, help="build only this artifact; can be repeated")
    parser.add_argument("--revision", help="the packages' revision (default: 1 with --tag, else 0.TIME_OF_COMMIT)")
    parser.add_argument("--homepage", default=WORKSPACE["repository"], help="the repository's address")
    parser.add_argument("--maintainer", default=DEFAULT_MAINTAINER, help="the packages' maintainer: NAME <EMAIL>")
    purpose = parser.add_mutually_exclusive_group()
    purpose.add_argument("--tag", help="build the release with this git tag; see RELEASING.md")
    purpose.add_argument("--allow-debug", action="store_true", help="accept a debug build, for tests")
    options = parser.parse_args()
    options.only = list(dict.fromkeys(options.only or BUILDERS))
    for tool, package in (TOOLS[kind] for kind in options.only if kind in TOOLS):
        if not shutil.which(tool):
            parser.error(f"{tool} is missing; run `apt-get install {package}`, or choose artifacts with --only")
    has_package = bool({"tarball", "deb", "rpm"} & set(options.only))
    if has_package and not shutil.which("mdbook"):
        parser.error(f"mdbook is missing; run `{book.INSTALL_MDBOOK}`, or choose artifacts with --only")
    if "wheel" in options.only and not importlib.util.find_spec("pip"):
        parser.error("pip is missing; run `apt-get install python3-pip`, or choose artifacts with --only")
    if options.out and options.out.exists() and (options.out.is_file() or any(options.out.iterdir())):
        parser.error(f"{options.out} is not an empty directory")
    if options.bin and not (options.bin.is_file() and os.access(options.bin, os.X_OK)):
        parser.error(f"{options.bin} is not an executable file")
    if has_package and options.bin and not options.bin.resolve().with_name(MODULE).is_file():
        parser.error(f"{MODULE} is not beside {options.bin}; build both with deploy/package/program.py")
    if options.revision is not None and not re.fullmatch(r"[0-9]+(\.[0-9]+)*", options.revision):
        parser.error("--revision takes digits and dots, such as 2 or 20261227.1")
    # rpmbuild would expand a percent sign.
    if not re.fullmatch(r"https?://[^\s%]+", options.homepage):
        parser.error(f"--homepage takes an http or https address without spaces or %, not {options.homepage!r}")
    if not re.fullmatch(r"[^<>%\n]+ <[^<>%\s]+@[^<>%\s]+>", options.maintainer):
        parser.error(f"--maintainer takes NAME <EMAIL>, not {options.maintainer!r}")
    if options.tag is not None and "example.org" in options.homepage + options.maintainer:
        parser.error("a release cannot name example.org; pass the real --homepage and --maintainer")
    return options


def describe(options: argparse.Namespace, work: Path) -> Release:
    """Builds the program if necessary, checks that it may be packaged, and strips a copy in `work`."""
    is_tagged = options.tag is not None
    if is_tagged:
        tag.check_checkout(options.tag)
    if options.bin:
        check_platform(options.bin.resolve(), options.only)
    elif is_tagged:
        optimization_profile.check_current()

    program = Program.at(options.bin.resolve() if options.bin else compile_program())
    tag.check_program(program, is_tagged, options.allow_debug)
    homepage = options.homepage.rstrip("/")
    return Release(program.stripped(work), is_tagged, options.revision, homepage, options.maintainer, source_time())


def check_platform(program: Path, kinds: list[str]) -> None:
    """Exits unless this machine can make these artifacts of the program."""
    target = target_of(program)
    if target.system != "linux":
        raise SystemExit(f"error: {program} is for {target.name}, but nodes run only on Linux; use client.py")

    module = program.with_name(MODULE)
    if module.exists() and target_of(module) != target:
        raise SystemExit(f"error: {module} is not for {target.name}, as the program is; build both for one target")

    if "image" in kinds and not target.is_native:
        advice = f"build it on {target.name}, or choose other artifacts with --only"
        raise SystemExit(f"error: the image takes its libraries from this machine; {advice}")


def publish(files: list[Path], out: Path) -> None:
    """Moves the artifacts to `out`, and adds their checksums."""
    out.mkdir(parents=True, exist_ok=True)
    for file in files:
        file.chmod(0o644)
        print(shutil.move(file, out))
    (out / checksums.SUMS).write_text(checksums.listing(out))
    print(out / checksums.SUMS)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"error: {' '.join(map(str, error.cmd))} failed with exit code {error.returncode}")
