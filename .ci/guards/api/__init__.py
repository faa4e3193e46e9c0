"""Compares this checkout's interfaces with those of each release. See docs/reference/compatibility.md."""


class GuardError(Exception):
    """The guard cannot do its work, as opposed to having found a difference."""
