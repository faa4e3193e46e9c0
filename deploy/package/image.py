"""The container image, as an OCI archive: the program, the libraries that it loads, and root certificates."""

import hashlib
import json
from pathlib import Path

from dependencies import IMAGE_PACKAGES, image_packages, license_text
from release import ROOT_CERTIFICATES, SUMMARY, Release, run, write

USER = 65532
STATE = "var/lib/conclave"
CERTIFICATES = "etc/ssl/certs/ca-certificates.crt"
MEDIA_TYPE = "application/vnd.oci.image"


def build(release: Release, work: Path) -> Path:
    """Builds the image, with one layer."""
    fill(release, work / "root")
    release.archive(work / "root", work / "layer.tar", {STATE: USER})
    layer, layout = (work / "layer.tar").read_bytes(), work / "layout"

    def add(kind: str, contents: bytes) -> dict[str, object]:
        write(layout / "blobs" / digest(contents).replace(":", "/"), contents)
        return {"mediaType": f"{MEDIA_TYPE}.{kind}", "digest": digest(contents), "size": len(contents)}

    manifest = {
        "schemaVersion": 2,
        "mediaType": f"{MEDIA_TYPE}.manifest.v1+json",
        "config": add("config.v1+json", json.dumps(configuration(release, digest(layer))).encode()),
        "layers": [add("layer.v1.tar+gzip", release.compress(layer))],
    }
    entry = add("manifest.v1+json", json.dumps(manifest).encode())
    entry["annotations"] = {
        "org.opencontainers.image.ref.name": release.image_tag,
        "io.containerd.image.name": f"localhost/conclave:{release.image_tag}",
    }
    write(layout / "index.json", json.dumps({"schemaVersion": 2, "manifests": [entry]}))
    write(layout / "oci-layout", json.dumps({"imageLayoutVersion": "1.0.0"}))
    out = work / f"{release.name}-linux-{release.architecture}.oci.tar"
    release.archive(layout, out)
    return out


def fill(release: Release, root: Path) -> None:
    """Writes the image's files. There is no shell."""
    write(root / "usr/bin/conclave", release.program.path.read_bytes(), 0o755)
    for library in release.program.libraries:
        write(root / library.relative_to("/"), library.read_bytes(), 0o755)
    if not ROOT_CERTIFICATES:
        raise SystemExit("error: the image needs root certificates; run `apt-get install ca-certificates`")
    write(root / CERTIFICATES, "".join(path.read_text() for path in ROOT_CERTIFICATES))
    write(root / "etc/passwd", f"root:x:0:0::/:/sbin/nologin\nconclave:x:{USER}:{USER}::/{STATE}:/sbin/nologin\n")
    write(root / "etc/group", f"root:x:0:\nconclave:x:{USER}:\n")
    write(root / "etc/nsswitch.conf", "hosts: files dns\n")
    write(root / "usr/share/doc/conclave/copyright", license_text(release.program.target))
    # The packages' notices refer to the texts in common-licenses.
    notices = [Path("/usr/share/doc", package, "copyright") for package in IMAGE_PACKAGES]
    texts = [Path("/usr/share/common-licenses", name) for name in ("GPL-2", "GPL-3", "LGPL-2.1", "MPL-2.0")]
    for path in notices + texts:
        write(root / path.relative_to("/"), path.read_bytes())
    # Vulnerability scanners match the package database against the advisories of the distribution.
    write(root / "var/lib/dpkg/status", run("dpkg-query", "--status", *image_packages(release)))
    write(root / "etc/os-release", Path("/etc/os-release").read_text())
    (root / "etc/conclave").mkdir()
    (root / STATE).mkdir(mode=0o700, parents=True)


def configuration(release: Release, layer_digest: str) -> dict[str, object]:
    """Returns the image's configuration."""
    labels = {
        "title": "conclave",
        "description": SUMMARY,
        "version": release.full_version,
        "revision": release.program.commit,
        "source": release.homepage,
    }
    return {
        "created": release.timestamp,
        "architecture": release.architecture,
        "os": "linux",
        "config": {
            # Numeric, so that Kubernetes can verify runAsNonRoot.
            "User": f"{USER}:{USER}",
            "Entrypoint": ["/usr/bin/conclave"],
            "Cmd": ["server", "--config", "/etc/conclave/conclave.toml"],
            "Env": ["PATH=/usr/bin"],
            "ExposedPorts": {"7400/tcp": {}, "7401/tcp": {}},
            "Volumes": {f"/{STATE}": {}},
            "Labels": {f"org.opencontainers.image.{name}": value for name, value in labels.items() if value},
        },
        "rootfs": {"type": "layers", "diff_ids": [layer_digest]},
    }


def digest(contents: bytes) -> str:
    """Returns an OCI content address."""
    return f"sha256:{hashlib.sha256(contents).hexdigest()}"
