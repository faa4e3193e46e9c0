"""Runs a program on any operating system."""

import json
import subprocess
from dataclasses import dataclass
from pathlib import Path

TIMEOUT_S = 300


@dataclass
class Program:
    command: list
    directory: Path
    environment: dict

    def run(self, *arguments, code=0, input=b""):
        """Input and output are bytes, so that a changed line ending shows."""
        words = [str(word) for word in (*self.command, *arguments)]
        done = subprocess.run(
            words, cwd=self.directory, env=self.environment, input=input, capture_output=True, timeout=TIMEOUT_S
        )
        assert done.returncode == code, f"{words}: {(done.stdout + done.stderr).decode(errors='replace')}"
        return done

    def json(self, *arguments, **options):
        return json.loads(self.run("-o", "json", *arguments, **options).stdout)
