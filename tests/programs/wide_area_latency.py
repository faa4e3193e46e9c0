"""Measures how long 16 callers wait for Encrypt at a node that is 80 ms from the leader.

Run it as root, with a release build in `CONCLAVE_BIN`. Two voters are near each other, and the third is far away.
"""

import contextlib
import random
import statistics
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from test_python_sdk import client_of
from wide_area import ROUND_TRIP_S, StretchedCluster

CALLERS, CALLS = 16, 60


def call(client):
    # The pause keeps the callers from falling into step.
    time.sleep(random.uniform(0, ROUND_TRIP_S))
    began = time.monotonic()
    client.encrypt("orders", bytes(64))
    return (time.monotonic() - began) / ROUND_TRIP_S


with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as cleanup:
    cluster = StretchedCluster(Path(directory), cleanup, "aab")
    cluster.cluster(3)
    cluster.principal("olga", "cluster", "Operator")
    cluster.operator("members", "transfer-leader", 1)
    cluster.use(3)
    with ThreadPoolExecutor(CALLERS) as pool:
        percentiles = statistics.quantiles(pool.map(call, [client_of(cluster)] * CALLERS * CALLS), n=100)
    print(f"median {percentiles[49]:.2f}, 99th percentile {percentiles[98]:.2f} round trips")
