"""The Python SDK under gunicorn's gevent workers, with a client that was created before the fork."""

import http.client
import os
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from support import FULL, listens, read, stop, wait

import conclave

PORT = 8000
# The default run shares its cores with other tests. The key's cache age is an hour, so it still proves a withdrawal.
WITHDRAWAL_S = 2 if FULL else 20


def get(site, path):
    with closing(http.client.HTTPConnection(site.host, PORT, timeout=90)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()


def get_during_change(site, path, *command):
    """Changes the key while the worker spins, and returns the worker's response."""
    marker = site.directory / "spinning"
    marker.unlink(missing_ok=True)

    with ThreadPoolExecutor(1) as pool:
        response = pool.submit(get, site, path)
        wait("the worker spins", marker.exists)
        site.run(*command)
        changed = time.monotonic()

    assert not FULL or time.monotonic() - changed <= WITHDRAWAL_S, response.result()
    return response.result()


@pytest.mark.parametrize("patch", ["before-import", "in-worker"])
def test_a_preloaded_client_works_and_changes_reach_a_busy_worker(site, patch):
    site.cluster()
    site.run("key", "update", "orders", "--max-cache-age", "1h")

    paths = [Path(conclave.__file__).parents[1], Path(__file__).parent / "clients"]
    environment = {"PATCH": patch, "PATIENCE_S": str(2 * WITHDRAWAL_S), "PYTHONPATH": os.pathsep.join(map(str, paths))}
    options = ["--preload", "-k", "gevent", "--bind", f"{site.host}:{PORT}", "--timeout", "0", "--no-control-socket"]
    command = [sys.executable, "-B", "-m", "gunicorn", *options, "gevent_app:application"]
    server = site.spawn("gunicorn", *command, environment=site.environment | environment)
    site.cleanup.callback(stop, server)
    wait("gunicorn listens", lambda: listens(site.host, PORT))

    with ThreadPoolExecutor(4) as pool:
        assert set(pool.map(lambda _: get(site, "/"), range(8))) == {"row"}, read(site.directory / "gunicorn.log")

    assert get_during_change(site, "/reload", "key", "rotate", "orders") == "done"
    assert get(site, "/") == "row"

    assert get_during_change(site, "/export", "key", "disable", "orders", "--yes") == "KEY_STATE"
    site.run("key", "enable", "orders")
    assert get(site, "/") == "row"

    assert stop(server) == 0
    assert "Traceback" not in read(site.directory / "gunicorn.log")


def test_background_threads_end_before_the_interpreter():
    environment = {"PYTHONPATH": str(Path(conclave.__file__).parents[1])}
    command = [sys.executable, "-B", Path(__file__).parent / "clients/gevent_exit.py"]
    done = subprocess.run(command, env=os.environ | environment, capture_output=True, timeout=120, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (0, b"the thread has ended", b"")
