"""Starts and stops the processes that the scenario talks to. All of them listen on loopback only."""

import json
import os
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from guards.api import GuardError
from guards.api.process import TIMEOUT_S, Command, environment, wait_until
from guards.api.session import Session


@dataclass(frozen=True)
class Node:
    """A node of the development cluster."""

    id: int
    api: str
    local: str
    pid: int


@contextmanager
def background(
    command: Command, log: Path, variables: dict[str, str] | None = None
) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a program in the directory of `log`, and stops it with SIGTERM at the end."""
    with log.open("w") as file:
        process = subprocess.Popen(
            command, cwd=log.parent, env=environment(variables), stdin=subprocess.PIPE, stdout=file, stderr=file
        )
    with process:
        try:
            yield process
        finally:
            process.terminate()
            try:
                process.wait(TIMEOUT_S)
            except subprocess.TimeoutExpired:
                process.kill()


@contextmanager
def development_cluster(session: Session) -> Iterator[list[Node]]:
    """Runs `conclave dev` in `dev/` and points the session at it."""
    log = session.work / "dev.log"
    # A vote for auto-unseal runs this program, which stands in for the machine's TPM.
    tpm = session.work / "stand-ins/systemd-creds"
    tpm.parent.mkdir(exist_ok=True)
    tpm.write_text("#!/bin/sh\nexec cat\n")
    tpm.chmod(0o700)
    variables = {"PATH": f"{tpm.parent.resolve()}:{os.environ['PATH']}"}
    with background([session.program, "dev", "--dir", "dev", "--base-port", "0"], log, variables) as process:
        wait_until("`conclave dev` is ready", lambda: "ready" in log.read_text().splitlines() or process.poll())
        if process.poll() is not None:
            raise GuardError(f"`conclave dev` exited with {process.returncode}:\n{log.read_text()}")
        exports = (line.removeprefix("export ") for line in (session.work / "dev/env").read_text().splitlines())
        session.variables = dict(line.split("=", 1) for line in exports if line.startswith("CONCLAVE_"))
        session.facts["json"].includes("dev/env variables", session.variables)
        session.describe_file("dev/dev.json", "dev/dev.json")
        nodes = json.loads((session.work / "dev/dev.json").read_text())["nodes"]
        yield [Node(node["id"], node["api"], node["local"], node["pid"]) for node in nodes]
    session.note_exit("dev (SIGTERM)", f"exit {process.returncode}")


def free_addresses(count: int) -> list[str]:
    """Returns loopback addresses that nothing listens on."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{it.getsockname()[1]}" for it in sockets]
