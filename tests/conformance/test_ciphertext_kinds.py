"""One column can hold every kind of ciphertext, so that it can move to local encryption gradually."""

import base64
import io

import pytest
from sdks import refused

TENANT = b'{"tenant":"a"}'
CONTEXT = b"shop"


@pytest.fixture
def key(kms):
    alias = kms.key()
    kms.admin.keys.rotate_key(key=alias)
    return alias


@pytest.fixture
def column(kms, sdk, key):
    """A ciphertext of each kind, whose plaintext is the name of the kind."""
    local = kms.admin.local(key, context=CONTEXT)
    rows = {
        "remote": kms.admin.encrypt(key, b"remote", TENANT, context=CONTEXT),
        "local-1": local.encrypt(b"local-1", TENANT),
    }

    kms.admin.keys.set_message_format(key=key, message_format=2)
    rows["local-2"] = local.encrypt(b"local-2", TENANT)

    if sdk.has("streams"):
        stream = io.BytesIO()
        kms.admin.encrypt_stream(key, io.BytesIO(b"stream"), stream, TENANT, context=CONTEXT)
        rows["stream"] = stream.getvalue()
    return rows


def test_inspect_names_the_kind_key_and_version_without_a_call(kms, sdk, key, column, scripted):
    key_id = kms.admin.keys.get_key(key=key).key.id
    node = scripted()
    client = scripted.connect(sdk, node)

    for kind, ciphertext in column.items():
        assert vars(client.inspect(ciphertext)) == {"kind": kind, "key_id": key_id, "version": 2}
        for damaged in (b"", ciphertext[:20], ciphertext[1:], ciphertext[:4] + b"\x09" + ciphertext[5:]):
            with refused("CIPHERTEXT_INVALID"):
                client.inspect(damaged)
    assert not node.seen


def test_decrypt_reads_every_kind_of_its_own_key_and_tenant(kms, sdk, key, column):
    client = sdk.connect(kms)
    local = client.local(key, context=CONTEXT)
    other_key = client.local(kms.key(), context=CONTEXT)

    for kind, ciphertext in column.items():
        assert local.decrypt(ciphertext, TENANT) == kind.encode()
        with refused("CIPHERTEXT_INVALID"):
            local.decrypt(ciphertext, b"other")
        with refused("CIPHERTEXT_WRONG_KEY"):
            other_key.decrypt(ciphertext, TENANT)

    texts = {
        b"remote": b"conclave:v1:" + base64.urlsafe_b64encode(column["remote"]).rstrip(b"="),
        b"local-1": base64.encodebytes(column["local-1"]),
        b"local-2": b"\\x" + column["local-2"].hex().encode(),
    }
    assert [local.decrypt(text, TENANT) for text in texts.values()] == list(texts)


def test_a_batch_takes_every_kind_and_names_the_record_that_fails(kms, sdk, key, column):
    client = sdk.connect(kms)
    local = client.local(key, context=CONTEXT)
    rows = [(ciphertext, TENANT) for ciphertext in column.values()]
    plaintexts = [kind.encode() for kind in column]

    assert local.decrypt_many(rows) == plaintexts
    assert local.decrypt_many([]) == local.reencrypt([]) == []

    messages = [result.message for result in local.reencrypt(rows)]
    assert {client.inspect(message).kind for message in messages} == {"local-2"}
    assert local.decrypt_many((message, TENANT) for message in messages) == plaintexts

    for bad in [b"not encrypted", *column.values()]:
        with refused("CIPHERTEXT_INVALID") as caught:
            local.decrypt_many([*rows[:2], (bad, b"other"), *rows[2:]])
        assert caught.value.details["record"] == "2"


def test_a_ciphertext_without_a_record_id_passes_for_a_bound_one_only_on_request(kms, sdk, key, column):
    client = sdk.connect(kms)
    strict = client.local(key, context=CONTEXT)
    # Pasted into a row, the wrapped key of a message would otherwise decrypt to its branch key.
    unbound = [column["local-1"][5:91], *(column[kind] for kind in column.keys() & {"remote", "stream"})]

    for ciphertext in unbound:
        with refused("CIPHERTEXT_INVALID", match="unbound"):
            strict.decrypt(ciphertext, TENANT, b"17")
        with refused("CIPHERTEXT_INVALID", match="unbound"):
            strict.reencrypt([(ciphertext, TENANT, b"17")])

    moving = client.local(key, context=CONTEXT, accept_unbound=True)
    assert moving.decrypt(column["remote"], TENANT, b"17") == b"remote"

    [result] = moving.reencrypt([(column["remote"], TENANT, b"17")])
    assert strict.decrypt(result.message, TENANT, b"17") == b"remote"
    with refused("CIPHERTEXT_INVALID"):
        moving.decrypt(result.message, TENANT, b"18")


def test_what_could_be_a_wrapped_branch_key_decrypts_only_on_request(kms, sdk, key):
    client = sdk.connect(kms)
    strict = client.local(key)
    wrapped = kms.admin.local(key).encrypt(b"row")[5:91]
    shorter, same_length, longer = (client.encrypt(key, bytes(length)) for length in (31, 32, 33))

    for ciphertext in wrapped, wrapped.hex().encode(), base64.encodebytes(wrapped), same_length:
        with refused("CIPHERTEXT_INVALID", match="unbound"):
            strict.decrypt(ciphertext)
        for batch in strict.decrypt_many, strict.reencrypt:
            with refused("CIPHERTEXT_INVALID", match="unbound"):
                batch([ciphertext])

    # The check of the length relies on nothing trimming a binary ciphertext later.
    for padding in b"\n", b"\r\n", b" ", b"\0":
        with refused("CIPHERTEXT_INVALID"):
            strict.decrypt(wrapped + padding)
        with refused("CIPHERTEXT_INVALID"):
            strict.decrypt_many([wrapped + padding])

    assert strict.decrypt_many([shorter, longer]) == [bytes(31), bytes(33)]
    moving = client.local(key, accept_unbound=True)
    assert [moving.decrypt(same_length)] == moving.decrypt_many([same_length]) == [bytes(32)]
