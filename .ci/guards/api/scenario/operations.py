"""Steps for operators: certificates, ceremonies, backups, the audit log and membership."""

import os
import re
import select
import shutil
import signal
from pathlib import Path

from harness.processes import background

from guards import ROOT
from guards.api.cluster import Node, free_addresses
from guards.api.process import TIMEOUT_S, environment, output, wait_until
from guards.api.scenario import monitoring, notifications
from guards.api.session import Session
from guards.api.shapes import pick
from guards.api.web import Web

FORMAT_1_FIXTURE = ROOT / "tests/fixtures/releases/05cb57e/clean.tar.gz"
OPERATOR = "--token-file olga.token"
SINGLE_NODE = """
cluster.name = "example"
cluster.initial_members = [{{id = 1, api = "{0}", peer = "{1}"}}]
node = {{id = 1, data_dir = "data"}}
api.listen = "{0}"
peer.listen = "{1}"
local.listen = "{2}"
tls = {{cert = "pki/node-1.pem", key = "pki/node-1.key", ca = "pki/ca.pem"}}
"""


def share(number: int, directory: str = "dev/shares") -> str:
    """Returns the flag that gives a share."""
    return f"--share-file {directory}/share-{number}.txt"


def cluster_file(s: Session) -> None:
    """Prepares a host from a cluster file."""
    (s.work / "planned").mkdir()
    shutil.copy(ROOT / "tests/fixtures/cluster.toml", s.work / "planned")

    s.ok("setup example")
    s.ok("setup example --keys-of carol")
    s.ok("setup check planned/cluster.toml")
    s.ok("setup bundle planned/cluster.toml")
    s.ok("setup install planned/pki/bundles/127.0.0.1.bundle --root planned/root")


def first_start(s: Session) -> None:
    """Sets up a cluster of one node by hand."""
    s.ok("completions bash")
    s.ok("manual --man-pages man")
    s.ok("manual")
    s.ok("manual errors#sealed")
    s.ok("manual --search unseal")
    cluster_file(s)
    s.ok("pki cluster --unencrypted --dir example --cluster example --operator alice kms-1 kms-2 kms-3")
    s.ok("pki init --unencrypted --dir pki --cluster example")
    s.ok("pki issue --dir pki --node 1 --host 127.0.0.1 --expires 90d")
    s.ok("pki issue --dir pki --operator alice")
    addresses = free_addresses(3)
    (s.work / "node.toml").write_text(SINGLE_NODE.format(*addresses))
    s.variables = {"CONCLAVE_ADDR": addresses[0], "CONCLAVE_CA_CERT": "pki/ca.pem"}
    s.ok("server --config node.toml --check-config")
    s.fails("exit 2", "server --config missing.toml")
    s.fails("UNREACHABLE", "status --timeout 1s")
    command = [str(s.program), "server", "--config", "node.toml"]
    with background(command, s.work / "node.log", environment(notifications.SETTINGS)) as process:
        s.wait_for("cluster", "status")
        s.fails("exit 1", "server --config node.toml")
        operator = "--client-cert pki/alice.pem --client-key pki/alice.key"
        init = "operator init --shares 3 --threshold 2 --unencrypted --shares-dir shares"
        init += f" --token-out first.token {operator}"
        s.ok(init)
        s.ok(f"operator unseal {share(1, 'shares')}")
        s.ok(f"operator unseal {share(2, 'shares')}")
        s.fails(
            "ALREADY_INITIALIZED", f"operator init --unencrypted --shares-dir again --token-out again.token {operator}"
        )
        s.variables["CONCLAVE_TOKEN_FILE"] = "first.token"
        notifications.webhooks(s)
    s.note_exit("server (SIGTERM)", f"exit {process.returncode}")


def backups(s: Session) -> None:
    """Saves a backup and schedules more."""
    s.ok(f"operator snapshot save --out backup {OPERATOR}")
    s.ok("operator snapshot verify backup")
    s.ok("operator snapshot copy backup --out copied-backup")
    s.ok(f"operator snapshot schedule --every 6h --keep 40 --to {{to}} {OPERATOR}", to=s.work / "backups")
    s.ok(f"operator snapshot schedule {OPERATOR}")
    s.ok(f"operator snapshot schedule off --accept fewer-backups {OPERATOR}")
    # A restore refuses a backup if a scheduled one is newer.
    s.ok(f"operator snapshot save --out last-backup {OPERATOR}")
    s.ok(f"operator snapshot end-offsite {OPERATOR}")


