"""One attempt at one node, over a pool of HTTPS connections."""

import contextlib
import http.client
import itertools
import json
import os
import socket
import struct
import threading
import time
from collections.abc import Generator
from dataclasses import dataclass
from typing import Any

from . import errors
from ._error import ConclaveError, UnreachableError
from ._settings import TlsFiles

BY_REASON = {kind.reason: kind for kind in ConclaveError.__subclasses__() if kind.__module__ == errors.__name__}
MAX_IDLE_CONNECTIONS = 64
# The flags and the length of a message in a stream.
ENVELOPE, END_OF_STREAM = struct.Struct(">BI"), 2


class ResponseLostError(UnreachableError):
    """The request was sent, but no response of a node has arrived."""


@dataclass
class Response:
    body: dict[str, Any]
    index: int


class Node:
    def __init__(self, host: str, port: int, tls: TlsFiles) -> None:
        self._host, self._port, self._tls = host, port, tls
        self._idle: list[http.client.HTTPSConnection] = []
        self._lock = threading.Lock()
        self._process = os.getpid()
        self._streams = itertools.count()

    def post(self, method: str, body: bytes, headers: dict[str, str], timeout: float, *, reuse: bool) -> Response:
        """Raises the node's refusal, `ResponseLostError`, or `UnreachableError` if nothing was sent."""
        connection = (self._take_idle() if reuse else None) or self._connect(timeout)
        try:
            connection.sock.settimeout(timeout)
            connection.request("POST", f"/conclave.v1.{method}", body, headers)
            response = connection.getresponse()
            data = response.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            # The other connections are likely to be dead too.
            self.close()
            raise self._failure(ResponseLostError, error) from None
        self._give_back(connection)
        try:
            parsed = json.loads(data)
        except ValueError:
            parsed = None
        if not isinstance(parsed, dict):
            raise self._foreign(response.status)
        if response.status != http.HTTPStatus.OK:
            raise self._refusal(response.status, parsed)
        return Response(parsed, int(response.getheader("x-conclave-index", "0")))

    def stream(
        self, method: str, body: bytes, headers: dict[str, str], open_timeout: float, timeout: float
    ) -> Generator[dict[str, Any], None, None]:
        """Yields the messages of a streaming call, which has a connection of its own."""
        connection, headers = (
            self._connect(open_timeout, next(self._streams)),
            headers | {"content-type": "application/connect+json"},
        )
        try:
            channel = connection.sock
            connection.request("POST", f"/conclave.v1.{method}", ENVELOPE.pack(0, len(body)) + body, headers)
            with connection.getresponse() as response:
                if response.status != http.HTTPStatus.OK:
                    raise self._foreign(response.status)
                channel.settimeout(timeout)
                while True:
                    flags, length = ENVELOPE.unpack(response.read(ENVELOPE.size))
                    message = json.loads(response.read(length))
                    if flags & END_OF_STREAM:
                        break
                    yield message
        except (OSError, http.client.HTTPException, struct.error, ValueError) as error:
            if "ALERT_CERTIFICATE" in str(error) or "ALERT_UNKNOWN_CA" in str(error):
                raise errors.UnauthenticatedError(f"{self._host} refused the client certificate") from None
            raise self._failure(ResponseLostError, error) from None
        finally:
            connection.close()
        if "error" in message:
            # The status is always 200. An error without a reason is a failure of the node or of a proxy.
            raise self._refusal(http.HTTPStatus.BAD_GATEWAY, message["error"])

    def ready_latency(self, timeout: float) -> float | None:
        """Returns how long the node takes for a health check, or `None` if it is not ready."""
        try:
            connection = self._take_idle() or self._connect(timeout)
        except ConclaveError:
            return None
        try:
            began = time.monotonic()
            connection.sock.settimeout(timeout)
            connection.request("GET", "/readyz")
            response = connection.getresponse()
            response.read()
        except (OSError, http.client.HTTPException):
            connection.close()
            return None
        self._give_back(connection)
        return time.monotonic() - began if response.status == http.HTTPStatus.OK else None

    def close(self) -> None:
        while connection := self._take_idle():
            connection.close()

    def _connect(self, timeout: float, skip: int = 0) -> http.client.HTTPSConnection:
        """If the host has several IP addresses, `skip` selects the one to use, so that streams try each in turn."""
        connection = http.client.HTTPSConnection(self._host, self._port, timeout=timeout, context=self._tls.reread())
        try:
            if skip:
                found = socket.getaddrinfo(self._host, self._port, type=socket.SOCK_STREAM)
                with contextlib.suppress(ConnectionRefusedError):
                    plain = socket.create_connection((str(found[skip % len(found)][4][0]), self._port), timeout)
                    connection.sock = self._tls.context.wrap_socket(plain, server_hostname=self._host)
            if not connection.sock:
                connection.connect()
        except OSError as error:
            connection.close()
            raise self._failure(UnreachableError, error) from None
        return connection

    def _take_idle(self) -> http.client.HTTPSConnection | None:
        # A forked process must not share its parent's TLS sessions.
        if self._process != os.getpid():
            self._idle, self._lock, self._process = [], threading.Lock(), os.getpid()
        with self._lock:
            while self._idle:
                connection = self._idle.pop()
                # An older connection would still present the replaced client certificate.
                if getattr(connection.sock, "context", None) is self._tls.context:
                    return connection
                connection.close()
        return None

    def _give_back(self, connection: http.client.HTTPSConnection) -> None:
        with self._lock:
            if connection.sock and len(self._idle) < MAX_IDLE_CONNECTIONS:
                self._idle.append(connection)
                return
        connection.close()

    def _failure(self, kind: type[UnreachableError], cause: object) -> UnreachableError:
        advice = "check the address, the CA certificate, and that the node runs"
        return kind(f"{self._host}:{self._port}: {cause}", {"next": advice})

    def _foreign(self, status: int) -> ConclaveError:
        """Returns the error for a response that is no node's, such as a load balancer's."""
        if status >= http.HTTPStatus.INTERNAL_SERVER_ERROR:
            return self._failure(ResponseLostError, f"HTTP {status}")
        advice = "check the address, and that the node has json.enabled = true"
        return ConclaveError(f"{self._host}:{self._port} responded with HTTP {status}", {"next": advice})

    def _refusal(self, status: int, body: dict[str, Any]) -> ConclaveError:
        facts: dict[str, Any] = {}
        for detail in body.get("details", []):
            facts |= detail.get("debug", {})
        if "reason" not in facts and ("code" not in body or status >= http.HTTPStatus.INTERNAL_SERVER_ERROR):
            return self._foreign(status)
        reason = facts.get("reason") or str(body["code"]).upper()
        error: ConclaveError = BY_REASON.get(reason, ConclaveError)(body.get("message", ""), facts.get("metadata"))
        error.reason = reason
        if "retryDelay" in facts:
            error.retry_after = float(facts["retryDelay"].rstrip("s"))
        return error
