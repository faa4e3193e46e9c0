"""The programs that `.ci/platforms` builds and installs."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
WORK = ROOT / "target/platforms"
BUILD = WORK / "build"

ARM64_NODE = BUILD / "aarch64-unknown-linux-gnu/debug/conclave"
LLVM_OBJDUMP = WORK / "rust/lib/rustlib/x86_64-unknown-linux-gnu/bin/llvm-objdump"

WINDOWS = BUILD / "x86_64-pc-windows-gnu"
WINDOWS_CLIENT = WINDOWS / "debug/conclave-cli.exe"
WINDOWS_EXAMPLES = WINDOWS / "debug/examples"
WINDOWS_PYTHON = WORK / "python-windows/python.exe"