def audit(s: Session) -> None:
    """Reads, exports and verifies audit records."""
    s.ok("audit list --since 1h --key orders")
    s.ok("audit list --since 1h --outcome refused")
    s.ok("audit tail --key orders --lines 1000")
    s.ok("audit report --out report.html --since 1h")
    # The report spans several lines, and a step notes only documents of one line.
    s.ok("audit report --out report.json --since 1h")
    s.describe_file("audit report", "report.json")
    s.ok("audit export --anchors --out anchors.jsonl")
    s.ok("audit export --out records --since 1h")
    s.ok("audit verify records")
    s.ok("audit verify records --anchors anchors.jsonl")
    s.ok("audit verify records --report report.html")


def interruption(s: Session) -> None:
    """Interrupts a command that waits for its input."""
    log = s.work / "interrupted.log"
    with background([s.program, "encrypt", "orders"], log, environment(s.variables)) as process:
        wait_until(
            "`conclave encrypt` handles SIGINT", lambda: process.poll() is not None or handles_sigint(process.pid)
        )
        process.send_signal(signal.SIGINT)
        s.note_exit("encrypt orders (SIGINT)", f"exit {process.wait(TIMEOUT_S)}")


def handles_sigint(pid: int) -> bool:
    """Tells whether a process has installed its handler."""
    (mask,) = re.findall(r"SigCgt:\s*(\w+)", Path(f"/proc/{pid}/status").read_text())
    return bool(int(mask, 16) & 1 << signal.SIGINT - 1)


def sealing(s: Session, nodes: list[Node]) -> None:
    """Seals and unseals the cluster."""
    s.ok("status --at-index 1")
    s.ends(f"operator diagnose {OPERATOR}")
    s.ok(f"operator upcoming --within 400d {OPERATOR}")
    s.ok(f"operator reload {OPERATOR}")
    s.ok(f"operator drill {share(4)}")
    s.ok(f"operator drill {share(4)} --custodian Dana")
    s.ok(f"operator revoke-certificate dev/pki/app.pem --yes {OPERATOR}")
    s.ok("operator seal --yes")
    s.fails("SEALED", "encrypt orders plain")
    web = Web(s, nodes[0].local, is_api=False)
    monitoring.wait_until_status(web, "/readyz", 503)
    web.call("GET /readyz (sealed)")
    monitoring.scrape(s, nodes[0])
    s.ok(f"operator unseal {share(1)}")
    s.ok("status")
    s.fails("SHARE_REPEATED", f"operator unseal {share(1)}")
    s.fails("SHARE_OTHER_KEYSPACE", f"operator unseal {share(3, 'shares')}")
    s.fails("SHARE_DAMAGED", "operator unseal --share-file plain")
    s.ok(f"operator unseal {share(2)}")
    s.ok(f"operator unseal {share(3)}")
    monitoring.observe(s, nodes)


def auto_unseal(s: Session) -> None:
    """Collects too few votes to enable auto-unseal, and discards them. The second is for a device that fails."""
    s.ok(f"operator auto-unseal enable --tpm {share(1)}")
    s.ok(f"operator auto-unseal enable --pkcs11 hsm --key-label conclave {share(2)}")
    s.ok("operator status auto-unseal")
    s.ok("operator auto-unseal disable --yes")


def renewals(s: Session) -> None:
    """Replaces the wrapping key, and then the shares by those in `new-shares/`."""
    s.ok("operator rotate-wrapping-key start")
    s.ok(f"operator rotate-wrapping-key cancel {share(1)}")
    s.ok("operator rotate-wrapping-key start")
    s.ok(f"operator rotate-wrapping-key share --yes {share(1)}")
    s.ok("operator status rotate-wrapping-key")
    s.ok(f"operator rotate-wrapping-key share --yes {share(2)} {share(3)}")
    s.ok("operator status rotate-wrapping-key --wait")
    s.ok("erasure show --wrapping-key 1 --token-file purger.token")
    s.ok("operator rekey start --yes")
    s.ok(f"operator rekey cancel {share(1)}")
    s.ok("operator rekey start --shares 3 --threshold 2 --yes")
    s.ok(f"operator rekey share --yes {share(1)} {share(2)} {share(3)} --unencrypted --shares-dir new-shares")
    s.ok(f"operator rekey prove --yes {share(1, 'new-shares')} {share(2, 'new-shares')}")
    s.ok("operator status rekey")
    s.ok("status")
    request = pick(s.fails("exit 4", "operator rekey finish"), "approval_request.id")
    s.ok("approval approve {id} --token-file max.token", id=request)
    s.ok("operator status rekey --wait")
    s.fails("SHARE_OLD_EPOCH", f"operator drill {share(1)}")


