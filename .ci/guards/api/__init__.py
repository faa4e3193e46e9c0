"""Compares this checkout's interfaces with those of each release. See docs/operations/upgrade.md#compatibility."""


class GuardError(Exception):
    """The guard cannot do its work, as opposed to having found a difference."""
