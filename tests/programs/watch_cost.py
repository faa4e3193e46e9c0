"""Compares what idle clients with cached keys cost a cluster of this program, and one of release 0.2.0.

Each client keeps the streams open that an SDK of its release would. A measurement covers their opening and their
lifetime, and subtracts the CPU time of the idle cluster. It ends by disabling a key, and times the last withdrawal.
"""

import argparse
import contextlib
import http.client
import json
import os
import ssl
import struct
import sys
import tempfile
import threading
import time
from base64 import b64encode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "python"))

from harness.cluster import DevelopmentCluster, development_cluster

Message = dict[str, Any]

ENVELOPE = struct.Struct(">BI")
END_OF_STREAM = 2
ITEMS_PER_REQUEST = 1_000
CHECK_INTERVAL_S = 0.5
# A little less than the lifetime of a stream.
BASELINE_SPAN_S = 29
SPAN_S = 295
IDLE_SPAN_S = 10


class Cluster:
    """Calls a development cluster through the Connect protocol, which both releases serve."""

    def __init__(self, running: DevelopmentCluster) -> None:
        variables = running.client_variables()
        self._pid = running.process.pid
        self._addresses = variables["CONCLAVE_ADDR"].split(",")
        self._tls = ssl.create_default_context(cafile=variables["CONCLAVE_CA_CERT"])
        self._token = Path(variables["CONCLAVE_TOKEN_FILE"]).read_text().strip()
        self._connection = self._connect(0)

    def call(self, method: str, **request: Any) -> Message:
        response = self._post(self._connection, method, "json", json.dumps(request).encode())
        return dict(json.load(response))

    def watch(self, client: int, items: list[Message]) -> Iterator[Message]:
        """Yields the responses of one stream after another."""
        body = json.dumps({"items": items}).encode()
        framed = ENVELOPE.pack(0, len(body)) + body
        with contextlib.closing(self._connect(client)) as connection:
            while True:
                response = self._post(connection, "Watch/WatchKeys", "connect+json", framed)
                while header := response.read(ENVELOPE.size):
                    flags, length = ENVELOPE.unpack(header)
                    message = json.loads(response.read(length))
                    if "error" in message:
                        raise RuntimeError(f"a stream has failed: {message}")
                    if not flags & END_OF_STREAM:
                        yield message

    def disconnect(self) -> None:
        """Makes the next call connect again, because a node closes idle connections."""
        self._connection.close()

    def cpu_s(self) -> float:
        """Returns the CPU time of all nodes so far."""
        ticks = 0
        for children in Path(f"/proc/{self._pid}/task").glob("*/children"):
            for pid in children.read_text().split():
                fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                ticks += int(fields[11]) + int(fields[12])
        return ticks / os.sysconf("SC_CLK_TCK")

    def _connect(self, client: int) -> http.client.HTTPSConnection:
        address = self._addresses[client % len(self._addresses)]
        return http.client.HTTPSConnection(address, context=self._tls, timeout=60)

    def _post(
        self, connection: http.client.HTTPSConnection, method: str, encoding: str, body: bytes
    ) -> http.client.HTTPResponse:
        headers = {"authorization": f"Bearer {self._token}", "content-type": f"application/{encoding}"}
        connection.request("POST", f"/conclave.v1.{method}", body, headers)
        response = connection.getresponse()
        if response.status != http.HTTPStatus.OK:
            raise RuntimeError(f"{method} has failed: {response.read().decode()}")
        return response


@dataclass(frozen=True)
class Case:
    program: Path
    keys: int
    tenants: int
    span_s: float
    message_format: int | None = None
    """`None` selects the calls of release 0.2.0."""


@dataclass
class Stream:
    client: int
    items: list[Message]
    checks: int = 0

    def follow(self, cluster: Cluster, disabled: "DisabledKey") -> float:
        """Returns the time at which the key was withdrawn, or 0 if the stream does not have it."""
        positions = [position for position, item in enumerate(self.items) if item["keyId"] == disabled.key_id]
        for check in cluster.watch(self.client, self.items):
            self.checks += 1
            ages = check.get("maxCacheAgeS", [])
            if not disabled.begun.is_set():
                if 0 in ages:
                    raise RuntimeError("an item was withdrawn without a cause")
            elif not positions:
                return 0
            elif ages and not any(ages[position] for position in positions):
                break
        return time.monotonic()


@dataclass(frozen=True)
class DisabledKey:
    key_id: str
    begun: threading.Event = field(default_factory=threading.Event)


