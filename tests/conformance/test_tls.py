"""Which servers a client trusts, which credentials it presents, and when it reads them again."""

import shutil
import ssl

import pytest
from scripted import TOKEN, Respond
from sdks import concurrently, outcome, refused
from support import wait


def read(client):
    return client.call("Keys/GetKey", key="orders")


def certificate(folder, name):
    return {"client_cert": folder / f"{name}.pem", "client_key": folder / f"{name}.key"}


def test_a_call_carries_the_token_a_deadline_and_the_version_of_the_sdk(scripted, sdk):
    node = scripted(Respond())
    read(scripted.connect(sdk, node))

    [headers] = (call.headers for call in node.seen)
    assert headers["authorization"] == f"Bearer {TOKEN}"
    assert len(headers.get("grpc-timeout") or headers["connect-timeout-ms"]) > 1

    version = scripted.site.run("--version").stdout.split()[1]
    assert headers["user-agent"].split("+")[0] == f"{sdk.user_agent}/{version}"


def test_a_client_certificate_is_presented(scripted, sdk):
    tls = scripted.tls()
    tls.verify_mode = ssl.CERT_REQUIRED
    node = scripted(Respond(), tls=tls)
    read(scripted.connect(sdk, node, **certificate(scripted.site.directory / "pki", "operator")))


@pytest.mark.needs("certificate_alerts")
def test_a_client_certificate_that_fails_the_handshake_is_named(scripted, sdk, kms):
    with refused("UNAUTHENTICATED", match="refused the client certificate"):
        read(scripted.connect(sdk, scripted(), **certificate(kms.directory / "pki", "operator")))


def test_a_node_of_another_ca_is_not_trusted(scripted, sdk, kms):
    with refused("UNREACHABLE", match="TLS|CERTIFICATE_VERIFY_FAILED"):
        read(scripted.connect(sdk, scripted(), ca_cert=kms.directory / "pki/ca.pem"))


def test_a_node_under_another_name_is_not_trusted(scripted, sdk):
    node = scripted(host="127.0.0.1")
    for host in "127.0.0.1", "localhost":
        with refused("UNREACHABLE"):
            read(scripted.connect(sdk, f"{host}:{node.port}"))
    wait("the handshake fails", lambda: node.handshake_errors)


def test_tls_1_2_is_refused(scripted, sdk):
    tls = scripted.tls()
    tls.maximum_version = ssl.TLSVersion.TLSv1_2
    node = scripted(tls=tls)

    with refused("UNREACHABLE"):
        read(scripted.connect(sdk, node))
    wait("the handshake fails", lambda: node.handshake_errors)


@pytest.mark.needs("checked_instance")
def test_an_invalid_instance_is_refused_before_any_call(scripted, sdk):
    with refused(sdk.reasons["bad_setting"]):
        scripted.connect(sdk, scripted(), instance="two words")


def test_a_replaced_token_file_is_read_again(kms, sdk):
    name, token_file = kms.user("key:orders", "Reader")
    client = sdk.connect(kms, token_file=token_file)

    kms.admin.access.revoke_token(token_id=client.call("Access/GetCaller").token.id)
    with refused("UNAUTHENTICATED"):
        client.encrypt("orders", b"")

    token_file.write_text(kms.admin.access.create_token(principal=name).secret + "\r\n", encoding="utf-16")
    assert client.encrypt("orders", b"")


def test_a_replaced_ca_file_and_client_certificate_are_read_again(site, sdks):
    site.cluster()
    site.run("principal", "credential", "add", "admin", "--cert-san", "conclave://test/principal/admin")
    site.run("pki", "issue", "--dir", "pki", "--principal", "admin")
    own = shutil.copytree(site.directory / "pki", site.directory / "own")
    clients = sdks.connect(site, ca_cert=own / "ca.pem", timeout=5, **certificate(own, "admin"))
    ciphertexts = {client: client.encrypt("orders", b"data") for client in clients}

    def outcomes():
        return set(concurrently(lambda client: outcome(client.decrypt, ciphertexts[client]), clients))

    site.replace_ca()
    assert outcomes() == {"UNREACHABLE"}

    shutil.copy(site.directory / "pki/ca.pem", own)
    assert outcomes() == {"UNAUTHENTICATED"}

    site.run("pki", "issue", "--dir", "pki", "--principal", "admin")
    shutil.copytree(site.directory / "pki", own, dirs_exist_ok=True)
    assert outcomes() == {b"data"}

    # The restart makes the clients connect while the file is unusable.
    (own / "ca.pem").write_text("half a file")
    site.start()
    site.unseal_all()
    assert outcomes() == {b"data"}
