"""Google's gRPC library calls the KMS plugin, as API servers do. tests/kubernetes uses real ones."""

import signal
import stat

import grpc
import pytest
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet
from support import CONCLAVE, read, wait

SEED = bytes(range(32))


class Plugin:
    def __init__(self, site, key="orders", *options):
        self.path = site.directory / "run/kms.sock"
        command = [CONCLAVE, "kms-plugin", "--socket", f"unix://{self.path}", "--key", key, *options]
        self.process = site.spawn("plugin", *command, environment=site.environment)
        # Like an API server of 1.31, it sends the path as the authority.
        options = [("grpc.default_authority", str(self.path)), ("grpc.use_local_subchannel_pool", 1)]
        options += [("grpc.initial_reconnect_backoff_ms", 100)]
        self.channel = site.cleanup.enter_context(grpc.insecure_channel(f"unix://{self.path}", options))
        grpc.channel_ready_future(self.channel).result(60)

    def call(self, name, *fields, timeout=3):
        """Sends short strings as the fields 1, 2 and so on, and returns those of the response by number."""
        request = b"".join(bytes([number << 3 | 2, len(it)]) + it for number, it in enumerate(fields, 1))
        response = self.channel.unary_unary(f"/v2.KeyManagementService/{name}")(request, timeout=timeout)
        return {it.field_number: it.data for it in UnknownFieldSet(Empty.FromString(response))}

    def status(self):
        """Returns the health and the key ID. A response after the deadline would raise an error."""
        status = self.call("Status")
        assert status[1] == b"v2"
        return status[2].decode(), status.get(3)

    def encrypt(self):
        made = self.call("Encrypt", SEED, b"uid")
        return made[1], b"uid", made[2]

    def refusal(self, *call):
        with pytest.raises(grpc.RpcError) as error:
            self.call(*call)
        return error.value.code()


def test_the_key_id_follows_the_primary_version_and_old_seeds_still_decrypt(site):
    site.cluster()
    as_plugin = ["--token-file", site.principal("plugin", "key:orders", "Encrypter", "Decrypter")]
    plugin, key = Plugin(site, "orders", *as_plugin), site.json("key", "show", "orders")["key"]["id"]
    assert stat.S_IMODE(plugin.path.stat().st_mode) == 0o600
    first = plugin.encrypt()
    assert plugin.status() == ("ok", first[2]) and first[2] == f"{key}/1".encode()
    site.run("key", "rotate", "orders")
    second = plugin.encrypt()
    assert plugin.status() == ("ok", second[2]) and second[2] == f"{key}/2".encode()
    assert plugin.refusal("Decrypt", *first[:2], second[2]) == grpc.StatusCode.INVALID_ARGUMENT

    # A new plugin takes over the socket of a killed one, here with another key.
    site.run("key", "create", "other")
    for role in "Encrypter", "Decrypter":
        site.run("role", "bind", role, "--principal", "plugin", "--scope", "key:other")
    site.run("role", "unbind", "Encrypter", "--principal", "plugin", "--scope", "key:orders")
    plugin.process.kill()
    plugin.process.wait()
    plugin = Plugin(site, "other", *as_plugin)
    assert [plugin.call("Decrypt", *it)[1] for it in (first, second)] == [SEED, SEED]
    assert key.encode() not in plugin.status()[1]


def test_the_plugin_needs_exactly_encrypt_and_decrypt_on_its_key(site):
    site.cluster()
    site.run("principal", "create", "kube")
    site.run("token", "create", "kube", "--token-out", "kube.token")
    plugin = Plugin(site, "orders", "--token-file", "kube.token")
    bind = ["role", "bind", "Reader", "--principal", "kube", "--scope", "key:orders", "--only"]
    for only, missing in (("Encrypt", "Decrypt"), ("Decrypt", "Encrypt")):
        site.run(*bind, only)
        assert f"requires the action {missing}" in plugin.status()[0]
    site.run(*bind, "Encrypt,Decrypt")
    assert plugin.status()[0] == "ok" and plugin.call("Decrypt", *plugin.encrypt())[1] == SEED


def test_status_is_truthful_and_in_time(site):
    site.cluster(3)
    plugin = Plugin(site)
    stored = plugin.encrypt()

    def is_failing(reason):
        health, key_id = plugin.status()
        return health.startswith(reason) and key_id is None

    site.run("key", "disable", "orders", "--yes")
    assert is_failing("KEY_STATE") and plugin.refusal("Decrypt", *stored) == grpc.StatusCode.FAILED_PRECONDITION
    site.run("key", "enable", "orders")
    site.run("operator", "seal", "--yes")
    assert is_failing("SEALED") and plugin.refusal("Encrypt", SEED) == grpc.StatusCode.UNAVAILABLE
    site.unseal()

    leader = site.json("status")["cluster"]["leader"]
    site.nodes[leader].send_signal(signal.SIGSTOP)
    wait("the failover", lambda: plugin.status() == ("ok", stored[2]))
    assert plugin.call("Decrypt", *stored)[1] == SEED
    site.nodes[leader % 3 + 1].send_signal(signal.SIGSTOP)
    assert is_failing(("NO_QUORUM", "UNREACHABLE"))
    assert "the key is not usable" in read(site.directory / "plugin.log")


def test_an_oversized_request_is_refused(site):
    site.configure()
    encrypt = Plugin(site).channel.unary_unary("/v2.KeyManagementService/Encrypt")
    with pytest.raises(grpc.RpcError) as error:
        encrypt(b"\x0a\x80\x80\x04" + bytes(64 << 10), timeout=3)
    assert "65536" in error.value.details()


def test_the_plugin_replaces_neither_a_file_nor_a_live_socket(site):
    site.configure()
    plugin = Plugin(site)
    assert plugin.status()[0].startswith("UNREACHABLE")
    for path, problem in (plugin.path, "another process"), ("1.toml", "not a socket"), ("unix:///@kms", "abstract"):
        done = site.run("kms-plugin", "--socket", path, "--key", "orders", check=False)
        assert done.returncode == 1 and problem in done.stderr
