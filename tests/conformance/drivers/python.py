"""Runs the Python SDK for the conformance suite. `tests/conformance/README.md` describes the protocol."""

import io
import json
import os
import re
import sys
import threading
import traceback
import typing
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import conclave
from conclave import _codec

clients = {}
output_lock = threading.Lock()


def main():
    for line in sys.stdin:
        request = json.loads(line, object_hook=lambda value: bytes.fromhex(value["$hex"]) if "$hex" in value else value)
        threading.Thread(target=serve, args=[request], daemon=True).start()

    # Requests that still run must not delay the exit.
    os._exit(0)


def serve(request):
    line = respond_in_child(request) if request.pop("fork", False) else respond(request)
    with output_lock:
        print(line, flush=True)


def respond_in_child(request):
    read_end, write_end = os.pipe()
    if (child := os.fork()) == 0:
        with open(write_end, "w") as writer:
            print(respond(request), file=writer)
        os._exit(0)

    os.close(write_end)
    with open(read_end) as reader:
        line = reader.readline().rstrip()
    os.waitpid(child, 0)
    return line


def respond(request):
    response = {"id": request.pop("id")}
    try:
        response["result"] = run(**request)
    except conclave.ConclaveError as error:
        details = dict(error.details)
        response["error"] = {
            "reason": error.reason,
            "message": error.args[0],
            "next": details.pop("next", ""),
            "details": details,
            "request_id": error.request_id,
            "retry_after": error.retry_after,
        }
    except Exception:
        response["crash"] = traceback.format_exc()
    return json.dumps(response, default=lambda data: {"$hex": data.hex()})


def run(op, client, times=1, callers=1, approval_reason=None, **fields):
    if op == "connect":
        # The client reads the environment by itself, and has no event loop.
        options = {name: value for name, value in fields.items() if name not in ("from_env", "idle_event_loop")}
        accepted = options.pop("accepting", None)
        connected = conclave.Client(**options)
        clients[client] = connected.accepting(accepted) if accepted else connected
        return None
    if op == "close":
        return clients.pop(client).close()

    target = clients[client].with_approval_reason(approval_reason) if approval_reason else clients[client]
    operation = (local_operation if op.startswith("local.") else client_operation)(op, target, **fields)

    def repeat(_=None):
        for _ in range(times - 1):
            operation()
        return operation()

    if callers == 1:
        return repeat()
    with ThreadPoolExecutor(callers) as pool:
        return list(pool.map(repeat, range(callers)))[-1]


def client_operation(op, client, key="", data=b"", aad=b"", signature=b"", asynchronous=False, **options):
    return {
        "call": lambda: call(client, **options),
        "encrypt": lambda: client.encrypt(key, data, aad, **options),
        "decrypt": lambda: client.decrypt(data, aad, key=key, **options),
        "rewrap": lambda: client.rewrap(data, aad, key=key, **options),
        "encrypt_stream": lambda: stream(partial(client.encrypt_stream, key, **options), data, aad),
        "decrypt_stream": lambda: stream(partial(client.decrypt_stream, key=key, **options), data, aad),
        "sign": lambda: client.sign(key, data, **options).signature,
        "verify": lambda: client.verify(key, data, signature, **options),
        "decapsulate": lambda: client.decapsulate(key, data, **options),
        "derive_shared_secret": lambda: client.derive_shared_secret(key, data, **options),
        "inspect": lambda: attributes(conclave.inspect(data), "kind", "key_id", "version"),
        "cache_stats": lambda: attributes(client.cache_stats(), "hits", "misses", "evictions", "entries", "capacity"),
        "renew_token_file": lambda: _codec.encode(client.renew_token_file()),
    }[op]


def local_operation(
    op, client, key, data=b"", aad=b"", record_id=b"", column=None, records=(), tenants=(), timeout=None, **options
):
    local = client.local(key, **options)
    records = [(record["data"], record["aad"], record["record_id"]) for record in records]
    return {
        "local.encrypt": lambda: local.encrypt(data, aad, record_id=record_id),
        "local.decrypt": lambda: local.decrypt(data, aad, record_id=record_id),
        "local.load": lambda: local.load(tenants),
        "local.index": lambda: local.index(column, data, aad),
        "local.lookup": lambda: local.lookup(column, data, aad),
        "local.decrypt_many": lambda: local.decrypt_many(records),
        "local.rewrap": lambda: local.rewrap(records),
        "local.reencrypt": lambda: [
            attributes(row, "message", "index") for row in local.reencrypt(records, column, timeout=timeout)
        ],
    }[op]


def call(client, method, request):
    service, name = method.split("/")
    function = getattr(getattr(client, service.lower()), snake_case(name))

    hints = typing.get_type_hints(function)
    arguments = {}
    for field, value in request.items():
        hint = hints[snake_case(field)]
        required = typing.get_args(hint)[0] if type(None) in typing.get_args(hint) else hint
        arguments[snake_case(field)] = _codec._decoder(required)(value)
    return _codec.encode(function(**arguments))


def stream(function, data, aad):
    function(io.BytesIO(data), target := io.BytesIO(), aad)
    return target.getvalue()


def attributes(value, *names):
    return {name: getattr(value, name) for name in names}


def snake_case(name):
    return re.sub("(?<=.)([A-Z])", r"_\1", name).lower()


if __name__ == "__main__":
    main()