def recovery(s: Session) -> None:
    """Starts and stops the recovery of an administrator."""
    s.ok(f"operator recover start --yes --admin --token-out recovery.token {share(1, 'new-shares')}")
    s.ok(f"operator recover prove --yes {share(2, 'new-shares')}")
    s.ok("operator status recover")

    s.ok(f"operator status recover {share(3, 'new-shares')}")
    s.ok("status")
    s.ok("operator recover stop --token-file max.token")

    s.ok("principal prepare heir --token-out heir.token --out heir.json")
    s.ok(f"operator recover start --yes --appoint heir.json --for-instance retrofitted {share(1, 'new-shares')}")
    s.ok("operator recover stop --token-file max.token")


def kill(node: Node) -> None:
    """Kills a node, and waits until it has released its data directory."""
    process = os.pidfd_open(node.pid)
    os.kill(node.pid, signal.SIGKILL)
    select.select([process], [], [], 60)
    os.close(process)


def membership(s: Session, nodes: list[Node]) -> Node:
    """Changes the members, kills nodes until the cluster has no quorum, and returns the last one."""
    s.ok(f"operator members list {OPERATOR}")
    s.ok(f"operator members transfer-leader {OPERATOR}")
    s.ok(f"operator members add 4 --token-out join.token {OPERATOR}")
    s.ok(f"operator members demote 3 {OPERATOR}")
    s.ok(f"operator members promote 3 {OPERATOR}")
    s.ok(f"operator members site 1 north {OPERATOR}")
    s.ok(f"operator members site --prefer '' {OPERATOR}")
    s.fails("NOT_FOUND", f"operator members clear-claim 9d41c07be2a65f13 {OPERATOR}")
    s.fails("NOT_FOUND", f"operator members remove 9 --disk-destroyed {OPERATOR}")
    s.ok("operator accept-time --yes")
    s.ok("operator confirm-restore --yes")
    leader = pick(s.ok("status"), "cluster.leader")
    survivor, first, second = sorted(nodes, key=lambda node: node.id != leader)
    s.variables["CONCLAVE_ADDR"] = survivor.api
    kill(first)

    s.wait_for("cluster.alarms", "status")
    monitoring.scrape(s, survivor)
    s.ok("status")
    s.ok(f"operator members add {{node}} --token-out rejoin.token {OPERATOR}", node=first.id)
    config = f"dev/node-{first.id}/conclave.toml"
    s.ok("operator rejoin --config {config} --join-token-file rejoin.token --replace --yes", config=config)
    s.ok(f"operator members remove {{node}} --yes {OPERATOR}", node=first.id)
    kill(second)
    s.fails("NO_QUORUM", "key show orders --timeout 2s")
    s.step("status", {}, "status (without a quorum)", expected="exit 3")
    return survivor


def restore(s: Session, node: Node) -> None:
    """Runs the commands that need a stopped node."""
    data = f"dev/node-{node.id}/data"
    s.ok("operator snapshot verify backup --quick")
    s.ok("operator snapshot restore last-backup --data-dir restored --ledger {data}/ledger", data=data)
    s.ok("operator assess --config {config}", config=f"dev/node-{node.id}/conclave.toml")
    s.ok("operator retire --data-dir {data} --yes", data=data)
    s.ok("operator recover-quorum --data-dir {data} --yes", data=data)


def migration(s: Session) -> None:
    """Converts a data directory of format 1."""
    (s.work / "format-1").mkdir()
    output(["tar", "--extract", "--file", FORMAT_1_FIXTURE], s.work / "format-1")
    s.ok("migrate data --from format-1/node-1/data --dry-run")
    s.ok("migrate data --from format-1/node-1/data --data-dir migrated")
    s.fails("LOCAL_FILE", "migrate data --from format-1/node-1/data --data-dir migrated")
