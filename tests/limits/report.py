"""Measures `audit report` over 100,000 keys and a million changes, and over a tenth of both.

Usage, with the variables of a new development cluster of one node set: report.py CONCLAVE DEV_FOLDER [KEYS]

The node really makes every change. Each key is created, and then disabled or enabled nine times through approved
bulk requests. That needs few calls, and is a hard case: each of those changes is a row, and every key needs its name.
"""

import http.client
import json
import os
import ssl
import subprocess
import sys
import tempfile
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

MAX_MIB = 256
MAX_GROWTH = 12
MAX_SILENT_SECONDS = 10
APPROVED_CHANGES = ["disable", "enable"] * 4 + ["disable"]
CONNECTIONS = 50

CONCLAVE = str(Path(sys.argv[1]).resolve())
NODE = Path("/proc", Path(sys.argv[2], "node-1/pid").read_text().strip())
TENTH = int(sys.argv[3]) // 10 if len(sys.argv) > 3 else 10_000
ADMIN = Path(os.environ["CONCLAVE_TOKEN_FILE"]).resolve()
TLS = ssl.create_default_context(cafile=os.environ["CONCLAVE_CA_CERT"])


class Cost(NamedTuple):
    """What one report took. The CPU time is that of the command and the node together."""

    cpu_s: float
    wall_s: float
    silent_s: float
    peak_mib: float
    page_mib: float


class Caller:
    def __init__(self, token: Path) -> None:
        self.connection = http.client.HTTPSConnection(os.environ["CONCLAVE_ADDR"], context=TLS)
        self.headers = {"authorization": f"Bearer {token.read_text().strip()}", "content-type": "application/json"}

    def call(self, method: str, **fields: str) -> dict[str, Any]:
        self.connection.request("POST", f"/conclave.v1.{method}", json.dumps(fields), self.headers)
        response = self.connection.getresponse()
        answer = json.load(response)
        assert response.status == 200, (method, answer)
        return answer


def create_keys(numbers: range) -> list[str]:
    admin = Caller(ADMIN)
    return [admin.call("Keys/CreateKey", alias=f"customer-data-{number}")["key"]["id"] for number in numbers]


def add_tenth(tenth: int) -> None:
    numbers = range(tenth * TENTH, (tenth + 1) * TENTH)
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        created = pool.map(create_keys, [numbers[first::CONNECTIONS] for first in range(CONNECTIONS)])
        keys = ",".join(key for part in created for key in part)

    for change in APPROVED_CHANGES:
        opened = Caller(ADMIN).call("Approvals/RequestKeyChanges", change=change, keys=keys)
        request = opened["requests"][-1]["approvalId"]
        approver = Caller(Path("mary.token"))
        approver.call("Approvals/Approve", id=request)
        while approver.call("Approvals/GetApproval", id=request)["approval"]["state"] == "granted":
            time.sleep(0.5)


def node_seconds() -> float:
    return sum(map(int, (NODE / "stat").read_text().rsplit(") ")[1].split()[11:13])) / os.sysconf("SC_CLK_TCK")


def measure(keys: int) -> Cost:
    page = Path("report.html")
    timed = ["/usr/bin/time", "--quiet", "--format=%U %S %M", "--output=cost", CONCLAVE, "--token-file=audrey.token"]
    node_before = node_seconds()
    start = time.monotonic()

    last_output = start
    silent = 0.0
    line = b""
    command = [*timed, "audit", "report", f"--out={page}"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        for output in process.stdout or []:
            line = output
            silent = max(silent, time.monotonic() - last_output)
            last_output = time.monotonic()
    assert process.returncode == 0, line

    user, system, kib = map(float, Path("cost").read_text().split())
    cpu = user + system + node_seconds() - node_before
    cost = Cost(cpu, time.monotonic() - start, silent, kib / 1024, page.stat().st_size / 2**20)

    with page.open("rb") as lines:
        rows = Counter(line[4 : line.index(b" ")] for line in lines if line.startswith(b"<!--"))
    assert min(rows[b"keys"], rows[b"names"], rows[b"approved"] / len(APPROVED_CHANGES)) >= keys, rows
    page.unlink()

    print(f"{keys:10}" + "".join(f"{value:10.1f}" for value in cost), flush=True)
    return cost


def main() -> None:
    for line in [
        "principal create mary --role Manager@cluster --token-out mary.token",
        "principal create audrey --role Auditor@cluster --token-out audrey.token",
        "policy set cluster --operations DisableKey,EnableKey --approvers 2 --yes",
    ]:
        subprocess.run([CONCLAVE, *line.split()], check=True, stdout=subprocess.DEVNULL)
    print("".join(f"{name:>10}" for name in ("keys", *Cost._fields)))

    add_tenth(0)
    # The median of three, because a short run is noisy.
    small = sorted(measure(TENTH) for _ in range(3))[1]
    for tenth in range(1, 10):
        add_tenth(tenth)
    large = measure(10 * TENTH)

    # Other programs change the wall time, so the CPU time is judged.
    growth = large.cpu_s / small.cpu_s
    print(f"{growth:.1f} times the CPU time, {large.wall_s / small.wall_s:.1f} times the wall time")
    assert growth <= MAX_GROWTH, f"more than {MAX_GROWTH} times the time"
    assert large.peak_mib <= MAX_MIB, f"more than {MAX_MIB} MiB"
    assert large.silent_s <= MAX_SILENT_SECONDS, f"no progress for more than {MAX_SILENT_SECONDS} seconds"


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    main()
