"""Runs the Python SDK's local encryption for `test_local_encryption.py`, which describes the protocol."""

import json
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import conclave

client = conclave.Client()


def run(op, key, data, context, aad, record, times, **_):
    local, data = client.local(key, context=context), bytes.fromhex(data)
    method = local.decrypt if op == "decrypt" else local.encrypt
    for _ in range(times):
        last = client.encrypt(key, data) if op == "remote" else method(data, aad.encode(), record_id=record.encode())
    return last


def respond(request):
    try:
        with ThreadPoolExecutor(request["callers"]) as pool:
            response = {"data": list(pool.map(lambda _: run(**request), range(request["callers"])))[-1].hex()}
    except conclave.ConclaveError as error:
        response = {"error": error.reason}
    print(json.dumps(response), flush=True)


for line in sys.stdin:
    request = json.loads(line)
    if request["op"] != "fork":
        respond(request)
    elif os.fork() == 0:
        respond(request)
        os._exit(0)
