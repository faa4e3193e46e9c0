"""Local encryption and the spreading of calls, in both SDKs.

Each SDK runs in a driver process, which can be paused and forked. A driver reads one JSON request a line, runs it
`times` times in each of `callers` concurrent callers, and responds with the last `data` or with an `error`.
"""

import asyncio
import base64
import collections
import io
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import pytest
from support import FULL, stop, wait
from test_python_sdk import ROOT, client_of

import conclave
from conclave import _key_cache, _local_message, errors

DRIVERS = {
    "python": [sys.executable, Path(__file__).parent / "clients/local_driver.py"],
    "rust": [Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "debug/examples/local-driver"],
}
TEXT = b"attack at dawn"
# The default run shares its cores with other tests. The keys' cache age is an hour, so it still proves a withdrawal.
WITHDRAWAL_S = 2 if FULL else 20


class Driver:
    def __init__(self, site, sdk, token="admin.token"):
        environment = site.environment | {"CONCLAVE_TOKEN_FILE": str(token), "PYTHONPATH": os.pathsep.join(sys.path)}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self.process = site.cleanup.enter_context(
            subprocess.Popen(DRIVERS[sdk], cwd=site.directory, env=environment, **pipes)
        )
        site.cleanup.callback(self.process.kill)

    def __call__(self, op="encrypt", data=TEXT, **options):
        """Returns bytes, or the reason of an error."""
        defaults = {"key": "orders", "context": "", "aad": "", "record": "", "times": 1, "callers": 1}
        print(json.dumps(defaults | {"op": op, "data": data.hex()} | options), file=self.process.stdin, flush=True)
        response = json.loads(self.process.stdout.readline())
        return response.get("error") or bytes.fromhex(response["data"])


def drivers(site, token="admin.token"):
    return [Driver(site, sdk, token) for sdk in DRIVERS]


def allow(site, key="orders", age="1h"):
    site.run("key", "policy", key, "--max-cache-age", age)


def branch_key(message):
    assert isinstance(message, bytes), message
    return message[5:91]


def version(message):
    return int.from_bytes(branch_key(message)[22:26])


def soon(what, condition):
    began = time.monotonic()
    wait(what, condition, WITHDRAWAL_S)
    print(f"{what}: {time.monotonic() - began:.2f} s")
    assert time.monotonic() - began <= WITHDRAWAL_S, what


def uses(site, action):
    return [it for it in site.records() if it.get("action") == action]


def holders(site):
    return site.json("key", "impact", "orders")["cache_holders"]


def wait_for_a_check(site):
    before = holders(site)
    wait("the keys are confirmed again", lambda: holders(site) != before)


def decrypt_with_cli(site, message, *options):
    return site.run("decrypt", *options, input=message, text=False).stdout


def test_the_vectors_hold(monkeypatch):
    blocks = (ROOT / "crates/formats/tests/vectors/local-message.txt").read_text().split("\n\n")[1:]
    assert len(blocks) == 3
    for block in blocks:
        key, wrapped, salt, _, record, plaintext, message = (
            bytes.fromhex(it.split("=")[1]) for it in block.splitlines()
        )
        monkeypatch.setattr(os, "urandom", lambda _, salt=salt: salt)
        cipher = _local_message.BranchKey(key, wrapped)
        assert (cipher.encrypt(plaintext, record), cipher.decrypt(message, record)) == (message, plaintext)


def test_many_messages_take_one_call_and_a_fork_repeats_nothing(site):
    site.cluster()
    both = drivers(site)
    assert [it() for it in both] == ["KEY_KIND"] * 2
    allow(site)
    refused = len(uses(site, "GenerateDataKey"))
    for driver in both:
        assert driver("decrypt", driver(times=12_500, callers=8), times=100, callers=8) == TEXT
    assert (len(uses(site, "GenerateDataKey")) - refused, len(uses(site, "Decrypt"))) == (2, 2)
    for driver in both:
        messages = [driver("fork"), driver("fork"), driver(), driver()]
        assert len({it[91:103] for it in messages}) == 4
        assert len({branch_key(it) for it in messages}) == 3, "each child must fetch and watch a key of its own"
        assert {driver("decrypt", it) for it in messages} == {TEXT}


