"""Behind one address of HAProxy, running clients survive the failure of any one node."""

import contextlib
import http.client
import itertools
import signal
import socket
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import h2.connection
import h2.events
import hvac
import pytest
import requests
from balancer import HEALTH_CHECKS, Balancer, Load
from sdks import outcome, soon
from support import FULL, read, wait

FAULTS = ["cut_off", "killed", "hung", "sealed", "draining"]
MATRIX = list(itertools.product(FAULTS, ["follower", "leader"], ["checked", "unchecked"]))
RECOVERY_S = 2
# The default run shares its cores with other tests, so it checks no times.
TIMEOUT_S = 10 if FULL else 60
PAUSE_S = 0.1 if FULL else 0.3
SUCCESSES = 10 if FULL else 2


def node_in_role(site, role):
    leader = wait("a leader", lambda: site.admin.operator.status().cluster.leader)
    return leader if role == "leader" else next(node for node in site.nodes if node != leader)


def refuse_peers(site, node, peers):
    path = site.directory / f"{node}.toml"
    path.write_text(path.read_text().replace("[peer]\n", f"[peer]\nrefuse = {peers}\n"))
    site.nodes[node].send_signal(signal.SIGHUP)


def inject(site, fault, node):
    if fault == "cut_off":
        refuse_peers(site, node, [peer for peer in site.nodes if peer != node])
    elif fault == "sealed":
        site.start(node)
    else:
        signals = {"killed": signal.SIGKILL, "hung": signal.SIGSTOP, "draining": signal.SIGTERM}
        site.nodes[node].send_signal(signals[fault])


def admin_token(site):
    return read(site.directory / "admin.token").strip()


def hvac_calls(site, addr):
    def transit():
        session = site.cleanup.enter_context(requests.Session())
        session.trust_env = False
        session.verify = str(site.directory / "pki/ca.pem")
        return hvac.Client(f"https://{addr}", admin_token(site), session=session).secrets.transit

    return {
        "hvac encrypt": partial(transit().encrypt_data, "orders", plaintext="eA=="),
        "hvac rotate": partial(transit().rotate_key, site.key(cache_age=None)),
    }


def boto3_calls(site, addr):
    # Importing boto3 takes a second, which only this test should pay.
    import boto3
    from botocore.config import Config

    created = site.admin.access.create_access_key(principal="admin")
    session = boto3.Session(created.access_key_id, created.secret, region_name="us-east-1")
    # The random pauses between boto3's own retries would hide when the service is back.
    config = Config(proxies={}, retries={"total_max_attempts": 1}, defaults_mode="legacy")
    ca = str(site.directory / "pki/ca.pem")
    client = session.client("kms", endpoint_url=f"https://{addr}", verify=ca, config=config)
    return {"boto3 encrypt": partial(client.encrypt, KeyId="alias/orders", Plaintext=b"x")}


def plugin_calls(site, addr):
    from test_kms_plugin import SEED, Plugin

    plugin = Plugin(site, environment={"CONCLAVE_ADDR": addr})
    return {"Kubernetes plugin": partial(plugin.call, "Encrypt", SEED, b"uid", timeout=TIMEOUT_S)}


