"""HAProxy in front of a site's nodes, and clients that keep calling through it."""

import contextlib
import csv
import socket
import threading
import time
from dataclasses import dataclass

from support import listens, stop, wait

PORT = 7400
CONTROL_PORT = 7499
HEALTH_CHECKS = "check check-ssl ca-file pki/ca.pem inter 1s"


class Balancer(contextlib.AbstractContextManager):
    """Never retries a connection by itself. `server_options` are added to each `server` line."""

    def __init__(self, site, server_options):
        self.site = site
        self.addr = f"{site.host}:{PORT}"

        lines = [
            "global",
            f"stats socket {site.host}:{CONTROL_PORT} level admin",
            "maxconn 500",
            "listen kms",
            f"bind {self.addr}",
            "mode tcp",
            "balance roundrobin",
            "retries 0",
            "option httpchk GET /readyz",
            *(f"timeout {limit}" for limit in ("connect 5s", "check 2s", "client 5m", "server 5m")),
            *(f"server {node} {site.ip(node)}:{PORT} {server_options}" for node in site.nodes),
        ]
        (site.directory / "haproxy.cfg").write_text("\n".join(lines) + "\n")
        self._process = site.spawn("haproxy", "haproxy", "-db", "-f", "haproxy.cfg")
        wait("HAProxy listens", lambda: listens(site.host, CONTROL_PORT) and listens(site.host, PORT))

    def __exit__(self, *_):
        stop(self._process)

    def route_to(self, *nodes):
        """Sends new connections only to these nodes."""
        for node in self.site.nodes:
            assert not self._command(f"set weight kms/{node} {int(node in nodes)}").strip()

    def wait_until_down(self, node):
        """Returns when the health checks took the node out."""
        wait("the balancer notices", lambda: self._status(node).startswith("DOWN"))
        return time.monotonic()

    def wait_until_up(self, node):
        """Until its first successful check, a single failure takes a node out."""
        wait("the balancer trusts the node", lambda: self._status(node) == "UP")

    def _status(self, node):
        rows = csv.DictReader(self._command("show stat").splitlines())
        return next(row["status"] for row in rows if row["svname"] == str(node))

    def _command(self, line):
        with socket.create_connection((self.site.host, CONTROL_PORT)) as control, control.makefile() as output:
            control.sendall(f"{line}\n".encode())
            return output.read()


@dataclass
class Sample:
    began: float
    ended: float
    error: Exception | None


class Load(contextlib.AbstractContextManager):
    """Repeats a call on a thread, and records each outcome."""

    def __init__(self, name, call, pause):
        self.name = name
        self.samples = []
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._repeat, args=[call, pause], daemon=True)
        self._thread.start()

    def __exit__(self, *_):
        self._is_over.set()
        self._thread.join()

    def errors(self):
        return [sample.error for sample in self.samples if sample.error]

    def wait_for_successes(self, count, since):
        def has_succeeded():
            return sum(sample.began > since and not sample.error for sample in self.samples[-count:]) == count

        wait(f"{self.name} works", has_succeeded)

    def recovered_at(self, since):
        """Returns the end of the first call after `since` from which on all have succeeded."""
        last_failure = max([since, *(sample.ended for sample in self.samples if sample.error)])
        return min(sample.ended for sample in self.samples if sample.ended > last_failure)

    def longest_call(self):
        return max(sample.ended - sample.began for sample in self.samples)

    def _repeat(self, call, pause):
        while not self._is_over.is_set():
            began = time.monotonic()
            try:
                call()
                self.samples.append(Sample(began, time.monotonic(), None))
            except Exception as error:  # noqa: BLE001 (each client has its own errors)
                self.samples.append(Sample(began, time.monotonic(), error))
            self._is_over.wait(pause)
