"""Runs programs and waits for conditions."""

import subprocess
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from harness.processes import inherited_environment, wait

from guards.api import GuardError

# Far longer than any step needs, also on a busy machine.
TIMEOUT_S = 60

Command = Sequence[str | Path]


def environment(variables: Mapping[str, str] | None = None) -> dict[str, str]:
    """Returns this process's environment without the caller's Conclave settings, plus `variables`."""
    return inherited_environment() | {"NO_COLOR": "1"} | dict(variables or {})


def run(
    command: Command,
    directory: Path | None = None,
    variables: Mapping[str, str] | None = None,
    timeout_s: float | None = TIMEOUT_S,
) -> subprocess.CompletedProcess[str]:
    """Runs a program to its end, whatever its exit code."""
    try:
        return subprocess.run(
            command,
            cwd=directory,
            env=environment(variables),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            timeout=timeout_s,
            check=False,
        )
    except subprocess.TimeoutExpired as error:
        raise GuardError(f"`{' '.join(map(str, command))}` did not end within {timeout_s} s") from error


def output(
    command: Command,
    directory: Path | None = None,
    variables: Mapping[str, str] | None = None,
    timeout_s: float | None = TIMEOUT_S,
) -> str:
    """Runs a program that must succeed, and returns its standard output."""
    result = run(command, directory, variables, timeout_s)
    if result.returncode != 0:
        raise GuardError(f"`{' '.join(map(str, command))}` exited with {result.returncode}:\n{result.stderr}")
    return result.stdout


def wait_until(what: str, condition: Callable[[], object]) -> None:
    """Polls until `condition` returns a true value."""
    wait(what, condition, TIMEOUT_S)
