"""Stores an off-site backup as a fixture of the release that has uploaded it. See tests/fixtures/releases/README.md."""

import contextlib
import shutil
import sys
import tempfile
from pathlib import Path

from offsite_support import FIXTURES, AcknowledgedChanges, Bucket
from support import Site, stop, wait
from wide_area import private_network

# From this feature level on, a claim can be cleared, and a ledger from after a rekey begins with endorsements.
CLAIMS_AND_ENDORSEMENTS = 15


def main(release, fixture="bucket"):
    archive = FIXTURES / release / fixture
    if archive.with_suffix(".tar.gz").exists():
        sys.exit(f"{archive}.tar.gz exists; the fixtures of a published release must not change")
    with tempfile.TemporaryDirectory() as work, private_network(), contextlib.ExitStack() as cleanup:
        site, kept = Site(Path(work), cleanup), Path(work, "kept")
        bucket = Bucket(site)
        site.cluster(extra=bucket.section)
        # Unlike a token, a certificate's name does not expire.
        site.run("principal", "credential", "add", "admin", "--cert-san", "conclave://test/principal/admin")
        bucket.wait_current()
        if fixture == "bucket" and site.json("status")["cluster"]["feature_level"] >= CLAIMS_AND_ENDORSEMENTS:
            site.replace_root_and_wrapping_keys()
            clear_false_claim(site, bucket)
        site.run("key", "rotate", "orders")
        site.run("encrypt", "orders", "--out=ciphertext", input="data")
        bucket.wait_current()
        shutil.copytree(site.directory / "shares", kept / "shares")
        if fixture == "bucket-rekeyed":
            purge_after_rekey(site, bucket, kept)
        stop(site.nodes[1])
        for name in bucket.names():
            (path := kept / "objects" / name).parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(bucket.get(name))
        for name in "identity", "ciphertext":
            shutil.move(site.directory / name, kept)
        print("wrote", shutil.make_archive(archive, "gztar", kept))


def clear_false_claim(site, bucket):
    def cluster():
        return site.json("status", check=False)["cluster"]

    bucket.wait_current()
    bucket.put(f"kms/promotions/{cluster()['id']}", b"node 2, member 2, term 1, index 1, time 1")
    [alarm] = wait("the claim's alarm", lambda: [it for it in cluster()["alarms"] if it["kind"] == "cluster_claimed"])

    operator = site.principal("oscar", "cluster", "Operator")
    site.run("--token-file", operator, "operator", "members", "clear-claim", alarm["next"].split()[-1], "--yes")
    wait("the clearance in the bucket", lambda: bucket.names(".cleared-"))


def purge_after_rekey(site, bucket, kept):
    changes = AcknowledgedChanges(site)
    (kept / "purged-ciphertext").write_text(changes.purged)
    bucket.wait_current()

    site.replace_root_and_wrapping_keys()
    changes.make()
    bucket.wait_current()


if __name__ == "__main__":
    main(*sys.argv[1:])
