"""Compares the CPU time of the Python SDK with that of hvac or of `requests`, against one development node.

Usage: benches/python_calls.py PROGRAM, with both packages and the SDK installed
"""

import base64
import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "tests/python"))

import hvac  # type: ignore[import-untyped]
import requests
from harness.cluster import development_cluster

import conclave

ROUNDS = 15
KEYS = 1_000
ITEMS = [os.urandom(64) for _ in range(1_000)]

Work = Callable[[], object]


def cpu_ms(work: Work) -> float:
    def now_s() -> float:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return time.process_time() + children.ru_utime + children.ru_stime

    before_s = now_s()
    work()
    return (now_s() - before_s) * 1_000


def compare(name: str, ours: Work, theirs: Work) -> None:
    rounds = [(cpu_ms(ours), cpu_ms(theirs)) for _ in range(ROUNDS)]
    ours_ms, theirs_ms = (statistics.median(side) for side in zip(*rounds, strict=True))
    ratio = statistics.median(one / other for one, other in rounds)
    print(f"{name}: {ours_ms:.1f} ms, baseline {theirs_ms:.1f} ms, ratio {ratio:.2f}")


def start_and_import(module: str) -> None:
    subprocess.run([sys.executable, "-c", f"import {module}"], check=True)


def measure(variables: dict[str, str]) -> None:
    os.environ.update(variables)
    url, ca = f"https://{variables['CONCLAVE_ADDR']}", variables["CONCLAVE_CA_CERT"]
    token = Path(variables["CONCLAVE_TOKEN_FILE"]).read_text().strip()
    client, transit = conclave.Client(), hvac.Client(url, token, verify=ca).secrets.transit
    session = requests.Session()
    session.headers["authorization"] = f"Bearer {token}"

    transit.create_key("orders")
    for number in range(KEYS):
        client.keys.create_key(alias=f"key-{number}", labels={"team": "shop"})

    def batch() -> None:
        items = [conclave.v1.EncryptRequest(key="demo", plaintext=item) for item in ITEMS]
        client.crypto.batch_encrypt(items=items)

    def batch_of_hvac() -> None:
        transit.encrypt_data("orders", batch_input=[{"plaintext": base64.b64encode(item).decode()} for item in ITEMS])

    def page_of_requests() -> None:
        page = session.post(f"{url}/conclave.v1.Keys/ListKeys", json={"limit": KEYS}, verify=ca).json()
        assert len(page["keys"]) == KEYS

    compare("a batch of 1,000 items of 64 bytes", batch, batch_of_hvac)
    compare("a page of 1,000 keys", partial(client.keys.list_keys, limit=1_000), page_of_requests)
    compare("start and import", partial(start_and_import, "conclave"), partial(start_and_import, "hvac"))


with tempfile.TemporaryDirectory() as folder:
    program = [Path(sys.argv[1]).resolve()]
    with development_cluster(program, Path(folder), os.environ, ["--nodes", "1"]) as cluster:
        measure(cluster.client_variables())