@pytest.mark.slow
@pytest.mark.parametrize(("fault", "role", "checks"), MATRIX if FULL else MATRIX[:1])
def test_running_clients_survive_the_failure_of_their_node(site, sdks, fault, role, checks):
    site.cluster(3)
    victim = node_in_role(site, role)
    is_checked = checks == "checked"
    # A process that hangs cannot close its connections, so only the balancer can free clients without an SDK.
    options = HEALTH_CHECKS + (" on-marked-down shutdown-sessions" if fault == "hung" else "")
    balancer = site.cleanup.enter_context(Balancer(site, options if is_checked else ""))
    balancer.route_to(victim)

    clients = sdks.connect(site, addrs=[balancer.addr], timeout=TIMEOUT_S)
    cached_key = site.key(message_format=2)
    ciphers = [client.local(cached_key) for client in clients]
    for cipher in ciphers:
        cipher.encrypt(b"row")
    rotated = {client: site.key(cache_age=None) for client in clients}
    other_calls = hvac_calls(site, balancer.addr) | boto3_calls(site, balancer.addr) if is_checked else {}
    survivors = [f"{site.ip(node)}:7400" for node in site.nodes if node != victim]
    admin = sdks[0].connect(site, addrs=survivors, timeout=60)

    with contextlib.ExitStack() as running:

        def start(name, call):
            return running.enter_context(Load(name, call, PAUSE_S))

        rotations = {
            key: start(f"{client.sdk} rotate", partial(client.call, "Keys/RotateKey", key=key))
            for client, key in rotated.items()
        }
        encryptions = [
            start(f"{client.sdk} encrypt", partial(client.encrypt, "orders", b"x"))
            for client in clients * (3 if FULL else 1)
        ]
        of_sdks = [*rotations.values(), *encryptions]
        if FULL:
            of_sdks += [start(name, call) for name, call in plugin_calls(site, balancer.addr).items()]
        loads = of_sdks + [start(name, call) for name, call in other_calls.items()]
        for load in loads:
            load.wait_for_successes(2, since=0)

        balancer.route_to(*site.nodes)
        inject(site, fault, victim)
        noticing = running.enter_context(ThreadPoolExecutor()).submit(
            balancer.wait_until_down if is_checked else lambda _: time.monotonic(), victim
        )
        admin.call("Keys/DisableKey", key=cached_key)
        soon("the revocation", lambda: all(client.cache_stats().entries == 0 for client in clients))

        noticed = noticing.result()
        for load in loads:
            load.wait_for_successes(SUCCESSES, since=noticed)

    for load in loads:
        delay = load.recovered_at(noticed) - noticed
        print(f"{load.name}: after {delay:.2f} s, longest {load.longest_call():.2f} s, {len(load.errors())} failed")
        assert delay <= RECOVERY_S or not (FULL and is_checked), load.name
    assert {load.name: load.errors() for load in of_sdks if load.errors()} == {}
    for key, load in rotations.items():
        assert admin.call("Keys/GetKey", key=key).key.primary_version == 1 + len(load.samples), load.name
    assert {outcome(cipher.encrypt, b"row") for cipher in ciphers} == {"KEY_STATE"}

    if fault == "cut_off":
        check_refusals_end_connections(site, victim)


def tls_context(site):
    return ssl.create_default_context(cafile=site.directory / "pki/ca.pem")


def check_refusals_end_connections(site, node):
    """Checks new connections to a node that cannot serve. `Status` must keep its connection."""
    token = admin_token(site)
    headers = {"authorization": f"Bearer {token}", "content-type": "application/json", "bluemix-instance": "default"}

    def exchange(method, path):
        connection = http.client.HTTPSConnection(site.ip(node), 7400, context=tls_context(site), timeout=60)
        with contextlib.closing(connection):
            connection.request(method, path, "{}" if method == "POST" else None, headers)
            response = connection.getresponse()
            return response.status, response.will_close

    assert exchange("POST", "/conclave.v1.Keys/ListKeys") == (503, True)
    assert exchange("GET", "/v1/transit/keys/orders") == (503, True)
    assert exchange("GET", "/api/v2/keys") == (503, True)
    assert exchange("POST", "/conclave.v1.Operator/Status") == (200, False)
    assert goes_away_after_grpc_call(site, node, "/conclave.v1.Keys/ListKeys")


def goes_away_after_grpc_call(site, node, path):
    session = h2.connection.H2Connection()
    session.initiate_connection()
    headers = {":method": "POST", ":scheme": "https", ":authority": site.ip(node), ":path": path}
    headers |= {"content-type": "application/grpc", "authorization": f"Bearer {admin_token(site)}"}
    session.send_headers(1, list(headers.items()))
    session.send_data(1, bytes(5), end_stream=True)

    context = tls_context(site)
    context.set_alpn_protocols(["h2"])
    with context.wrap_socket(socket.create_connection((site.ip(node), 7400), 60), server_hostname=site.ip(node)) as tls:
        tls.sendall(session.data_to_send())
        deadline = time.monotonic() + 60
        # h2 rejects the frames that follow GOAWAY, so it gets one byte at a time.
        while time.monotonic() < deadline and (data := tls.recv(1)):
            if any(isinstance(event, h2.events.ConnectionTerminated) for event in session.receive_data(data)):
                return True
            tls.sendall(session.data_to_send())
    return False


if FULL:

    @pytest.mark.parametrize("lost", ["all_peers", "only_the_leader"])
    def test_a_failed_health_check_closes_idle_connections_and_kmip_refuses_new_ones(site, lost):
        import kmip_support

        kmip_support.start(site, 3)
        victim = node_in_role(site, "follower")
        idle = kmip_support.Client(site, node=victim)
        assert idle.locate() == []
        balancer = site.cleanup.enter_context(Balancer(site, HEALTH_CHECKS))
        balancer.wait_until_up(victim)

        if lost == "all_peers":
            inject(site, "cut_off", victim)
        else:
            refuse_peers(site, victim, [node_in_role(site, "leader")])
        balancer.wait_until_down(victim)
        idle.socket.settimeout(RECOVERY_S)
        assert idle.socket.recv(1) == b""

        began = time.monotonic()
        with pytest.raises((ssl.SSLError, ConnectionError)):
            kmip_support.Client(site, node=victim)
        assert time.monotonic() - began < RECOVERY_S
