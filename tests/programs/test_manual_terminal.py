"""The terminal that answers the manual's prompts types only into a program that waits for input."""

import importlib.util
import subprocess
import sys
import time
from pathlib import Path

# Like the CLI after a share: stalls with the echo off, discards pending input, and only then asks again.
STALLING_PROGRAM = """
import sys, termios, time
settings = termios.tcgetattr(0)
termios.tcsetattr(0, termios.TCSAFLUSH, [*settings[:3], settings[3] & ~termios.ECHO | termios.ECHONL, *settings[4:]])
print("Share: ", end="", flush=True)
share = sys.stdin.readline()
time.sleep(0.5)
termios.tcsetattr(0, termios.TCSAFLUSH, settings)
print("Continue? ", end="", flush=True)
sys.exit([share, sys.stdin.readline()] != ["share\\n", "yes\\n"])
"""


def test_a_stalled_program_gets_its_answer_only_when_it_asks():
    spec = importlib.util.spec_from_file_location("terminal", Path(__file__).parents[1] / "manual/terminal.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    terminal = module.Terminal()
    terminal.begin(["share", "yes"])

    program = subprocess.Popen([sys.executable, "-c", STALLING_PROGRAM], stdin=terminal.slave, stdout=terminal.slave)
    deadline = time.monotonic() + 60
    while program.poll() is None and time.monotonic() < deadline:
        terminal.serve()
        time.sleep(0.02)

    program.kill()
    assert program.wait() == 0, terminal.text()
