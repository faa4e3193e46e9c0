"""The Python SDK's cache by itself, for the races and the long times that a cluster cannot produce on demand."""

import sys

from conclave import v1
from conclave._local.branch_keys import WrappedKey
from conclave._local.cache import LIFETIME_S, Grant, KeyCache
from conclave._local.uses import ENCRYPT, UNWRAP, Confirmation, KeyRequest
from conclave._platform import now

AGE_S = 3_600
WRITE = KeyRequest("orders", b"", b"", ENCRYPT)
READ = KeyRequest("orders", b"", b"", UNWRAP, b"own")
READ_OTHER = KeyRequest("orders", b"", b"", UNWRAP, b"other")


def new_cache(capacity=10):
    """The tests take the parts of the watcher and the reloader."""
    return KeyCache(capacity, lambda *_: None, lambda _: None)


def insert(cache, *requests, ticket=None):
    uses = {request: v1.CachedUse(key=request.key, encrypts=request.purpose == ENCRYPT) for request in requests}
    cache.insert(requests[0], Grant(WrappedKey(bytes(32), bytes(86)), uses, AGE_S), ticket or cache.ticket())


def confirm(cache, uses, age_s, at):
    cache.confirm(uses, v1.WatchKeysAnswer(max_cache_age_s=[age_s] * len(uses)), Confirmation(at))


def test_a_response_from_before_an_own_change_waits_for_a_check():
    cache = new_cache()
    ticket = cache.ticket()

    cache.note_change()
    insert(cache, WRITE, ticket=ticket)

    assert not cache.get(WRITE)
    assert not cache.take_reloads()[0]

    [uses] = cache.uses_of(lambda _: True)
    confirm(cache, uses, AGE_S, now())
    assert cache.get(WRITE)


def test_pauses_double_up_to_a_limit_and_start_over_after_a_quiet_minute():
    backoff = new_cache().backoff
    moment = 0

    for quiet_s, pause_s in (0, 1), (0, 2), (5, 4), (0, 8), (0, 16), (0, 30), (60, 1):
        moment += quiet_s
        backoff.note_failure(moment)
        backoff.note_failure(moment + 0.5)

        assert backoff.remaining_s(moment) == pause_s
        moment += pause_s


def test_nothing_that_was_in_flight_refills_a_cleared_cache():
    cache = new_cache()
    ticket = cache.ticket()

    cache.clear()
    insert(cache, WRITE, ticket=ticket)
    cache.retry_reloads([WRITE], ticket)

    assert not cache.get(WRITE)
    assert not cache.take_reloads()[0]


def test_a_withdrawn_key_stays_withdrawn_and_does_not_harm_its_successor():
    cache = new_cache()
    insert(cache, READ)
    [old_stream] = cache.uses_of(lambda _: True)

    confirm(cache, old_stream, 0, now())
    insert(cache, READ_OTHER)

    for age_s in (AGE_S, 0):
        confirm(cache, old_stream, age_s, now())
        assert not cache.get(READ)
        assert cache.get(READ_OTHER)


def test_after_a_day_tenants_are_reloaded_without_the_keys_of_old_messages():
    cache = new_cache()
    insert(cache, WRITE, READ)
    insert(cache, READ_OTHER)
    [uses] = cache.uses_of(lambda _: True)

    confirm(cache, uses, AGE_S, now() + LIFETIME_S / 2)
    assert cache.stats().entries == 2

    confirm(cache, sorted(uses, key=lambda use: use.item.encrypts), AGE_S, now() + LIFETIME_S)
    assert cache.stats().entries == 0
    assert cache.take_reloads()[0] == {WRITE}


def test_the_work_of_an_insertion_does_not_grow_with_the_cache():
    def executed_lines(capacity):
        cache = new_cache(capacity)
        for number in range(capacity):
            insert(cache, WRITE._replace(key=f"key-{number}"))
        events = []

        def trace(frame, event, _):
            if "_local" in frame.f_code.co_filename:
                events.append(event)
            return trace

        previous = sys.gettrace()
        sys.settrace(trace)
        try:
            insert(cache, WRITE)
            assert cache.get(WRITE)
        finally:
            sys.settrace(previous)

        assert cache.stats().evictions == 1
        return events.count("line")

    assert 0 < executed_lines(2_500) < 2 * executed_lines(1)
