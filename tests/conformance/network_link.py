"""A link to a node that a case can cut, while other clients still reach the node."""

import contextlib
import select
import socket
import threading


class NetworkLink:
    """Relays TCP connections from `addr` to node 1 until `cut` or the end of the `with` block."""

    def __init__(self, site):
        self._node = (site.ip(1), 7400)
        self._listener = socket.create_server((site.ip(1), 0))
        self._is_cut = threading.Event()
        self.addr = f"{site.ip(1)}:{self._listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cut()

    def cut(self):
        """Nothing that is sent after this call arrives."""
        self._is_cut.set()
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)

    def _accept(self):
        with contextlib.suppress(OSError), self._listener:
            while True:
                threading.Thread(target=self._relay, args=[self._listener.accept()[0]], daemon=True).start()

    def _relay(self, client):
        with contextlib.suppress(OSError), client, socket.create_connection(self._node) as node:
            peers = {client: node, node: client}
            while True:
                for source in select.select(list(peers), [], [])[0]:
                    data = source.recv(65_536)
                    if not data or self._is_cut.is_set():
                        return
                    peers[source].sendall(data)
