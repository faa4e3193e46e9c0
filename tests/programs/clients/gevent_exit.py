"""A program for `test_gevent.py` that forks and exits while a thread of the SDK waits in its hub."""

from gevent import monkey

monkey.patch_all()

import os  # noqa: E402
import sys  # noqa: E402
import time  # noqa: E402

from conclave import _native  # noqa: E402

started = _native.new_lock()
started.acquire()


def run():
    try:
        started.release()
        time.sleep(600)
    finally:
        os.write(1, b"the thread has ended")


_native.start_thread("waiting", run)
started.acquire()
if child := os.fork():
    sys.exit(os.waitpid(child, 0)[1])
