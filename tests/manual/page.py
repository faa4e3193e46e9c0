"""Parses a Markdown page into headings, commands, hidden steps and files."""

import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ELEMENT = re.compile(
    r"^(?P<indent> *)(?P<fence>`{3,})(?P<info>[^`\n]*)\n(?P<code>.*?)^ *(?P=fence) *$"
    r"|^ *<!--\s*test:(?P<step>.*?)-->"
    r"|^#+ (?:\d+\. )?(?P<heading>[^\n]*)"
    r"|(?P<stray>^ *```|(?<!`)<!--\s*test\b)",
    re.MULTILINE | re.DOTALL,
)
ENVIRONMENT = re.compile(r"^<!--\s*env:\s*(\S+)(.*?)-->", re.MULTILINE)
SCALE = re.compile(r"^<!--\s*scale:\s*(.*?)\s*-->", re.MULTILINE)
# Blocks in these languages would look like commands without being run.
OTHER_SHELLS = {"bash", "shell", "zsh", "shell-session"}


class PageError(Exception):
    """A page is malformed, or one of its commands does not do what the page says."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(message)
        self.line = line


@dataclass(frozen=True)
class Heading:
    """A heading, without its number."""

    line: int
    text: str


@dataclass(frozen=True)
class Command:
    """A command that the page shows. An empty `expected` is not compared; empty `hosts` means the workstation."""

    line: int
    text: str
    expected: str
    hosts: tuple[str, ...]


@dataclass(frozen=True)
class Step:
    """A hidden step."""

    line: int
    text: str


@dataclass(frozen=True)
class File:
    """A block that is written to a file."""

    line: int
    path: str
    content: str
    hosts: tuple[str, ...]

    def original(self, clone: Path) -> Path | None:
        """Returns the file of the repository that the block repeats, if there is one."""
        original = clone / self.path.removeprefix("conclave/")
        return original if not Path(self.path).is_absolute() and original.is_file() else None


@dataclass(frozen=True)
class Illustration:
    """A block that is neither run nor written to a file."""

    line: int
    language: str


Element = Heading | Command | Step | File | Illustration


def environment(text: str) -> tuple[str, str]:
    """Returns the name and the arguments of the page's environment."""
    found = ENVIRONMENT.search(text)
    return (found[1], found[2].strip()) if found else ("dev", "")


def is_for_full_scale(text: str) -> bool:
    """Whether the page is too slow for the default run. A page with a misspelt marker is run."""
    found = SCALE.search(text)
    return found is not None and found[1] == "full"


def has_commands(text: str) -> bool:
    return re.search(r"^ *`{3,}(sh|console)\b", text, re.MULTILINE) is not None


def parse(text: str) -> Iterator[Element]:
    for found in ELEMENT.finditer(text):
        line = text.count("\n", 0, found.start()) + 1
        if found["fence"]:
            code = re.sub(rf"(?m)^ {{0,{len(found['indent'])}}}", "", found["code"])
            yield from parse_block(line, found["info"], code)
        elif found["step"]:
            yield Step(line, found["step"].strip())
        elif found["heading"]:
            yield Heading(line, found["heading"])
        elif found["stray"]:
            raise PageError(line, "a code block must be closed, and `<!-- test: STEP -->` must start its line")


def parse_block(line: int, info: str, code: str) -> Iterator[Element]:
    if not info.strip():
        raise PageError(line, "the code block names no language")
    language, *words = info.split()
    if unknown := [word for word in words if not re.fullmatch(r"(file|on)=\S+", word)]:
        raise PageError(line, f"unknown attribute {unknown[0]}; use file=PATH or on=HOST,HOST")
    attributes = dict(word.split("=", 1) for word in words)
    hosts = tuple(attributes["on"].split(",")) if "on" in attributes else ()
    lines = list(enumerate(code.splitlines(), line + 1))
    if "file" in attributes:
        yield File(line, attributes["file"], code, hosts)
    elif language == "sh":
        yield from parse_script(lines, hosts)
    elif language == "console":
        yield from parse_transcript(lines, hosts)
    elif language in OTHER_SHELLS:
        raise PageError(line, f"a {language} block is not run; use sh or console")
    else:
        yield Illustration(line, language)


def parse_script(lines: list[tuple[int, str]], hosts: tuple[str, ...]) -> Iterator[Command]:
    while lines:
        line, text = lines.pop(0)
        if text.strip() and not text.lstrip().startswith("#"):
            yield Command(line, take_command(line, text, lines), "", hosts)


def parse_transcript(lines: list[tuple[int, str]], hosts: tuple[str, ...]) -> Iterator[Command]:
    while lines:
        line, text = lines.pop(0)
        if not text.startswith("$ "):
            raise PageError(line, "a console block must start with `$ `")
        command, output = take_command(line, text[2:], lines), []
        while lines and not lines[0][1].startswith("$ "):
            output.append(lines.pop(0)[1])
        yield Command(line, command, "\n".join(output).strip(), hosts)


def take_command(line: int, text: str, following: list[tuple[int, str]]) -> str:
    """Extends `text` with lines taken from `following` until it is a complete command."""
    while problem := "a trailing backslash" if text.endswith("\\") else syntax_error(text):
        if not following:
            raise PageError(line, f"incomplete command: {problem}")
        text += "\n" + following.pop(0)[1]
    return text


def syntax_error(text: str) -> str:
    # An open here-document is only a warning, so the exit code is not enough.
    return subprocess.run(["bash", "-n"], input=text, capture_output=True, text=True).stderr
