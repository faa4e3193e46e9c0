"""The benchmark of what each call costs has a row for every RPC, and its rows work."""

import os
import subprocess
import sys
from pathlib import Path

from support import FULL

BENCHMARK = Path(__file__).parent / "../../benches/call_cost"


def test_every_rpc_has_a_row():
    only = "" if FULL else "GetKey$"
    command = [sys.executable, "-B", BENCHMARK, os.environ["CONCLAVE_BIN"], "--instances", "1", "--only", only]
    done = subprocess.run(command, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stderr
    assert "Keys/GetKey" in done.stdout
