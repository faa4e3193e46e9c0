"""The fixtures of the conformance suite. `README.md` describes them."""

import contextlib
import os
import sys
from pathlib import Path

import pytest

sys.path.append(str(Path(__file__).parents[1] / "programs"))

from scripted import ScriptedNodes, scripted_site
from sdk_site import SdkSite
from sdks import SDKS, Sdks, open_clients

HERE = Path(__file__).parent


def pytest_configure(config):
    config.addinivalue_line("markers", "needs(*capabilities): runs with the SDKs that declare these capabilities")
    config.addinivalue_line("markers", "slow: starts before the other tests, which then run while it waits")


def pytest_generate_tests(metafunc):
    if "cached_format" in metafunc.fixturenames:
        sdks = selected_sdks(metafunc.definition)
        cases = [(sdk, 1) for sdk in sdks.having("format_1")] + [(sdk, 2) for sdk in sdks]
        metafunc.parametrize(("sdk", "cached_format"), cases, ids=repr)
    elif "sdk" in metafunc.fixturenames:
        metafunc.parametrize("sdk", selected_sdks(metafunc.definition), ids=repr)


def pytest_collection_modifyitems(items):
    """Leaves out the cases that no SDK in `CONFORMANCE_SDKS` can run."""
    items[:] = [item for item in items if HERE not in item.path.parents or selected_sdks(item)]


def selected_sdks(test):
    needed = [capability for marker in test.iter_markers("needs") for capability in marker.args]
    assert Sdks(SDKS).having(*needed), f"no SDK has the capabilities {needed}"

    by_name = {sdk.name: sdk for sdk in SDKS}
    names = os.environ.get("CONFORMANCE_SDKS") or ",".join(by_name)
    return Sdks(by_name[name] for name in names.split(",")).having(*needed)


@pytest.fixture
def sdks(request):
    return selected_sdks(request.node)


@pytest.fixture(scope="session", autouse=True)
def stop_drivers():
    with contextlib.ExitStack() as cleanup:
        for sdk in SDKS:
            cleanup.callback(sdk.stop)
        yield


@pytest.fixture(autouse=True)
def close_clients():
    with open_clients:
        yield


@pytest.fixture
def site(tmp_path):
    with contextlib.ExitStack() as cleanup, open_clients:
        yield SdkSite(tmp_path, cleanup)


@pytest.fixture(scope="session")
def kms(tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        site = SdkSite(tmp_path_factory.mktemp("kms"), cleanup)
        site.cluster()
        yield site


@pytest.fixture(scope="session")
def site_of_scripted_nodes(tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        yield scripted_site(tmp_path_factory.mktemp("scripted"), cleanup)


@pytest.fixture
def scripted(site_of_scripted_nodes):
    with ScriptedNodes(site_of_scripted_nodes) as nodes, open_clients:
        yield nodes
