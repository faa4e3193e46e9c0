#!/usr/bin/env python3
"""Times manifests on a development cluster of three nodes. Usage: benches/manifests.py PROGRAM"""

import http.client
import json
import os
import re
import ssl
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

ROUNDS = 7
CHANGES = 1_000


def manifest(instance: str, objects: int) -> str:
    """Half of the objects are keys, and the others role bindings on them."""
    entry = '[[key]]\nname = "k{0}"\nrotate_every = "90d"\n'
    entry += '[[binding]]\nrole = "Encrypter"\ngroup = "g{0}"\nscope = "key:k{0}"\n'
    return f'[manifest]\ninstance = "{instance}"\n' + "".join(entry.format(at) for at in range(objects // 2))


def seconds(work: Callable[[], object]) -> float:
    start = time.perf_counter()
    work()
    return time.perf_counter() - start


class Cluster:
    def __init__(self, program: str, folder: Path, port: int) -> None:
        self.program, self.folder, self.port = program, folder, port

    def run(self, line: str, by: str = "admin") -> Any:
        options = (
            f"--addr 127.0.0.1:{self.port} --ca-cert dev/pki/ca.pem --token-file dev/{by}.token --timeout 60s -o json"
        )
        done = subprocess.run(
            [self.program, *f"{line} {options}".split()], cwd=self.folder, capture_output=True, check=False
        )
        if done.returncode not in (0, 4):
            sys.exit(f"{line}: {done.stdout!r}")
        return json.loads(done.stdout)

    def write(self, instance: str, objects: int) -> None:
        self.run(f"instance create {instance}")
        (self.folder / f"{instance}.toml").write_text(manifest(instance, objects))

    def longest_delay(self, work: Callable[[], object]) -> float:
        """Returns the longest time that a change takes while `work` runs."""
        tls = ssl.create_default_context(cafile=self.folder / "dev/pki/ca.pem")
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, context=tls)
        token = (self.folder / "dev/admin.token").read_text().strip()
        headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}

        def change() -> None:
            connection.request("POST", "/conclave.v1.Keys/CreateKey", "{}", headers)
            response = connection.getresponse()
            if response.status != http.HTTPStatus.OK or not response.read():
                sys.exit(f"a change has failed with status {response.status}")

        worker, delays = threading.Thread(target=work), [seconds(change)]
        worker.start()
        while worker.is_alive():
            delays.append(seconds(change))
        return max(delays[1:])


def measure(cluster: Cluster) -> None:
    sizes = {"small": 1_000, "large": 10_000}
    for name, objects in sizes.items():
        cluster.write(name, objects)
        while cluster.run(f"manifest apply {name}.toml --first-step")["difference"]["has_more"]:
            pass

    rounds = [[seconds(partial(cluster.run, f"manifest diff {it}.toml")) for it in sizes] for _ in range(ROUNDS)]
    small, large = map(statistics.median, zip(*rounds, strict=True))
    print(f"diff: {small:.3f} s for 1,000 objects, {large:.3f} s for 10,000: {large / small:.1f} times")

    cluster.write("direct", CHANGES)
    delay = cluster.longest_delay(partial(cluster.run, "manifest apply direct.toml"))
    print(f"longest delay, applied at once: {delay:.3f} s")

    cluster.write("approved", CHANGES)
    cluster.run("principal create pipeline --role Proposer@cluster --token-out dev/pipeline.token")

    def propose_and_approve() -> None:
        request = cluster.run("manifest apply approved.toml", "pipeline")["approval_request"]
        cluster.run(f"approval approve {request['id']} --yes")

    print(f"longest delay, proposed and approved: {cluster.longest_delay(propose_and_approve):.3f} s")
    cluster.run("manifest diff approved.toml")


def main() -> None:
    program = os.path.abspath(sys.argv[1])
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        with subprocess.Popen([program, "dev", "--dir=dev", "--base-port=0"], cwd=folder) as dev:
            try:
                while not (folder / "dev/env").exists() and dev.poll() is None:
                    time.sleep(0.1)
                [port, *_] = re.findall(r"127\.0\.0\.1:(\d+)", (folder / "dev/env").read_text())
                measure(Cluster(program, folder, int(port)))
            finally:
                dev.terminate()


if __name__ == "__main__":
    main()
