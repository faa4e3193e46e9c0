"""Format 2: a key opts in and out, and a loaded tenant needs no node."""

from concurrent.futures import ThreadPoolExecutor

from messages import TEXT, format_of, version_of
from sdks import outcome, refused, soon
from support import wait

TENANTS = [b'{"tenant":"%d"}' % number for number in range(5)]


def test_running_clients_follow_the_format_and_go_on_reading_both(kms, sdks):
    key = kms.key()
    ciphers = [client.local(key) for client in sdks.connect(kms)]
    messages = [local.encrypt(TEXT) for local in ciphers]
    assert {format_of(message) for message in messages} == {1}

    def select(number):
        kms.admin.keys.set_message_format(key=key, message_format=number)
        soon(f"format {number}", lambda: all(format_of(local.encrypt(TEXT)) == number for local in ciphers))
        messages.extend(local.encrypt(TEXT) for local in ciphers)

    select(2)
    stored = ciphers[0].index("email", TEXT)
    select(1)

    for local in ciphers + [client.local(key) for client in sdks.connect(kms)]:
        assert local.decrypt_many(messages) == [TEXT] * len(messages)
        assert local.lookup("email", TEXT) == [stored]
        rows = local.reencrypt(messages, "email")
        assert {(format_of(row.message), row.index) for row in rows} == {(1, stored)}


def test_a_reader_needs_one_entry_for_all_writers_and_versions(kms, sdks):
    key = kms.key(message_format=2)
    readers = [client.local(key) for client in sdks.connect(kms)]

    # Each message is read before the readers' watches need to have reported its version.
    for version, sdk in enumerate(sdks * 2, start=1):
        message = sdk.connect(kms).local(key).encrypt(TEXT)
        assert version_of(message) == version
        for local in readers:
            assert local.decrypt(message) == TEXT
            assert local.client.cache_stats().entries <= 1
        kms.admin.keys.rotate_key(key=key)


def test_a_refused_tenant_does_not_keep_the_others_from_loading(kms, sdk):
    key = kms.key(message_format=2)
    name, token_file = kms.user(f"key:{key}")
    kms.admin.bind_role("Reader", principal=name, scope=f"key:{key}", context={"tenant": ["0", "2"]})
    client = sdk.connect(kms, token_file=token_file)

    with refused("PERMISSION_DENIED") as caught:
        client.local(key).load(TENANTS[:3])

    assert caught.value.details["record"] == "1"
    assert client.cache_stats().entries == 2


def test_a_batch_whose_items_are_all_unauthenticated_reads_the_token_file_again(kms, sdk):
    key = kms.key(message_format=2)
    name, token_file = kms.user(f"key:{key}", "Reader")
    writer, reader = (sdk.connect(kms, token_file=token_file).local(key) for _ in range(2))
    rows = [kms.admin.encrypt(key, TEXT)] * 2

    kms.admin.access.revoke_token(token_id=writer.client.call("Access/GetCaller").token.id)
    assert outcome(writer.encrypt, TEXT) == outcome(reader.decrypt_many, rows) == "UNAUTHENTICATED"

    token_file.write_text(kms.admin.access.create_token(principal=name).secret)
    assert writer.decrypt(writer.encrypt(TEXT)) == TEXT
    assert reader.decrypt_many(rows) == [TEXT] * 2


def test_a_batch_may_have_more_tenants_than_the_cache(kms, sdk):
    key = kms.key(message_format=2)
    rows = [(kms.admin.local(key).encrypt(tenant, tenant), tenant) for tenant in TENANTS]
    local = sdk.connect(kms, cache_size=2).local(key)

    messages = [row.message for row in local.reencrypt(rows, "name")]

    assert local.decrypt_many(zip(messages, TENANTS, strict=True)) == TENANTS


def test_a_withdrawal_stops_a_loop_that_never_yields(kms, sdk):
    key = kms.key(message_format=2)
    client = sdk.connect(kms, own_process=True, idle_event_loop=True)

    with ThreadPoolExecutor(1) as pool:
        loop = pool.submit(outcome, client.local(key).encrypt, TEXT, times=10**8)
        try:
            wait("the loop uses the cache", lambda: client.cache_stats().hits)
            kms.admin.keys.disable_key(key=key)
            soon("withdrawal", loop.done)
        finally:
            client.process.kill()
    assert loop.result() == "KEY_STATE"


def test_loaded_tenants_stay_loaded_through_a_rotation_and_work_without_any_node(site, sdks):
    site.cluster()
    key = site.key(message_format=2)
    writer = site.admin.local(key)
    workers = {}
    for sdk in sdks:
        name, token_file = site.user(f"key:{key}", "Reader")
        workers[name] = sdk.connect(site, token_file=token_file).local(key)
        workers[name].load(TENANTS)

    def write_rows(local):
        return [(local.encrypt(TEXT, tenant), tenant, local.index("email", TEXT, tenant)) for tenant in TENANTS]

    def have_reloaded():
        fetched = {record.principal for record in site.calls(key) if record.version == 2}
        entries = {local.client.cache_stats().entries for local in workers.values()}
        return fetched >= workers.keys() and entries == {len(TENANTS)}

    rows = write_rows(writer)
    site.admin.keys.rotate_key(key=key)
    rows += write_rows(writer)
    wait("the idle workers have reloaded their tenants", have_reloaded)

    site.nodes[1].kill()
    site.nodes[1].wait()

    for local in workers.values():
        rows += write_rows(local)
        assert version_of(rows[-1][0]) == 2
    for local in workers.values():
        assert local.decrypt_many(row[:2] for row in rows) == [TEXT] * len(rows)
        assert all(index in local.lookup("email", TEXT, tenant) for _, tenant, index in rows)
        assert outcome(local.encrypt, TEXT, b"not loaded") == "UNREACHABLE"
        assert outcome(local.reencrypt, [rows[0][:2]]) == "UNREACHABLE", "only a node can tell the primary version"
