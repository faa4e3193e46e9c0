"""Divides a page into the parts that run in sandboxes of their own."""

from dataclasses import dataclass
from pathlib import Path

from . import page


@dataclass(frozen=True)
class Part:
    """The lines of a page from one `env` comment to the next. Blank lines replace the earlier ones in `text`."""

    path: Path
    line: int
    text: str

    def earlier(self) -> "Part | None":
        """Returns the part that this one continues with `env: after PAGE`, which is the first part of that page."""
        kind, arguments = page.environment(self.text)
        return parts_of(self.path.parent / arguments)[0] if kind == "after" else None

    def environment(self) -> str:
        """Returns the name of the environment in which the part runs, which for `after` is that of the first page."""
        earlier = self.earlier()
        return earlier.environment() if earlier else page.environment(self.text)[0]

    def has_cluster(self) -> bool:
        """Whether the environment has a cluster, or the part connects to one of its own."""
        if self.environment() != "empty":
            return True

        commands = (element for element in page.parse(self.text) if isinstance(element, page.Command))
        return any("conclave-dev/env" in command.text for command in commands)


def parts_of(path: Path) -> list[Part]:
    text = path.read_text()
    starts = sorted({0, *(found.start() for found in page.ENVIRONMENT.finditer(text))})

    parts = []
    for start, end in zip(starts, [*starts[1:], len(text)], strict=True):
        earlier_lines = text.count("\n", 0, start)
        parts.append(Part(path.resolve(), earlier_lines + 1, "\n" * earlier_lines + text[start:end]))
    return parts