def fetch_uses(cluster: Cluster, case: Case) -> list[Message]:
    """Creates the keys, and returns what a client watches once it has encrypted for each tenant."""
    wanted: list[Message] = []
    for number in range(case.keys):
        key = f"orders-{number}"
        cluster.call("Keys/CreateKey", alias=key)
        cluster.call("Keys/SetCacheAge", key=key, maxCacheAgeS=300)
        if case.message_format:
            cluster.call("Keys/SetMessageFormat", key=key, messageFormat=case.message_format)
        for tenant in range(case.tenants):
            wanted.append({"key": key, "associatedData": b64encode(b'{"tenant":"%d"}' % tenant).decode()})

    if not case.message_format:
        for item in wanted:
            answer = cluster.call("Crypto/GenerateBranchKey", **item)
            item.update({name: answer[name] for name in ("keyId", "version", "sealGeneration")}, encrypts=True)
        return wanted

    uses = {}
    while wanted:
        items = [item | {"purpose": "BRANCH_KEY_PURPOSE_ENCRYPT"} for item in wanted[:ITEMS_PER_REQUEST]]
        results = cluster.call("Crypto/GetBranchKeys", items=items)["results"]
        del wanted[: len(results)]
        for result in results:
            keys = result.get("derived") or result["wrapped"]
            uses.update({json.dumps(use): use for name, use in keys.items() if name.endswith("Use")})
    return list(uses.values())


def measure(cluster: Cluster, uses: list[Message], clients: int, span_s: float) -> tuple[float, float]:
    """Returns the cores that the clients take, and the seconds until the last has learned of a disabled key."""
    starts = range(0, len(uses), ITEMS_PER_REQUEST)
    streams = [Stream(client, uses[start : start + ITEMS_PER_REQUEST]) for client in range(clients) for start in starts]
    disabled = DisabledKey(uses[0]["keyId"])
    cluster.disconnect()

    # The first period lets the work end that the new keys have caused.
    time.sleep(IDLE_SPAN_S)
    before_s = cluster.cpu_s()
    time.sleep(IDLE_SPAN_S)
    idle_cores = (cluster.cpu_s() - before_s) / IDLE_SPAN_S

    with ThreadPoolExecutor(len(streams)) as pool:
        before_s = cluster.cpu_s()
        began = time.monotonic()
        withdrawals = []
        for stream in streams:
            withdrawals.append(pool.submit(stream.follow, cluster, disabled))
            # Clients in step would share their read barriers.
            time.sleep(CHECK_INTERVAL_S / len(streams))
        time.sleep(span_s)

        cpu_s = cluster.cpu_s() - before_s - idle_cores * (time.monotonic() - began)
        # An overloaded node checks less often, which must not count as cheaper.
        served_s = CHECK_INTERVAL_S * sum(stream.checks for stream in streams) / len(streams)

        disabled.begun.set()
        began = time.monotonic()
        cluster.call("Keys/DisableKey", key=disabled.key_id)
        return cpu_s / served_s, max(withdrawal.result() for withdrawal in withdrawals) - began


def run(cases: list[Case], clients: int, nodes: int) -> list[tuple[float, float]]:
    """Measures the cases at the same time, each on a cluster of its own."""
    with ThreadPoolExecutor(len(cases)) as pool, contextlib.ExitStack() as cleanup:
        prepared = []
        for case in cases:
            directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
            running = development_cluster([case.program.resolve()], directory, {}, ["--nodes", nodes])
            cluster = Cluster(cleanup.enter_context(running))
            prepared.append((cluster, fetch_uses(cluster, case), clients, case.span_s))

        return list(pool.map(lambda arguments: measure(*arguments), prepared))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("baseline", type=Path, help="the program of release 0.2.0, built with the same profile")
    parser.add_argument("--clients", type=int, default=50)
    parser.add_argument("--cached", type=int, default=1_000, help="the cached keys of each client")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--seconds", type=float, default=SPAN_S, help="a shorter time overstates the cost of opening")
    options = parser.parse_args()

    for keys, tenants in [(1, options.cached), (options.cached, 1)]:
        baseline = Case(options.baseline, keys, tenants, min(options.seconds, BASELINE_SPAN_S))
        [(baseline_cores, delay_s)] = run([baseline], options.clients, options.nodes)
        print(f"keys: {keys}, tenants of each: {tenants}")
        print(f"  0.2.0:    {baseline_cores:.4f} cores, withdrawal {delay_s:.2f} s", flush=True)

        cases = [Case(options.program, keys, tenants, options.seconds, number) for number in (1, 2)]
        for case, (cores, delay_s) in zip(cases, run(cases, options.clients, options.nodes), strict=True):
            figures = f"{cores:.4f} cores, withdrawal {delay_s:.2f} s, ratio {cores / baseline_cores:.3f}"
            print(f"  format {case.message_format}: {figures}", flush=True)


if __name__ == "__main__":
    main()
