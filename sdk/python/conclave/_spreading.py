"""Spreads concurrent cryptographic calls over the nearest ready nodes, as the Rust SDK does."""

import collections
import contextlib
import os
import threading
import time
from collections.abc import Iterator

from ._node import Node

SURVEY_INTERVAL_S, PROBE_TIMEOUT_S = 0.5, 2.0
# A node's latency is the least of this many health checks, since load only ever adds time.
LATENCY_SAMPLES = 16
# A node is near if it takes at most this many times as long as the nearest, plus the margin.
NEAR_FACTOR, NEAR_MARGIN_S = 1.25, 0.01


class Spreader:
    def __init__(self, nodes: list[Node]) -> None:
        self._nodes = nodes
        self._reset()

    def _reset(self) -> None:
        self._lock, self._in_flight, self._turn = threading.Lock(), collections.Counter[int | None](), 0
        self._latencies = [collections.deque[float](maxlen=LATENCY_SAMPLES) for _ in self._nodes]
        self._survey_due = [0.0 for _ in self._nodes]
        self._process = os.getpid()

    def _locked(self) -> "threading.Lock":
        # A forked child may have inherited a held lock.
        if self._process != os.getpid():
            self._reset()
        return self._lock

    @contextlib.contextmanager
    def call(self) -> Iterator[int | None]:
        """Counts a call as in flight, and yields the node to try first if other calls are in flight too."""
        with self._locked():
            place = self._choose() if self._in_flight.total() and len(self._nodes) > 1 else None
            self._in_flight[place] += 1
        try:
            yield place
        finally:
            with self._locked():
                self._in_flight[place] -= 1

    def exclude(self, place: int) -> None:
        """Spreads no calls to a node until it has passed a health check."""
        with self._locked():
            self._latencies[place].clear()

    def _choose(self) -> int | None:
        for place, due in enumerate(self._survey_due):
            if time.monotonic() >= due:
                # No thread can start while the interpreter shuts down.
                with contextlib.suppress(RuntimeError):
                    threading.Thread(target=self._survey, args=[place], name="conclave-survey", daemon=True).start()
                self._survey_due[place] = time.monotonic() + 2 * PROBE_TIMEOUT_S
        ready = {place: min(samples) for place, samples in enumerate(self._latencies) if samples}
        near = [place for place in ready if ready[place] <= NEAR_FACTOR * min(ready.values()) + NEAR_MARGIN_S]
        # Calls pile up at a node that hangs, and would occupy every thread before its health check fails.
        near = [place for place in near if self._in_flight[place] <= 1.5 * self._in_flight.total() / len(near)]
        self._turn += 1
        return near[self._turn % len(near)] if near else None

    def _survey(self, place: int) -> None:
        latency = self._nodes[place].ready_latency(PROBE_TIMEOUT_S)
        with self._locked():
            self._survey_due[place] = time.monotonic() + SURVEY_INTERVAL_S
            if latency is None:
                self._latencies[place].clear()
            else:
                self._latencies[place].append(latency)
