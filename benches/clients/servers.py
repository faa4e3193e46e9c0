"""A development node and a development server of OpenBao, both with TLS and with the same keys.

OpenBao keeps its keys in memory and writes no audit log, whereas the node does both on disk.
"""

import base64
import contextlib
import json
import os
import resource
import socket
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import hvac  # type: ignore[import-untyped]
from harness.cluster import development_cluster
from harness.processes import background, cpu_clock, wait

KEYS = 1_000
# The names of the keys, with their types in the transit API.
KEY_TYPES = {"data": "aes256-gcm96", "ed25519": "ed25519", "p256": "ecdsa-p256", "rsa": "rsa-2048"}
SIZES = {"64 B": os.urandom(64), "48 KiB": os.urandom(48 << 10)}
# OpenBao refuses a request with more than 1,000 strings.
ITEMS = [os.urandom(64) for _ in range(450)]

Work = Callable[[], object]


def client_cpu_s() -> float:
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + children.ru_utime + children.ru_stime


@dataclass(frozen=True)
class Side:
    work: Work
    cpu_s: Callable[[], float] = client_cpu_s


Row = tuple[str, Side, Side]
"""A name, the work of Conclave, and that of the baseline."""


@dataclass(frozen=True)
class Server:
    pid: int
    url: str
    token: str
    ca: str

    def transit(self) -> Any:
        return hvac.Client(self.url, self.token, verify=self.ca).secrets.transit

    def side(self, work: Work) -> Side:
        """Counts the CPU time of this server."""
        return Side(work, lambda: time.clock_gettime(cpu_clock(self.pid)))


@dataclass(frozen=True)
class Servers:
    program: Path
    folder: Path
    node: Server
    bao: Server

    def run(self, *command: str | Path, output: str = os.devnull) -> None:
        with (self.folder / output).open("wb") as file:
            subprocess.run(command, cwd=self.folder, check=True, stdout=file)


def b64(data: bytes) -> str:
    return base64.b64encode(data).decode()


@contextlib.contextmanager
def start_servers(program: Path) -> Iterator[Servers]:
    """Also points this process and its children at both servers, and at nothing else."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        kept = {"PATH": os.environ["PATH"], "HOME": str(folder), "AWS_EC2_METADATA_DISABLED": "true"}
        os.environ.clear()
        os.environ.update(kept)

        servers = Servers(program, folder, _start_node(stack, program, folder), _start_bao(stack, folder))
        for server in (servers.node, servers.bao):
            transit = server.transit()
            for name, kind in KEY_TYPES.items():
                transit.create_key(name, key_type=kind)
            for number in range(KEYS):
                transit.create_key(f"key-{number}")
        yield servers


def _start_node(stack: contextlib.ExitStack, program: Path, folder: Path) -> Server:
    cluster = stack.enter_context(development_cluster([program], folder, os.environ, ["--nodes", "1"]))
    os.environ.update(cluster.client_variables())

    node = json.loads((cluster.directory / "dev.json").read_text())["nodes"][0]
    token = Path(os.environ["CONCLAVE_TOKEN_FILE"]).read_text().strip()
    return Server(node["pid"], f"https://{node['api']}", token, os.environ["CONCLAVE_CA_CERT"])


def _start_bao(stack: contextlib.ExitStack, folder: Path) -> Server:
    with socket.create_server(("127.0.0.1", 0)) as free:
        address = f"127.0.0.1:{free.getsockname()[1]}"
    options = ["-dev-tls", f"-dev-tls-cert-dir={folder}", f"-dev-listen-address={address}", "-dev-root-token-id=root"]
    log = folder / "bao.log"
    process = stack.enter_context(background(["bao", "server", "-dev-no-store-token", *options], log, os.environ))
    wait("OpenBao is unsealed", lambda: "Root Token" in log.read_text())

    server = Server(process.pid, f"https://{address}", "root", str(folder / "vault-ca.pem"))
    os.environ.update(BAO_ADDR=server.url, BAO_TOKEN=server.token, BAO_CACERT=server.ca)
    hvac.Client(server.url, server.token, verify=server.ca).sys.enable_secrets_engine("transit")
    return server
