"""Starts and stops the processes that the scenario talks to. All of them listen on loopback only."""

import json
import os
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from harness import cluster

from guards.api.process import environment
from guards.api.session import Session


@dataclass(frozen=True)
class Node:
    """A node of the development cluster."""

    id: int
    api: str
    local: str
    pid: int


@contextmanager
def development_cluster(session: Session) -> Iterator[list[Node]]:
    """Runs `conclave dev` in `dev/` and points the session at it."""
    # A vote for auto-unseal runs this program, which stands in for the machine's TPM.
    tpm = session.work / "stand-ins/systemd-creds"
    tpm.parent.mkdir(exist_ok=True)
    tpm.write_text("#!/bin/sh\nexec cat\n")
    tpm.chmod(0o700)
    variables = {"PATH": f"{tpm.parent.resolve()}:{os.environ['PATH']}"}

    with cluster.development_cluster([session.program], session.work, environment(variables)) as running:
        session.variables = running.client_variables()
        session.facts["json"].includes("dev/env variables", session.variables)
        session.describe_file("dev/dev.json", "dev/dev.json")
        nodes = json.loads((session.work / "dev/dev.json").read_text())["nodes"]
        yield [Node(node["id"], node["api"], node["local"], node["pid"]) for node in nodes]
    session.note_exit("dev (SIGTERM)", f"exit {running.process.returncode}")


def free_addresses(count: int) -> list[str]:
    """Returns loopback addresses that nothing listens on."""
    with ExitStack() as stack:
        sockets = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        return [f"127.0.0.1:{it.getsockname()[1]}" for it in sockets]
