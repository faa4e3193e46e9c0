#!/usr/bin/env python3
"""Records the profile that guides the optimization of the packages. It needs llvm-profdata of rustc's LLVM version."""

import argparse
import contextlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

sys.dont_write_bytecode = True

import optimization_profile  # noqa: E402
from program import compile_with  # noqa: E402
from release import release_directory, run  # noqa: E402

# Code that the training never runs is optimized for size, so these rows must cover what users do often.
ROWS = [
    "encrypt_leader_64",
    "decrypt_64_cpu",
    "data_key_64_cpu",
    "encrypt_json_64_cpu",
    "encrypt_transit_bao",
    "encrypt_aws_bao",
    "encrypt_follower_64",
    "encrypt_sdk_64",
    "encrypt_local",
    "encrypt_local_2",
    "sign_p256_bao",
    "sign_ed25519_bao",
    "batch_encrypt",
    "lifecycle_1",
    "lifecycle_64",
]
# Enough for every table to be read, written, backed up and scanned in bulk.
KEYS = 5_000
WARM_UP_WRITES = 10_000
FILE_BYTES = 100_000_000
BACKUP_TIMEOUT = "10m"


def main() -> int:
    """Builds an instrumented program, runs it under load, and replaces the profile in the checkout."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--llvm-profdata", default="llvm-profdata", metavar="PROGRAM", help="default: from the PATH")
    profdata = parser.parse_args().llvm_profdata
    check_tool(profdata)

    counts = release_directory().with_name("training")
    program = compile_with([f"-Cprofile-generate={counts}"])
    shutil.rmtree(counts, ignore_errors=True)

    with tempfile.TemporaryDirectory(dir=counts.parent) as work:
        with development_cluster(program, Path(work, "dev")) as folder:
            exercise(program, folder)

        merged = Path(work, "merged.profdata")
        run(profdata, "merge", "--output", merged, *sorted(counts.glob("*.profraw")))
        print(optimization_profile.store(merged))
    return 0


def check_tool(profdata: str) -> None:
    """Exits, before the long build, unless `profdata` reads what this rustc's programs write."""
    major = re.findall(r"LLVM version: (\d+)", run("rustc", "--version", "--verbose"))[0]
    if not shutil.which(profdata) or f"LLVM version {major}." not in run(profdata, "--version"):
        advice = f"install the tools of LLVM {major}, and pass its llvm-profdata with --llvm-profdata"
        raise SystemExit(f"error: {profdata} is missing or belongs to another LLVM than rustc; {advice}")


@contextlib.contextmanager
def development_cluster(program: Path, folder: Path) -> Iterator[Path]:
    """Runs a cluster in `folder`. Its nodes write their counts when they are stopped."""
    command: list[str | Path] = [program, "dev", "--base-port", "0", "--dir", folder]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=isolated_environment()) as process:
        try:
            if "ready\n" not in (process.stdout or []):
                raise SystemExit("error: the instrumented program did not start a cluster; see its messages above")
            yield folder
        finally:
            process.terminate()
            process.communicate()


def exercise(program: Path, folder: Path) -> None:
    """Runs the benchmark, and the commands that process data in bulk."""

    def conclave(*arguments: str | Path) -> None:
        command: list[str | Path] = ["/bin/sh", "-c", '. "$0/env" && exec "$@"', folder, program, *arguments]
        subprocess.run(command, env=isolated_environment(), stdout=subprocess.DEVNULL, check=True)

    bench: list[str | Path] = ["bench", "--dir", folder, "--seconds", "1"]
    conclave(*bench, "--warm-up", str(WARM_UP_WRITES), "--only", ",".join(ROWS))
    conclave(*bench, "--keys", str(KEYS))

    plain, encrypted, decrypted, backup = (folder / name for name in ("plain", "encrypted", "decrypted", "backup"))
    plain.write_bytes(bytes(FILE_BYTES))
    conclave("encrypt", "conclave-bench", "--out", encrypted, plain)
    conclave("decrypt", "--out", decrypted, encrypted)
    conclave("key", "list")
    operator: list[str | Path] = ["--token-file", folder / "operator.token", "--timeout", BACKUP_TIMEOUT]
    conclave(*operator, "operator", "snapshot", "save", "--out", backup)


def isolated_environment() -> dict[str, str]:
    """Returns an environment in which the benchmark finds no other product to measure, and no setting of the user."""
    return {"PATH": "", "HOME": os.devnull}


if __name__ == "__main__":
    try:
        sys.exit(main())
    except subprocess.CalledProcessError as error:
        sys.exit(f"error: {' '.join(map(str, error.cmd))} failed with exit code {error.returncode}")
