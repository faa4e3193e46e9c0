"""The Debian package."""

import email.utils
import gzip
import hashlib
import textwrap
from pathlib import Path

from contents import install
from release import DESCRIPTION, SUMMARY, VERSION, Release, run, script, write

# Ubuntu restarts services after each upgrade of a library, unless they are listed here.
NEEDRESTART = "etc/needrestart/conf.d/conclave.conf"
# Each maintainer script, the argument for which it acts, and its commands.
SCRIPTS = [
    ("postinst", "configure", "after-install"),
    ("prerm", "remove", "before-remove"),
    ("postrm", "remove", "after-remove"),
]
# The scripts need only systemd-sysusers, in any version. A host without systemd gets the small package.
SYSUSERS = "systemd-standalone-sysusers | systemd | systemd-sysusers"
# Debian's policy wants a reference to the system's copy of a common license, so the full texts are in another file.
COPYRIGHT = """\
Conclave
Copyright {year} The Conclave contributors

Conclave is licensed under the Apache License, version 2.0. Its text is in
/usr/share/common-licenses/Apache-2.0.

The program includes Rust crates by other authors. Their copyright notices and
licenses are in /usr/share/conclave/licenses.txt. Those of the scripts in the
manual are in /usr/share/conclave/book/licenses.txt.
"""
LINTIAN_OVERRIDES = """\
# The operator enables the units with systemctl, and deb-systemd-helper disables only those that it has enabled itself.
conclave: maintainer-script-calls-systemctl [prerm:*]
# The package is not uploaded to Debian, so there is no request for it to close.
conclave: initial-upload-closes-no-bugs [*]
# The program does not read the database. It contains the manual, which mentions that path in the container image.
conclave: uses-dpkg-database-directly [usr/bin/conclave]
"""


def build(release: Release, work: Path) -> Path:
    """Builds the package."""
    root, version = work / "root", f"{VERSION}-{release.revision}"
    install(release, root / "usr", "/usr")
    write_documents(release, root / "usr/share", version)
    write(root / NEEDRESTART, "# A restart seals the node.\n$nrconf{override_rc}{qr(^conclave\\.service$)} = 0;\n")
    files = sorted(path for path in root.rglob("*") if path.is_file())
    sums = (f"{hashlib.md5(path.read_bytes()).hexdigest()}  {path.relative_to(root)}\n" for path in files)
    write(root / "DEBIAN/md5sums", "".join(sums))
    write(root / "DEBIAN/conffiles", f"/{NEEDRESTART}\n")
    fields = {
        "Package": "conclave",
        "Version": version,
        "Architecture": release.architecture,
        "Maintainer": release.maintainer,
        "Installed-Size": sum(path.stat().st_size for path in files) // 1024,
        "Depends": f"libc6 (>= {release.program.glibc}), libgcc-s1, procps, {SYSUSERS}",
        "Recommends": "ca-certificates",
        "Section": "admin",
        "Priority": "optional",
        "Homepage": release.homepage,
        "Description": "\n ".join([SUMMARY, *textwrap.wrap(DESCRIPTION, 78)]),
    }
    write(root / "DEBIAN/control", "".join(f"{name}: {value}\n" for name, value in fields.items()))
    for name, argument, step in SCRIPTS:
        write(root / "DEBIAN" / name, f'#!/bin/sh\nset -e\n[ "$1" = {argument} ] || exit 0\n{script(step)}', 0o755)
    out = work / f"conclave_{version}_{release.architecture}.deb"
    # Debian accepts no zstd, but xz would take a minute for a debug build, which is only for tests.
    compression = ["-Zzstd", f"-z{release.zstd_level}"] if release.program.is_debug else ["-Zxz"]
    run("dpkg-deb", "--root-owner-group", *compression, "--build", root, out)
    return out


def write_documents(release: Release, share: Path, version: str) -> None:
    """Writes the files that Debian's policy requires of every package."""
    copyright_file = share / "doc/conclave/copyright"
    copyright_file.rename(share / "conclave/licenses.txt")
    write(copyright_file, COPYRIGHT.format(year=release.timestamp[:4]))
    changelog = (
        f"conclave ({version}) stable; urgency=medium\n\n"
        "  * The changes are listed in /usr/share/conclave/CHANGELOG.md.\n\n"
        f" -- {release.maintainer}  {email.utils.formatdate(release.time).replace('-0000', '+0000')}\n"
    )
    write(share / "doc/conclave/changelog.Debian.gz", gzip.compress(changelog.encode(), mtime=0))
    write(share / "lintian/overrides/conclave", LINTIAN_OVERRIDES)
