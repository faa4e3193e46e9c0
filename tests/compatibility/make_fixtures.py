#!/usr/bin/env python3
"""Makes the fixtures of a release with that release's own binary.

Writes tests/fixtures/releases/COMMIT/, which the tests find by themselves; see the
README there. Needs git, age, openssl and ssh-keygen, and takes about five minutes.
"""

import argparse
import gzip
import io
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from generator import contents, extensions, probes
from generator.cluster import NAME, NODES, Cluster, FixtureError, wait
from generator.contents import Contents
from generator.probes import Probe, Result

REPOSITORY = Path(__file__).resolve().parents[2]
SYNCED_MARKER = "last-in-the-state-file"
RESTORE = "operator snapshot restore backup --data-dir node-1/data --ledger ledger"


def main() -> None:
    """Makes both fixtures of a release."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="conclave, built from COMMIT")
    parser.add_argument("commit", help="the short commit id of the release")
    arguments = parser.parse_args()
    os.umask(0o077)
    folder = REPOSITORY / "tests/fixtures/releases" / arguments.commit
    folder.mkdir(parents=True, exist_ok=True)
    for stop in ("clean", "killed"):
        work = Path(tempfile.mkdtemp(prefix="conclave-fixture-"))
        # The harness draws its networks from 127.64/10, so they never meet these.
        network = (random.randrange(128, 255), random.randrange(256))
        cluster = Cluster(arguments.binary.resolve(), work / "cluster", network)
        cluster.root.mkdir()
        try:
            with socket.create_server((cluster.ip(1), extensions.RECEIVER_PORT)):
                make(cluster, arguments.commit, folder / stop)
        except FixtureError as error:
            sys.exit(f"{error}\nThe logs of the nodes are in {work}")
        finally:
            cluster.stop(signal.SIGKILL)
        shutil.rmtree(work)
        print(f"wrote {folder / stop}.tar.gz and .json")


def make(cluster: Cluster, commit: str, stem: Path) -> None:
    """Writes one archive, and what the release shows when it opens that archive."""
    is_killed = stem.name == "killed"
    stored = populate(cluster, is_killed)
    leader = stop(cluster, is_killed)
    cluster.write("example.toml", example_configuration(cluster, commit))
    archive = pack(cluster.root)
    identity = json.loads((cluster.root / "node-1/data/node.json").read_text())
    manifest: dict[str, Any] = {
        "data_format": identity["format"],
        "cluster": NAME,
        "network": cluster.network,
        "origin": str(cluster.root),
        "leader": leader,
        "clock_s": int(time.time()) + 1,
        "file_probes": [probes.record(cluster, it) for it in probes.files(cluster)],
        "cluster_probes": twice(cluster, archive, lambda: reopen(cluster, stored)),
    }
    if cluster.has("operator snapshot"):
        shares = "shares" if is_killed else "shares-epoch-1"
        manifest["backup_shares"] = shares
        manifest["backup_probes"] = twice(cluster, archive, lambda: restore(cluster, stored, shares))
    else:
        unpack(archive, cluster.root)
        for node in NODES:
            manifest["file_probes"].append(probes.journal_of_uses(cluster.root, node))
    stem.with_suffix(".tar.gz").write_bytes(archive)
    stem.with_suffix(".json").write_text(format_manifest(manifest))


def populate(cluster: Cluster, is_killed: bool) -> Contents:
    """Fills a new cluster. One fixture gets plain shares, the other age shares."""
    is_extended = cluster.has("approval")
    cluster.configure(lambda n: extensions.settings(cluster, n) if is_extended else "")
    cluster.start()
    contents.initialize(cluster, with_age=is_killed)
    stored = contents.fill(cluster)
    if is_extended:
        extensions.fill(cluster, stored)
    contents.wait_for_short_timers(cluster)
    if is_extended:
        if not is_killed:
            extensions.save_backup(cluster)
        extensions.rekey(cluster, with_age=is_killed)
        if is_killed:
            extensions.copy_scheduled_backup(cluster, stored)
        extensions.export_audit(cluster)
    # Nodes write their state file every three seconds, counted from their start.
    # After a joint restart and the next write, all have the same time left.
    cluster.stop(signal.SIGTERM)
    cluster.start()
    cluster.unseal(contents.open_shares(cluster, "shares"))
    cluster.admin(f"principal create {SYNCED_MARKER}")
    wait("the state files", lambda: all(in_state_files(cluster, SYNCED_MARKER)))
    contents.last_changes(cluster, stored)
    return stored


def in_state_files(cluster: Cluster, text: str) -> list[bool]:
    """For each node, whether its state file contains `text`."""
    files = (cluster.root / f"node-{node}/data/state.redb" for node in NODES)
    return [text.encode() in path.read_bytes() for path in files]


def stop(cluster: Cluster, is_killed: bool) -> int:
    """Stops all nodes once they have all changes; returns the last leader."""

    def all_applied() -> bool:
        nodes = cluster.admin("status")["nodes"]
        return len({node["applied_index"] for node in nodes}) == 1

    wait("all nodes to apply the last changes", all_applied)
    leader = int(cluster.admin("status")["cluster"]["leader"])
    cluster.stop(signal.SIGKILL if is_killed else signal.SIGTERM)
    if is_killed and any(in_state_files(cluster, contents.LATE_MARKER)):
        raise FixtureError("the kill came too late: run again on an idle machine")
    ledger = cluster.root / "node-1/data/ledger"
    if ledger.exists():
        shutil.copy(ledger, cluster.root)
    return leader


def example_configuration(cluster: Cluster, commit: str) -> str:
    """The release's example configuration, which sets every field."""
    command = ["git", "show", f"{commit}:deploy/conclave.example.toml"]
    text = subprocess.check_output(command, cwd=REPOSITORY, text=True)
    return text.replace("/etc/conclave/", "pki/").replace("/var/lib/conclave", "data")


