"""The packages of a cross-compiled node name its processor, and not that of the machine that packages it."""

import os
import shutil
import subprocess
import sys

import pytest
from builds import ARM64_NODE, ROOT

MODULE = "libconclave_pkcs11.so"


@pytest.fixture
def package(tmp_path):
    """Runs build.py on the arm64 node, with an empty library from the given compiler as its PKCS #11 module."""
    program = shutil.copy(ARM64_NODE, tmp_path)
    variables = os.environ | {"PATH": f"{ROOT}/target/ci-tools/book/bin:{os.environ['PATH']}"}

    def run(compiler, *kinds):
        subprocess.run([compiler, "-shared", "-x", "c", os.devnull, "-o", tmp_path / MODULE], check=True)
        command = [sys.executable, ROOT / "deploy/package/build.py", "--bin", program, "--allow-debug", "--out", "out"]
        command += [f"--only={kind}" for kind in kinds]
        return subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True)

    yield run
    shutil.rmtree(tmp_path)


def test_the_packages_are_for_arm64(package, tmp_path):
    done = package("aarch64-linux-gnu-gcc", "deb", "rpm", "sbom")
    assert done.returncode == 0, done.stderr

    [deb], [rpm] = tmp_path.glob("out/*_arm64.deb"), tmp_path.glob("out/*.aarch64.rpm")
    assert subprocess.check_output(["dpkg-deb", "--field", deb, "Architecture"]) == b"arm64\n"
    assert subprocess.check_output(["rpm", "--query", "--queryformat=%{ARCH}", rpm]) == b"aarch64"
    assert list(tmp_path.glob("out/*-linux-arm64.cdx.json"))


def test_libraries_of_another_processor_are_refused(package):
    assert "is not for linux-arm64" in package("cc", "deb").stderr
    assert "takes its libraries from this machine" in package("aarch64-linux-gnu-gcc", "image").stderr
