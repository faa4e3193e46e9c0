"""What all artifacts share: the program, its version, and the files that are installed with it."""

import functools
import gzip
import json
import os
import platform
import re
import shutil
import subprocess
import tarfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
SUMMARY = "Distributed key management service"
DESCRIPTION = "A Raft cluster that stores keys, manages their lifecycle, and encrypts and signs with them."
UNITS = ["conclave.service", "conclave-unseal.socket", "conclave-unseal@.service"]
COMPLETIONS = {
    "bash": "share/bash-completion/completions/conclave",
    "zsh": "share/zsh/vendor-completions/_conclave",
    "fish": "share/fish/vendor_completions.d/conclave.fish",
}


@dataclass(frozen=True)
class Release:
    """A built program. `time` is the modification time of all packaged files, so that builds are repeatable."""

    program: Path
    version: str
    revision: str
    time: int

    @classmethod
    def of(cls, program: Path, revision: str | None) -> "Release":
        """Describes `program`. Commits share a version, so the default revision orders them by time."""
        seconds = int(os.environ.get("SOURCE_DATE_EPOCH") or commit_time())
        revision = revision or time.strftime("%Y%m%d.%H%M%S", time.gmtime(seconds))
        os.environ["SOURCE_DATE_EPOCH"] = str(seconds)
        os.umask(0o022)
        return cls(program, run(program, "--version").split()[-1], revision, seconds)

    @staticmethod
    @functools.cache
    def metadata() -> dict[str, Any]:
        """Returns Cargo's description of the workspace and its dependencies on this platform."""
        host = run("rustc", "--print", "host-tuple").strip()
        return dict(json.loads(run("cargo", "metadata", "--locked", "--format-version=1", "--filter-platform", host)))

    @property
    def homepage(self) -> str:
        """The project's address."""
        return next(str(it["repository"]) for it in self.metadata()["packages"] if it["name"] == "conclave-server")

    @property
    def name(self) -> str:
        """The start of most file names."""
        return f"conclave-{self.version}-{self.revision}"

    @property
    def architecture(self) -> str:
        """The processor, as Debian and OCI name it."""
        return {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine(), platform.machine())

    @property
    def glibc(self) -> str:
        """The oldest glibc that has all the symbols that the program needs."""
        versions = re.findall(r"GLIBC_(\d+)\.(\d+)", run("objdump", "--private-headers", self.program))
        return "{}.{}".format(*max((int(major), int(minor)) for major, minor in versions))

    def install(self, directory: Path, prefix: str, licenses: str) -> None:
        """Writes the files that belong under `prefix`, such as `/usr`, to `directory`."""
        write(directory / "bin/conclave", self.program.read_bytes(), 0o755)
        for unit in UNITS:
            text = (ROOT / "deploy/systemd" / unit).read_text().replace("/usr/local/bin/", f"{prefix}/bin/")
            write(directory / "lib/systemd/system" / unit, text)
        write(directory / "lib/sysusers.d/conclave.conf", (ROOT / "deploy/systemd/conclave.sysusers").read_text())
        for shell, path in COMPLETIONS.items():
            write(directory / path, run(self.program, "completions", shell))
        run(self.program, "man-pages", "--dir", directory / "share/man/man1")
        for page in list((directory / "share/man/man1").iterdir()):
            write(page.with_name(f"{page.name}.gz"), gzip.compress(page.read_bytes(), mtime=0))
            page.unlink()
        # Not under doc/, which minimal systems leave out.
        write(directory / "share/conclave/conclave.example.toml", (ROOT / "deploy/conclave.example.toml").read_text())
        for name in "prometheus", "grafana":
            shutil.copytree(ROOT / "deploy" / name, directory / "share/conclave" / name)
        write(directory / "share/doc/conclave/copyright", licenses)

    def archive(self, directory: Path, out: Path, owners: dict[str, int] | None = None) -> None:
        """Writes the contents of `directory` as a tar file. Root owns all paths that `owners` does not name."""

        def normalize(entry: tarfile.TarInfo) -> tarfile.TarInfo:
            entry.uid = entry.gid = (owners or {}).get(entry.name, 0)
            entry.uname, entry.gname, entry.mtime = "", "", self.time
            return entry

        with tarfile.open(out, "w", format=tarfile.GNU_FORMAT) as tar:
            for child in sorted(directory.iterdir()):
                tar.add(child, child.name, filter=normalize)


def commit_time() -> int:
    """Returns the time of the last commit, or outside a repository that of the lock file."""
    if shutil.which("git") and (ROOT / ".git").exists():
        return int(run("git", "log", "-1", "--format=%ct"))
    return int((ROOT / "Cargo.lock").stat().st_mtime)


def run(*command: str | Path) -> str:
    """Runs a command in the checkout, and returns its output. The user's Conclave variables do not apply."""
    variables = {name: value for name, value in os.environ.items() if not name.startswith("CONCLAVE_")}
    return subprocess.run(command, cwd=ROOT, env=variables, check=True, stdout=subprocess.PIPE, text=True).stdout


def write(path: Path, contents: str | bytes, mode: int = 0o644) -> Path:
    """Writes a file, and creates its directory."""
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(contents.encode() if isinstance(contents, str) else contents)
    path.chmod(mode)
    return path


def compress(contents: bytes) -> bytes:
    """Compresses with gzip, without a timestamp."""
    return gzip.compress(contents, compresslevel=6, mtime=0)


def script(name: str) -> str:
    """Returns the commands that both kinds of package run at the step `name`."""
    return (Path(__file__).parent / f"{name}.sh").read_text().removeprefix("# shellcheck shell=sh\n")
