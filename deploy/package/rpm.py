"""The RPM package."""

from pathlib import Path

from contents import install
from release import DESCRIPTION, SUMMARY, VERSION, Release, run, script, write

MACROS = {
    "_build_id_links": "none",
    "_buildhost": "localhost",
    "clamp_mtime_to_source_date_epoch": "1",
    "use_source_date_epoch_as_buildtime": "1",
    # The files are final: nothing is stripped or compressed again.
    "__os_install_post": "%{nil}",
    "debug_package": "%{nil}",
}


def build(release: Release, work: Path) -> Path:
    """Builds the package. rpmbuild finds the libraries that it requires."""
    root = work / "root"
    install(release, root / "usr", "/usr")
    (root / "usr/share/zsh/vendor-completions").rename(root / "usr/share/zsh/site-functions")
    own = [root / "usr/share/conclave", root / "usr/share/doc/conclave"]
    others = [path for path in root.rglob("*") if path.is_file() and not set(own) & set(path.parents)]
    files = "\n".join(f"/{path.relative_to(root)}" for path in sorted(own + others))
    # The argument of a removal script is the number of versions that remain, so it is 1 in an upgrade.
    spec = f"""\
Name: conclave
Version: {VERSION}
Release: {release.revision}
Summary: {SUMMARY}
License: Apache-2.0
URL: {release.homepage}
Packager: {release.maintainer}
Requires: /usr/bin/systemd-sysusers, /bin/kill

%description
{DESCRIPTION}

%install
cp -a '{root}/.' %{{buildroot}}

%post
{script("after-install")}
%preun
[ "$1" = 0 ] || exit 0
{script("before-remove")}
%postun
[ "$1" = 0 ] || exit 0
{script("after-remove")}
%files
{files}
"""
    macros = MACROS | {"_topdir": str(work), "_dbpath": str(work / "database")}
    macros["_binary_payload"] = f"w{release.zstd_level}.zstdio"
    definitions = [f"--define={name} {value}" for name, value in macros.items()]
    target = f"--target={release.program.target.processor}-linux"
    run("rpmbuild", "--quiet", "-bb", target, *definitions, write(work / "conclave.spec", spec))
    return next(work.glob("RPMS/*/*.rpm"))
