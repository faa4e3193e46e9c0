"""Locks and replaces a token file. All SDKs follow the same steps, which `docs/design/authentication.md` lists."""

import contextlib
import os
import stat
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from . import _settings, _tokens
from ._error import ConfigurationError

# The lock is polled, because a blocking wait would stall gevent and could not time out.
LOCK_POLL_S = 0.02
ACL = "system.posix_acl_access"


class LockedTokenFile:
    """A token file that no other SDK or command renews until the `with` block ends. Failures raise `OSError`.

    Its *successor* is a new secret in a file beside it, which the cluster may or may not have accepted yet.
    """

    def __init__(self, path: _settings.StrPath, timeout: float) -> None:
        deadline = time.monotonic() + timeout
        self._locks = contextlib.ExitStack()
        while True:
            # Replacing the target keeps symbolic links.
            self.path = Path(path).resolve(strict=True)
            try:
                self._content = self._locks.enter_context(_locked(self.path))
                return
            except BlockingIOError:
                if time.monotonic() >= deadline:
                    raise
            time.sleep(LOCK_POLL_S)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._locks.close()

    def pins_secret(self) -> bool:
        """Whether the file is read-only, or has hard links that a replacement would leave behind."""
        found = self.path.stat()
        return not found.st_mode & stat.S_IWUSR or found.st_nlink > 1

    def rehearse(self) -> None:
        """Replaces the file by a copy, to find an obstacle such as a bind mount before the secret changes."""
        with self._temporary(self._content) as copy:
            self._replace_with(copy)

    def save_successor(self, token: str) -> None:
        with self._temporary(f"{token}\n".encode()) as written:
            written.replace(_successor_path(self.path))
        self._sync_directory()

    def install_successor(self) -> None:
        self._replace_with(_successor_path(self.path))

    def discard_successor(self) -> None:
        # A successor that remains is used by the next renewal.
        with contextlib.suppress(OSError):
            _successor_path(self.path).unlink()

    def _replace_with(self, new: Path) -> None:
        # A lock belongs to the file and not to its name, so the new file is locked before it gets the name.
        content = self._locks.enter_context(_locked(new))
        if self.path.read_bytes() != self._content:
            raise OSError("another program has changed it during the renewal")

        new.replace(self.path)
        self._content = content
        self._sync_directory()

    @contextlib.contextmanager
    def _temporary(self, content: bytes) -> Iterator[Path]:
        path = self.path.with_name(f".{self.path.name}.tmp")
        path.unlink(missing_ok=True)
        try:
            with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
                _copy_access(self.path, file.fileno())
                file.write(content)
                file.flush()
                os.fsync(file)
            yield path
        finally:
            path.unlink(missing_ok=True)

    def _sync_directory(self) -> None:
        directory = os.open(self.path.parent, os.O_RDONLY)
        try:
            os.fsync(directory)
        finally:
            os.close(directory)


def successor(token_file: _settings.StrPath) -> str | None:
    """Returns the token that an unfinished renewal of this file has saved."""
    with contextlib.suppress(OSError, ConfigurationError):
        path = Path(token_file).resolve()
        found = _successor_path(path).lstat()
        # In a shared directory, another user could plant a secret of their own choice.
        if stat.S_ISREG(found.st_mode) and found.st_uid == path.stat().st_uid:
            token = _settings.token_in(_successor_path(path))
            if (token_id := _tokens.api_token_id(token)) and token_id == _tokens.api_token_id(_settings.token_in(path)):
                return token
    return None


def _successor_path(path: Path) -> Path:
    return path.with_name(f".{path.name}.next")


@contextlib.contextmanager
def _locked(path: Path) -> Iterator[bytes]:
    """Holds an exclusive `flock` and yields the file's content, or raises `BlockingIOError`."""
    if sys.platform == "win32":
        raise OSError("Windows has no flock")
    import fcntl

    # NFS locks only a file that is open for writing.
    with path.open("r+b" if os.access(path, os.W_OK) else "rb") as file:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        try:
            if not os.path.samestat(os.fstat(file.fileno()), path.stat()):
                raise BlockingIOError("the previous holder of the lock has replaced the file")
            yield file.read()
        finally:
            # Closing is not enough if a forked child has inherited the descriptor.
            fcntl.flock(file, fcntl.LOCK_UN)


def _copy_access(old: Path, new: int) -> None:
    """Makes `new` readable by the same users as `old`."""
    found = old.stat()
    os.fchown(new, found.st_uid, -1)
    try:
        os.fchown(new, -1, found.st_gid)
    except OSError:
        # An owner cannot assign a group that it is not in. That matters only if the group has access.
        if found.st_mode & stat.S_IRWXG:
            raise

    if sys.platform == "linux":
        # The new file may have inherited the directory's default ACL.
        with contextlib.suppress(OSError):
            os.removexattr(new, ACL)
        acl = None
        with contextlib.suppress(OSError):
            acl = os.getxattr(old, ACL)
        if acl:
            os.setxattr(new, ACL, acl)

    os.fchmod(new, stat.S_IMODE(found.st_mode))