def test_messages_go_everywhere_also_after_a_rotation_and_a_restore(site):
    site.cluster()
    allow(site)
    both, bound = drivers(site), {"aad": "shop", "context": "mandant-ä", "record": "17"}
    flags = ["--aad", "shop", "--context", "mandant-ä"]
    messages = [it(**bound) for it in both]
    site.run("key", "rotate", "orders")
    soon("rotation", lambda: all(version(it(**bound)) == 2 for it in both))
    messages += [it(**bound) for it in both]
    messages.append(site.run("rewrap", *flags, input=messages[0], text=False).stdout)
    assert [version(it) for it in messages] == [1, 1, 2, 2, 2]

    def check(readers):
        for message in messages:
            assert [it("decrypt", message, **bound) for it in readers] == [TEXT] * 2
            assert decrypt_with_cli(site, message, *flags, "--record-id", "17") == TEXT

    check(both)
    site.run("key", "create", "other")
    for driver, message in zip(both, messages, strict=False):
        for name in bound:
            assert driver("decrypt", message, **bound | {name: "other"}) == "CIPHERTEXT_INVALID", name
        assert driver("decrypt", message, **bound, key="other") == "CIPHERTEXT_WRONG_KEY"
        for at in range(len(message)):
            changed = message[:at] + bytes([message[at] ^ 1]) + message[at + 1 :]
            assert driver("decrypt", changed, **bound) in ("CIPHERTEXT_INVALID", "CIPHERTEXT_WRONG_KEY"), at
    plain, large = both[0](), os.urandom(1 << 20)
    for saved in (base64.encodebytes(plain), plain.hex().encode(), b" \\x" + plain.hex().encode() + b"\r\n"):
        assert decrypt_with_cli(site, saved) == TEXT
    assert decrypt_with_cli(site, both[0](data=large)) == large
    assert b"CIPHERTEXT_INVALID" in site.run("decrypt", input=plain[:-1], text=False, check=False).stderr
    site.run(
        "--token-file", site.principal("olga", "cluster", "Operator"), "operator", "snapshot", "save", "--out", "a"
    )
    stop(site.nodes[1])
    shutil.rmtree(site.directory / "data-1")
    site.run("operator", "snapshot", "restore", "a", "--data-dir", "data-1", "--ledger", "a.ledger")
    site.start()
    site.unseal()
    check(drivers(site))
    assert both[0]("decrypt", both[1]()) == both[1]("decrypt", both[0]()) == TEXT


def test_an_open_stream_does_not_delay_a_shutdown(site):
    site.cluster()
    allow(site)
    # The Rust driver would, because its runtime stands still between requests and cannot close its other connection.
    branch_key(Driver(site, "python")())
    wait_for_a_check(site)
    stop(site.nodes[1])
    assert "drain timed out" not in (site.directory / "node-1.log").read_text()


def test_every_kind_of_revocation_reaches_the_clients(site):
    site.cluster()
    site.principal("mary", "instance:default", "Manager")
    # Each case has a key and a principal of its name. Then come the results of encrypting and of decrypting.
    cases = {
        "disable": ("key disable {0} --yes", "KEY_STATE", "KEY_STATE"),
        "delete": ("key delete {0} --yes", "KEY_STATE", "KEY_STATE"),
        "unbind": ("role unbind Reader --principal {0} --scope key:{0}", "PERMISSION_DENIED", "PERMISSION_DENIED"),
        "principal": ("principal disable {0}", "UNAUTHENTICATED", "UNAUTHENTICATED"),
        "suspend": ("principal suspend {0}", "PERMISSION_DENIED", "PERMISSION_DENIED"),
        "off": ("key policy {0} --max-cache-age off", "KEY_KIND", TEXT),
        "limit": ("key policy {0} --max-uses 1000", "KEY_KIND", TEXT),
        "approval": ("policy set key:{0} --operations Decrypt --approvers 2 --yes", "KEY_KIND", "APPROVAL_REQUIRED"),
        "seal": ("operator seal --yes", "SEALED", "SEALED"),
    }

    def check(key, command, *expected):
        site.run("key", "create", key)
        allow(site, key)
        token = site.principal(key, f"key:{key}", "Reader")
        calls = [partial(it, key=key) for it in drivers(site, token)]
        messages = [call() for call in calls]
        calls += [partial(it, "decrypt", messages[0], key=key) for it in drivers(site, token)]
        assert [call() for call in calls[2:]] == [TEXT] * 2
        site.run(*command.format(key).split())
        began = time.monotonic()

        def delay(call, result):
            # The start of the call counts, because a call that meets a sealed cluster retries before it fails.
            while (elapsed := time.monotonic() - began) <= WITHDRAWAL_S and call() != result:
                time.sleep(0.02)
            return elapsed

        with ThreadPoolExecutor(len(calls)) as pool:
            longest = max(pool.map(delay, calls, [result for result in expected for _ in DRIVERS]))
        print(f"{key}: {longest:.2f} s")
        assert longest <= WITHDRAWAL_S, key
        if key == "approval":
            check_approver_learns_of_branch_key(site, messages[0])

    for name, case in cases.items():
        check(name, *case)


