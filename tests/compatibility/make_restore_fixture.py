#!/usr/bin/env python3
"""Makes the fixture d65ea7e5/restore with that release's own binary.

It has a backup, and a ledger from which that release restores the wrong state. restore_corrections.rs uses it.
"""

import argparse
import base64
import os
import shutil
import signal
import tempfile
import time
from pathlib import Path
from typing import Any

from generator import contents, erasure, https
from generator.cluster import NAME, Cluster, wait
from generator.probe import Request
from make_fixtures import REPOSITORY, format_manifest, pack, stop

FIXTURE = REPOSITORY / "tests/fixtures/releases/d65ea7e5/restore"


def main() -> None:
    """Writes the archive and its manifest."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="conclave, built from d65ea7e5")
    binary = parser.parse_args().binary.resolve()
    if FIXTURE.with_suffix(".json").exists():
        parser.error(f"{FIXTURE}.json exists; the fixtures of a published release must not change")
    os.umask(0o077)
    work = Path(tempfile.mkdtemp(prefix="conclave-fixture-"))
    cluster = Cluster(binary, work / "cluster")
    cluster.root.mkdir()
    try:
        cluster.configure(lambda _: erasure.FREQUENT_PASSES)
        cluster.start()
        contents.initialize(cluster, with_age=False)
        before_the_backup(cluster)
        cluster.by("olga", "operator snapshot save --out backup")
        after_the_backup(cluster)
        leader = stop(cluster, is_killed=False)
    finally:
        cluster.stop(signal.SIGKILL)
    manifest = {
        "data_format": 2,
        "feature_level": 13,
        "cluster": NAME,
        "network": cluster.network,
        "origin": str(cluster.root),
        "leader": leader,
        "clock_s": int(time.time()) + 1,
        "file_probes": [],
        "cluster_probes": [],
    }
    FIXTURE.with_suffix(".tar.gz").write_bytes(pack(cluster.root))
    FIXTURE.with_suffix(".json").write_text(format_manifest(manifest))
    shutil.rmtree(work)


def before_the_backup(cluster: Cluster) -> None:
    """Creates keys that awaited their import, transit keys, a pending trim, and a key with an approval policy."""
    for name, role in (("olga", "Operator"), ("audrey", "Auditor"), ("mary", "Manager"), ("max", "Manager")):
        contents.add_principal(cluster, name, role)
    for alias in ("external", "rotated", "retired"):
        post(cluster, "/conclave.v1.Keys/CreateKey", alias=alias, options={"awaitsImport": True})
        import_version(cluster, alias)
        cluster.admin(f"encrypt {alias} plain/short --out cipher/{alias}")
    for alias in ("rotated", "retired"):
        import_version(cluster, alias)

    cluster.admin("instance create shop --grace 0s --restore-window 0s --purge-floor 0s --auto-purge 0s")
    post(cluster, "/v1/shop/keys/cards", exportable=True)
    post(cluster, "/v1/shop/keys/protected")
    post(cluster, "/v1/shop/keys/protected/config", deletion_allowed=True)
    post(cluster, "/v1/transit/keys/trimmed")
    rotate_and_trim(cluster, "/v1/transit/keys/trimmed")
    cluster.admin("key create guarded")
    cluster.admin("policy set key:guarded --operations DisableKey --approvers 3 --yes")


def after_the_backup(cluster: Cluster) -> None:
    """Disables a version, turns on the protections of transit, and erases the backup's primary version of a key."""
    cluster.admin("key version-disable retired 1")
    post(cluster, "/v1/shop/keys/protected/config", deletion_allowed=False)
    post(cluster, "/v1/shop/config/keys", disable_upsert=True)
    rotate_and_trim(cluster, "/v1/shop/keys/cards")

    def is_attested() -> bool:
        erasures = cluster.by("audrey", "erasure list")["erasures"]
        return any(it["kind"] == "trim" and not it["open"] for it in erasures)

    wait("the receipts of the trim", is_attested)


def import_version(cluster: Cluster, alias: str) -> None:
    """Imports random material into a key."""
    post(cluster, "/conclave.v1.Keys/ImportKey", into=alias, plain=base64.b64encode(os.urandom(32)).decode())


def rotate_and_trim(cluster: Cluster, key: str) -> None:
    """Gives a transit key its second version, and trims the first."""
    post(cluster, f"{key}/rotate")
    post(cluster, f"{key}/config", min_decryption_version=2, min_encryption_version=2)
    post(cluster, f"{key}/trim", min_available_version=2)


def post(cluster: Cluster, path: str, **body: object) -> Any:
    """Sends a request to the JSON API or the transit API, as the first Administrator."""
    token = (cluster.root / "admin.token").read_text().strip()
    headers = (("content-type", "application/json"), ("authorization", f"Bearer {token}"))
    return https.ok(cluster, Request(f"POST {path}", body, headers))


if __name__ == "__main__":
    main()
