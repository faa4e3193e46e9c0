#!/usr/bin/env python3
"""Makes the fixtures of a release with that release's own binary.

Writes tests/fixtures/releases/RELEASE/, which the tests find by themselves; see the
README there. Needs age, openssl, ssh-keygen and OpenSSH's software security key, and
takes about five minutes.
"""

import argparse
import gzip
import io
import json
import os
import re
import shutil
import signal
import socket
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from generator import (
    algorithms,
    approval_requests,
    audit_report,
    auto_unseal,
    contents,
    custodians,
    dual_control,
    erasure,
    extensions,
    front_ends,
    https,
    key_settings,
    local_messages,
    narrow_access,
    object_lifecycle,
    objects,
    people,
    policies,
    probes,
    setup_plan,
)
from generator.cluster import NAME, NODES, Cluster, FixtureError, wait
from generator.contents import Contents
from generator.probe import Probe
from generator.probes import Result
from harness import HarnessError

REPOSITORY = Path(__file__).resolve().parents[2]
# A version, or a commit for the releases before 0.2.0.
RELEASE_NAME = re.compile(r"\d+\.\d+\.\d+(-[\w.]+)?|[0-9a-f]{7,40}")
SYNCED_MARKER = "last-in-the-state-file"
RESTORE = "operator snapshot restore backup --data-dir node-1/data --ledger ledger"


def main() -> None:
    """Makes both fixtures of a release."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="conclave, built from the release")
    parser.add_argument("release", help="the release's version, such as 0.2.0")
    parser.add_argument("--source", type=Path, default=REPOSITORY, help="the release's checkout, if not this one")
    arguments = parser.parse_args()
    folder = REPOSITORY / "tests/fixtures/releases" / arguments.release
    example = arguments.source / "deploy/conclave.example.toml"
    if not RELEASE_NAME.fullmatch(arguments.release):
        parser.error(f"{arguments.release} is no release name; give a version such as 0.2.0")
    if folder.exists():
        parser.error(f"{folder} exists; the fixtures of a published release must not change")
    for path in (arguments.binary, example):
        if not path.is_file():
            parser.error(f"{path} does not exist; check the binary and --source")
    os.umask(0o077)
    made = {stop: make_in_new_cluster(arguments.binary, example, stop == "killed") for stop in ("clean", "killed")}
    folder.mkdir()
    for stop, (archive, manifest) in made.items():
        (folder / f"{stop}.tar.gz").write_bytes(archive)
        (folder / f"{stop}.json").write_bytes(manifest)
    print(f"wrote {folder}")


def make_in_new_cluster(binary: Path, example: Path, is_killed: bool) -> tuple[bytes, bytes]:
    """Runs `make` in a temporary folder, which stays after a failure."""
    work = Path(tempfile.mkdtemp(prefix="conclave-fixture-"))
    cluster = Cluster(binary.resolve(), work / "cluster")
    cluster.root.mkdir()
    try:
        with socket.create_server((cluster.ip(1), extensions.RECEIVER_PORT)):
            made = make(cluster, example, is_killed)
    except HarnessError as error:
        sys.exit(f"{error}\nThe logs of the nodes are in {work}")
    finally:
        cluster.stop(signal.SIGKILL)
    shutil.rmtree(work)
    return made


def make(cluster: Cluster, example: Path, is_killed: bool) -> tuple[bytes, bytes]:
    """Returns one archive, and a manifest of what the release shows when it opens that archive."""
    stored = populate(cluster, is_killed)
    feature_level = cluster.admin("status")["cluster"].get("feature_level", 0)
    leader = stop(cluster, is_killed)
    cluster.write("example.toml", example_configuration(example))
    archive = pack(cluster.root)
    identity = json.loads((cluster.root / "node-1/data/node.json").read_text())
    manifest: dict[str, Any] = {
        "data_format": identity["format"],
        "feature_level": feature_level,
        "auto_unseal": auto_unseal.is_enabled(cluster),
        "cluster": NAME,
        "network": cluster.network,
        "origin": str(cluster.root),
        "leader": leader,
        "clock_s": int(time.time()) + 1,
        "file_probes": [probes.record(cluster, it) for it in (*probes.files(cluster), *stored.file_probes)],
    }
    manifest["cluster_probes"], manifest["cluster_requests"] = twice(cluster, archive, lambda: reopen(cluster, stored))
    if cluster.has("operator snapshot"):
        shares = "shares" if is_killed else "shares-epoch-1"
        manifest["backup_shares"] = shares
        results = twice(cluster, archive, lambda: restore(cluster, stored, shares))
        manifest["backup_probes"], manifest["backup_requests"] = results
    else:
        unpack(archive, cluster.root)
        for node in NODES:
            manifest["file_probes"].append(probes.journal_of_uses(cluster.root, node))
    return archive, format_manifest(manifest).encode()


def populate(cluster: Cluster, is_killed: bool) -> Contents:
    """Fills a new cluster. One fixture gets plain shares, the other age shares, a setup plan and auto-unseal."""
    since_54ea8e5, since_d65ea7e5 = cluster.has("approval"), cluster.has("erasure")
    more_settings = erasure.FREQUENT_PASSES + auto_unseal.settings(cluster) if since_d65ea7e5 else ""
    cluster.configure(lambda n: extensions.settings(cluster, n) + more_settings if since_54ea8e5 else "")
    cluster.start()
    if since_d65ea7e5:
        erasure.block_node_1(cluster)

    if is_killed and cluster.has("setup"):
        setup_plan.initialize(cluster)
        dual_control.use_and_remove(cluster)
    else:
        contents.initialize(cluster, with_age=is_killed)

    stored = fill(cluster, is_killed)
    operate(cluster, stored, is_killed)

    # Nodes write their state file every three seconds, counted from their start.
    # After a joint restart and the next write, all have the same time left.
    cluster.stop(signal.SIGTERM)
    start(cluster)
    cluster.admin(f"principal create {SYNCED_MARKER}")
    wait("the state files", lambda: all(in_state_files(cluster, SYNCED_MARKER)))
    contents.last_changes(cluster, stored)
    return stored


def fill(cluster: Cluster, is_killed: bool) -> Contents:
    """Adds every kind of data that the release has. Each release is recognized by a verb that came with it."""
    stored = contents.fill(cluster)
    if cluster.has("approval"):
        extensions.fill(cluster, stored)

    if cluster.has("erasure"):
        algorithms.fill(cluster, stored, is_killed)
        for subject in (front_ends, policies, erasure):
            subject.fill(cluster, stored)

    if cluster.has("kmip"):
        for subject in (narrow_access, key_settings, objects):
            subject.fill(cluster, stored)
        for node in NODES:
            cluster.by("olga", f"operator members site {node} site-{node}")

    if cluster.has("setup"):
        cluster.by("olga", "operator snapshot end-offsite --yes")
        people.fill(cluster)
        for subject in (local_messages, object_lifecycle, approval_requests):
            subject.fill(cluster, stored)
        if is_killed:
            stored.file_probes += setup_plan.keep_files(cluster)
        else:
            approval_requests.archive_one(cluster, stored)

    contents.wait_for_short_timers(cluster)
    return stored


def operate(cluster: Cluster, stored: Contents, is_killed: bool) -> None:
    """Runs ceremonies and erasure passes, and saves the backup and the auditor's files."""
    since_54ea8e5, since_d65ea7e5, since_0_3_0 = map(cluster.has, ("approval", "erasure", "setup"))
    if since_54ea8e5:
        if not is_killed:
            extensions.save_backup(cluster)
        extensions.rekey(cluster, with_age=is_killed)
    if since_0_3_0 and not is_killed:
        custodians.fill(cluster, stored)

    if since_d65ea7e5:
        if is_killed:
            auto_unseal.enable(cluster)
        cluster.stop(signal.SIGTERM)
        erasure.keep_whole_log(cluster)
        start(cluster)
        erasure.save_receipts(cluster, stored)
        erasure.postpone_passes(cluster)

    if since_54ea8e5:
        if is_killed:
            extensions.copy_scheduled_backup(cluster, stored)
        if since_0_3_0:
            people.suspend(cluster)
            audit_report.save(cluster, stored, "report.html" if is_killed else "report.json")
        extensions.export_audit(cluster)


