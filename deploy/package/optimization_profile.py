"""The profile for profile-guided optimization. It is in the checkout, so that all builds of a commit are identical."""

import hashlib
import json
import lzma
import sys
import tomllib
from pathlib import Path

from release import ROOT, run, sha256, write

FOLDER = Path(__file__).parent / "profile"
COUNTS = FOLDER / "conclave.profdata.xz"
# The names of all functions depend on these inputs, and the compiler finds a function's counts by its name.
INPUTS = FOLDER / "inputs.json"
RECORD = "record it again with deploy/package/train.py"


def current_inputs() -> dict[str, str]:
    """Describes what a build on this machine uses."""
    profiles = tomllib.loads((ROOT / "Cargo.toml").read_text("utf-8"))["profile"]
    settings = json.dumps([profiles["release"], profiles["packaged"]], sort_keys=True)

    return {
        "target": run("rustc", "--print", "host-tuple").strip(),
        "rustc": run("rustc", "--version").strip(),
        "Cargo.lock": sha256(ROOT / "Cargo.lock"),
        "Cargo profile": hashlib.sha256(settings.encode()).hexdigest(),
    }


def store(merged: Path) -> Path:
    """Replaces the profile in the checkout, and returns its path."""
    write(INPUTS, json.dumps(current_inputs(), indent=2) + "\n")
    return write(COUNTS, lzma.compress(merged.read_bytes()))


def check_current() -> None:
    """Exits if the profile is for this target, but for another compiler, other settings or other crates."""
    recorded = json.loads(INPUTS.read_text())
    current = current_inputs()
    if recorded["target"] == current["target"] and recorded != current:
        changed = " and ".join(name for name in current if recorded[name] != current[name])
        raise SystemExit(f"error: the optimization profile was recorded with another {changed}; {RECORD}")


def compiler_flags(work: Path) -> list[str]:
    """Unpacks the profile into `work`, and returns the flags that use it, unless it is for another target or rustc."""
    recorded = json.loads(INPUTS.read_text())
    current = current_inputs()
    for name in "target", "rustc":
        if recorded[name] != current[name]:
            print(f"warning: building without the optimization profile, which is for {recorded[name]}", file=sys.stderr)
            return []
    if recorded != current:
        print(f"warning: the optimization profile predates Cargo.lock or Cargo.toml; {RECORD}", file=sys.stderr)

    # Cargo notices changed flags, but not a changed file, so the name depends on the contents.
    counts = lzma.decompress(COUNTS.read_bytes())
    path = work / f"{hashlib.sha256(counts).hexdigest()[:16]}.profdata"
    if not path.exists() or path.read_bytes() != counts:
        write(path, counts)
    return [f"-Cprofile-use={path}"]
