"""The messages, clients and nodes of release 0.2.0 work together with those of this version."""

import dataclasses
import json

import pytest
from messages import TEXT, branch_key_of, decrypt_with_cli, format_of, version_of
from sdks import PYTHON, ROOT, concurrently, outcome, refused, soon
from support import FULL, stop, wait

COMMIT = "cab4c04c"
OLD_PROGRAM = ROOT / "target/releases" / COMMIT / "conclave"
BOUND = {"aad": b"shop", "record_id": b"17"}
FLAGS = ["--aad", "shop", "--record-id", "17"]

uses_the_release = pytest.mark.skipif(not FULL, reason="only the full run builds the last release")


@pytest.fixture
def old_sdk(site):
    """The released Python SDK, under the present driver."""
    site.execute("git", "archive", "--output", site.directory / "old.tar", COMMIT, "sdk/python", cwd=ROOT)
    site.execute("tar", "--no-same-owner", "-xf", "old.tar")

    sdk = dataclasses.replace(PYTHON, name="released", environment={"PYTHONPATH": site.directory / "sdk/python"})
    version = site.execute(sdk.command[0], "-c", "import conclave; print(conclave.__version__)", env=sdk.environment)
    assert version.stdout == "0.2.0\n"
    yield sdk
    sdk.stop()


def test_stored_ciphertexts_of_the_release_decrypt_before_and_after_opting_in(site, sdks):
    site.execute("tar", "--no-same-owner", "-xf", ROOT / "tests/fixtures/releases/0.2.0/messages.tar.gz")
    rows = json.loads((site.directory / "messages.json").read_text())
    assert {row["writer"] for row in rows if row["kind"] == "local-1"} == {"python", "rust", "command line"}

    site.configure()
    site.run("operator", "snapshot", "restore", "backup", "--data-dir", "data-1", "--ledger", "backup.ledger")
    site.run("pki", "issue", "--dir", "pki", "--principal", "admin")
    site.start()
    site.unseal()
    certificate = {"client_cert": "pki/admin.pem", "client_key": "pki/admin.key"}
    admin = sdks[0].connect(site, **certificate)

    def check(message_format):
        for client in sdks.connect(site, **certificate):
            for row in rows:
                if row["kind"] != "stream" or client.sdk.has("streams"):
                    check_row(client, row, message_format)

    check(1)
    opt_in(admin, "orders")
    check(2)

    # Without caching, a node hands out the key of each message.
    admin.call("Keys/SetCacheAge", key="orders", max_cache_age_s=0)
    check(2)


def check_row(client, row, message_format):
    local = client.local("orders", row["context"].encode())
    ciphertext = bytes.fromhex(row["ciphertext"])
    bound = row["aad"].encode(), row["record"].encode()

    info = client.inspect(ciphertext)
    assert (info.kind, info.version) == (row["kind"], row["version"])
    assert local.decrypt(ciphertext, *bound) == row["plaintext"].encode()

    if row["version"] == 1:
        [new] = local.reencrypt([(ciphertext, *bound)])
        assert (format_of(new.message), version_of(new.message)) == (message_format, 3)
        assert local.decrypt(new.message, *bound) == row["plaintext"].encode()


def opt_in(client, key):
    wait("the feature level rises", lambda: client.call("Access/GetCaller").feature_level >= 15)
    client.call("Keys/SetMessageFormat", key=key, message_format=2)


def check_life_of_a_key(site, clients, key):
    """The clients exchange messages of format 1, keep their branch keys, and follow a rotation and a disable."""
    ciphers = [client.local(key) for client in clients]
    messages = [cipher.encrypt(TEXT, **BOUND) for cipher in ciphers]
    assert set(map(format_of, messages)) == {1}

    for _ in range(3):
        site.wait_for_confirmation(key)
    for cipher, own in zip(ciphers, messages, strict=True):
        assert branch_key_of(cipher.encrypt(TEXT, **BOUND)) == branch_key_of(own), cipher
        assert {cipher.decrypt(message, **BOUND) for message in messages} == {TEXT}
        assert cipher.client.decrypt(clients[0].encrypt(key, TEXT)) == TEXT
        assert decrypt_with_cli(site, own, *FLAGS) == TEXT
        assert site.execute(OLD_PROGRAM, "decrypt", *FLAGS, input=own, text=False).stdout == TEXT

    site.execute(OLD_PROGRAM, "key", "rotate", key)
    soon("rotation", lambda: {version_of(cipher.encrypt(TEXT, **BOUND)) for cipher in ciphers} == {2})

    site.execute(OLD_PROGRAM, "key", "disable", key, "--yes")
    soon("disable", lambda: {outcome(cipher.decrypt, messages[0], **BOUND) for cipher in ciphers} == {"KEY_STATE"})
    site.execute(OLD_PROGRAM, "key", "enable", key)
    return messages


