"""The Windows client and both SDKs, under Wine, with a Linux node. Wine does not enforce access control lists."""

import contextlib
import hashlib
import os
import re
import ssl
import subprocess
import termios
import tty
from pathlib import Path

import pytest
from builds import ROOT, WINDOWS, WINDOWS_CLIENT, WINDOWS_EXAMPLES, WINDOWS_PYTHON
from support import Site, wait
from wine_prefix import windows_path

# Windows' text mode would change the line endings, and stop at the byte 0x1A. The length takes several chunks.
BINARY = (b"\r\n" + bytes(range(256))) * 1000
EXIT_APPROVAL_NEEDED = 4
PYTHON_SDK = {"PYTHONPATH": windows_path(ROOT / "sdk/python")}


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with contextlib.ExitStack() as cleanup:
        site = Site(tmp_path_factory.mktemp("windows"), cleanup)
        site.environment["CONCLAVE_TIMEOUT"] = "60s"
        site.cluster()
        site.run("key", "create", "demo")
        site.run("key", "update", "demo", "--max-cache-age", "5m", "--yes")
        yield site


@pytest.fixture
def client(wine, site):
    return wine.program(WINDOWS_CLIENT, site.directory, site.environment)


@pytest.fixture
def sealed(site):
    """Restarts the node. The other tests get it back unsealed, even if this one fails."""
    site.start()
    yield
    if is_sealed(site):
        site.unseal_all()


def application_variables(site, name):
    return site.environment | {
        "CONCLAVE_CA_CERT": windows_path(site.directory / "pki/ca.pem"),
        "CONCLAVE_TOKEN_FILE": windows_path(site.principal(name, "key:demo", "Encrypter", "Decrypter")),
    }


def decrypt_on_linux(site, path, *options):
    return site.run("decrypt", path, *options, text=False).stdout


def is_sealed(site):
    return site.json("status", check=False)["nodes"][0]["sealed"]


def type_at_console(client, *arguments, prompt, reply):
    """Runs a command on a terminal, which Wine turns into a console. Returns the visible characters of its output."""
    keyboard, device = os.openpty()
    os.set_blocking(keyboard, False)
    output = bytearray()

    def read_screen():
        with contextlib.suppress(BlockingIOError):
            while chunk := os.read(keyboard, 4096):
                output.extend(chunk)
        return re.sub(rb"\x1b\[[?\d;]*\w|\s", b"", output)

    command = ["setsid", "--ctty", *client.command, *arguments]
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), device)
    process = subprocess.Popen(command, cwd=client.directory, env=client.environment, **streams)
    try:
        wait("the prompt", lambda: prompt in read_screen())
        # Until then, Linux would echo and translate the keys.
        wait("Wine takes over the terminal", lambda: not termios.tcgetattr(device)[tty.LFLAG] & termios.ICANON)
        os.write(keyboard, reply + b"\r")
        wait("the command ends", lambda: read_screen() and process.poll() is not None)
        assert process.returncode == 0, output
        return read_screen()
    finally:
        process.kill()
        os.close(keyboard)
        os.close(device)


def test_the_tests_of_the_platform_crate_pass(wine, tmp_path):
    executables = (WINDOWS / "platform-tests.txt").read_text().splitlines()
    output = b"".join(wine.program(executable, tmp_path).run().stdout for executable in executables)
    assert re.search(rb"test result: ok\. [1-9]", output)


def test_the_platform_tests_of_the_python_sdk_pass(wine, tmp_path):
    tests = windows_path(Path(__file__).with_name("test_python_platform.py"))
    python = wine.program(WINDOWS_PYTHON, tmp_path, PYTHON_SDK)
    assert b" passed" in python.run("-B", "-m", "pytest", "-p", "no:cacheprovider", tests).stdout


def test_an_encrypted_share_and_a_piped_share_unseal_the_node(site, client, sealed):
    site.execute("age-keygen", "-o", "custodian.key")
    site.execute("age", "--encrypt", "-i", "custodian.key", "-o", "shares/share-1.age", "shares/share-1.txt")

    client.run("operator", "unseal", "--share-file", r"shares\share-1.age", "--identity", "custodian.key")
    assert is_sealed(site)

    share = (site.directory / "shares/share-2.txt").read_bytes().replace(b"\n", b"\r\n")
    client.run("operator", "unseal", "--share-file", "-", input=share)
    assert not is_sealed(site)


def test_a_share_typed_at_the_console_is_not_shown(site, client, sealed):
    share = (site.directory / "shares/share-2.txt").read_bytes().splitlines()
    site.run("operator", "unseal", "--share-file", "shares/share-1.txt")

    screen = type_at_console(client, "operator", "unseal", prompt=b"hidden", reply=b"\r".join(share))
    assert not is_sealed(site)
    assert not [line for line in share[1:] if line.replace(b" ", b"") in screen]


