"""What all artifacts share: the program, and the names that tell its build from every other."""

import functools
import gzip
import hashlib
import json
import os
import re
import shutil
import subprocess
import tarfile
import time
import tomllib
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from targets import Target, target_of

ROOT = Path(__file__).resolve().parents[2]
WORKSPACE = tomllib.loads((ROOT / "Cargo.toml").read_text("utf-8"))["workspace"]["package"]
VERSION: str = WORKSPACE["version"]
SUMMARY = "Distributed key management service"
MODULE = "libconclave_pkcs11.so"
DESCRIPTION = "A Raft cluster that stores keys, manages their lifecycle, and encrypts and signs with them."
# Not the build machine's bundle, which may trust local authorities.
ROOT_CERTIFICATES = sorted(Path("/usr/share/ca-certificates/mozilla").glob("*.crt"))


@dataclass(frozen=True)
class Program:
    """A built `conclave`, and what its `--version` reports."""

    path: Path
    commit: str | None
    is_debug: bool

    @property
    def module(self) -> Path:
        """The PKCS #11 module of the same build. Only some artifacts need it to exist."""
        return self.path.with_name(MODULE)

    @functools.cached_property
    def target(self) -> Target:
        """The platform for which the program was built."""
        return target_of(self.path)

    def output(self, *arguments: str | Path) -> str:
        """Runs the program, in an emulator if it is for another processor."""
        return run(*self.target.runner(), self.path, *arguments)

    @classmethod
    def at(cls, path: Path) -> "Program":
        """Describes the program. It must have the checkout's version, because the other files come from there."""
        first, *others = run(*target_of(path).runner(), path, "--version").splitlines() or [""]
        found = re.fullmatch(rf"conclave {re.escape(VERSION)}(?: \(([0-9a-f]{{12}})\))?", first)
        if not found:
            raise SystemExit(f"error: {path} reports {first!r}, but Cargo.toml has {VERSION}; build it again")
        return cls(path, found[1], "debug build" in others)

    def stripped(self, directory: Path) -> "Program":
        """Returns a copy in `directory` without symbols. A debug build keeps them, for the backtraces of tests."""
        # For macOS and Windows, client.py has the compiler leave them out.
        if self.is_debug or self.target.system != "linux":
            return self
        copy = replace(self, path=directory / "conclave")
        for source, target in (self.path, copy.path), (self.module, copy.module):
            if source.exists():
                run(self.target.strip(), "--remove-section=.comment", "-o", target, source)
        return copy

    @functools.cached_property
    def libraries(self) -> list[Path]:
        """The shared libraries that the program loads from this machine."""
        if not self.target.is_native:
            return []
        return [Path(it) for it in re.findall(r"(/\S+) \(0x", run("ldd", self.path))]

    @property
    def glibc(self) -> str:
        """The oldest glibc that has all the symbols that the program and the module need."""
        versions = re.findall(r"GLIBC_(\d+)\.(\d+)", run("objdump", "--private-headers", self.path, self.module))
        return "{}.{}".format(*max((int(major), int(minor)) for major, minor in versions))


