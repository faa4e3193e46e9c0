"""Input past KMIP's limits, sent to a node whose memory is capped."""

import contextlib
import re
from pathlib import Path

import pytest
from kmip_support import (
    Client,
    create_many,
    creation,
    field,
    named,
    payload_of,
    refuses,
    request,
    secret_registration,
    start,
    tls_context,
)
from support import FULL, read, wait


def nested(levels):
    return field("server_information", [nested(levels - 1)] if levels > 1 else [])


def test_input_just_above_each_limit_is_refused(site):
    site.server_program[:0] = ["prlimit", f"--data={2 << 30}"]
    start(site)
    client, pad = Client(site), field("data", b"")
    uid, largest = client.new(creation(), True), 128 * 1024 - len(request([("query", pad)]))
    # An empty request has three levels and nine fields. A created key has four attributes, with 110 bytes.
    for limit, send, refusal in [
        (13, lambda n: client.call("query", nested(n)), "INVALID_MESSAGE.*16 levels"),
        (4087, lambda n: client.call("query", *[pad] * n), "INVALID_MESSAGE.*4096 fields"),
        (100, lambda n: payload_of(client.batch(*[("query",)] * n)[-1]), "INVALID_MESSAGE.*1 to 100"),
        (7500, lambda n: client.new(secret_registration(bytes(n))), "INVALID_FIELD.*7500"),
        (60, lambda n: client.new(creation(*map(named, map(str, range(n))))), "INVALID_FIELD.*attributes per"),
        (16384 - 114, lambda n: client.new(creation(named("n" * n))), "INVALID_FIELD.*bytes of attributes"),
        (65536, lambda n: client.cipher(uid, "encrypt", bytes(n)), "INVALID_FIELD"),
        (1024, lambda n: client.revoke(uid, revocation_message="m" * n), "INVALID_FIELD.*1024"),
        (largest, lambda n: Client(site).call("query", data=bytes(n)), "INVALID_MESSAGE.*131072"),
    ]:
        refuses(refusal, send, limit + 1)
        send(limit)
    large = [creation(named("n" * 16000)), *[("get_attributes",)] * 99]
    refuses("RESPONSE_TOO_LARGE", payload_of, client.batch(*large)[-1])

    # The refusal does not wait for the announced bytes.
    for start_bytes, cause in (bytes.fromhex("42007801fffffff8"), "the limit is"), (b"POST /kmip HTTP/1.1", "HTTP"):
        other = Client(site, minor=0)
        refuses(cause, payload_of, *other.send(start_bytes))
        assert other.socket.recv(1) == b""
    damaged = request([("get", field("unique_identifier", "hunter2"))]).replace(b"hunter2", b"hunter\xff")
    refuses("INVALID_MESSAGE: UniqueIdentifier has an invalid", payload_of, *client.send(damaged))
    causes = ["UniqueIdentifier has an invalid", "not a KMIP request", "16 levels"]
    wait("the causes are logged", lambda: all(it in read(site.directory / "node-1.log") for it in causes))
    assert "hunter" not in read(site.directory / "node-1.log")

    context, unfinished = tls_context(site), request([("query", field("data", bytes(largest)))])[:-1]
    for _ in range(900 if FULL else 400):
        with contextlib.suppress(OSError):
            Client(site, context=context).socket.sendall(unfinished)
    assert len(client.get(uid)) == len(Client(site).get(uid)) == 32
    assert int(re.search(r"VmHWM:\s+(\d+)", read(Path(f"/proc/{site.nodes[1].pid}/status")))[1]) < 256 * 1024


def test_idle_and_surplus_connections_are_closed(site):
    start(site, settings="max_connections = 1\nidle_s = 5")
    first, second = Client(site), Client(site)
    assert first.locate() == first.locate() == second.locate() == []
    assert second.socket.recv(1) == b"" and first.locate() == []
    assert first.socket.recv(1) == b""
    third = Client(site)
    assert third.locate() == third.locate() == []
    wait("the cause is logged", lambda: "kmip.max_connections" in read(site.directory / "node-1.log"))


@pytest.mark.skipif(not FULL, reason="creates ten thousand objects")
def test_a_search_with_too_many_results_must_be_paged(site):
    start(site)
    create_many(site, 1, 10_100)
    client = Client(site)
    refuses("RESPONSE_TOO_LARGE", client.locate)
    first, rest = client.locate(maximum_items=10_000), client.locate(offset_items=10_000)
    assert (len(first), len({*first, *rest})) == (10_000, 10_100)
