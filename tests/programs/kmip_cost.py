"""Measures the CPU time of KMIP's Get beside PyKMIP's server, and that of Locate among 1,000 and 100,000 objects.

CONCLAVE_BIN=$PWD/target/release/conclave .ci/python tests/programs/kmip_cost.py
"""

import contextlib
import itertools
import os
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kmip_support import SYMMETRIC, Client, attribute, create_many, creation, field, named, request, start
from pykmip_server import PYKMIP, pykmip_server
from support import Site, read

ROUNDS, SECONDS = 5, 2


def cpu_seconds(processes):
    stats = [read(Path(f"/proc/{it.pid}/stat")).rsplit(")")[1].split() for it in processes]
    return sum(int(it[11]) + int(it[12]) for it in stats) / os.sysconf("SC_CLK_TCK")


def cost_us(processes, clients, messages):
    """Each client sends the messages in turn, with one in flight. All responses must have one length."""
    length, end = len(clients[0].exchange(messages[0])), time.monotonic() + SECONDS

    def send(client):
        for count, message in enumerate(itertools.cycle(messages), 1):
            assert len(client.exchange(message)) == length
            if time.monotonic() > end:
                return count

    before = cpu_seconds(processes)
    with ThreadPoolExecutor(len(clients)) as pool:
        count = sum(pool.map(send, clients))
    return (cpu_seconds(processes) - before) / count * 1e6


def compare(title, *pair):
    rounds = [[cost_us(*it) for it in pair] for _ in range(ROUNDS)]
    first, second = map(statistics.median, zip(*rounds, strict=True))
    print(
        f"{title}: {first:.0f} and {second:.0f} µs, ratio {statistics.median(a / b for a, b in rounds):.2f}", flush=True
    )


def cluster(cleanup):
    site = Site(Path(cleanup.enter_context(tempfile.TemporaryDirectory())), cleanup)
    start(site, 3)
    return site, site.json("status", check=False)["cluster"]["leader"]


def gets(site, node, connections):
    clients = [Client(site, "bench", 2, node) for _ in range(connections)]
    uid = clients[0].new(creation())
    assert len(clients[0].get(uid)) == 32
    return clients, [request([("get", field("unique_identifier", uid))], 2)]


def searches(site, leader, count):
    create_many(site, leader, count)
    client, kind = Client(site, node=leader), attribute("Object Type", SYMMETRIC)
    assert len(client.locate(offset_items=count - 1)) == len(client.locate(kind, named("disk 0"))) == 1
    names = (named(f"disk {it * 7919 % count}") for it in range(20_000))
    return site.nodes.values(), [client], [request([("locate", kind, it)]) for it in names]


def main():
    with contextlib.ExitStack() as cleanup:
        site, leader = cluster(cleanup)
        site.run("kmip", "enroll", "bench", "--pki", "pki")
        server = pykmip_server(site)
        for connections in 1, 16:
            pair = ([server], *gets(site, PYKMIP, connections)), (site.nodes.values(), *gets(site, leader, connections))
            compare(f"Get by {connections} clients, from PyKMIP and from three nodes", *pair)
        compare("Locate among 100,000 and 1,000", searches(*cluster(cleanup), 100_000), searches(site, leader, 1_000))


if __name__ == "__main__":
    main()
