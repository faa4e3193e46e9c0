"""A cluster whose nodes have a network namespace each, with a router that delays the packets between sites.

The router reads and writes TUN devices, so it needs no `netem`. No namespace has a route to anywhere else.
"""

import collections
import contextlib
import ctypes
import fcntl
import os
import select
import shutil
import signal
import struct
import subprocess
import threading
import time

from support import Site, read, wait

ROUND_TRIP_S = 0.080
CLONE_NEWNET, TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x40000000, 0x400454CA, 0x1, 0x1000
LIBC = ctypes.CDLL(None, use_errno=True)
CLIENT = 100


@contextlib.contextmanager
def private_network():
    """Moves this thread, and whatever it starts, into a new network namespace."""
    with open("/proc/thread-self/ns/net") as before:
        assert LIBC.unshare(CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        try:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            yield
        finally:
            assert LIBC.setns(before.fileno(), CLONE_NEWNET) == 0


class StretchedCluster(Site):
    """`layout` has the site of each node as one letter, and `w` is a witness. The client is near every node."""

    def __init__(self, directory, cleanup, layout):
        cleanup.enter_context(private_network())
        super().__init__(directory, cleanup)
        self.subnet, self.sites, self.cut_off = "10.78.0", dict(enumerate(layout, 1)), None
        self.host, self.devices, self.namespaces = self.ip(CLIENT), {}, {}
        self.attach(CLIENT)
        for node in self.sites:
            with private_network():
                self.attach(node)
        ended = threading.Event()
        router = threading.Thread(target=self.route, args=[ended])
        router.start()
        cleanup.callback(router.join)
        cleanup.callback(ended.set)

    def attach(self, number):
        self.devices[number] = os.open("/dev/net/tun", os.O_RDWR)
        self.namespaces[number] = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        for descriptor in self.devices[number], self.namespaces[number]:
            self.cleanup.callback(os.close, descriptor)
        fcntl.ioctl(self.devices[number], TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN | IFF_NO_PI))
        self.execute("ip", "address", "add", f"{self.ip(number)}/24", "dev", "wan")
        self.execute("ip", "link", "set", "wan", "up")

    def route(self, ended):
        delayed = collections.deque()
        while not ended.is_set():
            timeout = max(0, delayed[0][0] - time.monotonic()) if delayed else 0.1
            for device in select.select(self.devices.values(), [], [], timeout)[0]:
                packet = os.read(device, 65_536)
                version, sender, receiver = packet[0] >> 4, packet[15], packet[19]
                sites = {self.sites.get(sender), self.sites.get(receiver)} - {None}
                if version != 4 or receiver not in self.devices:
                    continue
                if len(sites) < 2:
                    os.write(self.devices[receiver], packet)
                elif self.cut_off not in sites:
                    delayed.append((time.monotonic() + ROUND_TRIP_S / 2, self.devices[receiver], packet))
            while delayed and delayed[0][0] <= time.monotonic():
                os.write(*delayed.popleft()[1:])

    def spawn(self, name, *command, **options):
        if name.startswith("node-"):
            command = ["nsenter", f"--net=/proc/{os.getpid()}/fd/{self.namespaces[int(name[5:])]}", *command]
        return super().spawn(name, *command, **options)

    def configure(self, count=1, extra="", api=""):
        super().configure(count, extra, api)
        for node in self.sites:
            self.edit(node, f"{self.ip(node)}:7402", "127.0.0.1:7402")
            for member, site in self.sites.items():
                witness = "witness = true, " if site == "w" else ""
                self.edit(node, f"{{ id = {member}, ", f'{{ id = {member}, site = "{site}", {witness}')
        self.use(*(node for node, site in self.sites.items() if site != "w"))

    def edit(self, node, old, new):
        path = self.directory / f"{node}.toml"
        path.write_text(read(path).replace(old, new))

    def use(self, *nodes):
        self.environment["CONCLAVE_ADDR"] = ",".join(f"{self.ip(node)}:7400" for node in nodes)

    def at(self, node, *arguments, **options):
        return self.run("--addr", f"{self.ip(node)}:7400", *arguments, **options)

    def operator(self, *arguments, **options):
        return self.run("--token-file=olga.token", "--timeout=30s", "operator", *arguments, **options)

    def status(self):
        return self.json("status", check=False)

    def nodes_in(self, site):
        return [node for node, its in self.sites.items() if its == site]

    def kill(self, *nodes):
        for node in nodes:
            self.nodes[node].kill()
        for node in nodes:
            self.nodes[node].wait()

    def destroy(self, *nodes):
        self.kill(*nodes)
        for node in nodes:
            shutil.rmtree(self.directory / f"data-{node}")

    def join(self, *nodes):
        """Lets nodes with empty data directories join at the same moment, and waits until they have the state."""
        for node in nodes:
            self.operator("members", "add", node, "--token-out", f"join-{node}.token")
            self.edit(node, "[cluster]\n", f'[cluster]\njoin_token_file = "join-{node}.token"\n')
        leader = self.nodes[self.status()["cluster"]["leader"]]
        leader.send_signal(signal.SIGSTOP)
        self.start(*nodes)
        leader.send_signal(signal.SIGCONT)
        wait(
            "the nodes have the state",
            lambda: set(nodes) <= {it["id"] for it in self.status()["nodes"] if it["applied_index"]},
        )
