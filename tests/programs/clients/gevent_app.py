"""A WSGI application for `test_gevent.py`. It uses its client before gunicorn forks."""

import os

if os.environ["PATCH"] == "before-import":
    from gevent import monkey

    monkey.patch_all()

import time
from pathlib import Path

import conclave

client = conclave.Client(timeout=60)
local = client.local("orders")
preloaded = local.encrypt(b"row")


def spin_until(condition):
    """Never lets another greenlet run, as a long export would not."""
    Path("spinning").touch()
    deadline = time.monotonic() + float(os.environ["PATIENCE_S"])
    while time.monotonic() < deadline:
        if condition():
            return "done"
    return "timed out"


def round_trip():
    message = local.encrypt(local.decrypt(preloaded))
    return client.decrypt(client.encrypt("orders", local.decrypt(message))).decode()


def await_reload():
    """After a rotation, the old branch key still decrypts, and the reloader adds a new one."""
    entries = client.cache_stats().entries
    return spin_until(lambda: client.cache_stats().entries > entries)


def export():
    return spin_until(lambda: local.decrypt(preloaded) != b"row")


def application(environ, start_response):
    try:
        body = {"/": round_trip, "/reload": await_reload, "/export": export}[environ["PATH_INFO"]]()
    except conclave.ConclaveError as error:
        body = error.reason

    start_response("200 OK", [])
    return [body.encode()]
