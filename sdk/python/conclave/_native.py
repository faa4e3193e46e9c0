"""Threads, locks and TLS that work whether or not gevent has patched the standard library, and whenever it has."""

import atexit
import contextlib
import os
import ssl
import sys
import threading
from collections.abc import Callable
from typing import Any

EXIT_PATIENCE_S = 2


def start_thread(name: str, run: Callable[[], None]) -> None:
    """Starts a daemon thread of the operating system. A greenlet would starve in a busy process, and survive a fork.

    gevent ties a socket to the thread that opened it, so `run` must open its own connections.
    """
    start = _unpatched("start_new_thread")
    if start is None:
        threading.Thread(target=run, name=name, daemon=True).start()
        return

    start(_run_with_hub, (run,))


def _run_with_hub(run: Callable[[], None]) -> None:
    """Ends `run` when the program exits. A thread that the interpreter ends inside a greenlet can crash the process."""
    gevent = sys.modules["gevent"]
    hub, main, process, running = gevent.get_hub(), gevent.getcurrent(), os.getpid(), new_lock()

    def end() -> None:
        if os.getpid() == process:
            hub.loop.run_callback_threadsafe(main.throw, gevent.GreenletExit)
            running.acquire(timeout=EXIT_PATIENCE_S)

    with running:
        atexit.register(end)
        try:
            with contextlib.suppress(gevent.GreenletExit):
                run()
        finally:
            atexit.unregister(end)
            hub.destroy(destroy_loop=True)


def new_lock() -> "threading.Lock":
    """Returns a lock to share with such a thread. It blocks all greenlets, so its holder must not do I/O."""
    allocate: Callable[[], threading.Lock] = _unpatched("allocate_lock") or threading.Lock
    return allocate()


def adopt_context(context: ssl.SSLContext) -> None:
    """Makes a context that was created before gevent patched `ssl` work with the patched sockets.

    gevent's subclass adds no state. Building a new context instead would fail for credentials that came from a pipe.
    """
    if ssl.SSLContext.__module__.startswith("gevent.") and not isinstance(context, ssl.SSLContext):
        context.__class__ = ssl.SSLContext


def _unpatched(name: str) -> Any:
    """Returns the original of a function of `_thread`, or `None` if gevent has not replaced it."""
    monkey = sys.modules.get("gevent.monkey")
    return monkey.get_original("_thread", name) if monkey and monkey.is_module_patched("_thread") else None
