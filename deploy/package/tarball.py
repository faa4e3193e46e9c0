"""The tarball, which unpacks into /usr/local."""

from pathlib import Path

from dependencies import license_text
from release import Release, compress, write


def build(release: Release, work: Path) -> Path:
    """Builds the tarball. It has one directory at the top."""
    name = f"{release.name}-linux-{release.architecture}"
    release.install(work / "root" / name, "/usr/local", license_text())
    release.archive(work / "root", work / "files.tar")
    return write(work / f"{name}.tar.gz", compress((work / "files.tar").read_bytes()))
