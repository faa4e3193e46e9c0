"""The accepted differences in tests/api/exceptions.toml."""

import re
import tomllib
from collections.abc import Collection
from dataclasses import dataclass


@dataclass(frozen=True)
class Difference:
    """Something that a release offered and this checkout does not."""

    release: str
    area: str
    message: str

    def __str__(self) -> str:
        return f"release {self.release}, {self.area}: {self.message}"

    def matches(self, pattern: "Difference") -> bool:
        """Compares with an exception, in whose message `*` stands for any text."""
        expression = ".*".join(map(re.escape, pattern.message.split("*")))
        is_same_place = (self.release, self.area) == (pattern.release, pattern.area)
        return is_same_place and re.fullmatch(expression, self.message) is not None


def parse(text: str) -> list[Difference]:
    """Reads the exceptions file."""
    return [
        Difference(release, entry["area"], message)
        for entry in tomllib.loads(text).get("exception", [])
        for release in entry["releases"]
        for message in entry["differences"]
    ]


def failures(found: list[Difference], exceptions: list[Difference], areas: Collection[str]) -> list[str]:
    """Returns the differences without an exception, and the exceptions for `areas` without a difference."""
    unexpected = [str(it) for it in found if not any(it.matches(pattern) for pattern in exceptions)]
    unused = [it for it in exceptions if it.area in areas and not any(other.matches(it) for other in found)]
    return unexpected + [f"unused exception, remove it: {it}" for it in unused]
