"""The software inside the artifacts: a bill of materials (CycloneDX), and the licenses."""

import functools
import json
import platform
import re
import shutil
import tomllib
import uuid
from collections import defaultdict
from pathlib import Path
from typing import Any
from urllib.parse import quote

from release import ROOT, VERSION, Release, metadata, run, sha256, write
from targets import Target

# The Debian packages from which the image takes files.
IMAGE_PACKAGES = ["libc6", "libgcc-s1", "ca-certificates"]
LICENSE_FILE = re.compile(r"(un)?licen[cs]e|copying|notice", re.IGNORECASE)
RULE = "=" * 100
# The program's reference in the bill of materials. That of every other component is its package URL.
PROGRAM = "conclave"
SERVER = "conclave-server"


@functools.cache
def crate_graph(target: Target, package: str) -> dict[str, set[str]]:
    """Returns the direct dependencies of the program and of each crate in it. The project's crates are the program."""
    selection = ["--package", package, "--target", target.triple, "--no-default-features"]
    tree = run("cargo", "tree", "--locked", *selection, "--edges=normal,no-proc-macro", "--prefix=depth")
    foreign = {(it["name"], it["version"]): crate_url(it) for it in metadata(target)["packages"] if it["source"]}
    graph: dict[str, set[str]] = {}
    path: list[str] = []
    for depth, name, version in re.findall(r"^(\d+)(\S+) v(\S+)", tree, re.MULTILINE):
        crate = foreign.get((name, version), PROGRAM)
        path[int(depth) :] = [crate]
        graph.setdefault(crate, set())
        if crate != PROGRAM:
            graph[path[-2]].add(crate)
    return graph


def crate_url(crate: dict[str, Any]) -> str:
    """Returns a crate's package URL."""
    return f"pkg:cargo/{crate['name']}@{quote(crate['version'])}"


@functools.cache
def crates(target: Target, package: str = SERVER) -> list[dict[str, Any]]:
    """Returns Cargo's description of each crate that is linked into the program, other than the project's own."""
    found = [it for it in metadata(target)["packages"] if crate_url(it) in crate_graph(target, package)]
    return sorted(found, key=lambda it: (it["name"], it["version"]))


@functools.cache
def license_text(target: Target, package: str = SERVER) -> str:
    """Returns the project's license, and then each license text of the crates once, with the crates that it covers."""
    covered: dict[str, list[str]] = defaultdict(list)
    for crate in crates(target, package):
        # Crates that bundle a C library keep its license in a subdirectory.
        paths = sorted(Path(crate["manifest_path"]).parent.rglob("*"))
        files = [it for it in paths if it.is_file() and LICENSE_FILE.match(it.name) and it.suffix != ".rs"]
        texts = [file.read_text("utf-8", errors="replace").strip() for file in files]
        for text in dict.fromkeys(texts or [f"The crate has no license file. Authors: {', '.join(crate['authors'])}"]):
            covered[text].append(f"{crate['name']} {crate['version']} ({crate['license']})")
    sections = [f"Conclave\n\n{(ROOT / 'LICENSE').read_text().strip()}"]
    sections += ["\n".join([*names, "", text]) for text, names in covered.items()]
    return f"\n\n{RULE}\n".join(sections) + "\n"


def licenses(release: Release, work: Path) -> Path:
    """Writes the licenses to a file."""
    return write(work / f"{release.name}-licenses.txt", license_text(release.program.target))


def sbom(release: Release, work: Path) -> Path:
    """Writes the bill of materials."""
    program = {
        "type": "application",
        "bom-ref": PROGRAM,
        "name": "conclave",
        "version": f"{VERSION}-{release.revision}",
        "licenses": [{"expression": "Apache-2.0"}],
        "hashes": [{"alg": "SHA-256", "content": sha256(release.program.path)}],
    }
    target = release.program.target
    packages = image_components(release) if target.is_native and shutil.which("dpkg-query") else []
    graph = crate_graph(target, SERVER)
    graph = graph | {PROGRAM: graph[PROGRAM] | {it["bom-ref"] for it in packages}}
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"timestamp": release.timestamp, "component": program},
        "components": [*crate_components(target), *packages],
        "dependencies": [{"ref": name, "dependsOn": sorted(graph[name])} for name in sorted(graph)],
    }
    # Derived from the content, so that a repeated build gives the same file, and any other build another number.
    document["serialNumber"] = uuid.uuid5(uuid.NAMESPACE_URL, json.dumps(document)).urn
    return write(work / f"{release.name}-{target.name}.cdx.json", json.dumps(document, indent=2) + "\n")


def crate_components(target: Target) -> list[dict[str, object]]:
    """Describes the crates, with the checksums of their sources."""
    locked = tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]
    checksums = {(it["name"], it["version"]): it.get("checksum") for it in locked}
    return [
        {
            "type": "library",
            "bom-ref": crate_url(crate),
            "name": crate["name"],
            "version": crate["version"],
            "purl": crate_url(crate),
            # Old manifests separate alternatives with a slash.
            "licenses": [{"expression": re.sub(r" */ *", " OR ", crate["license"])}],
            "hashes": [{"alg": "SHA-256", "content": checksums[crate["name"], crate["version"]]}],
        }
        for crate in crates(target)
    ]


def image_packages(release: Release) -> list[str]:
    """Names the Debian packages in the image with their architecture, since the machine may have them for several."""
    lines = run("dpkg-query", "--show", "--showformat=${Package}:${Architecture}\n", *IMAGE_PACKAGES).splitlines()
    return [line for line in lines if line.endswith((f":{release.architecture}", ":all"))]


def image_components(release: Release) -> list[dict[str, str]]:
    """Describes the Debian packages in the image."""
    system = platform.freedesktop_os_release()
    distribution = f"{system['ID']}-{system.get('VERSION_ID', 'unstable')}"
    lines = run("dpkg-query", "--show", "--showformat=${Package} ${Version}\n", *image_packages(release))
    components = []
    for name, version in map(str.split, lines.splitlines()):
        url = f"pkg:deb/{system['ID']}/{name}@{quote(version)}?distro={distribution}"
        component = {"type": "library", "bom-ref": url, "name": name, "version": version, "purl": url}
        components.append(component | {"description": "Only in the container image."})
    return components