def check_approver_learns_of_branch_key(site, message):
    (site.directory / "message").write_bytes(message)
    [request] = json.loads(site.run("approval", "list", "-o", "json").stdout)["requests"]

    shown = site.run("approval", "show", request["id"], "--ciphertext", "message")
    assert "opens every message under that branch key" in shown.stdout
    assert "every message that has the same branch key" in shown.stderr


def test_a_cached_key_serves_only_its_own_credential_context_and_action(site):
    site.cluster()
    allow(site)
    own, token = '{"tenant":"a"}', site.principal("shop", "key:orders")
    site.run("role", "bind", "Encrypter", "--principal", "shop", "--scope", "key:orders", "--context", "tenant=a")
    both = drivers(site, token)
    messages = [it(aad=own) for it in both]
    wait_for_a_check(site)
    for driver, message in zip(both, messages, strict=True):
        assert branch_key(driver(aad=own)) == branch_key(message)
        assert {driver(aad='{"tenant":"b"}'), driver(), driver("decrypt", message, aad=own)} == {"PERMISSION_DENIED"}
    assert [it["principal"] for it in holders(site)] == ["shop"]
    assert "CACHED BY" in site.run("key", "impact", "orders").stdout
    token.write_text(site.principal("guest", "key:orders", "Viewer").read_text())
    site.run("principal", "disable", "shop")
    for driver in both:
        # The refused call makes the client read the other token.
        assert [driver("remote"), driver(aad=own)] == ["PERMISSION_DENIED"] * 2


def test_clients_that_are_paused_or_cut_off_stop_at_the_age_limit(site):
    site.cluster()
    allow(site, age="3s")
    paused, cut_off = drivers(site), drivers(site)
    for driver in paused + cut_off:
        branch_key(driver())
    wait_for_a_check(site)
    for driver in paused:
        driver.process.send_signal(signal.SIGSTOP)
    # Confirmations pile up in the sockets of the paused clients, and must not count when they wake.
    wait_for_a_check(site)
    site.nodes[1].kill()
    site.nodes[1].wait()
    lost = time.monotonic()
    for driver in cut_off:
        branch_key(driver())
    wait("the age limit passes", lambda: time.monotonic() > lost + 3)
    for driver in paused + cut_off:
        driver.process.send_signal(signal.SIGCONT)
        assert {driver() for _ in range(5)} == {"UNREACHABLE"}


def test_a_failover_fails_nothing_and_revocation_passes_a_silent_node(site):
    site.cluster(3)
    allow(site)
    leader = site.json("status")["cluster"]["leader"]
    others = [f"{site.ip(it)}:7400" for it in site.nodes if it != leader]
    site.environment["CONCLAVE_ADDR"] = ",".join([f"{site.ip(leader)}:7400", *others])
    both = drivers(site)
    keys = [branch_key(it()) for it in both]
    site.environment["CONCLAVE_ADDR"] = ",".join(others)
    wait_for_a_check(site)
    site.nodes[leader].send_signal(signal.SIGSTOP)
    change = threading.Thread(target=site.run, args=["key", "create", "after-failover"])
    change.start()
    while change.is_alive():
        assert [branch_key(it()) for it in both] == keys
    site.run("key", "rotate", "orders")
    rotated = time.monotonic()
    for driver in both:
        # The call that misses the cache may wait for the silent node, so the time counts until a call begins.
        while (began := time.monotonic()) and version(driver()) == 1:
            assert began - rotated < WITHDRAWAL_S
    assert site.json("key", "impact", "orders")["cache_holders_incomplete"] == [leader]


