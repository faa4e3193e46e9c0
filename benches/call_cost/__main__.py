"""Compares the node's CPU time for each call in a cluster of usual size with that in one ten times as large.

Usage: python3 benches/call_cost PROGRAM [--instances N] [--only PATTERN]
"""

import argparse
import contextlib
import os
import re
import statistics
import sys
import tempfile
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/python"))

from harness.cluster import development_cluster
from table import CALLS, PAGES, UNTIMED
from world import RefusedError, World

ROOT = Path(__file__).resolve().parents[2]
GROWTH = 10
ROUNDS = 11
MOST_GROWTH = 1.5

Call = Callable[[str], object]
"""Takes the caller's token."""


def rpcs_without_row() -> set[str]:
    defined = {
        name for file in ROOT.glob("proto/conclave/v1/*.proto") for name in re.findall(r"rpc (\w+)\(", file.read_text())
    }
    return defined - {rpc.partition("/")[2] for rpc in CALLS} - {name for names in UNTIMED.values() for name in names}


def rpc_call(rpc: str, world: World) -> Call:
    return partial(world.call_and_confirm, rpc, CALLS[rpc](world))


@cache
def session(world: World, token: str) -> str:
    return str(world.call("Access/SignIn", {}, token)["secret"])


def page_call(page: str, world: World) -> Call:
    path = PAGES[page](world)
    return lambda token: world.load_page(path, session(world, token))


def cost_us(world: World, call: Call, token: str) -> float:
    before_ns = world.cpu_ns()
    try:
        call(token)
    except RefusedError as refused:
        if refused.reason != "APPROVAL_REQUIRED":
            raise
    return (world.cpu_ns() - before_ns) / 1_000


def measure(worlds: list[World], prepare: Callable[[World], Call]) -> tuple[str, list[float]]:
    """Returns the caller, which is the team's lead where that is permitted, and the median for each cluster."""

    def by(caller: str) -> tuple[str, list[float]]:
        rounds = [[cost_us(it, prepare(it), getattr(it, caller)) for it in worlds] for _ in range(ROUNDS)]
        return caller, [statistics.median(costs) for costs in zip(*rounds, strict=True)]

    try:
        return by("lead")
    except RefusedError as refused:
        if refused.reason not in ("PERMISSION_DENIED", "NOT_FOUND"):
            raise
        return by("central")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--instances", type=int, default=90, help="other instances in the smaller cluster")
    parser.add_argument("--only", default="", help="a regular expression for the names of the rows")
    args = parser.parse_args()
    if missing := rpcs_without_row():
        sys.exit(f"add a row to table.py for {', '.join(sorted(missing))}")

    table = {f"/console/{page}": partial(page_call, page) for page in PAGES}
    table |= {rpc: partial(rpc_call, rpc) for rpc in CALLS}
    failed = []
    with contextlib.ExitStack() as stack:
        worlds = []
        for instances in (args.instances, GROWTH * args.instances):
            folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
            cluster = development_cluster([args.program.resolve()], folder, os.environ, ["--nodes", "1"])
            worlds.append(World(stack.enter_context(cluster).directory, instances))

        print(f"{'call':40} {'caller':8} {'usual µs':>9} {'large µs':>9} {'ratio':>6}")
        for name in filter(re.compile(args.only).search, table):
            for world in worlds:
                world.reconnect()
            try:
                caller, (usual, large) = measure(worlds, table[name])
            except RefusedError as refused:
                failed.append(f"{name}: {refused}")
                continue
            mark = " !" if large > MOST_GROWTH * usual else ""
            print(f"{name:40} {caller:8} {usual:9.0f} {large:9.0f} {large / max(usual, 1):6.1f}{mark}", flush=True)
    sys.exit("\n".join(failed) or None)


main()
