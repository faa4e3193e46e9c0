"""A development cluster with one team, and with a given number of objects that belong to others."""

import http.client
import itertools
import json
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from harness.processes import cpu_clock

Message = dict[str, Any]

TEAM = "shop"
TEAM_ROLES = ("Administrator", "Manager", "Auditor", "KeyPurge")
PRINCIPALS_PER_INSTANCE = 5
REQUESTS_PER_PRINCIPAL = 2
KEYS_PER_PRINCIPAL = 4


class RefusedError(Exception):
    def __init__(self, rpc: str, error: Message) -> None:
        super().__init__(f"{rpc}: {error.get('message')}")
        self.details: Message = error.get("details", [{}])[0].get("debug", {})
        self.reason: str = self.details.get("reason", "")


class Connection:
    def __init__(self, folder: Path) -> None:
        self.node: Message = json.loads((folder / "dev.json").read_text())["nodes"][0]
        tls = ssl.create_default_context(cafile=folder / "pki/ca.pem")
        self.http = http.client.HTTPSConnection(self.node["api"], context=tls, timeout=120)

    def call(self, rpc: str, request: Message, token: str, instance: str = TEAM, asks: bool = False) -> Message:
        headers = {"authorization": f"Bearer {token}", "content-type": "application/json"}
        headers["x-conclave-instance"] = instance
        if asks:
            headers["x-conclave-confirm-first"] = "true"
        self.http.request("POST", f"/conclave.v1.{rpc}", json.dumps(request).encode(), headers)

        response = self.http.getresponse()
        answer: Message = json.load(response)
        if response.status != http.HTTPStatus.OK:
            raise RefusedError(rpc, answer)
        return answer


class World(Connection):
    """`lead` has every role in the team, and `central` every role in the cluster."""

    def __init__(self, folder: Path, other_instances: int) -> None:
        super().__init__(folder)
        self._folder = folder
        self._numbers = itertools.count()
        self.admin = (folder / "admin.token").read_text().strip()

        self.call("Instances/SetDeletionFloor", {}, self.admin)
        windows = {"graceS": 60, "restoreWindowS": 600, "purgeFloorS": 0, "restoreCooldownS": 0, "deleteNow": True}
        self.call("Instances/CreateInstance", {"name": TEAM, "policy": windows}, self.admin)
        self.lead = self._person(self, "lead", f"instance:{TEAM}", TEAM_ROLES)
        self.colleague = self._person(self, "colleague", f"instance:{TEAM}", ("Manager",))
        self.central = self._person(self, "central", "cluster", (*TEAM_ROLES, "Operator"))

        with ThreadPoolExecutor(8) as pool:
            list(pool.map(self._add_other_instance, range(other_instances)))

    def reconnect(self) -> None:
        """A node closes an idle connection."""
        self.http.close()
        self.prepare("Access/GetCaller")

    def name(self) -> str:
        return f"name-{next(self._numbers)}"

    def prepare(self, rpc: str, **request: Any) -> Message:
        return self.call(rpc, request, self.central)

    def call_and_confirm(self, rpc: str, request: Message, token: str) -> Message:
        """Asks for the consequences of a change first, as the command line does."""
        try:
            return self.call(rpc, request, token, asks=True)
        except RefusedError as refused:
            if refused.reason != "POLICY_INVALID":
                raise
            return self.call(rpc, request, token)

    def cpu_ns(self) -> int:
        return time.clock_gettime_ns(cpu_clock(self.node["pid"]))

    def load_page(self, path: str, session: str) -> None:
        self.http.request("GET", f"/console{path}", headers={"cookie": f"__Host-conclave={session}"})
        response = self.http.getresponse()
        response.read()
        if response.status != http.HTTPStatus.OK:
            details = [{"debug": {"reason": "PERMISSION_DENIED" if response.status == 403 else ""}}]
            raise RefusedError(path, {"message": response.status, "details": details})

    def _person(self, connection: Connection, name: str, scope: str, roles: tuple[str, ...]) -> str:
        connection.call("Access/CreatePrincipal", {"name": name}, self.admin)
        for role in roles:
            connection.call("Access/BindRole", {"role": role, "principal": name, "scope": scope}, self.admin)
        return str(connection.call("Access/CreateToken", {"principal": name}, self.admin)["secret"])

    def _add_other_instance(self, number: int) -> None:
        connection, instance = Connection(self._folder), f"other-{number}"
        scope = f"instance:{instance}"
        connection.call("Instances/CreateInstance", {"name": instance}, self.admin)
        names = (f"{instance}-{person}" for person in range(PRINCIPALS_PER_INSTANCE))
        tokens = [self._person(connection, name, scope, ("Manager",)) for name in names]
        connection.call("Approvals/SetApprovalPolicy", {"scope": scope, "preset": "dual-delete"}, self.admin)

        for token, count in itertools.product(tokens, range(KEYS_PER_PRINCIPAL)):
            key = connection.call("Keys/CreateKey", {"rotateEveryS": 30 * 86_400}, token, instance)["keyId"]
            if count < REQUESTS_PER_PRINCIPAL:
                ask(connection, "Keys/DeleteKey", {"key": key}, token, instance)
        connection.http.close()


def ask(connection: Connection, rpc: str, request: Message, token: str, instance: str = TEAM) -> str:
    """Makes a call that needs approval, and returns the ID of its request."""
    try:
        connection.call(rpc, request, token, instance)
    except RefusedError as refused:
        if refused.reason != "APPROVAL_REQUIRED":
            raise
        return str(refused.details["metadata"]["approval"])
    raise AssertionError(f"{rpc} has not waited for approval")
