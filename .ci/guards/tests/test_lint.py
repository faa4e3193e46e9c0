"""Runs the linters on small trees with planted mistakes."""

import tempfile
import unittest
from pathlib import Path

from guards.lint import EXEMPT_LIST, lint

UNUSED_IMPORT = "import os\n"
WRONG_TYPE = 'count: int = "one"\n'
UNQUOTED = "#!/bin/sh\nrm $1\n"


def failures(files, exempt=""):
    with tempfile.TemporaryDirectory() as directory:
        for name, text in {EXEMPT_LIST: exempt, **files}.items():
            path = Path(directory, name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        return {failure.split()[0]: failure for failure in lint(Path(directory))}


class LintTest(unittest.TestCase):
    def test_each_tool_reports_new_files_with_or_without_an_extension(self):
        found = failures(
            {
                "tests/unused.py": UNUSED_IMPORT,
                "tests/unused-script": "#!/usr/bin/python3\n" + UNUSED_IMPORT,
                "tests/unquoted.sh": UNQUOTED,
                ".hidden/unquoted-script": UNQUOTED,
                "tools/package/__init__.py": WRONG_TYPE,
                "tools/script": "#!/usr/bin/env python3\n" + WRONG_TYPE,
            }
        )
        expected = {
            "ruff": ["tests/unused.py", "tests/unused-script"],
            "shellcheck": ["tests/unquoted.sh", ".hidden/unquoted-script"],
            "mypy": ["package/__init__.py:1", "script:2"],
        }
        self.assertEqual(found.keys(), expected.keys())
        for tool, names in expected.items():
            for name in names:
                self.assertIn(name, found[tool])

    def test_exempt_and_generated_files_are_skipped_and_tests_are_not_type_checked(self):
        files = {
            "old.py": UNUSED_IMPORT + WRONG_TYPE,
            "old": UNQUOTED,
            "target/generated.py": UNUSED_IMPORT,
            "tests/helper.py": WRONG_TYPE,
            "test_new.py": WRONG_TYPE,
        }
        self.assertEqual(failures(files, exempt="# Comment\nold.py\nold\n"), {})

    def test_a_stale_exemption_fails(self):
        (failure,) = failures({}, exempt="gone.py\n").values()
        self.assertIn("gone.py does not exist", failure)
