"""moto's KMS tests pass, except where they test an absent operation or contradict AWS's documentation."""

import os
import re
import sys
import tarfile
from pathlib import Path

from aws_support import Aws

FILES = ["test_kms", *(f"test_kms_{name}" for name in ("encrypt", "grants", "key_rotation", "mac", "pagination"))]
# Each reason, a pattern for the failure that it causes, and the tests that fail for it.
EXPECTED = [
]


def test_the_tests_of_moto_pass(site):
    aws = Aws(site)
    download = ["download", "--quiet", "--no-deps", "--no-binary", "moto", "moto==5.2.7"]
    site.execute(sys.executable, "-m", "pip", *download, env=os.environ)
    suite = site.directory / "suite/tests/test_kms"
    suite.mkdir(parents=True)
    with tarfile.open(site.directory / "moto-5.2.7.tar.gz") as archive:
        for name in FILES:
            (suite / f"{name}.py").write_bytes(archive.extractfile(f"moto-5.2.7/tests/test_kms/{name}.py").read())
    (suite / "__init__.py").touch()
    (suite.parent / "__init__.py").write_text("def aws_verified(test):\n    return test\n")
    environment = aws.environment() | {
        "KMS_URL": aws.url,
        "KMS_CA": aws.ca,
        "KMS_TOKEN_FILE": str(site.directory / "admin.token"),
        "KMS_CREDENTIALS_FILE": str(site.directory / "admin.credentials"),
        "CONCLAVE_BIN": os.environ["CONCLAVE_BIN"],
        "PYTHONPATH": str(Path(__file__).parent),
        "TEST_SERVER_MODE": "true",
        "COLUMNS": "500",
    }
    command = [sys.executable, "-B", "-m", "pytest", "-q", "-n0", "--tb=no", "-rfE", "-p", "moto_plugin", "tests"]
    output = site.execute(*command, cwd=suite.parents[1], env=environment, check=False, timeout=600).stdout
    failures = re.findall(r"^(?:FAILED|ERROR) \S+::test_(\w+)(?:\[.*?\])?(?: - (.*))?$", output, re.MULTILINE)
    patterns = {name: pattern for _, pattern, names in EXPECTED for name in names.split()}
    assert {name for name, _ in failures} == patterns.keys(), output
    assert [failure for failure in failures if not re.search(patterns[failure[0]], failure[1])] == []
    assert re.search(r"^FAILEDN failed, PASSEDN passed", output, re.MULTILINE), output
