"""The size of a test run. This is the only Python code that reads `CONCLAVE_TEST_SCALE`."""

import os

_SCALE = os.environ.get("CONCLAVE_TEST_SCALE") or "ci"
# A misspelled `full` would otherwise pass with the short counts.
if _SCALE not in ("ci", "full"):
    raise ValueError(f"CONCLAVE_TEST_SCALE: scale {_SCALE!r} is unknown; allowed are ci and full")

FULL = _SCALE == "full"
