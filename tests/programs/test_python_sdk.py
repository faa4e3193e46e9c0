"""The Python SDK, from the wheel that `.ci/run programs` builds and installs."""

import base64
import concurrent.futures
import datetime
import importlib.metadata
import io
import os
import pickle
import random
import re
import shutil
import signal
import socket
import ssl
import sys
import threading
import uuid
from pathlib import Path

import pytest
from support import wait

import conclave
from conclave import errors, v1

ROOT = Path(__file__).parents[2]


def client_of(site, addrs=None, token_file="admin.token", **options):
    files = {"ca_cert": site.directory / "pki/ca.pem", "token_file": site.directory / token_file}
    client = conclave.Client(addrs or site.environment["CONCLAVE_ADDR"], **files | options)
    return site.cleanup.enter_context(client)


def add_principal(site, name, role):
    site.run("principal", "create", name)
    site.run("role", "bind", role, "--principal", name, "--scope", "instance:default")
    site.run("token", "create", name, "--token-out", f"{name}.token")


def test_the_wheel_has_the_readme_and_the_license():
    package = importlib.metadata.distribution("conclave-kms")
    assert package.read_text("licenses/LICENSE") == (ROOT / "LICENSE").read_text()
    assert (ROOT / "sdk/python/README.md").read_text() in package.read_text("METADATA")


def test_the_example_in_the_readme_runs_outside_the_checkout(site):
    installed = Path(conclave.__file__).parent
    assert installed.parent.name == "site-packages" and (installed / "py.typed").exists()
    site.cluster()
    [example] = re.findall(r"```python.*?\n(.*?)```", (ROOT / "README.md").read_text(), re.DOTALL)
    assert site.execute(sys.executable, "-I", "-c", example).stdout == "b'attack at dawn'\n"


def test_requests_name_the_sdks_version_as_the_user_agent(site):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*site.issue(1, site.host))
    port, requests = site.web_server(lambda _: (200, {}, b"{}"), tls)
    (site.directory / "admin.token").write_text("dummy")
    client_of(site, f"{site.host}:{port}").keys.get_key(key="orders")
    assert conclave.__version__.split("+")[0] == site.run("--version").stdout.split()[1]
    assert importlib.metadata.version("conclave-kms").split("+")[0] == conclave.__version__.split("+")[0]
    assert [it.headers.get_all("User-Agent") for it in requests] == [[f"conclave-python/{conclave.__version__}"]]


def test_keys_cryptography_and_errors_are_typed(site):
    site.cluster()
    client = client_of(site)
    end = datetime.datetime(2090, 1, 2, 3, 4, 5, tzinfo=datetime.timezone(datetime.timedelta(hours=9)))
    key = client.keys.create_key(alias="bills", description="Öl", labels={"a": "b"}, expires_at=end).key
    assert (key.state, key.expires_at, key.labels, key.revision) == (v1.KeyState.ENABLED, end, {"a": "b"}, 1)
    assert client.keys.update_key(key="bills", description="").key.description == ""
    ciphertext = client.encrypt("bills", b"secret", b"row 7")
    assert client.keys.rotate_key(key="bills").key.primary_version == 2
    assert client.decrypt(ciphertext, b"row 7") == b"secret"
    assert "secret" not in repr(client.crypto.decrypt(ciphertext=ciphertext, associated_data=b"row 7"))
    with pytest.raises(errors.CiphertextInvalidError):
        client.decrypt(ciphertext)
    with pytest.raises(TypeError, match="must be bytes"):
        client.encrypt("bills", "text")
    client.keys.disable_key(key="bills")
    with pytest.raises(errors.KeyStateError) as refused:
        client.encrypt("bills", b"")
    assert str(pickle.loads(pickle.dumps(refused.value))) == str(refused.value) and refused.value.details["next"]
    assert client.keys.delete_key(key="bills").key.state is v1.KeyState.PENDING_DELETION
    assert [key.aliases for key in client.list_keys(states=[v1.KeyState.ENABLED])] == [["orders"]]
    assert client.keys.get_history(key="bills").entries[-1].to is v1.KeyState.PENDING_DELETION

    client.keys.create_key(alias="releases", algorithm="ed25519")
    signature = client.sign("releases", b"v1").signature
    assert client.verify("releases", b"v1", signature) and not client.verify("releases", b"v2", signature)
    items = client.crypto.batch_encrypt(items=[v1.EncryptRequest(key=name) for name in ("orders", "missing")])
    assert [it.refused is None for it in items.results] == [True, False]
    with pytest.raises(errors.NotFoundError):
        client.in_instance("other").encrypt("orders", b"")
    assert client.operator.status().cluster.quorum


