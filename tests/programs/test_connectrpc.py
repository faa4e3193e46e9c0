"""The Connect client from PyPI works with its defaults, which compress requests."""

from pathlib import Path

import pytest
from connectrpc.client import ConnectClientSync
from connectrpc.code import Code
from connectrpc.compat import google_protobuf_binary_codec, google_protobuf_json_codec
from connectrpc.errors import ConnectError
from connectrpc.method import IdempotencyLevel, MethodInfo, StreamType
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from pyqwest import SyncClient, SyncHTTPTransport

PROTO = Path(__file__).parents[2] / "proto"
NO_SIDE_EFFECTS = descriptor_pb2.MethodOptions.NO_SIDE_EFFECTS


def methods(site):
    """Returns the descriptors of all calls, by name."""
    files = [file.relative_to(PROTO) for file in PROTO.glob("conclave/v1/*.proto")]
    site.execute("protoc", "-I", PROTO, "--include_imports", "-o", "api.pb", *files)
    pool, found = descriptor_pool.DescriptorPool(), {}
    for file in descriptor_pb2.FileDescriptorSet.FromString((site.directory / "api.pb").read_bytes()).file:
        pool.Add(file)
        for service in pool.FindFileByName(file.name).services_by_name.values():
            found |= service.methods_by_name
    return found


@pytest.mark.parametrize("codec", [google_protobuf_binary_codec, google_protobuf_json_codec])
def test_calls_with_the_default_settings(site, codec):
    site.cluster()
    transport = SyncHTTPTransport(tls_ca_cert=(site.directory / "pki/ca.pem").read_bytes(), enable_otel=False)
    client = ConnectClientSync(f"https://{site.ip(1)}:7400", codec=codec(), http_client=SyncClient(transport))
    headers, known = {"authorization": "Bearer " + (site.directory / "admin.token").read_text().strip()}, methods(site)

    def call(name, path=None, use_get=False, **fields):
        method = known[name]
        request, answer = map(message_factory.GetMessageClass, (method.input_type, method.output_type))
        info = MethodInfo(
            name=path or name,
            service_name=method.containing_service.full_name,
            input=request,
            output=answer,
            idempotency_level=IdempotencyLevel.NO_SIDE_EFFECTS,
            stream_type=StreamType.UNARY,
        )
        return client.execute_unary(request=request(**fields), method=info, headers=headers, use_get=use_get)

    def refusal(*arguments, **options):
        with pytest.raises(ConnectError) as raised:
            call(*arguments, **options)
        return raised.value

    ciphertext = call("Encrypt", key="orders", plaintext=bytes(60_000)).ciphertext
    assert call("Decrypt", ciphertext=ciphertext).plaintext == bytes(60_000)
    assert call("GetKey", key="orders", use_get=True).key.aliases == ["orders"]
    assert refusal("GetKey", key="missing").code == Code.NOT_FOUND
    assert refusal("Encrypt", path="Enchant").code == Code.UNIMPLEMENTED
    assert "limit" in refusal("Encrypt", key="orders", plaintext=bytes(50_000_000)).message
    assert "POST" in refusal("Encrypt", key="orders", use_get=True).message


def test_no_call_that_carries_a_secret_invites_get(site):
    secrets = {"plaintext", "material", "share", "token", "secret", "data", "ciphertext", "wrapped"}
    invited = [it for it in methods(site).values() if it.GetOptions().idempotency_level == NO_SIDE_EFFECTS]
    assert len(invited) > 20
    for method in invited:
        assert method.containing_service.name != "Crypto"
        fields = [*method.input_type.fields, *method.output_type.fields]
        # A message with such a name may be a mere description, so its own fields decide.
        fields += [inner for it in fields if it.name in secrets and it.message_type for inner in it.message_type.fields]
        assert not secrets & {it.name for it in fields if not it.message_type}, method.name
