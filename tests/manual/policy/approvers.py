"""The people who approve. They act only on a request that a job's output names, and check what the job asks of them.

This program runs in the page's shell, which knows the cluster. `steps.sh` calls it for `conclave`, and `session.py` for
other programs. A job's output is in the files JOB.out and JOB.err.
"""

import json
import os
import re
import subprocess
import sys
from typing import Any

FOLDER = "/run/manual/policy"
# A line with the job and the ID for each request that an output has named.
NAMED = f"{FOLDER}/named"
# The session reads this file, because a pipeline or a retrying step can hide an exit code.
FAILURES = f"{FOLDER}/failures"
# Holds the session's instructions for the current command.
ORDERS = f"{FOLDER}/orders"
APPROVERS = ("second", "third")

REQUEST = re.compile(r"approval approve ([0-9a-f-]{36})")
REPEAT = re.compile(r"run this command again|repeat the call")
NEVER_WAITS = re.compile(r"\b(encrypt|decrypt|key disable|token renew|operator (seal|drill|snapshot save))\b")
RESULT_OPTIONS = ("--out", "--token-out", "--plain-out", "--wrapped-out")

Request = dict[str, Any]
# A token file and a signing key.
Signer = tuple[str, str]


class JobError(Exception):
    """A job does not work under the policy."""


def main(arguments: list[str]) -> int:
    try:
        match arguments:
            case ["command", job, token, key, *words]:
                print(serve_command(job, (token, key), words))
            case ["program", job]:
                print(serve_program(job))
            case ["finish"]:
                check_all_closed()
            case _:
                raise JobError(f"unknown arguments: {arguments}")
    except JobError as error:
        write(FAILURES, f"{error}\n", "a")
        return 1
    return 0


def serve_command(job: str, requester: Signer, words: list[str]) -> str:
    """Deals with a `conclave` command that waits. Returns `repeat`, or the exit code that the page gets to see."""
    output = read(f"{job}.out") + read(f"{job}.err")
    orders = json.loads(read(ORDERS))
    # Each node gets a join token of its own.
    nodes = sum(word.isdigit() for word in words) if "members add" in " ".join(words) else 0
    requests = admit(job, output, max(nodes, orders["changes"]))

    # An unsigned request is due to a policy of the page alone.
    if not requests[0]["signed"] or orders["page_signs"]:
        return "4"
    if NEVER_WAITS.search(" ".join(words)):
        raise JobError(f"this job must not wait for approval:\n{output}")
    if "--sign-key" not in output:
        raise JobError(f"the advice does not say that approvals must be signed:\n{output}")
    if orders["page_approves"]:
        warnings = [line for line in read(f"{job}.out").splitlines(keepends=True) if line.startswith("warning: ")]
        write(f"{job}.out", "".join(warnings) + sign(requests[0], requester))
        return "4"

    signers = [requester] if os.path.exists(requester[1]) else []
    approved = [approve(request, signers, output) for request in requests]
    if REPEAT.search(output):
        return "repeat"
    if "need not repeat" not in output:
        raise JobError(f"the advice does not say whether to repeat the command:\n{output}")

    for option, path in zip(words, words[1:], strict=False):
        if option in RESULT_OPTIONS and not read(path):
            raise JobError(f"the job has lost its result: {path} was not written")
    if "json" in words and approved[-1]["outcome"]:
        write(f"{job}.out", json.dumps(approved[-1]["outcome"]))
    return "0"


def serve_program(job: str) -> str:
    """Deals with the error of any other program. Its credential has no signing key. Returns `repeat` or `done`."""
    output = unwrapped(read(f"{job}.out"))
    for request in admit(job, output, json.loads(read(ORDERS))["changes"]):
        approve(request, [], output)
    return "repeat" if REPEAT.search(output) else "done"


def admit(job: str, output: str, changes: int) -> list[Request]:
    """Returns the requests that the output names, unless the job has asked for too much."""
    ids = requests_in(output)
    if not ids:
        raise JobError(f"the job waits, but names no request:\n{output}")
    write(NAMED, "".join(f"{job} {request_id}\n" for request_id in ids), "a")

    requests = all_requests()
    asked = [requests[request_id]["description"] for owner, request_id in named() if owner == job]
    if len(set(asked)) < len(asked):
        raise JobError(f"the job loops: it asks again for what was approved: {asked}")
    if len(asked) > changes:
        raise JobError(f"the job needs {len(asked)} approvals for {changes} changes: {asked}")
    return [requests[request_id] for request_id in ids]


def approve(request: Request, signers: list[Signer], advice: str) -> Request:
    """Collects two signatures, and returns the request as it is afterwards."""
    signers = signers + [(f"{FOLDER}/{name}.token", f"{FOLDER}/{name}.key") for name in APPROVERS]
    for signer in signers[:2]:
        request = json.loads(sign(request, signer, "-o", "json"))["approval_request"]

    if request["state"] == "granted" and not REPEAT.search(advice):
        raise JobError(f"the job has lost its result: it must be repeated, but does not say so:\n{advice}")
    if request["state"] not in ("granted", "executed"):
        raise JobError(f"after two signatures, the request is {request['state']}: {request['description']}")
    return request


def sign(request: Request, signer: Signer, *options: str) -> str:
    token, key = signer
    return conclave(token, "approval", "approve", request["id"], "--sign-key", key, "--yes", *options)


def check_all_closed() -> None:
    for request in all_requests().values():
        if request["state"] in ("open", "granted"):
            raise JobError(f"a request is left {request['state']}: {request['description']}")


def all_requests() -> dict[str, Request]:
    """Returns the cluster's requests by ID. Fails if no output has named one of them."""
    listed = conclave(f"{FOLDER}/{APPROVERS[0]}.token", "approval", "list", "-o", "json")
    requests = {request["id"]: request for request in json.loads(listed)["requests"]}

    for request_id in requests.keys() - {request_id for _, request_id in named()}:
        raise JobError(f"no error has named the request to {requests[request_id]['description']}")
    return requests


def named() -> list[list[str]]:
    return [line.split() for line in read(NAMED).splitlines()]


def requests_in(output: str) -> list[str]:
    return list(dict.fromkeys(REQUEST.findall(unwrapped(output))))


def unwrapped(output: str) -> str:
    """Removes the colours, frames and line breaks with which programs such as OpenTofu show an error."""
    return " ".join(re.sub(r"\x1b\[[0-9;]*m|│", "", output).split())


def conclave(token: str, *arguments: str) -> str:
    command = ["conclave", "--token-file", token, "--timeout", "30s", *arguments]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    if done.returncode != 0:
        raise JobError(f"{' '.join(command)} has failed:\n{done.stdout}{done.stderr}")
    return done.stdout


def read(path: str) -> str:
    if not os.path.exists(path):
        return ""
    with open(path, errors="replace") as file:
        return file.read()


def write(path: str, text: str, mode: str = "w") -> None:
    with open(path, mode) as file:
        file.write(text)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
