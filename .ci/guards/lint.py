"""Finds the Python and shell files of a tree and runs ruff, shellcheck and mypy on them."""

import os
import re
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from guards import ROOT

Language = Literal["python", "shell"]

EXEMPT_LIST = Path(".ci/lint-exempt.txt")
SUFFIXES: dict[str, Language] = {".py": "python", ".pyi": "python", ".sh": "shell", ".bash": "shell"}
SHEBANGS: dict[Language, re.Pattern[bytes]] = {
    "python": re.compile(rb"#!.*\bpython[0-9.]*(\s|$)"),
    "shell": re.compile(rb"#!.*\b(ba|da|k)?sh(\s|$)|# shellcheck shell="),
}
# Directories that hold no source of the project: by path, by name, and by a file that tools put into them.
SKIPPED_PATHS = {Path("target"), Path("conclave-dev")}
SKIPPED_NAMES = {".git", "node_modules"}
SKIPPED_MARKERS = {"pyvenv.cfg", "CACHEDIR.TAG"}


@dataclass(frozen=True)
class Check:
    """One run of a tool."""

    command: list[str]
    directory: Path


def main() -> int:
    """Lints the checkout and returns the exit code."""
    failures = lint(ROOT)
    for failure in failures:
        print(failure, file=sys.stderr)
    print(f"lint: {'failed' if failures else 'passed'}")
    return 1 if failures else 0


def lint(root: Path) -> list[str]:
    """Returns the output of each check that fails in the tree at `root`."""
    lines = (root / EXEMPT_LIST).read_text().splitlines()
    exempt = {Path(line) for line in lines if line and not line.startswith("#")}
    scripts = dict(find_scripts(root))
    # A stale entry would exempt a future file of the same name.
    failures = [f"{EXEMPT_LIST}: {path} does not exist; remove the entry" for path in sorted(exempt - scripts.keys())]
    for check in plan(root, {path: language for path, language in scripts.items() if path not in exempt}):
        result = subprocess.run(check.command, cwd=check.directory, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            failures.append(f"{check.command[0]} failed in {check.directory}:\n{result.stdout}{result.stderr}")
    return failures


def find_scripts(root: Path) -> Iterator[tuple[Path, Language]]:
    """Yields each Python and shell file, relative to `root`."""
    for directory, children, files in os.walk(root):
        relative = Path(directory).relative_to(root)
        if relative in SKIPPED_PATHS or relative.name in SKIPPED_NAMES or SKIPPED_MARKERS.intersection(files):
            children.clear()
            continue
        for name in files:
            if language := language_of(root / relative / name):
                yield relative / name, language


def language_of(path: Path) -> Language | None:
    """Tells the language by the file's extension or its first line."""
    if not path.is_file() or path.is_symlink():
        return None
    if path.suffix in SUFFIXES:
        return SUFFIXES[path.suffix]
    with path.open("rb") as file:
        first_line = file.readline(200)
    return next((language for language, shebang in SHEBANGS.items() if shebang.match(first_line)), None)


def is_test(path: Path) -> bool:
    """Tests are linted but not type-checked."""
    is_named = path.name.startswith("test_") or path.name.endswith("_test.py") or path.name == "conftest.py"
    return is_named or "tests" in path.parts[:-1]


def plan(root: Path, scripts: dict[Path, Language]) -> Iterator[Check]:
    """Yields the checks for these files."""
    python = sorted(path for path, language in scripts.items() if language == "python")
    shell = sorted(path for path, language in scripts.items() if language == "shell")
    if shell:
        yield Check(["shellcheck", "--external-sources", "--source-path=SCRIPTDIR", *map(str, shell)], root)
    if python:
        yield Check(["ruff", "check", "--config", str(ROOT / "ruff.toml"), *map(str, python)], root)
    # One run for each import root, because module names are only unique within a root.
    sources: dict[Path, list[str]] = defaultdict(list)
    for path in python:
        if not is_test(path):
            directory = next(parent for parent in (root / path).parents if not (parent / "__init__.py").exists())
            sources[directory].append(str((root / path).relative_to(directory)))
    for directory, files in sources.items():
        # `silent` keeps exempt files exempt when a new file imports them.
        yield Check(["mypy", "--strict", "--follow-imports=silent", "--scripts-are-modules", *files], directory)


if __name__ == "__main__":
    sys.exit(main())
