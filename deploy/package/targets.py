"""The platforms of the artifacts. A program's platform is read from its file, because it may be cross-compiled."""

import os
import platform
import shutil
from dataclasses import dataclass
from pathlib import Path

# Enough for the header of a Windows program, which follows a stub for DOS.
HEADER_BYTES = 4096


@dataclass(frozen=True)
class Target:
    """A platform. `architecture` is the processor as Debian and OCI name it, and `machine` its number in a header."""

    triple: str
    system: str
    architecture: str
    machine: int

    @property
    def name(self) -> str:
        """The platform in file names."""
        return f"{self.system}-{self.architecture}"

    @property
    def processor(self) -> str:
        """The processor, as Rust, RPM and QEMU name it."""
        return self.triple.split("-")[0]

    @property
    def is_native(self) -> bool:
        """Whether this machine has that platform."""
        system = platform.system().lower().replace("darwin", "macos")
        return system == self.system and platform.machine().lower() in (self.processor, self.architecture)

    def runner(self) -> list[str]:
        """Returns the words to put before a program in order to run it here. Cargo's variable takes precedence."""
        variable = f"CARGO_TARGET_{self.triple.upper().replace('-', '_')}_RUNNER"
        if self.is_native or os.environ.get(variable):
            return os.environ.get(variable, "").split()
        if self.system != "linux":
            raise SystemExit(f"error: a program for {self.name} does not run here; package it there, or set {variable}")
        return [installed(f"qemu-{self.processor}", "qemu-user"), "-L", f"/usr/{self.processor}-linux-gnu"]

    def strip(self) -> str:
        """Returns the tool that removes the symbols of a Linux program."""
        prefix = f"{self.processor}-linux-gnu"
        return "strip" if self.is_native else installed(f"{prefix}-strip", f"binutils-{prefix.replace('_', '-')}")


TARGETS = [
    Target("x86_64-unknown-linux-gnu", "linux", "amd64", 62),
    Target("aarch64-unknown-linux-gnu", "linux", "arm64", 183),
    Target("x86_64-apple-darwin", "macos", "amd64", 0x0100_0007),
    Target("aarch64-apple-darwin", "macos", "arm64", 0x0100_000C),
    Target("x86_64-pc-windows-msvc", "windows", "amd64", 0x8664),
]


def target_of(path: Path) -> Target:
    """Returns the platform of a program or a library in the format ELF, Mach-O or PE."""
    with path.open("rb") as file:
        header = file.read(HEADER_BYTES)

    def number(offset: int, size: int) -> int:
        return int.from_bytes(header[offset : offset + size], "little")

    found = None
    if header.startswith(b"\x7fELF"):
        found = "linux", number(18, 2)
    elif header.startswith(b"\xcf\xfa\xed\xfe"):
        found = "macos", number(4, 4)
    elif header.startswith(b"MZ"):
        pe_header = number(60, 4)
        found = "windows", number(pe_header + 4, 2)

    for target in TARGETS:
        if (target.system, target.machine) == found:
            return target
    raise SystemExit(f"error: {path} is not a program for one of {', '.join(target.name for target in TARGETS)}")


def installed(tool: str, package: str) -> str:
    """Returns `tool`, or exits with the name of its Debian package."""
    if not shutil.which(tool):
        raise SystemExit(f"error: {tool} is missing; run `apt-get install {package}`")
    return tool
