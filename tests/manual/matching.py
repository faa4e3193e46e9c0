"""Compares a command's result with what the page shows."""

import re

from .shell import Outcome


def mismatch(expected: str, expected_status: int | None, outcome: Outcome) -> str | None:
    """Describes how the outcome differs from the page, if it does."""
    if outcome.problem:
        return outcome.problem
    if expected_status is not None:
        if outcome.status != expected_status:
            return f"exit code {outcome.status}, expected {expected_status}"
    elif "error[" in expected:
        if outcome.status == 0:
            return "exit code 0, but the page shows an error"
    elif outcome.status != 0:
        return f"exit code {outcome.status}"
    return "the output differs" if expected and not matches(expected, outcome.output) else None


def matches(expected: str, actual: str) -> bool:
    """`...` matches anything, and all runs of whitespace are equal."""
    parts = [re.escape(" ".join(part.split())) for part in expected.split("...")]
    return re.fullmatch(".*".join(parts), " ".join(actual.split())) is not None
