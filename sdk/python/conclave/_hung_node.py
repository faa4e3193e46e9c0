"""Gives up a call whose node hangs behind a load balancer.

A timeout cannot tell a slow call from a dead node, and HTTP/1.1 allows no health check on a busy connection. A slow
call therefore checks new connections, and moves only if they lead to ready nodes but never to its own.
"""

import http.client
import socket
import time

from ._connections import Connection, ConnectionPool
from ._search import PATIENCE_S, Health, Search

# How long a node may be silent during a call before the checks begin.
QUIET_S = 0.5
# How long the call's own node has after the last check began. After an election, all nodes answer at about once.
GRACE_S = 0.3
POLL_S = 0.05


class HungNodeDetector:
    def __init__(self, pool: ConnectionPool, connection: Connection, timeout: float, patience: float) -> None:
        """The call stays at its node for at least `patience` seconds."""
        self._pool = pool
        self._connection = connection
        self._sent_at = time.monotonic()
        self._deadline = self._sent_at + timeout
        self._patience = patience
        self._search: Search | None = None

    def response(self) -> http.client.HTTPResponse:
        """Like `getresponse`, but raises `TimeoutError` early if the node hangs."""
        self._connection.response_class = self._await_first_byte  # type: ignore[assignment]
        try:
            return self._connection.getresponse()
        finally:
            del self._connection.response_class

    def _await_first_byte(
        self, channel: socket.socket, debuglevel: int = 0, method: str | None = None
    ) -> http.client.HTTPResponse:
        while (left := self._deadline - time.monotonic()) > 0:
            # A reader is unusable after a timeout, though its socket is not.
            response = http.client.HTTPResponse(channel, debuglevel, method)
            try:
                channel.settimeout(min(left, POLL_S if self._search else QUIET_S))
                response.fp.peek(1)
            except OSError as error:
                response.close()
                if not isinstance(error, TimeoutError):
                    raise
            else:
                channel.settimeout(left)
                return response

            if self._is_hung():
                raise NodeHangsError("the node does not respond, but another at this address is ready")
        raise TimeoutError("timed out")

    def _is_hung(self) -> bool:
        now = time.monotonic()
        waited = now - self._sent_at
        # The longer a call has waited at a healthy node, the less often it checks.
        if waited < self._patience or now - self._connection.peer.responded_at < max(QUIET_S, waited / 4):
            self._search = None
            return False

        if not self._search or self._search.is_exhausted_for(PATIENCE_S):
            self._search = Search(self._pool, self._deadline)
        self._search.advance()
        return self._search.best() is Health.READY and self._search.is_exhausted_for(GRACE_S)


class NodeHangsError(TimeoutError):
    """The call was given up before its timeout."""
