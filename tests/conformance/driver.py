"""A driver process, and the line protocol that `README.md` describes."""

import contextlib
import itertools
import json
import os
import signal
import subprocess
import threading
from concurrent.futures import Future

# Calls have deadlines of their own, so this one only ends a test whose driver hangs.
RESPONSE_TIMEOUT_S = 300
EXIT_TIMEOUT_S = 60


class SdkError(Exception):
    """An error that an SDK has returned."""

    def __init__(self, reason, message, next, details, request_id, retry_after):
        super().__init__(f"{reason}: {message}; next: {next}")
        self.reason = reason
        self.message = message
        self.next = next
        self.details = details
        self.request_id = request_id
        self.retry_after = retry_after


class Driver:
    """Threads can share a driver, and their requests run concurrently."""

    def __init__(self, name, command, environment, directory=None):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        self.process = subprocess.Popen(command, cwd=directory, env=environment, **pipes)
        self._name = name
        self._ids = itertools.count()
        self._pending = {}
        self._input_lock = threading.Lock()
        threading.Thread(target=self._read_responses, daemon=True).start()

    def request(self, **fields):
        """Returns the result, or raises `SdkError`. Fields that are `None` are left out."""
        request = {name: value for name, value in fields.items() if value is not None} | {"id": next(self._ids)}
        self._pending[request["id"]] = future = Future()
        with self._input_lock:
            print(json.dumps(request, default=_encode), file=self.process.stdin, flush=True)

        response = future.result(RESPONSE_TIMEOUT_S)
        if "crash" in response:
            raise ChildProcessError(f"the {self._name} driver failed in {fields['op']}: {response['crash']}")
        if "error" in response:
            error = SdkError(**response["error"])
            error.add_note(f"returned by the {self._name} SDK for {fields['op']}")
            raise error
        return response["result"]

    def stop(self, may_be_killed=False):
        """Ends the input, and fails unless the driver exits cleanly. A race detector reports through the status."""
        self.process.send_signal(signal.SIGCONT)
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()

        try:
            status = self.process.wait(EXIT_TIMEOUT_S)
        finally:
            self.process.kill()
        if status and not (may_be_killed and status == -signal.SIGKILL):
            raise ChildProcessError(f"the {self._name} driver has exited with {status}")

    def _read_responses(self):
        try:
            with self.process.stdout as lines:
                for line in lines:
                    response = json.loads(line, object_hook=_decode)
                    self._pending.pop(response["id"]).set_result(response)
        finally:
            for future in list(self._pending.values()):
                future.set_result({"crash": "its output has ended or is invalid"})


def _encode(value):
    return {"$hex": value.hex()} if isinstance(value, bytes) else os.fspath(value)


def _decode(value):
    return bytes.fromhex(value["$hex"]) if "$hex" in value else value
