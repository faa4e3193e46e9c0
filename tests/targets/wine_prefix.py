"""A temporary Windows installation under Wine."""

import contextlib
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from program import TIMEOUT_S, Program


@dataclass
class Wine:
    prefix: Path
    environment: dict

    def program(self, executable, directory, variables=()):
        return Program(["wine", executable], directory, self.environment | dict(variables))


def windows_path(path):
    return "Z:" + str(path).replace("/", "\\")


@contextlib.contextmanager
def start_wine(home):
    prefix = home / "prefix"
    prefix.mkdir()
    environment = {
        "PATH": os.environ["PATH"],
        "HOME": str(home),
        "LANG": "C.UTF-8",
        "WINEPREFIX": str(prefix),
        "WINEDEBUG": "-all",
        # No downloads of Mono and Gecko, no desktop entries, and no debugger that waits after a crash.
        "WINEDLLOVERRIDES": "mscoree,mshtml,winemenubuilder.exe,winedbg.exe=",
    }

    def run(*command):
        subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, check=True, timeout=TIMEOUT_S)

    # Otherwise each program would start Wine's services, which keep its pipes open.
    run("wineserver", "--persistent")
    try:
        run("wine", "wineboot", "--init")
        run("wine", "winecfg", "-v", "win10")
        library = prefix / "drive_c/windows/system32/bcryptprimitives.dll"
        if not library.exists():
            run("x86_64-w64-mingw32-gcc", "-shared", "-o", library, Path(__file__).with_name("bcryptprimitives.c"))

        yield Wine(prefix, environment)
    finally:
        # It ends only the processes of this prefix.
        run("wineserver", "--kill")
