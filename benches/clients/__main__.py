"""Compares the CPU time of each feature in the Python SDK, the command line and the front ends with a baseline.

Usage: python benches/clients PROGRAM [--only PATTERN], with tests/programs/requirements.txt installed, and `bao`, `age`
and `openssl` in the PATH
"""

import argparse
import re
import statistics
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[1:1] = [str(ROOT / "sdk/python"), str(ROOT / "tests/python")]

import command_line  # noqa: E402
import django_fields  # noqa: E402
import front_ends  # noqa: E402
import python_sdk  # noqa: E402
from servers import Side, start_servers  # noqa: E402

ROUNDS = 9
ROUND_S = 0.05
MOST_COST = 2


def cost_us(side: Side) -> float:
    calls, before_s, end_s = 0, side.cpu_s(), time.monotonic() + ROUND_S
    while time.monotonic() < end_s:
        side.work()
        calls += 1
    return (side.cpu_s() - before_s) * 1e6 / calls


def compare(name: str, ours: Side, baseline: Side) -> None:
    rounds = [(cost_us(ours), cost_us(baseline)) for _ in range(ROUNDS)]
    ours_us, baseline_us = (statistics.median(side) for side in zip(*rounds, strict=True))
    ratio = statistics.median(one / other for one, other in rounds)
    print(f"{name:48} {ours_us:10.1f} {baseline_us:11.1f} {ratio:6.2f}{' !' * (ratio > MOST_COST)}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path)
    parser.add_argument("--only", default="", help="a regular expression for the names of the rows")
    args = parser.parse_args()

    with start_servers(args.program.resolve()) as servers:
        print(f"{'row':48} {'µs':>10} {'baseline µs':>11} {'ratio':>6}")
        for table in (python_sdk, django_fields, command_line, front_ends):
            for row, ours, baseline in table.rows(servers):
                if re.search(args.only, name := f"{table.__name__}: {row}"):
                    compare(name, ours, baseline)


main()