def test_two_signed_approvals_delete_a_key(site, client):
    approvers = ["mary", "max"]
    site.run("key", "create", "contracts")
    with (site.directory / "trusted").open("w") as trusted:
        for name in approvers:
            site.principal(name, "key:contracts", "Manager")
            site.execute("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", name)
            client.run("principal", "credential", "add", name, "--signing-key", f"{name}.pub")
            trusted.write(f"{name} {(site.directory / f'{name}.pub').read_text()}")
    site.run("policy", "set", "key:contracts", "--preset", "dual-delete", "--signed", "--yes")

    client.run("--token-file", "mary.token", "key", "delete", "contracts", "--yes", code=EXIT_APPROVAL_NEEDED)
    [request] = client.json("approval", "list", "--state", "open")["requests"]
    for name in approvers:
        assert site.json("key", "show", "contracts")["key"]["state"] == "Enabled"
        client.run("--token-file", f"{name}.token", "approval", "approve", request["id"], "--sign-key", name, "--yes")
    assert site.json("key", "show", "contracts")["key"]["state"] == "PendingDeletion"

    client.run("audit", "export", "--out", "evidence")
    site.run("approval", "verify", "evidence", "--approval", request["id"], "--trust", "trusted")


def test_binary_data_survives_files_and_pipes(site, client, tmp_path):
    original, encrypted, restored = (tmp_path / name for name in ("Zoë's data", "data.enc", "restored"))
    original.write_bytes(BINARY)

    client.run("encrypt", "orders", windows_path(original), "--out", windows_path(encrypted))
    client.run("decrypt", windows_path(encrypted), "--out", windows_path(restored))
    assert restored.read_bytes() == decrypt_on_linux(site, encrypted) == BINARY

    ciphertext = client.run("encrypt", "orders", input=BINARY).stdout
    assert client.run("decrypt", input=ciphertext).stdout == BINARY

    client.run("decrypt", "--out", windows_path(tmp_path / "truncated"), input=ciphertext[:-1], code=1)
    assert set(tmp_path.iterdir()) == {original, encrypted, restored}


def test_a_token_file_is_renewed_in_place(site, client):
    token = site.principal("renewing", "key:orders", "Reader")
    old = token.read_text()

    client.run("--token-file", token.name, "token", "renew", "--token-out", token.name)
    assert token.read_text() != old
    assert "renewing" in site.run("--token-file", token, "whoami").stdout


def test_a_profile_supplies_the_address_the_ca_and_the_token(wine, site, tmp_path):
    authority = ssl.PEM_cert_to_DER_cert((site.directory / "pki/ca.pem").read_text())
    login = ["login", site.environment["CONCLAVE_ADDR"], "--ca-fingerprint", hashlib.sha256(authority).hexdigest()]
    wine.program(WINDOWS_CLIENT, site.directory).run(*login, "--profile", "work", "--token-file", "admin.token")
    assert list(wine.prefix.glob("drive_c/users/*/AppData/Local/conclave/profiles/work*"))

    elsewhere = wine.program(WINDOWS_CLIENT, tmp_path)
    assert b"orders" in elsewhere.run("key", "list").stdout

    elsewhere.run("login", "--remove", "work")
    assert b"work" in elsewhere.run("--profile", "work", "key", "list", code=2).stderr


def test_the_rust_sdk_encrypts_locally(wine, site, tmp_path):
    variables = application_variables(site, "rust")
    (tmp_path / "backup.tar").write_bytes(BINARY)

    output = wine.program(WINDOWS_EXAMPLES / "local.exe", tmp_path, variables).run().stdout
    assert output == b"attack at dawn\ncache hits: 1\n"
    assert decrypt_on_linux(site, tmp_path / "field.enc") == b"attack at dawn"

    wine.program(WINDOWS_EXAMPLES / "stream.exe", tmp_path, variables).run()
    assert (tmp_path / "restored.tar").read_bytes() == BINARY
    assert decrypt_on_linux(site, tmp_path / "backup.enc", "--aad", "backup 7") == BINARY


def test_the_python_sdk_encrypts_locally_and_renews_its_token(wine, site, tmp_path):
    variables = application_variables(site, "python") | PYTHON_SDK
    (tmp_path / "backup.tar").write_bytes(BINARY)
    old_token = (site.directory / "python.token").read_text()

    script = windows_path(Path(__file__).with_name("python_sdk_user.py"))
    done = wine.program(WINDOWS_PYTHON, tmp_path, variables).run("-B", script)

    assert (done.stdout, done.stderr) == (b"win32\r\n", b"")
    assert decrypt_on_linux(site, tmp_path / "field.enc") == b"attack at dawn"
    assert (tmp_path / "restored.tar").read_bytes() == decrypt_on_linux(site, tmp_path / "backup.enc") == BINARY
    assert (site.directory / "python.token").read_text() != old_token