def test_a_rotation_changes_neither_verifications_nor_secrets(site):
    site.cluster()
    client = client_of(site)
    algorithms = ["ecdsa-p256", "ml-kem-768", "x25519"]
    for algorithm in algorithms:
        client.keys.create_key(alias=algorithm, algorithm=algorithm)
    signatures = [client.sign("ecdsa-p256", b"v1", jws=jws).signature for jws in (False, True)]
    line = site.run("sign", "ecdsa-p256", "--hash", "sha512", input="v1").stdout
    made, peer = client.crypto.encapsulate(key="ml-kem-768"), os.urandom(32)
    shared = client.crypto.derive_shared_secret(key="x25519", peer_public_key=peer).plaintext
    for algorithm in algorithms:
        client.keys.rotate_key(key=algorithm)

    assert len(signatures[1]) == 64
    for signature in (*signatures, signatures[0].hex(), line, line.encode()):
        assert client.verify("ecdsa-p256", b"v1", signature) and not client.verify("ecdsa-p256", b"v2", signature)
    client.keys.set_version_enabled(key="ecdsa-p256", version=1, enabled=False)
    with pytest.raises(errors.VersionStateError):
        client.verify("ecdsa-p256", b"v1", signatures[0])

    assert client.decapsulate("ml-kem-768", made.ciphertext, version=made.version) == made.plaintext
    assert client.derive_shared_secret("x25519", peer, version=1) == shared
    assert client.crypto.decapsulate(key="ml-kem-768", ciphertext=made.ciphertext).version == 2
    assert client.crypto.derive_shared_secret(key="x25519", peer_public_key=peer).version == 2
    for helper in (client.decapsulate, client.derive_shared_secret):
        for version in (0, None):
            with pytest.raises(ValueError, match="at least 1"):
                helper("x25519", peer, version=version)


def test_a_mismatch_from_a_node_that_tries_only_the_primary_version_is_an_error(site):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*site.issue(1, site.host))
    port, _ = site.web_server(lambda _: (200, {}, b'{"valid": false, "version": 2}'), tls)
    (site.directory / "admin.token").write_text("dummy")
    client = client_of(site, f"{site.host}:{port}")
    assert not client.verify("releases", b"v1", b"signature", version=2)
    with pytest.raises(errors.FeatureLevelError):
        client.verify("releases", b"v1", b"signature")
    with pytest.raises(errors.FeatureLevelError, match="cannot decode"):
        client.verify("releases", b"v1", "5a" * 64, version=2)
    with pytest.raises(errors.FeatureLevelError, match="salt"):
        client.verify("releases", b"v1", b"signature", version=2, salt_length=0)
    assert client.sign("releases", b"v1").version == 2
    for ignored in {"version": 1}, {"salt_length": 0}, {"jws": True}:
        with pytest.raises(errors.FeatureLevelError, match="cannot choose"):
            client.sign("releases", b"v1", **ignored)


def test_a_value_that_is_not_bytes_is_not_encrypted_or_signed_as_an_empty_message():
    client = conclave.Client("127.0.0.1:1", token="unused")
    for value in (None, {}, [], 7):
        for call in (client.encrypt, client.sign):
            with pytest.raises(TypeError, match="must be bytes"):
                call("orders", value)
        with pytest.raises(TypeError, match="plaintext must be bytes"):
            client.crypto.batch_encrypt(items=[v1.EncryptRequest(key="orders", plaintext=value)])


def test_none_as_associated_data_a_uuid_as_request_id_and_oversized_requests(site):
    site.cluster()
    client = client_of(site)
    assert client.decrypt(client.encrypt("orders", bytearray(b"x"), None)) == b"x"
    client.encrypt_stream("orders", io.BytesIO(b"x"), stream := io.BytesIO(), None)
    client.decrypt_stream(io.BytesIO(stream.getvalue()), plain := io.BytesIO())
    assert plain.getvalue() == b"x"

    request_id = uuid.uuid4()
    assert [client.keys.create_key(request_id=it).replayed for it in (request_id, str(request_id))] == [False, True]

    for size in (65_537, 2_000_000, 30_000_000):
        with pytest.raises(errors.TooLargeError):
            client.encrypt("orders", bytes(size))
    with pytest.raises(errors.TooLargeError):
        client.keys.create_key(description="x" * 30_000_000)


