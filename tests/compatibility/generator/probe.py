"""The kinds of probes: commands and requests whose results the tests expect from every later release."""

from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True)
class Probe:
    """A command. With `plain`, it must write the bytes of that file to `out`."""

    line: str
    plain: str = ""
    fields: tuple[str, ...] | None = None
    """If set, the command must succeed, and only these fields of its output are recorded."""


@dataclass(frozen=True)
class Request:
    """An HTTPS request to node 1."""

    route: str
    """The method and the path, or the name of an AWS KMS operation."""
    body: Any = None
    headers: tuple[tuple[str, str], ...] = ()
    access_key: tuple[str, str] | None = None
    """The ID and the secret that sign an AWS KMS operation."""
