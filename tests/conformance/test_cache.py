"""The cache holds thousands of tenants, reports its use, and serves a client through an outage."""

import pytest
from sdks import outcome, refused, soon
from support import FULL

# More than one request or one stream can hold.
TENANTS = 10_000 if FULL else 1_100


def test_thousands_of_tenants_stay_cached_by_default(site, sdks):
    site.cluster()
    tenants = [b'{"tenant":"%d"}' % number for number in range(TENANTS)]

    for sdk in sdks:
        client = sdk.connect(site, timeout=60)
        local = client.local(site.key(message_format=1 if sdk.has("format_1") else 2))
        local.load(tenants)
        loaded = client.cache_stats()

        for tenant in tenants[:10] + tenants[-10:]:
            assert local.decrypt(local.encrypt(b"row", tenant), tenant) == b"row"

        stats = client.cache_stats()
        assert (stats.hits - loaded.hits, stats.misses - loaded.misses) == (40, 0), sdk
        assert (stats.entries, stats.evictions, stats.capacity) == (TENANTS, 0, 100_000), sdk


def test_a_full_cache_evicts_the_least_recently_used_tenant(kms, sdk, cached_format):
    client = sdk.connect(kms, cache_size=2)
    local = client.local(kms.key(message_format=cached_format))

    misses = []
    for tenant in (b"a", b"b", b"a", b"c", b"a", b"b"):
        assert local.decrypt(local.encrypt(b"row", tenant), tenant) == b"row"
        misses.append(client.cache_stats().misses)

    assert misses == [1, 2, 2, 3, 3, 4]
    assert vars(client.cache_stats()) == {"hits": 8, "misses": 4, "evictions": 2, "entries": 2, "capacity": 2}


def test_a_cache_without_room_is_refused(kms, sdk):
    with refused(sdk.reasons["bad_setting"], match="cache.size"):
        sdk.connect(kms, cache_size=0)


def test_a_withdrawal_reaches_uses_that_need_several_streams(kms, sdk):
    key = kms.key(message_format=2)
    name, token_file = kms.user(f"key:{key}")
    # The condition makes each tenant a use of its own, and 256 KiB of associated data fill a stream.
    kms.admin.bind_role("Reader", principal=name, scope=f"key:{key}", context={"app": "shop"})
    tenants = [b'{"app":"shop","tenant":"%08000d"}' % number for number in range(40)]
    client = sdk.connect(kms, token_file=token_file)

    client.local(key).load(tenants)
    kms.wait_for_confirmation(key)
    assert client.cache_stats().entries == len(tenants)

    kms.admin.keys.disable_key(key=key)
    soon("withdrawal", lambda: client.cache_stats().entries == 0)
    assert outcome(client.local(key).encrypt, b"row", tenants[-1]) == "KEY_STATE"


@pytest.mark.needs("format_1")
def test_in_an_outage_a_client_reads_what_it_writes_or_has_read_if_it_may(site, sdks):
    site.cluster()
    key = site.key()
    previous = site.key()
    rows = [(site.admin.local(name).encrypt(b"row", b"a"), b"a") for name in (key, previous)]
    unread = site.admin.local(key).encrypt(b"row", b"b")

    _, token_file = site.user(f"key:{key}", "Encrypter")
    encrypters = [client.local(key) for client in sdks.connect(site, token_file=token_file)]
    readers = [client.local(key, previous_keys=[previous]) for client in sdks.connect(site)]
    for local in encrypters + readers:
        local.encrypt(b"row")
    for local in readers:
        local.decrypt_many(rows)

    site.nodes[1].kill()
    site.nodes[1].wait()

    for local in readers:
        assert local.decrypt(local.encrypt(b"new")) == b"new"
        assert local.decrypt_many(rows) == [local.decrypt(*row) for row in rows] == [b"row"] * 2
        assert outcome(local.decrypt, unread, b"b") == "UNREACHABLE"
    for local in encrypters:
        assert outcome(local.decrypt, local.encrypt(b"new")) == "UNREACHABLE"