def test_approvals(site):
    site.cluster()
    add_principal(site, "mary", "Manager")
    site.run("key", "policy", "orders", "--dual-auth", "--yes")
    client = client_of(site)
    with pytest.raises(errors.ApprovalRequiredError) as waiting:
        client.with_approval_reason("Umzug: 100 % fertig ✓").keys.delete_key(key="orders")
    request = waiting.value.details["approval"]
    with pytest.raises(TimeoutError):
        client.wait_for_approval(request, 0)
    client_of(site, token_file="mary.token").approvals.approve(id=request)
    approval = client.wait_for_approval(request, 30)
    assert (approval.state, approval.reason) == ("executed", "Umzug: 100 % fertig ✓")


def test_files_are_exchanged_with_the_command_line(site):
    site.cluster()
    client, folder = client_of(site), site.directory
    for size in (0, 1, 65_536, 65_537, 131_072, 3_000_001):
        data = random.Random(size).randbytes(size)
        (folder / "plain").write_bytes(data)
        client.encrypt_file("orders", folder / "plain", folder / "ours", b"label")
        site.run("decrypt", "ours", "--aad", "label", "--out", f"by-cli-{size}")
        site.run("encrypt", "orders", "plain", "--aad", "label", "--out", f"theirs-{size}")
        client.decrypt_file(folder / f"theirs-{size}", folder / "by-sdk", b"label")
        assert (folder / f"by-cli-{size}").read_bytes() == (folder / "by-sdk").read_bytes() == data
    assert (folder / "by-sdk").stat().st_mode & 0o777 == 0o600
    text = site.run("encrypt", "orders", input="hello").stdout
    assert client.decrypt(text) == client.decrypt(text.replace("\n", "\r\n").encode("utf-16")) == b"hello"

    whole, chunk = (folder / "ours").read_bytes(), 65_536 + 16
    start = 35 + int.from_bytes(whole[33:35])
    swapped = whole[:start] + whole[start + chunk : start + 2 * chunk] + whole[start : start + chunk]
    damaged = [whole[:20], whole[:60], whole[:start], whole[: start + chunk], whole + b"x", b"plain text", b""]
    damaged += [swapped + whole[start + 2 * chunk :], whole[:12] + bytes([whole[12] ^ 1]) + whole[13:]]
    for content in damaged:
        (folder / "damaged").write_bytes(content)
        with pytest.raises(errors.CiphertextInvalidError):
            client.decrypt_file(folder / "damaged", folder / "by-sdk", b"label")
    assert (folder / "by-sdk").read_bytes() == data and not list(folder.glob(".conclave-*"))

    class Trickle(io.BytesIO):
        def read(self, size):
            return super().read(min(size, 999))

        def write(self, data):
            return super().write(data[:999])

    client.decrypt_stream(Trickle(whole), target := Trickle(), b"label")
    assert target.getvalue() == data


@pytest.mark.parametrize("fault", [signal.SIGKILL, signal.SIGSTOP])
def test_losing_the_leader_causes_no_error_and_no_doubled_change(site, fault):
    site.cluster(3)
    leader = next(node["id"] for node in site.json("status")["nodes"] if node["state"] == "leader")
    client = client_of(site, [f"{site.ip(node)}:7400" for node in sorted(site.nodes, key=lambda it: it != leader)])
    created, done = [], threading.Event()

    def create():
        while not done.is_set():
            created.append(client.keys.create_key().key_id)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(create) for _ in range(4)]
        try:
            wait("some keys", lambda: len(created) > 20)
            site.nodes[leader].send_signal(fault)
            before = len(created)
            wait("more keys", lambda: len(created) > before + 50 or any(it.done() for it in writers))
        finally:
            done.set()
        for writer in writers:
            writer.result()
    assert sorted(key.id for key in client.list_keys() if not key.aliases) == sorted(created)


