"""Requests for many keys and for a wrapped data key, signatures by security keys, and archived requests."""

from .cluster import ADMIN, Cluster, wait
from .contents import Contents, add_principal
from .probe import Probe

# OpenSSH's software security key, from Debian's package openssh-tests.
SECURITY_KEY_PROVIDER = "/usr/lib/openssh/regress/misc/sk-dummy/sk-dummy.so"
# A principal's further requests move its closed ones to the archive.
RECENT_REQUESTS = 100
# The principal who makes that many.
FREQUENT_REQUESTER = "pipeline"


def fill(cluster: Cluster, contents: Contents) -> None:
    """Needs the Managers of `extensions.fill`."""
    _many_keys(cluster, contents)
    _wrapped_data_key(cluster, contents)
    _security_keys(cluster, contents)


def archive_one(cluster: Cluster, contents: Contents) -> None:
    """Makes requests until the first one is archived."""
    cluster.admin("key create builds --algorithm ed25519")
    add_principal(cluster, FREQUENT_REQUESTER, "Writer --scope key:builds")
    cluster.admin("policy set key:builds --operations Sign --approvers 2 --yes")

    first = cluster.by(FREQUENT_REQUESTER, "sign builds plain/short", code=4)["approval_request"]["id"]
    cluster.by(FREQUENT_REQUESTER, f"approval withdraw {first}")

    for number in range(RECENT_REQUESTS):
        cluster.write("../build", str(number))
        cluster.by(FREQUENT_REQUESTER, "sign builds ../build", code=4)

    contents.probes.append(Probe(f"{ADMIN} approval show {first}"))


def _request(cluster: Cluster, line: str) -> str:
    """Runs a command that must wait for approval; returns the ID of its request."""
    output = cluster.by("mary", line, code=4)
    return str(output["waiting"][0]["approval"] if "waiting" in output else output["approval_request"]["id"])


def _many_keys(cluster: Cluster, contents: Contents) -> None:
    for alias in ("batch-1", "batch-2"):
        cluster.admin(f"key create {alias} --label batch=yes")
        cluster.admin(f"policy set key:{alias} --operations RotateKey,DisableKey --approvers 2 --yes")

    rotation = _request(cluster, "key rotate --label batch=yes --unless-rotated-within 0 --yes")
    cluster.by("max", f"approval approve {rotation} --yes")
    wait("the rotations", lambda: cluster.admin(f"approval show {rotation}")["approval_request"]["state"] == "executed")

    pending = _request(cluster, "key disable --label batch=yes --yes --reason INC-5")
    contents.probes.append(Probe(f"{ADMIN} approval show {pending}"))
    # The keys change in the background, so the output depends on timing.
    contents.changes.append(Probe(f"--token-file tokens/max approval approve {pending} --yes", fields=()))


def _wrapped_data_key(cluster: Cluster, contents: Contents) -> None:
    cluster.admin("key create letters")
    cluster.admin("policy set key:letters --operations Encrypt,Decrypt --approvers 2 --yes")

    line = "data-key letters --wrapped-out letter.key"
    cluster.by("max", f"approval approve {_request(cluster, line)} --yes")
    contents.changes.append(Probe(f"--token-file tokens/mary {line}"))


def _security_keys(cluster: Cluster, contents: Contents) -> None:
    cluster.env["SSH_SK_PROVIDER"] = SECURITY_KEY_PROVIDER
    kinds = {"sam": "ecdsa-sk", "sue": "ed25519-sk"}
    trusted = ""
    cluster.admin("instance create treasury")
    for name, kind in kinds.items():
        cluster.tool(f"ssh-keygen -q -t {kind} -w {SECURITY_KEY_PROVIDER} -N '' -C '' -f ../{name}")
        credentials = f"--signing-key ../{name}.pub --token-out ../{name}.token"
        cluster.admin(f"principal create {name} --role Manager@instance:treasury {credentials}")
        trusted += f"{name} {(cluster.root.parent / f'{name}.pub').read_text()}"
    cluster.write("approvals/security-keys", trusted)

    cluster.admin("policy set instance:treasury --preset dual-delete --security-keys --yes")
    cluster.admin("key create treasury/bonds")
    request = _request(cluster, "key delete treasury/bonds --yes --reason CHG-8")
    for name in kinds:
        cluster.ok(f"--token-file ../{name}.token approval approve {request} --sign-key ../{name} --yes")

    line = f"approval verify audit-export --approval {request} --trust approvals/security-keys"
    contents.file_probes.append(Probe(line))