@uses_the_release
def test_the_released_sdk_and_command_line_work_also_with_a_key_that_has_opted_in(kms, sdks, old_sdk):
    old = old_sdk.connect(kms)
    check_life_of_a_key(kms, [old, *sdks.having("format_1").connect(kms)], kms.key())

    key = kms.key(message_format=2)
    [message] = check_life_of_a_key(kms, [old], key)
    rewrapped = kms.execute(OLD_PROGRAM, "rewrap", "--aad", "shop", input=message, text=False).stdout
    assert version_of(rewrapped) == 2
    assert key in kms.execute(OLD_PROGRAM, "key", "show", key).stdout

    # The released command line does not know the setting, and must not reset it.
    kms.execute(OLD_PROGRAM, "key", "policy", key, "--max-cache-age", "30m")
    kms.execute(OLD_PROGRAM, "key", "policy", key, "--rotate-every", "90d")
    for client in sdks.connect(kms):
        assert {client.local(key).decrypt(stored, **BOUND) for stored in (message, rewrapped)} == {TEXT}

        newer = client.local(key).encrypt(bytes(100))
        assert format_of(newer) == 2
        with refused("CIPHERTEXT_INVALID", match="newer release"):
            old.local(key).decrypt(newer)


@uses_the_release
@pytest.mark.needs("format_1")
def test_the_sdks_work_at_every_stage_of_an_upgrade(site, sdks, old_sdk):
    current = site.server_program
    site.server_program = [OLD_PROGRAM]
    site.cluster(3)
    site.server_program = current

    key = site.key()
    running = [sdk.connect(site).local(key) for sdk in (old_sdk, *sdks)]
    stored = []

    def use_running_clients():
        stored.extend(cipher.encrypt(TEXT) for cipher in running)
        assert {cipher.decrypt(message) for cipher in running for message in stored} == {TEXT}

    for node in site.nodes:
        # After the first round, node 1 runs this version and node 3 the release.
        ends = [[f"{site.ip(end)}:7400"] for end in (1, 3)]
        clients = [sdk.connect(site, addrs=addrs) for addrs in ends for sdk in (old_sdk, *sdks)]
        check_life_of_a_key(site, clients, site.key())
        for client in clients:
            if client.sdk is not old_sdk:
                check_new_methods_before_the_upgrade(site, client)
            client.close()

        use_running_clients()
        stop(site.nodes[node])
        site.start(node)
        site.unseal_all()
        use_running_clients()

    # Running clients take up the new format with their next branch key.
    opt_in(sdks[0].connect(site), key)
    assert len({cipher.index("email", TEXT) for cipher in running[1:]}) == 1
    site.admin.keys.rotate_key(key=key)
    old, *new = running
    concurrently(lambda cipher: soon(f"{cipher} switches", lambda: format_of(cipher.encrypt(TEXT)) == 2), new)

    stored.extend(cipher.encrypt(TEXT) for cipher in running)
    assert format_of(old.encrypt(TEXT)) == 1
    assert all(cipher.decrypt_many(stored) == [TEXT] * len(stored) for cipher in new)


@uses_the_release
def test_key_update_and_key_trim_do_nothing_by_halves_on_released_nodes(site):
    site.server_program = [OLD_PROGRAM]
    site.cluster()
    site.run("key", "rotate", "orders")

    combined = site.run("key", "update", "orders", "--rotate-every=30d", "--max-versions=200", check=False)
    assert "a command of its own" in combined.stderr
    assert site.json("key", "show", "orders")["key"]["rotation"] is None

    trim = ["key", "trim", "orders", "--below=2", "--yes"]
    site.run(*site.run(*trim, check=False).stderr.split("run: conclave ")[1].split())
    assert "will be erased" in site.run(*trim).stdout


def check_new_methods_before_the_upgrade(site, client):
    local = client.local(site.key())
    local.load([b"a", b"b"])
    records = [(local.encrypt(TEXT, b"a"), b"a"), (client.encrypt(local.key, TEXT, b"b"), b"b")]
    assert local.decrypt_many(records) == [TEXT] * 2

    site.admin.keys.rotate_key(key=local.key)
    for renewed in [row.message for row in local.reencrypt(records)], local.rewrap(records):
        assert [client.inspect(ciphertext).version for ciphertext in renewed] == [2, 2]
        assert local.decrypt_many(zip(renewed, (b"a", b"b"), strict=True)) == [TEXT] * 2

    opted_in = outcome(client.call, "Keys/SetMessageFormat", key=local.key, message_format=2)
    # The release does not know the call, which it reports differently in gRPC and in Connect.
    assert opted_in in ("FEATURE_LEVEL", "UNIMPLEMENTED", "NOT_FOUND")

    client.call("Keys/SetCacheAge", key=local.key, max_cache_age_s=0)
    assert local.decrypt_many(records) == [TEXT] * 2
