"""A caller who may not hold a branch key makes one call for each message."""

import pytest
from messages import TEXT, format_of, salt_of, version_of
from sdks import outcome, refused

from conclave import v1

TENANT = b'{"tenant":"a"}'


def cipher_with_role(kms, sdk, key, role):
    _, token_file = kms.user(f"key:{key}", role)
    return sdk.connect(kms, token_file=token_file).local(key, context=b"shop")


def require_approval(kms, sdk, key, action):
    """Returns a function that expects an operation to need approval, and approves it."""
    _, token_file = kms.user(f"key:{key}", "Manager")
    approver = sdk.connect(kms, token_file=token_file)
    kms.run("policy", "set", f"key:{key}", "--operations", action, "--approvers", "2", "--yes")

    def approve(operation, *arguments):
        with refused("APPROVAL_REQUIRED") as caught:
            operation(*arguments)
        approver.call("Approvals/Approve", id=caught.value.details["approval"])

    return approve


def test_encrypters_and_decrypters_get_no_branch_key_and_exchange_messages_with_its_holders(kms, sdks):
    key = kms.key(message_format=2)
    encrypters = [cipher_with_role(kms, sdk, key, "Encrypter") for sdk in sdks]
    decrypters = [cipher_with_role(kms, sdk, key, "Decrypter") for sdk in sdks]
    holders = [cipher_with_role(kms, sdk, key, "Reader") for sdk in sdks]

    messages = [writer.encrypt(TEXT, TENANT, b"17") for writer in encrypters * 2 + holders]
    assert {format_of(message) for message in messages} == {2}
    assert len({salt_of(message) for message in messages}) == len(messages)

    for reader in decrypters + holders:
        assert reader.decrypt_many((message, TENANT, b"17") for message in messages) == [TEXT] * len(messages)
        assert outcome(reader.decrypt, messages[0], TENANT, b"18") == "CIPHERTEXT_INVALID"
        assert outcome(reader.decrypt, messages[0], b"other", b"17") == "CIPHERTEXT_INVALID"

    for local in encrypters:
        assert outcome(local.decrypt, messages[0], TENANT, b"17") == "PERMISSION_DENIED"
        assert outcome(local.index, "email", TEXT, TENANT) == "PERMISSION_DENIED"
    for local in decrypters:
        assert outcome(local.encrypt, TEXT, TENANT) == "PERMISSION_DENIED"
    assert {local.client.cache_stats().entries for local in encrypters + decrypters} == {0}


def test_both_permissions_must_hold_for_the_same_tenant(kms, sdk):
    key = kms.key(message_format=2)
    name, token_file = kms.user(f"key:{key}", "Encrypter")
    kms.admin.bind_role("Decrypter", principal=name, scope=f"key:{key}", context={"tenant": "a"})
    local = sdk.connect(kms, token_file=token_file).local(key)
    other = b'{"tenant":"b"}'

    local.load([TENANT, other])

    assert local.decrypt(local.encrypt(TEXT, TENANT), TENANT) == TEXT
    assert outcome(local.decrypt, local.encrypt(TEXT, other), other) == "PERMISSION_DENIED"
    assert local.client.cache_stats().entries == 1


@pytest.mark.parametrize("operation", ["encrypt", "decrypt", "index"])
def test_a_client_starts_to_cache_as_soon_as_the_key_allows_it(kms, sdk, operation):
    key = kms.key(cache_age=None, message_format=2)
    message = kms.admin.local(key).encrypt(TEXT)
    local = sdk.connect(kms).local(key)
    arguments = {"encrypt": [TEXT], "decrypt": [message], "index": ["email", TEXT]}[operation]

    def hits_in(times):
        before = local.client.cache_stats().hits
        getattr(local, operation)(*arguments, times=times)
        return local.client.cache_stats().hits - before

    assert hits_in(3) == 0

    kms.admin.keys.set_cache_age(key=key, max_cache_age_s=3_600)
    # One call learns of the change, and the next fetches the branch key.
    assert hits_in(10) >= 8


@pytest.mark.parametrize("message_format", [1, 2])
def test_an_approval_opens_one_message_once(kms, sdk, message_format):
    key = kms.key(message_format=message_format)
    approved, other = (kms.admin.local(key).encrypt(TEXT, TENANT) for _ in range(2))
    approve = require_approval(kms, sdk, key, "Decrypt")
    local = sdk.connect(kms).local(key)

    approve(local.decrypt, approved, TENANT)

    assert outcome(local.decrypt, other, TENANT) == "APPROVAL_REQUIRED"
    assert local.decrypt(approved, TENANT) == TEXT
    assert outcome(local.decrypt, approved, TENANT) == "APPROVAL_REQUIRED"


def test_an_approval_permits_one_encryption_or_one_lookup(kms, sdk):
    key = kms.key(message_format=2)
    stored = kms.admin.local(key).index("email", TEXT)
    approve = require_approval(kms, sdk, key, "Encrypt,Decrypt")
    local = sdk.connect(kms).local(key)

    approve(local.encrypt, TEXT)
    assert format_of(local.encrypt(TEXT)) == 2
    assert outcome(local.encrypt, TEXT) == "APPROVAL_REQUIRED"

    approve(local.lookup, "email", TEXT)
    assert local.lookup("email", TEXT) == [stored]
    assert outcome(local.lookup, "email", TEXT) == "APPROVAL_REQUIRED"


@pytest.mark.parametrize("refuses", [True, False])
def test_a_usage_limit_counts_each_message_once(kms, sdk, refuses):
    key = kms.key(message_format=2)
    kms.admin.keys.set_key_policy(key=key, usage_limit=v1.UsageLimit(uses=3, refuses=refuses))
    local = sdk.connect(kms).local(key)

    messages = [local.encrypt(TEXT) for _ in range(3)]
    assert [version_of(message) for message in messages] == [1, 1, 1]

    assert outcome(lambda: version_of(local.encrypt(TEXT))) == ("USAGE_LIMIT" if refuses else 2)
    assert local.decrypt_many(messages) == [TEXT] * 3


def test_load_asks_again_for_branch_keys_that_were_withheld(kms, sdk):
    key = kms.key(cache_age=None, message_format=2)
    client = sdk.connect(kms)
    client.local(key).load([TENANT])
    assert client.cache_stats().entries == 0

    kms.admin.keys.set_cache_age(key=key, max_cache_age_s=3_600)
    client.local(key).load([TENANT])
    assert client.cache_stats().entries == 1