@pytest.mark.parametrize("limit", ["watches_per_principal", "watches_per_node"])
def test_a_client_beyond_the_limit_of_streams_keeps_no_key(site, limit):
    site.cluster(extra=f"[limits]\n{limit} = 1")
    allow(site)
    first = Driver(site, "rust")
    kept = branch_key(first())
    wait_for_a_check(site)
    for driver in drivers(site):
        key = branch_key(driver())
        soon("refused stream", lambda driver=driver, key=key: branch_key(driver()) != key)
    assert branch_key(first()) == kept


@pytest.mark.parametrize("sdk", DRIVERS)
def test_concurrent_calls_use_every_node_and_worker(site, sdk):
    site.cluster(3, api="workers = 4")
    driver = Driver(site, sdk)

    def written():
        sizes = collections.Counter()
        for path in site.directory.glob("data-*/audit/uses-*"):
            sizes[path.parts[-3], path.name.split("-")[1]] += path.stat().st_size
        return sizes

    def is_spread():
        before = written()
        assert isinstance(driver("remote", callers=64, times=10), bytes)
        grown = written() - before
        shares = [
            sum(size for (node, _), size in grown.items() if node == f"data-{it}") / grown.total() for it in site.nodes
        ]
        print(shares, len(grown))
        return min(shares) >= 0.2 and len(grown) == 12

    wait("the calls are spread", is_spread, 30)
    site.nodes[2].kill()
    assert isinstance(driver("remote", callers=64, times=5), bytes)


def test_the_python_cache_is_bounded_and_ends_with_its_client(site, monkeypatch):
    site.cluster()
    allow(site)
    monkeypatch.setattr(_key_cache, "MAX_USES", 2)
    client = client_of(site)
    keys = [branch_key(client.local("orders").encrypt(TEXT, it.encode())) for it in "abacab"]
    assert keys[0] == keys[2] == keys[4]
    assert keys[1] != keys[5]
    client.close()
    wait("the watcher ends", lambda: all(it.name != "conclave-watch" for it in threading.enumerate()), 20)


def test_the_asyncio_client_has_every_call_and_contexts(site):
    site.cluster()
    allow(site)
    files = {"ca_cert": site.directory / "pki/ca.pem", "token_file": site.directory / "admin.token"}
    large = os.urandom(100_000)
    stream = site.run("encrypt", "orders", "--context", "t1", input=large, text=False).stdout

    async def main():
        async with conclave.AsyncClient(site.environment["CONCLAVE_ADDR"], **files) as client:
            assert {it for it in dir(client_of(site)) if not it.startswith("_")} <= set(dir(client))
            site.nodes[1].send_signal(signal.SIGSTOP)
            # A call that blocked the event loop would never be answered.
            asyncio.get_running_loop().call_later(0.1, site.nodes[1].send_signal, signal.SIGCONT)
            made = await asyncio.gather(*(client.encrypt("orders", TEXT, context="t1") for _ in range(10)))
            assert decrypt_with_cli(site, await client.rewrap(made[0], context="t1"), "--context", "t1") == TEXT
            with pytest.raises(errors.CiphertextInvalidError):
                await client.decrypt(made[0])
            data_key = await client.generate_data_key("orders", context=b"t1")
            assert await client.decrypt(data_key.wrapped, context="t1") == data_key.plaintext
            await client.decrypt_stream(io.BytesIO(stream), plain := io.BytesIO(), context="t1")
            assert plain.getvalue() == large
            await client.encrypt_stream("orders", io.BytesIO(large), again := io.BytesIO(), context="t1")
            assert decrypt_with_cli(site, again.getvalue(), "--context", "t1") == large
            await client.keys.rotate_key(key="orders")
            items = [conclave.v1.RewrapRequest(ciphertext=made[0], context=it) for it in (b"t1", b"t2")]
            good, bad = (await client.crypto.batch_rewrap(items=items)).results
            assert (good.done.version, bad.refused.reason) == (2, "CIPHERTEXT_INVALID")
            local = client.in_instance("default").local("orders")
            assert await local.decrypt(memoryview(await local.encrypt(TEXT))) == TEXT
            assert [key.aliases async for key in client.list_keys()] == [["orders"]]

    asyncio.run(main())
