"""The HTTPS connections to one address. Behind a load balancer, each may lead to another node."""

import contextlib
import http.client
import os
import socket
import ssl
import threading
import time
import weakref

from ._settings import TlsFiles

MAX_IDLE_CONNECTIONS = 64
# A connection that was idle for longer is checked first: a change sent on a closed one has an unknown outcome.
UNCHECKED_IDLE_S = 0.05


class Peer:
    """The node at the other end of a connection, which its certificate identifies."""

    def __init__(self) -> None:
        self.responded_at = float("-inf")


class Connection(http.client.HTTPSConnection):
    peer: Peer
    idle_since = 0.0

    def is_closed_by_peer(self) -> bool:
        try:
            self.sock.settimeout(0)
            self.sock.recv(1)
        except OSError as error:
            return not isinstance(error, ssl.SSLWantReadError)
        return True


class ConnectionPool:
    _idle: list[Connection]

    def __init__(self, host: str, port: int, tls: TlsFiles) -> None:
        self._host = host
        self._port = port
        self._tls = tls
        self._peers = weakref.WeakValueDictionary[bytes | None, Peer]()
        self._reset()

    def connect(self, timeout: float, skip: int = 0) -> Connection:
        """Raises `OSError`. If the host has several IP addresses, `skip` selects the one to use."""
        context = self._tls.reread()
        connection = Connection(self._host, self._port, timeout=timeout, context=context)
        try:
            if skip:
                found = socket.getaddrinfo(self._host, self._port, type=socket.SOCK_STREAM)
                with contextlib.suppress(ConnectionRefusedError):
                    plain = socket.create_connection((str(found[skip % len(found)][4][0]), self._port), timeout)
                    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    connection.sock = context.wrap_socket(plain, server_hostname=self._host)
            if not connection.sock:
                connection.connect()
            connection.peer = self._peers.setdefault(connection.sock.getpeercert(binary_form=True), Peer())
        except OSError:
            connection.close()
            raise
        return connection

    def take_idle(self) -> Connection | None:
        while connection := self._pop():
            # An older connection would still present the replaced client certificate.
            is_current = getattr(connection.sock, "context", None) is self._tls.context
            is_recent = time.monotonic() - connection.idle_since < UNCHECKED_IDLE_S
            if is_current and (is_recent or not connection.is_closed_by_peer()):
                return connection
            connection.close()
        return None

    def give_back(self, connection: Connection) -> None:
        connection.idle_since = connection.peer.responded_at = time.monotonic()
        with self._locked():
            if connection.sock and len(self._idle) < MAX_IDLE_CONNECTIONS:
                self._idle.append(connection)
                return
        connection.close()

    def discard(self, failed: Connection) -> None:
        """Closes a connection, and the idle ones to the same node, which would fail too."""
        with self._locked():
            to_same_node = [idle for idle in self._idle if idle.peer is failed.peer]
            self._idle = [idle for idle in self._idle if idle.peer is not failed.peer]

        for connection in (failed, *to_same_node):
            connection.close()

    def close(self) -> None:
        while connection := self._pop():
            connection.close()

    def _pop(self) -> Connection | None:
        with self._locked():
            return self._idle.pop() if self._idle else None

    def _locked(self) -> "threading.Lock":
        # A forked process must not share its parent's TLS sessions.
        if self._process != os.getpid():
            self._reset()
        return self._lock

    def _reset(self) -> None:
        self._idle = []
        self._lock = threading.Lock()
        self._process = os.getpid()
