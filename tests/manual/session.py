"""Executes the elements of a page on its machines."""

import re
import shlex
import sys
from collections.abc import Iterable
from dataclasses import dataclass

from .coverage import is_covered
from .machines import CLONE, TOOLS, WORKSTATION, Machine
from .matching import mismatch
from .page import Command, Element, File, PageError, Step
from .shell import Outcome, Shell
from .stand_ins import substitute

# `conclave dev` keeps running; the reader continues in another terminal.
DEV = re.compile(r"(\S*/)?conclave dev\b(?!.*(--exit|--help))[^;&|]*")


@dataclass
class Treatment:
    """What hidden steps have requested for the next command."""

    answers: list[str] | None = None
    status: int | None = None
    background_until: str | None = None
    waits: bool = False


class Session:
    """The shells of one page. Execution stops at the first failure, because later commands depend on it."""

    def __init__(self, machines: dict[str, Machine], timeout_s: int, is_verbose: bool) -> None:
        self.machines, self.timeout_s, self.is_verbose = machines, timeout_s, is_verbose
        self.shells: dict[str, Shell] = {}
        self.next = Treatment()
        self.ran = self.substituted = self.approved = 0
        # The written files that the page still has to read, by host and absolute path.
        self.unread: dict[tuple[str, str], File] = {}

    def play(self, name: str, elements: Iterable[Element]) -> None:
        """Loads the step file of the page `name`, if it has one, and executes the elements."""
        steps = TOOLS / "steps" / (name.removeprefix("docs/").removesuffix(".md").replace("/", "-") + ".sh")
        if steps.exists():
            self.check(1, f". {steps}")
        for element in elements:
            self.play_element(name, element)
        for file in self.unread.values():
            raise PageError(file.line, f"no command has read {file.path}")

    def play_element(self, name: str, element: Element) -> None:
        match element:
            case Command():
                self.run_command(element)
                self.forget_read_files()
            case Step():
                self.run_step(element)
            case File():
                self.write_file(element, must_be_read=is_covered(name))

    def finish(self) -> None:
        """Checks what the last page has left behind. Only a run under a policy has such checks."""

    def run_command(self, command: Command) -> None:
        treatment, self.next = self.next, Treatment()
        stand_in = substitute(command.text)
        text = stand_in[0] if stand_in else command.text
        if stand_in:
            self.log(f"substituted: {command.text} (covered by: {stand_in[1]})")
        until = "ready" if DEV.fullmatch(text) else treatment.background_until
        if until is not None:
            text = f"in-background {shlex.quote(until)} {shlex.quote(text)}"
        for host in command.hosts or [WORKSTATION]:
            outcome, problem = self.execute(command, host, text, treatment)
            if problem:
                raise PageError(command.line, report(problem, host, command.text, command.expected, outcome.output))
        self.substituted += bool(stand_in)
        self.ran += not stand_in

    def execute(self, command: Command, host: str, text: str, treatment: Treatment) -> tuple[Outcome, str | None]:
        """Runs `text` for the command. Returns the outcome, and how it differs from the page."""
        # Where the page shows the output, that output is the check, and the command runs as in a reader's shell.
        is_strict = not command.expected or "error[" in command.expected
        outcome = self.shell(command.line, host).run(text, is_strict, treatment.answers)
        self.log(f"{host}$ {text}\n{outcome.output}")
        return outcome, mismatch(command.expected, treatment.status, outcome)

    def run_step(self, step: Step) -> None:
        name, _, arguments = step.text.partition(" ")
        match name:
            case "terminal":
                self.type([])
            case "type":
                self.type(self.check(step.line, f"printf '%s\\n' {arguments}").splitlines())
            case "type-share":
                self.type([self.check(step.line, f"cat {arguments}").strip()])
            case "exits" if arguments.isdigit():
                self.next.status = int(arguments)
            case "waits":
                self.next.waits = True
            case "background":
                self.next.background_until = arguments
            case _:
                self.check(step.line, step.text)

    def type(self, answers: list[str]) -> None:
        self.next.answers = (self.next.answers or []) + answers

    def write_file(self, file: File, must_be_read: bool) -> None:
        """Writes the block, or compares it if the path names a file of the repository."""
        if original := file.original(CLONE):
            if original.read_text() != file.content:
                raise PageError(file.line, f"the block differs from the repository's {original.relative_to(CLONE)}")
            return
        path, content = shlex.quote(file.path), shlex.quote(file.content)
        for host in file.hosts or [WORKSTATION]:
            self.check(file.line, f'mkdir -p "$(dirname {path})" && printf %s {content} >{path}', host)
            if must_be_read:
                absolute = self.check(file.line, f"touch -a -d @0 {path} && realpath {path}", host).strip()
                if (earlier := self.unread.setdefault((host, absolute), file)) is not file:
                    raise PageError(earlier.line, f"line {file.line} replaces {file.path} before a command reads it")

    def forget_read_files(self) -> None:
        """The first read changes a file's access time, which `write_file` has set to zero."""
        for (host, path), file in list(self.unread.items()):
            if self.check(file.line, f"stat -c %X {shlex.quote(path)} 2>/dev/null || echo 0", host).strip() != "0":
                del self.unread[host, path]

    def check(self, line: int, command: str, host: str = WORKSTATION) -> str:
        """Runs a command that the page does not show, and returns its output."""
        outcome = self.shell(line, host).run(command)
        self.log(f"{host} (hidden)$ {command}\n{outcome.output}")
        if problem := mismatch("", None, outcome):
            raise PageError(line, report(f"hidden step: {problem}", host, command, "", outcome.output))
        return outcome.output

    def shell(self, line: int, host: str) -> Shell:
        if host not in self.machines:
            raise PageError(line, f"unknown host {host}; this environment has {', '.join(self.machines)}")
        if host not in self.shells:
            self.shells[host] = Shell(self.machines[host], self.timeout_s)
        return self.shells[host]

    def log(self, text: str) -> None:
        if self.is_verbose:
            print(text.rstrip(), file=sys.stderr)


def report(problem: str, host: str, command: str, expected: str, actual: str) -> str:
    return f"{problem}\n{host}$ {command}\n--- expected\n{expected or '(success)'}\n--- actual\n{actual.rstrip()}\n---"
