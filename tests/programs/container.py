"""Runs the container image without an engine: a read-only root, the image's user, and no capabilities."""

import ctypes
import json
import os
import subprocess
import sys
from pathlib import Path

PR_CAPBSET_DROP, PR_SET_NO_NEW_PRIVS = 24, 38


def unpack(archive, bundle):
    """Unpacks an OCI archive with skopeo and umoci, which verify its digests."""
    layout = f"{bundle}-layout:image"
    subprocess.run(["skopeo", "--insecure-policy", "copy", "-q", f"oci-archive:{archive}", f"oci:{layout}"], check=True)
    subprocess.run(["umoci", "unpack", "--image", layout, bundle], check=True)


def command(bundle, arguments, mounts, variables=(), user=None):
    """Returns the command that runs the image. Each mount is a source, a target, and whether it is read-only."""
    process = json.loads((bundle / "config.json").read_text())["process"]
    container = {
        "root": str(bundle / "rootfs"),
        "arguments": process["args"][:1] + arguments if arguments else process["args"],
        "mounts": [(str(source), target, is_read_only) for source, target, is_read_only in mounts],
        "variables": dict(it.split("=", 1) for it in process["env"]) | dict(variables),
        "user": user or "{uid}:{gid}".format(**process["user"]),
    }
    return ["unshare", "--mount", sys.executable, "-B", __file__, json.dumps(container)]


def enter(root, arguments, mounts, variables, user):
    mounts = [("/proc", "/proc", False), ("/dev/null", "/dev/null", False), *mounts]
    subprocess.run(["mount", "--bind", root, root], check=True)
    for source, target, is_read_only in mounts:
        point = Path(root + target)
        (point if Path(source).is_dir() else point.parent).mkdir(parents=True, exist_ok=True)
        if not point.exists():
            point.touch()
        subprocess.run(["mount", "--bind", "-o", "ro" if is_read_only else "rw", source, point], check=True)
    subprocess.run(["mount", "-o", "remount,bind,ro", root], check=True)
    prctl, last = ctypes.CDLL(None).prctl, int(Path("/proc/sys/kernel/cap_last_cap").read_text())
    for option, value in [(PR_SET_NO_NEW_PRIVS, 1), *((PR_CAPBSET_DROP, it) for it in range(last + 1))]:
        assert prctl(option, *map(ctypes.c_ulong, (value, 0, 0, 0))) == 0
    os.chroot(root)
    os.chdir("/")
    uid, gid = map(int, user.split(":"))
    os.setgroups([gid])
    os.setgid(gid)
    os.setuid(uid)
    os.execve(arguments[0], arguments, variables)


if __name__ == "__main__":
    enter(**json.loads(sys.argv[1]))
