"""Stores an off-site backup as a fixture of the release that has uploaded it. See tests/fixtures/releases/README.md."""

import contextlib
import shutil
import sys
import tempfile
from pathlib import Path

from offsite_support import FIXTURES, AcknowledgedChanges, Bucket
from support import Site, stop
from wide_area import private_network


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


def purge_after_rekey(site, bucket, kept):
    changes = AcknowledgedChanges(site)
    (kept / "purged-ciphertext").write_text(changes.purged)
    bucket.wait_current()

    site.replace_root_and_wrapping_keys()
    changes.make()
    bucket.wait_current()


if __name__ == "__main__":
    main(*sys.argv[1:])
