"""A shell on one machine that keeps its variables and directory between commands."""

import itertools
import os
import select
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

from .machines import STAGE, TOOLS, Machine
from .terminal import Terminal

# Steps can read the screen of the last command that had a terminal from this file.
SCREEN = STAGE / "screen"
POLL_S = 0.02
OUTPUT_NUMBERS = itertools.count()


@dataclass(frozen=True)
class Outcome:
    """A command's exit code and its stdout and stderr. `problem` says why it did not end normally."""

    status: int
    output: str
    problem: str | None = None


class Shell:
    """Sends commands to shell.sh."""

    def __init__(self, machine: Machine, timeout_s: int) -> None:
        self.timeout_s = timeout_s
        self.terminal = Terminal()
        commands, self.commands = os.pipe()
        self.statuses, statuses = os.pipe()
        subprocess.Popen(
            [*machine.enter, "setsid", "--ctty", "bash", f"{TOOLS}/shell.sh", str(commands), str(statuses)],
            env=machine.variables | {"SCREEN": str(SCREEN)},
            stdin=self.terminal.slave,
            stdout=subprocess.DEVNULL,
            pass_fds=(commands, statuses),
        )
        os.close(commands)
        os.close(statuses)

    def run(self, command: str, strict: bool = True, answers: list[str] | None = None) -> Outcome:
        """Runs a command, at a terminal if `answers` is given.

        In strict mode, a failure inside a loop, function or pipeline fails the whole command.
        """
        output = STAGE / f"output-{next(OUTPUT_NUMBERS)}" if answers is None else Path("/dev/tty")
        self.terminal.begin(answers or [])
        source = "/dev/null" if answers is None else output
        os.write(self.commands, f"{command}\0{int(strict)}\0{source}\0{output}\0".encode())
        status, problem = self.wait()
        if answers is None:
            return Outcome(status, output.read_text(errors="replace") if output.exists() else "", problem)
        if self.terminal.answers and not problem:
            problem = f"the command did not ask for {len(self.terminal.answers)} of the typed lines"
        SCREEN.write_text(self.terminal.text())
        return Outcome(status, self.terminal.text(), problem)

    def wait(self) -> tuple[int, str | None]:
        deadline = time.monotonic() + self.timeout_s
        while time.monotonic() < deadline:
            is_done = select.select([self.statuses], [], [], POLL_S)[0]
            self.terminal.serve()
            if is_done:
                status = os.read(self.statuses, 16)
                return (int(status), None) if status else (1, "the shell exited")
        return 1, f"not finished after {self.timeout_s} s"