def response_dropper(site):
    """Returns the address of a proxy to node 1 that swallows the responses to `CreateKey`."""
    listener = site.cleanup.enter_context(socket.create_server((site.host, 0)))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(site.directory / "pki/node-1.pem", site.directory / "pki/node-1.key")
    upstream = ssl.create_default_context(cafile=site.directory / "pki/ca.pem")

    def serve():
        while True:
            try:
                client = tls.wrap_socket(listener.accept()[0], server_side=True)
            except OSError:
                return
            with client, upstream.wrap_socket(socket.socket(), server_hostname=site.ip(1)) as node:
                node.connect((site.ip(1), 7400))
                request = b""
                while not request.endswith(b"}") and (more := client.recv(65_536)):
                    request += more
                node.sendall(request.replace(b"\r\n\r\n", b"\r\nconnection: close\r\n\r\n"))
                response = b"".join(iter(lambda node=node: node.recv(65_536), b""))
                if b"CreateKey" not in request:
                    client.sendall(response)

    threading.Thread(target=serve, daemon=True).start()
    return f"{site.host}:{listener.getsockname()[1]}"


def test_a_change_whose_response_is_lost_runs_once(site):
    site.cluster()
    proxy, node = response_dropper(site), f"{site.ip(1)}:7400"
    assert client_of(site, [proxy, node]).keys.create_key(alias="first").replayed
    with pytest.raises(errors.OutcomeUnknownError) as unknown:
        client_of(site, proxy, timeout=3).keys.create_key(alias="second")
    assert re.fullmatch(r"[0-9a-f-]{36}@\d+", unknown.value.request_id)
    assert client_of(site).keys.create_key(alias="second", request_id=unknown.value.request_id).replayed


def test_a_replaced_token_file_is_read_again(site):
    site.cluster()
    add_principal(site, "app", "Reader")
    client, file = client_of(site, token_file="app.token"), site.directory / "app.token"
    site.run("token", "revoke", client.access.get_caller().token.id)
    with pytest.raises(errors.UnauthenticatedError):
        client.encrypt("orders", b"")
    site.run("token", "create", "app", "--token-out", "new.token")
    file.write_text((site.directory / "new.token").read_text().strip() + "\r\n", encoding="utf-16")
    assert client.encrypt("orders", b"")


def test_a_replaced_ca_file_and_client_certificate_are_read_again(site):
    site.cluster()
    add_principal(site, "app", "Reader")
    site.run("principal", "credential", "add", "app", "--cert-san", "conclave://test/principal/app")
    site.run("pki", "issue", "--dir", "pki", "--principal", "app")
    own = shutil.copytree(site.directory / "pki", site.directory / "own")
    files = {"ca_cert": own / "ca.pem", "client_cert": own / "app.pem", "client_key": own / "app.key"}
    client = site.cleanup.enter_context(conclave.Client(site.environment["CONCLAVE_ADDR"], **files))
    ciphertext = client.encrypt("orders", b"data")
    site.replace_ca()
    with pytest.raises(conclave.UnreachableError):
        client.decrypt(ciphertext)
    shutil.copy(site.directory / "pki/ca.pem", own)
    with pytest.raises(errors.UnauthenticatedError):
        client.decrypt(ciphertext)
    site.run("pki", "issue", "--dir", "pki", "--principal", "app")
    shutil.copytree(site.directory / "pki", own, dirs_exist_ok=True)
    assert client.decrypt(ciphertext) == b"data"
    (own / "ca.pem").write_text("half a file")
    client.close()
    assert client.decrypt(ciphertext) == b"data"


def test_bad_settings_and_dead_nodes_are_named(site):
    token = base64.b32encode(os.urandom(20)).decode()
    for addrs, options in [
        ("", {}),
        ("http://kms:7400", {}),
        ("kms:port", {}),
        ("kms", {"token_file": token}),
        ("kms", {"token": f"{token}\r\nx: y"}),
        ("kms", {"ca_cert": site.directory / "pki/operator.key"}),
    ]:
        with pytest.raises(conclave.ConfigurationError) as invalid:
            conclave.Client(addrs, **options)
        assert token not in str(invalid.value) and invalid.value.details["next"]
    with pytest.raises(conclave.UnreachableError, match=site.host):
        conclave.Client(site.host, token=token).keys.create_key()