@dataclass(frozen=True)
class Release:
    """One build of the artifacts. `time` is the modification time of all packaged files, so that it is repeatable."""

    program: Program
    is_tagged: bool
    chosen_revision: str | None
    homepage: str
    maintainer: str
    time: int

    @property
    def revision(self) -> str:
        """The packages' revision. Untagged builds sort by time, and below the release of their version."""
        if self.is_tagged:
            return self.chosen_revision or "1"
        order = self.chosen_revision or time.strftime("0.%Y%m%d%H%M%S", time.gmtime(self.time))
        # In a Debian revision, further dots would mark an upload by someone other than the maintainer.
        return "+".join(filter(None, [order, self.program.commit, "debug" if self.program.is_debug else None]))

    @property
    def timestamp(self) -> str:
        """`time` in RFC 3339."""
        return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.time))

    @property
    def name(self) -> str:
        """The start of most file names."""
        return f"conclave-{VERSION}" if self.is_tagged else f"conclave-{VERSION}-{self.revision}"

    @property
    def full_version(self) -> str:
        """The version, with the commit unless it is a tagged release."""
        return VERSION if self.is_tagged or not self.program.commit else f"{VERSION}+{self.program.commit}"

    @functools.cached_property
    def image_tag(self) -> str:
        """The image's tag, which is also the chart's version.

        Kubernetes does not pull a tag that it has cached. The commit alone would not tell apart uncommitted changes,
        build profiles or updated libraries, so the tag of an untagged build ends with a hash of the image's inputs.
        """
        if self.is_tagged:
            return VERSION
        inputs = [self.program.path, *self.program.libraries, *ROOT_CERTIFICATES]
        digest = hashlib.sha256("".join(map(sha256, inputs)).encode()).hexdigest()
        return f"{VERSION}-{self.program.commit or 'unknown'}-{digest[:12]}"

    @property
    def architecture(self) -> str:
        """The processor, as Debian and OCI name it."""
        return self.program.target.architecture

    @property
    def zstd_level(self) -> int:
        """A debug build is large, and its packages are only for tests, so their speed matters more than their size."""
        return 1 if self.program.is_debug else 9

    def compress(self, contents: bytes) -> bytes:
        """Compresses with gzip, without a timestamp. Even the fastest level takes seconds for a debug build."""
        return gzip.compress(contents, compresslevel=0 if self.program.is_debug else 6, mtime=0)

    def archive(self, directory: Path, out: Path, owners: dict[str, int] | None = None) -> Path:
        """Writes the contents of `directory` as a tar file. Root owns all paths that `owners` does not name."""

        def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
            entry.uid = entry.gid = (owners or {}).get(entry.name, 0)
            entry.uname, entry.gname, entry.mtime = "", "", self.time
            return entry

        with tarfile.open(out, "w", format=tarfile.GNU_FORMAT) as tar:
            for child in sorted(directory.iterdir()):
                tar.add(child, child.name, filter=normalize)
        return out


@functools.cache
def metadata(target: Target) -> dict[str, Any]:
    """Returns Cargo's description of the workspace and its dependencies on a platform."""
    text = run("cargo", "metadata", "--locked", "--format-version=1", "--filter-platform", target.triple)
    return dict(json.loads(text))


def release_directory() -> Path:
    """Returns the directory in which Cargo puts optimized programs."""
    return Path(json.loads(run("cargo", "metadata", "--no-deps", "--format-version=1"))["target_directory"], "release")


def source_time() -> int:
    """Returns SOURCE_DATE_EPOCH, the time of the last commit, or outside a repository that of the lock file."""
    if seconds := os.environ.get("SOURCE_DATE_EPOCH"):
        return int(seconds)
    if is_repository():
        return int(run("git", "log", "-1", "--format=%ct"))
    return int((ROOT / "Cargo.lock").stat().st_mtime)


def is_repository() -> bool:
    """Whether git can describe the checkout."""
    return bool(shutil.which("git")) and (ROOT / ".git").exists()


def run(*command: str | Path) -> str:
    """Runs a command in the checkout, and returns its output. The user's Conclave variables do not apply."""
    variables = {name: value for name, value in os.environ.items() if not name.startswith("CONCLAVE_")}
    return subprocess.run(command, cwd=ROOT, env=variables, check=True, stdout=subprocess.PIPE, encoding="utf-8").stdout


def sha256(path: Path) -> str:
    """Returns a file's hash in hex."""
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def write(path: Path, contents: str | bytes, mode: int = 0o644) -> Path:
    """Writes a file, and creates its directory."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(contents.encode() if isinstance(contents, str) else contents)
    path.chmod(mode)
    return path


def set_version(path: Path, version: str) -> None:
    """Replaces the version in the copy of a source file."""
    text = path.read_text()
    if VERSION not in text:
        raise SystemExit(f"error: {path.name} does not have the version {VERSION} of Cargo.toml; see RELEASING.md")
    path.write_text(text.replace(VERSION, version))


def script(name: str) -> str:
    """Returns the commands that both kinds of package run at the step `name`."""
    return (Path(__file__).parent / f"{name}.sh").read_text().removeprefix("# shellcheck shell=sh\n")
