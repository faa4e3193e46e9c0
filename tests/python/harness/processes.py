"""Starts and stops background processes, and waits for conditions."""

import os
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

from . import HarnessError

# Far longer than any step needs, also on a busy machine.
WAIT_TIMEOUT_S = 90
STOP_TIMEOUT_S = 60
POLL_INTERVAL_S = 0.1

Command = Sequence[str | Path | int]
Process = subprocess.Popen[bytes]
T = TypeVar("T")


def wait(
    what: str, condition: Callable[[], T | None], seconds: float = WAIT_TIMEOUT_S, interval_s: float = POLL_INTERVAL_S
) -> T:
    """Polls until `condition` returns a true value, and returns that value."""
    deadline = time.monotonic() + seconds
    while not (found := condition()):
        if time.monotonic() > deadline:
            raise HarnessError(f"not within {seconds} s: {what}")
        time.sleep(interval_s)
    return found


def inherited_environment() -> dict[str, str]:
    """Returns this process's environment without the caller's Conclave settings."""
    return {name: value for name, value in os.environ.items() if not name.startswith("CONCLAVE_")}


def spawn(
    command: Command, directory: Path, log: Path, environment: Mapping[str, str], stdin: int = subprocess.DEVNULL
) -> Process:
    """Starts a program in `directory`, and appends its output to `log`."""
    words = [str(word) for word in command]
    with log.open("ab") as output:
        return subprocess.Popen(words, cwd=directory, env=environment, stdin=stdin, stdout=output, stderr=output)


def stop(process: Process) -> int:
    """Lets a process end its own children, which `kill` would leave running. Returns its exit code."""
    process.terminate()
    try:
        return process.wait(STOP_TIMEOUT_S)
    except subprocess.TimeoutExpired as error:
        process.kill()
        process.wait()
        raise HarnessError(f"{process.args!r} ignored SIGTERM for {STOP_TIMEOUT_S} s") from error


@contextmanager
def background(command: Command, log: Path, environment: Mapping[str, str]) -> Iterator[Process]:
    """Runs a program in the directory of the new file `log`, with an open input, and stops it at the end."""
    log.unlink(missing_ok=True)
    with spawn(command, log.parent, log, environment, stdin=subprocess.PIPE) as process:
        try:
            yield process
        finally:
            stop(process)


def cpu_clock(pid: int) -> int:
    """Returns the ID of the clock that counts the CPU time of a process, as `clock_getcpuclockid` does on Linux."""
    return (~pid << 3) | 2
