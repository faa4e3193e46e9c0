"""The pytest fixture that the Python SDK ships, in an application's test suite."""

import sys
from pathlib import Path

from support import CONCLAVE, FULL

import conclave

# In the default run, the example in the manual tests the fixture.
__test__ = FULL

CONFTEST = """
import conclave.testing

pytest_plugins = ["conclave.testing"]
conclave.testing._TESTS_PER_CLUSTER = 2
"""
TESTS = """
import os, conclave, pytest

@pytest.mark.parametrize("run", range(3))
def test_each_test_has_its_own_keys(conclave_client, run):
    assert list(conclave_client.list_keys()) == []
    conclave_client.keys.create_key(alias="orders")
    assert conclave_client.decrypt(conclave.Client().encrypt("orders", b"row")) == b"row"

def test_the_environment_is_restored():
    assert os.environ["CONCLAVE_CLIENT_CERT"] == "production.pem"
"""


def test_the_fixture_isolates_tests_stops_its_nodes_and_names_a_missing_program(site):
    (site.directory / "conftest.py").write_text(CONFTEST)
    (site.directory / "test_application.py").write_text(TESTS)
    command = [sys.executable, "-m", "pytest", "--basetemp=temporary", "test_application.py"]
    environment = site.environment | {
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "PYTHONPATH": str(Path(conclave.__file__).parents[1]),
        "PYTHONPYCACHEPREFIX": sys.pycache_prefix or "bytecode",
        "CONCLAVE_CLIENT_CERT": "production.pem",
    }

    assert "4 passed" in site.execute(*command, env=environment | {"CONCLAVE_BIN": CONCLAVE}).stdout
    assert len(list(site.directory.glob("temporary/conclave[0-9]"))) == 2
    assert "dev" not in site.execute("pgrep", "-af", str(site.directory / "temporary"), check=False).stdout

    missing = site.execute(*command, env=environment | {"CONCLAVE_BIN": "./absent"}, check=False)
    assert "the program ./absent was not found" in missing.stdout
