"""Gives each test a site of its own."""

import contextlib

import pytest
from support import Site


@pytest.fixture
def site(tmp_path):
    with contextlib.ExitStack() as cleanup:
        yield Site(tmp_path, cleanup)
