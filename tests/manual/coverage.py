"""Checks that every code block of the tutorial, the recipes and the client guides takes part in the page's test."""

from pathlib import Path

from . import page
from .page import Command, Element, File, Illustration, PageError

# Readers copy these pages block by block.
COVERED = ("docs/tutorial.md", "docs/guide/jwt.md", "docs/recipes/", "docs/clients/")


def is_covered(name: str) -> bool:
    return name.startswith(COVERED)


def check_blocks(text: str, clone: Path) -> None:
    """Fails for a block that nothing can run. Only playing the page shows whether a written file is also read."""
    elements = list(page.parse(text))
    for index, element in enumerate(elements):
        if isinstance(element, Illustration):
            advice = "use sh or console, or add file=PATH and a command that reads the file"
            raise PageError(element.line, f"nothing runs this {element.language} block; {advice}")
        if isinstance(element, File) and not may_be_run(element, elements[index:], clone):
            raise PageError(element.line, f"no later command uses {element.path}")


def may_be_run(file: File, following: list[Element], clone: Path) -> bool:
    """A file of the repository is compared and not written, so a command has to name it, as in `--example encrypt`."""
    commands = [it.text for it in following if isinstance(it, Command)]
    if original := file.original(clone):
        return any(f"--example {original.stem}" in it or file.path in it for it in commands)
    return bool(commands)
