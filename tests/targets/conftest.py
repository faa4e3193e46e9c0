"""Tests of the builds for other systems and processors. `.ci/platforms` runs them.

macOS and Windows also load this file, for `test_offline.py`, so it must not import the Linux harness.
"""

import shutil

import pytest
from wine_prefix import start_wine


@pytest.fixture(scope="session")
def wine(tmp_path_factory):
    with start_wine(tmp_path_factory.mktemp("wine")) as started:
        yield started
    # pytest keeps its last folders, and this one has hundreds of megabytes.
    shutil.rmtree(started.prefix)
