"""Locks and replaces a token file. All SDKs follow the same steps, which `docs/design/authentication.md` lists."""

import contextlib
import stat
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Self

from . import _platform, _settings, _tokens
from ._error import ConfigurationError

# The lock is polled, because a blocking wait would stall gevent and could not time out.
LOCK_POLL_S = 0.02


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
                self._content = self._locks.enter_context(_platform.locked(self.path))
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
            _platform.replace(written, _successor_path(self.path))
        _platform.sync_directory(self.path.parent)

    def install_successor(self) -> None:
        self._replace_with(_successor_path(self.path))

    def discard_successor(self) -> None:
        # A successor that remains is used by the next renewal.
        with contextlib.suppress(OSError):
            _successor_path(self.path).unlink()

    def _replace_with(self, new: Path) -> None:
        content = self._locks.enter_context(_platform.locked_replacement(new))
        if self.path.read_bytes() != self._content:
            raise OSError("another program has changed it during the renewal")

        _platform.replace(new, self.path)
        self._content = content
        _platform.sync_directory(self.path.parent)

    @contextlib.contextmanager
    def _temporary(self, content: bytes) -> Iterator[Path]:
        path = self.path.with_name(f".{self.path.name}.tmp")
        path.unlink(missing_ok=True)
        try:
            with _platform.create_like(path, self.path) as file:
                file.write(content)
                file.flush()
                _platform.sync(file.fileno())
            yield path
        finally:
            path.unlink(missing_ok=True)


def successor(token_file: _settings.StrPath) -> str | None:
    """Returns the token that an unfinished renewal of this file has saved."""
    with contextlib.suppress(OSError, ConfigurationError):
        path = Path(token_file).resolve()
        # In a shared directory, another user could plant a secret of their own choice.
        if _platform.is_file_of_same_owner(_successor_path(path), path):
            token = _settings.token_in(_successor_path(path))
            if (token_id := _tokens.api_token_id(token)) and token_id == _tokens.api_token_id(_settings.token_in(path)):
                return token
    return None


def _successor_path(path: Path) -> Path:
    return path.with_name(f".{path.name}.next")
