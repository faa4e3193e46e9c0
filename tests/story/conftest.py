"""Lets pytest explain the assertions outside the test's own file, and hides the warnings of PyKMIP."""

import pytest

pytest.register_assert_rewrite(
    "applications", "auditor", "chapters", "company", "deployment", "infrastructure", "staff"
)


def pytest_configure(config):
    config.addinivalue_line("filterwarnings", r"ignore::DeprecationWarning:kmip\..*")
