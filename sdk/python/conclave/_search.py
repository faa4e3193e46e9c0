"""Looks for a ready node behind an address that may lead to several, such as a load balancer's."""

import enum
import http.client
import threading
import time

from ._connections import Connection, ConnectionPool

# With one node in three down and a balancer that picks at random, fewer than one search in 6,000 fails.
SEARCH_CONNECTIONS = 8
# The next connection is opened when the previous ones have failed, or have taken this long.
STAGGER_S = 0.1
POLL_S = 0.01
# How long a search waits for a better node than one that is not ready. A node answers within 750 ms.
PATIENCE_S = 2.0


class Health(enum.IntEnum):
    """What a health check has found, from worst to best."""

    SILENT = enum.auto()
    NOT_READY = enum.auto()
    AWAITING_QUORUM = enum.auto()
    READY = enum.auto()


def check_health(connection: Connection, timeout: float) -> Health:
    try:
        connection.sock.settimeout(timeout)
        connection.request("GET", "/readyz")
        response = connection.getresponse()
        body = response.read()
    except (OSError, http.client.HTTPException):
        return Health.SILENT

    if response.status == http.HTTPStatus.OK:
        return Health.READY
    return Health.AWAITING_QUORUM if b"no_quorum" in body or b"catching_up" in body else Health.NOT_READY


class Search:
    """Checks new connections in the background. Those to ready nodes end up in the pool."""

    def __init__(self, pool: ConnectionPool, deadline: float) -> None:
        self._pool = pool
        self._deadline = deadline
        self._started: list[float] = []
        self._results: list[Health] = []
        self._lock = threading.Lock()
        self._is_awaited = False
        self._found: Connection | None = None

    def best(self) -> Health:
        return max(self._results, default=Health.SILENT)

    def is_exhausted_for(self, seconds: float) -> bool:
        """Whether the last connection was opened at least that long ago."""
        return len(self._started) == SEARCH_CONNECTIONS and time.monotonic() - self._started[-1] >= seconds

    def advance(self) -> None:
        """Opens the next connection if that is due."""
        count = len(self._started)
        is_due = len(self._results) == count or time.monotonic() - self._started[-1] >= STAGGER_S
        if count == SEARCH_CONNECTIONS or not is_due:
            return

        self._started.append(time.monotonic())
        try:
            threading.Thread(target=self._probe, args=[count + 1], name="conclave-search", daemon=True).start()
        except RuntimeError:
            # No thread can start while the interpreter shuts down.
            self._probe(count + 1)

    def run(self) -> Connection | None:
        """Returns the first connection to a ready node."""
        self._is_awaited = True
        patience_ends = time.monotonic() + PATIENCE_S
        while not self._found and len(self._results) < SEARCH_CONNECTIONS and time.monotonic() < self._deadline:
            if self.best() is not Health.SILENT and time.monotonic() > patience_ends:
                break
            self.advance()
            time.sleep(POLL_S)

        with self._lock:
            self._is_awaited = False
            return self._found

    def _probe(self, number: int) -> None:
        timeout = max(self._deadline - time.monotonic(), POLL_S)
        try:
            connection = self._pool.connect(timeout, number)
        except OSError:
            self._results.append(Health.SILENT)
            return

        health = check_health(connection, timeout)
        with self._lock:
            if health is not Health.READY:
                connection.close()
            elif self._is_awaited and not self._found and connection.sock:
                self._found = connection
            else:
                self._pool.give_back(connection)
            self._results.append(health)
