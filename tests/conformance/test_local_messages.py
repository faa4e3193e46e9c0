"""Local messages of both formats: how many calls they take, and that every SDK and the command line read them."""

import base64
import random
import shutil

import pytest
from messages import (
    TEXT,
    branch_key_of,
    ciphers_of,
    decrypt_with_cli,
    format_of,
    keys_of_both_formats,
    salt_of,
    version_of,
)
from sdks import outcome, refused, soon
from support import FULL, stop, wait

CONTEXT = "mandant-ä"
BOUND = {"aad": b"shop", "record_id": b"17"}


def test_a_key_of_format_1_must_allow_caching(kms, sdk):
    key = kms.key(cache_age=None)
    local = sdk.connect(kms).local(key)
    with refused("KEY_KIND"):
        local.encrypt(TEXT)

    kms.admin.keys.set_cache_age(key=key, max_cache_age_s=60)
    assert local.decrypt(local.encrypt(TEXT)) == TEXT


@pytest.mark.needs("format_1")
def test_many_messages_of_format_1_take_one_call(kms, sdk):
    key = kms.key()
    message = sdk.connect(kms).local(key).encrypt(TEXT, times=12_500, callers=8)
    assert sdk.connect(kms).local(key).decrypt(message, times=100, callers=8) == TEXT

    wait("the audit records", lambda: len(kms.calls(key)) >= 2)
    assert sorted(record.action for record in kms.calls(key)) == ["Decrypt", "GenerateDataKey"]


def test_many_messages_of_format_2_take_one_call(kms, sdk):
    key = kms.key(message_format=2)
    local = sdk.connect(kms).local(key)
    message = local.encrypt(TEXT, times=12_500 if FULL else 100, callers=8)
    assert local.decrypt(message, times=100, callers=8) == TEXT

    # One call for derived keys is recorded under both actions.
    wait("the audit records", lambda: len(kms.calls(key)) >= 2)
    assert sorted(record.action for record in kms.calls(key)) == ["Decrypt", "GenerateDataKey"]


@pytest.mark.needs("fork")
def test_a_fork_repeats_no_salt_and_inherits_no_key(kms, sdk):
    client = sdk.connect(kms, own_process=True, idle_event_loop=True)
    for local in ciphers_of([client], keys_of_both_formats(kms)):
        messages = [local.encrypt(TEXT, fork=fork) for fork in (False, True, True, False, False)]
        assert len({salt_of(message)[:12] for message in messages}) == len(messages)
        assert {local.decrypt(message) for message in messages} == {TEXT}

        def fetches(key=local.key):
            return sum(record.action == "GenerateDataKey" for record in kms.calls(key))

        wait("the parent and each child fetch a branch key", lambda: fetches() == 3)
        assert len(set(map(branch_key_of, messages))) == (3 if format_of(messages[0]) == 1 else 1)


@pytest.mark.parametrize("message_format", [1, 2])
def test_every_change_to_a_message_or_its_bindings_is_refused(kms, sdk, message_format):
    local = sdk.connect(kms).local(kms.key(message_format=message_format), CONTEXT.encode())
    message = local.encrypt(TEXT, **BOUND)
    assert local.decrypt(message, **BOUND) == TEXT

    for name in *BOUND, "context":
        assert outcome(local.decrypt, message, **BOUND | {name: b"other"}) == "CIPHERTEXT_INVALID", name
    assert outcome(local.decrypt, message, **BOUND, key="orders") == "CIPHERTEXT_WRONG_KEY"

    for position in range(len(message)):
        changed = message[:position] + bytes([message[position] ^ 1]) + message[position + 1 :]
        assert outcome(local.decrypt, changed, **BOUND) in ("CIPHERTEXT_INVALID", "CIPHERTEXT_WRONG_KEY"), position


@pytest.mark.parametrize("message_format", [1, 2])
def test_the_command_line_reads_large_and_saved_messages(kms, sdks, message_format):
    local = sdks[0].connect(kms).local(kms.key(message_format=message_format))
    message = local.encrypt(TEXT)
    for saved in base64.encodebytes(message), message.hex().encode(), b" \\x" + message.hex().encode() + b"\r\n":
        assert decrypt_with_cli(kms, saved) == TEXT
    assert b"CIPHERTEXT_INVALID" in kms.run("decrypt", input=message[:-1], text=False, check=False).stderr

    large = random.Random(1).randbytes(1 << 20)
    assert decrypt_with_cli(kms, local.encrypt(large)) == large


def test_messages_cross_between_all_readers_after_a_rotation_and_a_restore(site, sdks):
    site.cluster()
    keys = keys_of_both_formats(site)
    clients = sdks.connect(site)
    writers = [client.local(key, CONTEXT.encode()) for key in keys.values() for client in clients]
    flags = ["--aad", "shop", "--context", CONTEXT]

    def write(**bound):
        return [writer.encrypt(TEXT, **bound) for writer in writers]

    def check(readers, messages, **bound):
        for message in messages:
            for reader in readers:
                assert reader.local(keys[format_of(message)], CONTEXT.encode()).decrypt(message, **bound) == TEXT

    def check_stored(readers):
        check(readers, old + new, **BOUND)
        assert {decrypt_with_cli(site, message, *flags, "--record-id", "17") for message in old + new} == {TEXT}

    old = write(**BOUND)
    for key in keys.values():
        site.admin.keys.rotate_key(key=key)
    soon("rotation", lambda: set(map(version_of, write(**BOUND))) == {2})
    new = [*write(**BOUND), site.run("rewrap", *flags, input=old[0], text=False).stdout]
    assert (set(map(version_of, old)), set(map(version_of, new))) == ({1}, {2})
    check_stored(clients)

    _, operator = site.user("cluster", "Operator")
    site.run("--token-file", operator, "operator", "snapshot", "save", "--out", "backup")
    site.wait_for_confirmation(keys[2])
    stop(site.nodes[1])
    assert "drain timed out" not in (site.directory / "node-1.log").read_text(), "an open stream delays the shutdown"

    shutil.rmtree(site.directory / "data-1")
    site.run("operator", "snapshot", "restore", "backup", "--data-dir", "data-1", "--ledger", "backup.ledger")
    site.start()
    site.unseal()
    check_stored(sdks.connect(site))
    check(clients, write())
