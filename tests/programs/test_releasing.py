"""The scripts that the release workflow runs: which builds they accept, how they name them, and the signature."""

import hashlib
import itertools
import re
import shutil
import sys
import tarfile
import tomllib
from pathlib import Path

import pytest
from support import CONCLAVE, ENVIRONMENT, read

ROOT = Path(__file__).parents[2]
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
TAG = f"v{VERSION}"
PUBLISHER = ["--homepage", "https://git.example.com/conclave", "--maintainer", "Ann <ann@example.com>"]
# The last packages that called themselves 0.1.0 had the time of their commit as the revision.
EARLIER_PACKAGE = "0.1.0-20261229.235959"


class Checkout:
    """A git repository with the packaging scripts, and small programs that only report a version."""

    def __init__(self, site):
        self.site, self.root, self.numbers = site, site.directory / "checkout", itertools.count()
        shutil.copytree(ROOT / "deploy", self.root / "deploy")
        shutil.copy(ROOT / "Cargo.toml", self.root)
        (self.root / "CHANGELOG.md").write_text(f"## Unreleased\n\n## {VERSION} - 2027-01-02\n")
        self.git("init")
        self.commit = self.commit_all()
        # For the scripts, a branch stands in for a tag, so that the tests never create a tag anywhere.
        wrapper = site.directory / "bin/git"
        wrapper.parent.mkdir()
        wrapper.write_text(f'#!/bin/bash\nexec {shutil.which("git")} "${{@/refs\\/tags/refs\\/heads}}"\n')
        wrapper.chmod(0o755)
        self.environment = {"PATH": f"{wrapper.parent}:{ENVIRONMENT['PATH']}"}

    def git(self, *arguments):
        identity = ["-c", "user.name=Ann", "-c", "user.email=ann@example.com"]
        return self.site.execute("git", *identity, *arguments, cwd=self.root).stdout

    def commit_all(self):
        self.git("add", ".")
        self.git("commit", "--allow-empty", "--message", "A change")
        return self.git("rev-parse", "HEAD")[:12]

    def program(self, version=None, exit_expression="0"):
        version = version or f"conclave {VERSION} ({self.commit})"
        path = self.site.directory / f"program-{next(self.numbers)}"
        source = f'#include <stdio.h>\nint main(int count, char **_) {{ puts("{version}"); return {exit_expression}; }}'
        self.site.execute("cc", "-x", "c", "-o", path, "-", input=source)
        return path

    def build(self, program, *options, check=True):
        out = self.site.directory / f"out-{next(self.numbers)}"
        command = [sys.executable, self.root / "deploy/package/build.py", "--bin", program, "--out", out]
        return self.site.execute(*command, "--only=chart", *options, env=self.environment, check=check), out

    def image_tag(self, program, *options):
        [chart] = self.build(program, *options)[1].glob("*.tgz")
        with tarfile.open(chart) as archive:
            return archive.extractfile("conclave/Chart.yaml").read().decode().split("appVersion: ")[1].split()[0]

    def refusal(self, program, *options):
        done, out = self.build(program, *options, check=False)
        assert done.returncode != 0 and not out.exists() and "Traceback" not in done.stderr, done.stderr
        return done.stderr


@pytest.fixture
def checkout(site):
    return Checkout(site)


def test_ci_and_the_release_use_the_same_mdbook():
    [version] = re.findall(r"readonly MDBOOK=(.+)", read(ROOT / ".ci/install"))
    assert f'MDBOOK_VERSION = "{version}"' in read(ROOT / "deploy/package/book.py")
    for file in ".github/workflows/ci.yml", "CONTRIBUTING.md", "docs/operations/install.md":
        assert f"cargo install --locked mdbook --version {version}" in read(ROOT / file), file


def test_different_builds_never_share_an_image_tag(checkout):
    first = checkout.program()
    same_commit = checkout.program(exit_expression="count > 9")
    without_commit = [checkout.program(f"conclave {VERSION}", it) for it in ("0", "count > 9")]
    tags = [checkout.image_tag(program) for program in (first, same_commit, *without_commit)]
    assert len({VERSION, *tags}) == 5
    assert checkout.image_tag(first) == tags[0]


def test_a_debug_build_an_outdated_program_and_bad_options_are_refused(checkout):
    debug = checkout.program(f"conclave {VERSION}\\ndebug build")
    assert "pass --allow-debug" in checkout.refusal(debug)
    checkout.build(debug, "--allow-debug")
    assert "not allowed with" in checkout.refusal(debug, "--allow-debug", "--tag", TAG)
    assert f"Cargo.toml has {VERSION}" in checkout.refusal(checkout.program("conclave 0.1.0"))
    assert "NAME <EMAIL>" in checkout.refusal(debug, "--maintainer", "")
    assert "https address" in checkout.refusal(debug, "--homepage", "git.example.com")


