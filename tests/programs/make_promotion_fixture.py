"""Stores what a release writes during a promotion as a fixture. See tests/fixtures/releases/README.md."""

import contextlib
import shutil
import sys
import tempfile
from collections.abc import Iterable
from pathlib import Path

from offsite_support import FIXTURES, URL, Bucket
from support import Site
from wide_area import private_network


def main(release: str) -> None:
    archive = FIXTURES / release / "promotion"
    if archive.with_suffix(".tar.gz").exists():
        sys.exit(f"{archive}.tar.gz exists; the fixtures of a published release must not change")

    with tempfile.TemporaryDirectory() as work, private_network(), contextlib.ExitStack() as cleanup:
        kept = Path(work, "kept")
        promote(Site(Path(work), cleanup), kept)
        for name in "shares", "identity", "ciphertext", "1.retired", "2.retired":
            shutil.move(Path(work, name), kept)
        print("wrote", shutil.make_archive(str(archive), "gztar", kept))


def promote(site: Site, kept: Path) -> None:
    bucket = Bucket(site)
    site.cluster(4, bucket.section)
    # Unlike a token, a certificate's name does not expire.
    site.run("principal", "credential", "add", "admin", "--cert-san", "conclave://test/principal/admin")
    site.run("encrypt", "orders", "--out=ciphertext", input="data")
    bucket.wait_current()

    for node in 4, 3, 2, 1:
        site.nodes[node].kill()
        site.nodes[node].wait()
    for node in 1, 2:
        record = site.run("operator", "retire", f"--data-dir=data-{node}", "--yes").stdout
        (site.directory / f"{node}.retired").write_text(record)
    shutil.copytree(site.directory / "data-1", kept / "data-retired")
    before = set(bucket.names())
    save(bucket, before, kept / "objects")

    claim = ["--bucket", URL, *bucket.access]
    site.run("operator", "recover-quorum", "--data-dir=data-1", "--retired=2.retired", "--yes", *claim)
    site.start(1)
    site.unseal_all()
    site.run("key", "create", "later")
    bucket.wait_current()
    site.nodes[1].kill()
    save(bucket, set(bucket.names()) - before, kept / "later")


def save(bucket: Bucket, names: Iterable[str], folder: Path) -> None:
    for name in names:
        if not name.endswith("/"):
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_bytes(bucket.get(name))


if __name__ == "__main__":
    main(*sys.argv[1:])
