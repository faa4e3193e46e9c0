"""Compares time and memory at a usual size and at ten times that size.

Usage, with the variables of a development cluster set: growth.py CONCLAVE DEV_FOLDER
"""

import base64
import http.client
import json
import os
import ssl
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# Ten times the size may cost this many times the CPU time and the peak memory. The excess allows for noise.
LINEAR_BOUND = 13
# A request is repeated until the nodes have used this much CPU time, which they count in hundredths of a second.
LEAST_NODE_SECONDS = 0.5
# In a virtual machine, the kernel's time for writing the same file varies by a factor of three.
RUNS = 3
CONCLAVE, DEV = str(Path(sys.argv[1]).resolve()), Path(sys.argv[2]).resolve()
TOKEN = Path(os.environ["CONCLAVE_TOKEN_FILE"]).read_text().strip()


def connect():
    context = ssl.create_default_context(cafile=os.environ["CONCLAVE_CA_CERT"])
    return http.client.HTTPSConnection(os.environ["CONCLAVE_ADDR"].split(",")[0], context=context)


def post(connection, path, body, status=200):
    connection.request("POST", path, body, {"authorization": f"Bearer {TOKEN}", "content-type": "application/json"})
    response = connection.getresponse()
    text = response.read()
    assert response.status == status, (path, response.status, text[:300])


def node_processes():
    def is_node(process):
        try:
            return f"server\0--config\0{DEV}/".encode() in (process / "cmdline").read_bytes()
        except OSError:
            return False

    return [process for process in Path("/proc").glob("[0-9]*") if is_node(process)]


def request(path, body, status=200):
    """Returns the nodes' CPU seconds per request, and the highest peak memory among them in KiB."""
    nodes, connection, count = node_processes(), connect(), 0
    data = (body if isinstance(body, str) else json.dumps(body)).encode()

    def seconds():
        ticks = (int(it) for node in nodes for it in (node / "stat").read_text().rsplit(") ")[1].split()[11:13])
        return sum(ticks) / os.sysconf("SC_CLK_TCK")

    for node in nodes:
        (node / "clear_refs").write_text("5")
    start = seconds()
    while seconds() - start < LEAST_NODE_SECONDS:
        for _ in range(20):
            post(connection, path, data, status)
        count += 20
    peaks = [int((node / "status").read_text().split("VmHWM:")[1].split()[0]) for node in nodes]
    return (seconds() - start) / count, max(peaks)


def command(line, code=0):
    """Returns a command's CPU seconds and its peak memory in KiB."""
    timed = ["/usr/bin/time", "--quiet", "--format=%M", "--output=peak", CONCLAVE, *line.split()]
    with Path("output").open("wb") as output:
        process = subprocess.Popen(timed, stdout=output, stderr=subprocess.PIPE)
    errors = process.stderr.read()
    _, status, usage = os.wait4(process.pid, 0)
    assert os.waitstatus_to_exitcode(status) == code, (line, errors[-500:])
    return usage.ru_utime + usage.ru_stime, int(Path("peak").read_text())


def repeated(line, output=None, code=0):
    """Returns the least CPU seconds and the highest peak memory of several runs. The last run's `output` is kept."""
    costs = []
    for _ in range(RUNS):
        if output:
            subprocess.run(["rm", "-rf", output], check=True)
        costs.append(command(f"{line} {output or ''}", code))

    return min(seconds for seconds, _ in costs), max(kib for _, kib in costs)


def list_keys(count):
    """Lists all keys page by page. Returns the commands' CPU seconds and their peak memory in KiB."""
    costs, cursor, listed = [], "", 0
    while True:
        costs.append(command(f"key list --limit 1000 -o json {cursor}"))
        page = json.loads(Path("output").read_text())
        listed += len(page["keys"])
        if not page.get("next_cursor"):
            assert listed >= count, listed
            return sum(seconds for seconds, _ in costs), max(kib for _, kib in costs)
        cursor = f"--cursor={page['next_cursor']}"


def fill(count):
    """Creates keys, and uses one ten times as often."""

    def work(_):
        connection = connect()
        for _ in range(count // 20):
            post(connection, "/conclave.v1.Keys/CreateKey", "{}")
            post(connection, "/conclave.v1.Crypto/BatchEncrypt", json.dumps({"items": [{"key": "demo"}] * 10}))

    with ThreadPoolExecutor(20) as pool:
        list(pool.map(work, range(20)))


def measure(times):
    """Measures each case at `times` its usual size."""

    def data(count):
        return base64.b64encode(os.urandom(count * times)).decode()

    crypto, item, items = "/conclave.v1.Crypto/", {"plaintext": "aGVsbG8="}, 100 * times
    Path("plain").write_bytes(os.urandom(20_000_000 * times))
    Path("mail.token").write_text("> a quoted line of a mail\r\n" * 3_500 * times + TOKEN, encoding="utf-8")
    Path("broken.toml").write_text("".join(f"a{it} = \u201cb\u201d\n" for it in range(5_000 * times)), encoding="utf-8")
    node = DEV / "node-1/data"
    return {
        "plaintext, 6 kB": request(crypto + "Encrypt", {"key": "demo", "plaintext": data(6_000)}),
        "message to sign, 50 kB": request(crypto + "Sign", {"key": "signer", "message": data(50_000)}),
        "batch, 100 items": request(crypto + "BatchEncrypt", {"items": [{"key": "demo", **item}] * items}),
        "transit batch, 100 items": request("/v1/transit/encrypt/demo", {"batch_input": [item] * items}),
        "damaged JSON, 20 kB": request(crypto + "Encrypt", '{"key": ' + "\u201c \\" * 4_000 * times, 400),
        "encrypt a file, 20 MB": repeated("encrypt demo plain --out", "encrypted"),
        "decrypt it": repeated("decrypt encrypted --out", "decrypted"),
        "token in a mail, 100 kB": repeated("--token-file mail.token random"),
        "damaged configuration, 75 kB": repeated("server --config broken.toml", code=2),
        "list 3,000 keys": list_keys(3_000 * times),
        "save their backup": repeated("--token-file olga.token operator snapshot save --out", "backup"),
        "verify it": repeated("operator snapshot verify backup"),
        "restore it": repeated(f"operator snapshot restore backup --ledger {node}/ledger --data-dir", "restored"),
        "verify their audit log": repeated(f"audit verify {node}/audit"),
    }


def main():
    for line in [
        "key create signer --algorithm ed25519",
        "principal create olga",
        "role bind Operator --principal olga",
        "token create olga --token-out olga.token",
    ]:
        command(line)
    fill(3_000)
    usual = measure(1)
    fill(27_000)
    missed = []
    print(f"{'usual size':32}{'CPU ms':>9}{'x10':>7}{'peak MiB':>10}{'x10':>7}")
    for name, (seconds, kib) in measure(10).items():
        time, memory = seconds / usual[name][0], kib / usual[name][1]
        print(f"{name:32}{usual[name][0] * 1000:9.2f}{time:7.1f}{usual[name][1] / 1024:10.0f}{memory:7.1f}")
        missed += [name] if max(time, memory) > LINEAR_BOUND else []
    sys.exit(f"faster than linear: {missed}" if missed else 0)


with tempfile.TemporaryDirectory() as folder:
    os.chdir(folder)
    main()
