"""Compares what this checkout offers to programs with what each release offered. See docs/reference/compatibility.md."""


class GuardError(Exception):
    """The guard cannot do its work, as opposed to having found a difference."""
