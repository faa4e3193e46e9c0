"""Facts about an interface: their text format, and the comparison of two sets of them.

A baseline has one fact per line, in one of four forms:

    ITEM                        the item exists
    ITEM :: is A | B            it has exactly these values
    ITEM :: includes A | B      it has these values and may gain others
    ITEM :: at most A | B       it may lose these values but gains no others
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from enum import StrEnum


class Relation(StrEnum):
    """How the values of an item may differ in a later release."""

    IS = "is"
    INCLUDES = "includes"
    AT_MOST = "at most"


LINE = re.compile(rf"(.+?)(?: :: ({'|'.join(Relation)})(?: (.+))?)?")
SEPARATOR = " | "


@dataclass
class Fact:
    """The values of one item."""

    relation: Relation
    values: set[str] = field(default_factory=set)

    def violation(self, now: set[str]) -> str | None:
        """Describes how the values `now` break this fact, if they do."""
        if self.relation is Relation.IS and self.values and now != self.values:
            return f"was {joined(self.values)}, is now {joined(now) or 'null'}"
        if self.relation is Relation.INCLUDES and self.values - now:
            return f"lost {joined(self.values - now)}"
        if self.relation is Relation.AT_MOST and now - self.values:
            return f"gained {joined(now - self.values)}"
        return None


class Facts:
    """The facts of one area, such as the command line, by item."""

    def __init__(self) -> None:
        self.items: dict[str, Fact] = {}

    def add(self, item: str, *values: str, relation: Relation = Relation.IS) -> None:
        """Notes that the item exists, and adds values to it."""
        self.items.setdefault(item, Fact(relation)).values.update(values)

    def includes(self, item: str, values: Iterable[str]) -> None:
        """Adds values that a later release may extend."""
        self.add(item, *values, relation=Relation.INCLUDES)

    def at_most(self, item: str, values: Iterable[str]) -> None:
        """Adds values that a later release must not extend, such as required arguments."""
        self.add(item, *values, relation=Relation.AT_MOST)

    def differences(self, now: "Facts") -> Iterator[str]:
        """Yields a message for each of these facts that does not hold in `now`."""
        for item, fact in sorted(self.items.items()):
            if item not in now.items:
                yield f"{item}: is missing"
            elif violation := fact.violation(now.items[item].values):
                yield f"{item}: {violation}"

    def dump(self) -> str:
        """Returns the text of a baseline file."""
        lines = []
        for item, fact in sorted(self.items.items()):
            if fact.values or fact.relation is Relation.AT_MOST:
                lines.append(f"{item} :: {fact.relation} {joined(fact.values)}".rstrip())
            else:
                lines.append(item)
        return "".join(f"{line}\n" for line in lines)

    @classmethod
    def parse(cls, text: str) -> "Facts":
        """Reads the text of a baseline file."""
        facts = cls()
        for match in filter(None, map(LINE.fullmatch, text.splitlines())):
            item, relation, values = match.groups()
            facts.add(item, *(values.split(SEPARATOR) if values else []), relation=Relation(relation or "is"))
        return facts


def joined(values: Iterable[str]) -> str:
    """Formats a set of values."""
    return SEPARATOR.join(sorted(values))