def reopen(cluster: Cluster, stored: Contents) -> list[Result]:
    """Starts the stopped cluster and probes it."""
    cluster.start()
    cluster.unseal(contents.open_shares(cluster, "shares"))
    before = record(cluster, *probes.listings(cluster), *probes.details(cluster, stored))
    after = record(cluster, *probes.uses(cluster, stored), *probes.changes(cluster, stored))
    return [*before, *probes.without_timing(after)]


def restore(cluster: Cluster, stored: Contents, shares: str) -> list[Result]:
    """Restores the backup on node 1 and probes it."""
    shutil.rmtree(cluster.root / "node-1/data")
    cluster.ok(RESTORE)
    cluster.start([1])
    cluster.unseal(contents.open_shares(cluster, shares))
    return record(cluster, *probes.listings(cluster), *probes.uses(cluster, stored))


def record(cluster: Cluster, *chosen: Probe) -> list[Result]:
    """Runs probes in order."""
    return [probes.record(cluster, probe) for probe in chosen]


def twice(cluster: Cluster, archive: bytes, run: Callable[[], list[Result]]) -> Any:
    """Runs probes on two copies of the archive, to mask new ids and current times."""
    runs = []
    for _ in range(2):
        unpack(archive, cluster.root)
        runs.append(run())
        cluster.stop(signal.SIGKILL)
    return probes.common(*runs)


def pack(root: Path) -> bytes:
    """A gzipped ustar archive, the only form that archive.rs reads."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.USTAR_FORMAT) as tar:
        for path in sorted(root.iterdir()):
            tar.add(path, path.name)
    return gzip.compress(buffer.getvalue(), mtime=0)


def unpack(archive: bytes, root: Path) -> None:
    """Replaces `root` by the contents of an archive."""
    shutil.rmtree(root)
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        tar.extractall(root, filter="tar")


def format_manifest(manifest: dict[str, Any]) -> str:
    """JSON with one probe on each line."""

    def field(name: str, value: Any) -> str:
        if not name.endswith("_probes"):
            return f'"{name}": {json.dumps(value)}'
        lines = (json.dumps(probe, separators=(",", ":")) for probe in value)
        return f'"{name}": [\n' + ",\n".join(lines) + "\n]"

    return "{\n" + ",\n".join(field(*item) for item in manifest.items()) + "\n}\n"


if __name__ == "__main__":
    main()
