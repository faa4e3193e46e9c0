"""Runs commands at a real terminal, and checks that they ask exactly once, or not at all."""

import contextlib
import os
import select
import subprocess

from support import CONCLAVE

QUESTION = "Continue? Type yes: "


def at_terminal(site, *arguments, reply, piped=None):
    """Runs a command on its own controlling terminal. Returns its exit code and what it showed before its question."""
    keyboard, device = os.openpty()
    script = f'cat {piped} | "$@"' if piped else '"$@"'
    command = ["setsid", "--ctty", "--wait", "sh", "-c", script, "sh", CONCLAVE, *arguments]
    streams = dict.fromkeys(("stdin", "stdout", "stderr"), device)
    process = subprocess.Popen(command, cwd=site.directory, env=site.environment, **streams)
    site.cleanup.callback(os.close, keyboard)
    site.cleanup.callback(process.kill)
    os.close(device)

    screen = b""
    # Reading fails once the command has ended.
    with contextlib.suppress(OSError):
        while select.select([keyboard], [], [], 120)[0]:
            screen += os.read(keyboard, 4096)
            if screen.endswith(QUESTION.encode()):
                os.write(keyboard, f"{reply}\n".encode())

    assert screen.decode().count(QUESTION) == (reply is not None), screen.decode()
    return process.wait(120), " ".join(screen.decode().split(QUESTION)[0].split())