def start(cluster: Cluster) -> None:
    """Starts all nodes, and unseals them unless they do that themselves."""
    cluster.start()
    if auto_unseal.is_enabled(cluster):
        cluster.wait_until_unsealed()
    else:
        cluster.unseal(contents.open_shares(cluster, "shares"))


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


def example_configuration(example: Path) -> str:
    """The release's example configuration, which sets every field."""
    text = example.read_text().replace("/etc/conclave/node.", "pki/node-1.")
    return text.replace("/etc/conclave/", "pki/").replace("/var/lib/conclave", "data")


def reopen(cluster: Cluster, stored: Contents) -> list[list[Result]]:
    """Starts the stopped cluster; returns the results of its commands and of its requests."""
    start(cluster)
    before = record(cluster, *probes.listings(cluster), *probes.details(cluster, stored))
    after = record(cluster, *probes.uses(cluster, stored), *probes.changes(cluster, stored))
    return [[*before, *probes.without_timing(after)], requests(cluster, stored)]


def restore(cluster: Cluster, stored: Contents, shares: str) -> list[list[Result]]:
    """Restores the backup on node 1; returns the results of its commands and of its requests."""
    shutil.rmtree(cluster.root / "node-1/data")
    cluster.ok(RESTORE)
    cluster.start([1])
    cluster.unseal(contents.open_shares(cluster, shares))
    return [record(cluster, *probes.listings(cluster), *probes.uses(cluster, stored)), requests(cluster, stored)]


def requests(cluster: Cluster, stored: Contents) -> list[Result]:
    """Sends the HTTPS requests in order."""
    return [https.record(cluster, request) for request in stored.requests]


def record(cluster: Cluster, *chosen: Probe) -> list[Result]:
    """Runs probes in order."""
    return [probes.record(cluster, probe) for probe in chosen]


def twice(cluster: Cluster, archive: bytes, run: Callable[[], list[list[Result]]]) -> Any:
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
        if not name.endswith(("_probes", "_requests")):
            return f'"{name}": {json.dumps(value)}'
        lines = (json.dumps(probe, separators=(",", ":")) for probe in value)
        return f'"{name}": [\n' + ",\n".join(lines) + "\n]"

    return "{\n" + ",\n".join(field(*item) for item in manifest.items()) + "\n}\n"


if __name__ == "__main__":
    main()