def test_only_the_unchanged_tagged_commit_gets_the_plain_version(checkout):
    program, release = checkout.program(), ["--tag", TAG, *PUBLISHER]
    assert "does not have the tag" in checkout.refusal(program, *release)
    checkout.git("branch", TAG)
    assert checkout.image_tag(program, *release) == VERSION
    assert checkout.image_tag(program) != VERSION
    assert "example.org" in checkout.refusal(program, "--tag", TAG)
    assert f"whose tag is {TAG}" in checkout.refusal(program, "--tag", "v0.0.9", *PUBLISHER)
    (checkout.root / "deploy/extra").touch()
    assert "deploy/extra" in checkout.refusal(program, *release)
    checkout.commit_all()
    assert "does not have the tag" in checkout.refusal(program, *release)
    checkout.git("branch", "--force", TAG)
    assert f"was built from {checkout.commit}" in checkout.refusal(program, *release)
    (checkout.root / "CHANGELOG.md").write_text(f"## Unreleased\n\n## {VERSION}1\n")
    assert "has no heading" in checkout.refusal(program, *release)


def test_packages_sort_by_time_between_the_earlier_release_and_their_own(site):
    script = """
from release import *
for is_tagged, commit, seconds in (False, "f" * 12, 1.8e9), (False, "0" * 12, 1.8e9 + 1), (True, "0" * 12, 1.8e9 + 1):
    print(f"{VERSION}-{Release(Program(ROOT, commit, False), is_tagged, None, '', '', int(seconds)).revision}")
"""
    versions = site.execute(sys.executable, "-B", "-c", script, cwd=ROOT / "deploy/package").stdout.split()
    assert versions[-1] == f"{VERSION}-1"
    for older, newer in itertools.pairwise([EARLIER_PACKAGE, *versions]):
        site.execute("dpkg", "--compare-versions", older, "lt", newer)
        comparison = f'%{{lua: print(rpm.ver("{older}") < rpm.ver("{newer}"))}}'
        assert site.execute("rpm", "--eval", comparison).stdout.strip() == "true"


def test_the_manuals_commands_accept_only_unchanged_artifacts_and_the_right_key(checkout):
    site = checkout.site
    _, out = checkout.build(checkout.program())
    [chart], sums, signature = out.glob("*.tgz"), out / "SHA256SUMS", out / "SHA256SUMS.sig"
    site.cluster()
    for key in "releases", "other":
        site.run("key", "create", key, "--algorithm", "ecdsa-p256")
        site.run("key", "public-key", key, "--out", f"{key}.pem")
    environment = site.environment | {"PATH": f"{Path(CONCLAVE).parent}:{ENVIRONMENT['PATH']}"}
    page = read(ROOT / "docs/operations/packages.md").splitlines()
    commands = [line[2:] for line in page if line.startswith(("$ openssl", "$ sha256sum"))]
    assert len(commands) == 2

    def sign(key):
        command = [sys.executable, ROOT / "deploy/package/sign.py", out, "--key", key, "--public-key", "releases.pem"]
        done = site.execute(*command, env=environment, check=False)
        assert read(site.directory / "admin.token").strip() not in done.stdout + done.stderr
        return done

    def verify(key):
        """Returns whether the signature, and whether the checksums, are accepted."""
        shutil.copy(site.directory / f"{key}.pem", out / "releases.pem")
        results = [site.execute("sh", "-c", it, cwd=out, check=False).returncode == 0 for it in commands]
        (out / "releases.pem").unlink()
        return results

    for key, message in ("other", "does not verify signatures of the key other"), ("missing", "did not sign"):
        refused = sign(key)
        assert refused.returncode != 0 and message in refused.stderr and not signature.exists()
    assert sign("releases").returncode == 0
    assert verify("releases") == [True, True]
    assert verify("other") == [False, True]

    chart.write_bytes(chart.read_bytes() + b"changed")
    assert verify("releases") == [True, False]
    assert f"does not match these files: {chart.name}" in sign("releases").stderr
    sums.write_text(f"{hashlib.sha256(chart.read_bytes()).hexdigest()}  {chart.name}\n")
    assert verify("releases") == [False, True]
    (out / "unlisted.deb").touch()
    assert "does not match these files: unlisted.deb" in sign("releases").stderr
