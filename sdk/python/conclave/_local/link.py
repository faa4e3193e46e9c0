"""How background work reaches the cluster."""

import contextlib
import weakref
from collections.abc import Generator, Sequence

from .. import _codec, errors, v1
from .._calls import CREDENTIAL_ERRORS, NODE_ERRORS, Caller, Cluster, request_headers
from .._error import ConfigurationError
from .uses import WatchedUse

# A node that has missed two checks is given up.
SILENCE_S = 1.1
# These errors do not say whether a key may be used.
INCONCLUSIVE_ERRORS = (*NODE_ERRORS, errors.RateLimitedError)


class Link:
    """Uses a client's credentials without keeping the client alive, and has connections of its own for one thread."""

    def __init__(self, client: "weakref.ref[Cluster]", template: Caller) -> None:
        self._client = client
        source = client() or template.cluster
        self._cluster = Cluster([node.detached() for node in source.nodes], source.tls, source.token, None)
        self._cluster.preferred = source.preferred
        self._used = source.credentials
        self._caller = Caller(self._cluster, template.timeout, template.headers)
        self.node_count = len(source.nodes)

    @classmethod
    def of(cls, caller: Caller) -> "Link":
        return cls(weakref.ref(caller.cluster), caller)

    def copy(self) -> "Link":
        return Link(self._client, self._caller)

    def has_client(self) -> bool:
        return self._client() is not None

    def caller(self) -> Caller:
        """Returns a caller with the client's present credentials."""
        if client := self._client():
            self._cluster.token = client.token
        self._used = self._cluster.credentials
        return self._caller

    def is_current(self) -> bool:
        """Returns whether the client exists, and still has the credentials that were last used here."""
        client = self._client()
        return client is not None and client.credentials == self._used

    def recovers_from(self, error: Exception) -> bool:
        """Returns whether a node has refused credentials that have since been replaced."""
        client = self._client()
        with contextlib.suppress(ConfigurationError):
            if client and isinstance(error, CREDENTIAL_ERRORS):
                return client.reread_credentials(*self._used)
        return False

    def watch(self, uses: Sequence[WatchedUse], open_timeout: float) -> Generator[v1.WatchKeysAnswer, None, None]:
        body = ('{"items":[' + ",".join(use.json for use in uses) + "]}").encode()
        caller = self.caller()
        headers = request_headers(caller.cluster.token) | caller.headers

        node = self._cluster.nodes[self._cluster.preferred]
        with contextlib.closing(node.stream("Watch/WatchKeys", body, headers, open_timeout, SILENCE_S)) as stream:
            for message in stream:
                yield _codec.decode(v1.WatchKeysAnswer, message)

    def move_to_next_node(self) -> None:
        self._cluster.preferred = (self._cluster.preferred + 1) % self.node_count

    def close(self) -> None:
        for node in self._cluster.nodes:
            node.close()
