"""Real clusters that lose their leader or a response. All SDKs go through each fault together."""

import collections
import contextlib
import itertools
import re
import select
import signal
import socket
import ssl
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from messages import TEXT, branch_key_of, ciphers_of, encrypts_from_cache, keys_of_both_formats, version_of
from sdks import WITHDRAWAL_S, concurrently, refused
from support import wait

WRITERS = 4
MAX_LEAD = 30
WORKERS = 4
LOST = "response-is-lost"


def leader_first(site):
    """Returns the leader, and all addresses with the leader's first. The site itself then avoids the leader."""
    leader = wait("a leader", lambda: site.json("status")["cluster"]["leader"])
    others = [f"{site.ip(node)}:7400" for node in site.nodes if node != leader]
    site.environment["CONCLAVE_ADDR"] = ",".join(others)
    return leader, [f"{site.ip(leader)}:7400", *others]


def check_changes_survive(site, clients, fault, meanwhile=lambda: None):
    """Creates keys before, during and after the fault. No call may fail, and none may run twice."""
    created = {client: [] for client in clients}
    done = threading.Event()

    def create(client):
        while not done.is_set():
            created[client].append(client.call("Keys/CreateKey").key_id)
            # An SDK that is ahead must not fill the cluster while another waits for the lost node.
            if len(created[client]) > MAX_LEAD + min(map(len, created.values())):
                done.wait(0.5)

    def wait_for_keys(count):
        targets = {client: len(keys) + count // len(clients) for client, keys in created.items()}

        def is_reached():
            meanwhile()
            has_failed = any(writer.done() for writer in writers)
            return has_failed or all(len(created[client]) > targets[client] for client in clients)

        wait(f"{count} more keys, from all SDKs", is_reached)

    with ThreadPoolExecutor(WRITERS * len(clients)) as pool:
        writers = [pool.submit(create, client) for client in clients * WRITERS]
        try:
            wait_for_keys(20)
            fault()
            wait_for_keys(50)
        finally:
            done.set()
        for writer in writers:
            writer.result()

    stored = [key.id for key in site.admin.list_keys() if not key.aliases]
    assert sorted(stored) == sorted(key_id for keys in created.values() for key_id in keys)


def test_a_silent_leader_fails_no_call_and_delays_no_revocation(site, sdks):
    site.cluster(3)
    leader, addrs = leader_first(site)
    keys = keys_of_both_formats(site)
    ciphers = ciphers_of(sdks.connect(site, addrs=addrs, idle_event_loop=True), keys)
    branch_keys = [branch_key_of(cipher.encrypt(TEXT)) for cipher in ciphers]
    site.wait_for_confirmation(keys[2])

    def check_cached_keys():
        assert all(map(encrypts_from_cache, ciphers))
        assert [branch_key_of(cipher.encrypt(TEXT)) for cipher in ciphers] == branch_keys

    writers = sdks.connect(site, addrs=addrs)
    check_changes_survive(site, writers, lambda: site.nodes[leader].send_signal(signal.SIGSTOP), check_cached_keys)

    for key in keys.values():
        site.admin.keys.rotate_key(key=key)
    rotated = time.monotonic()

    def check_rotation_arrives(cipher):
        # The call that misses the cache may wait for the silent node, so the time counts until a call begins.
        while (began := time.monotonic()) and version_of(cipher.encrypt(TEXT)) == 1:
            assert began - rotated < WITHDRAWAL_S, cipher
            time.sleep(0.02)

    concurrently(check_rotation_arrives, ciphers)
    assert site.json("key", "impact", keys[1])["cache_holders_incomplete"] == [leader]


def test_concurrent_calls_use_every_node_and_worker_and_survive_a_killed_leader(site, sdks):
    site.cluster(3, api=f"workers = {WORKERS}")
    clients = sdks.connect(site)
    for client in clients:
        wait(f"{client} spreads its calls", lambda client=client: is_spread(site, client), 30)

    leader, addrs = leader_first(site)
    check_changes_survive(site, sdks.connect(site, addrs=addrs), site.nodes[leader].kill)
    assert all(concurrently(lambda client: client.encrypt("orders", TEXT, callers=64, times=5), clients))


def is_spread(site, client):
    def audit_sizes():
        sizes = collections.Counter()
        for path in site.directory.glob("data-*/audit/uses-*"):
            sizes[path.parts[-3], path.name.split("-")[1]] += path.stat().st_size
        return sizes

    before = audit_sizes()
    client.encrypt("orders", TEXT, callers=64, times=10)
    by_worker = audit_sizes() - before

    by_node = collections.Counter()
    for (node, _), size in by_worker.items():
        by_node[node] += size
    print(client, by_node, len(by_worker))
    return len(by_worker) == WORKERS * len(site.nodes) and min(by_node.values()) >= 0.2 * by_node.total()


def test_a_change_whose_response_is_lost_runs_once(kms, sdks):
    proxy = start_response_dropper(kms, lambda: True)

    def check(sdk):
        # A client may skip an address that is slow to connect, so the first response is lost at either.
        responses = itertools.count()
        addrs = [start_response_dropper(kms, lambda: next(responses) == 0) for _ in range(2)]
        assert sdk.connect(kms, addrs=addrs).call("Keys/CreateKey", description=LOST).replayed

        with refused("OUTCOME_UNKNOWN") as caught:
            sdk.connect(kms, addrs=[proxy], timeout=3).call("Keys/CreateKey", description=LOST)
        request_id = caught.value.request_id
        assert re.fullmatch(r"[0-9a-f-]{36}@\d+", request_id)
        assert sdk.connect(kms).call("Keys/CreateKey", description=LOST, request_id=request_id).replayed

    concurrently(check, sdks)
    assert sum(key.description == LOST for key in kms.admin.list_keys()) == 2 * len(sdks)


def start_response_dropper(site, drops):
    """Returns the address of a proxy to node 1. If `drops()`, a response that contains `LOST` ends the connection."""
    listener = site.cleanup.enter_context(socket.create_server((site.host, 0)))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(site.directory / "pki/node-1.pem", site.directory / "pki/node-1.key")
    tls.set_alpn_protocols(["http/1.1", "h2"])

    def serve(connection):
        with contextlib.suppress(OSError), tls.wrap_socket(connection, server_side=True) as client:
            upstream = ssl.create_default_context(cafile=site.directory / "pki/ca.pem")
            upstream.set_alpn_protocols([client.selected_alpn_protocol() or "http/1.1"])
            with upstream.wrap_socket(socket.socket(), server_hostname=site.ip(1)) as node:
                node.connect((site.ip(1), 7400))
                relay(client, node, drops)

    def accept():
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=serve, args=[listener.accept()[0]], daemon=True).start()

    threading.Thread(target=accept, daemon=True).start()
    return f"{site.host}:{listener.getsockname()[1]}"


def relay(client, node, drops):
    peers = {client: node, node: client}
    for channel in peers:
        channel.setblocking(False)

    while True:
        for source in select.select(peers, [], [])[0]:
            with contextlib.suppress(ssl.SSLWantReadError):
                data = source.recv(65_536)
                if not data or (source is node and LOST.encode() in data and drops()):
                    return
                peers[source].sendall(data)
