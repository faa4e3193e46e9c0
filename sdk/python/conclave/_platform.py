"""Everything that differs between Linux, macOS and Windows: the clock, forks, private files and locks."""

import contextlib
import functools
import os
import stat
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import BinaryIO, TypeVar

T = TypeVar("T")

# How long Windows gets to let another program, such as a virus scanner, close a file.
BUSY_TIMEOUT_S = 2
BUSY_POLL_S = 0.01

# A monotonic clock that also runs while the machine sleeps. `time.monotonic` does so only on Windows.
now: Callable[[], float]
if sys.platform == "win32":
    now = time.monotonic
else:
    now = functools.partial(time.clock_gettime, getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


def on_fork(before: Callable[[], None], in_child: Callable[[], None]) -> None:
    if sys.platform != "win32":
        os.register_at_fork(before=before, after_in_child=in_child)


def open_to_read(path: Path) -> BinaryIO:
    return _when_not_busy(lambda: path.open("rb"))


def replace(new: Path, path: Path) -> None:
    _when_not_busy(lambda: new.replace(path))


def _when_not_busy(action: Callable[[], T]) -> T:
    """Windows neither replaces a file that is being read, nor opens one that is being replaced."""
    if sys.platform == "win32":
        deadline = time.monotonic() + BUSY_TIMEOUT_S
        while time.monotonic() < deadline:
            with contextlib.suppress(PermissionError):
                return action()
            time.sleep(BUSY_POLL_S)
    return action()


if sys.platform != "win32":
    import fcntl

    _ACL = "system.posix_acl_access"

    def create_private(path: Path) -> BinaryIO:
        """Creates a file that only its owner can ever have opened. Fails if the name is taken."""
        return open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb")

    @contextlib.contextmanager
    def create_like(path: Path, model: Path) -> Iterator[BinaryIO]:
        """Creates a file with the same owner and readers as `model`."""
        with create_private(path) as file:
            _copy_access(model, file.fileno())
            yield file

    def is_file_of_same_owner(path: Path, other: Path) -> bool:
        """A link does not count as a file."""
        found = path.lstat()
        return stat.S_ISREG(found.st_mode) and found.st_uid == other.stat().st_uid

    def sync(descriptor: int) -> None:
        os.fsync(descriptor)
        if sys.platform == "darwin":
            # Only this empties the drive's cache. Network shares refuse it.
            with contextlib.suppress(OSError):
                fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)

    def sync_directory(path: Path) -> None:
        directory = os.open(path, os.O_RDONLY)
        try:
            sync(directory)
        finally:
            os.close(directory)

    @contextlib.contextmanager
    def locked(path: Path) -> Iterator[bytes]:
        """Holds the file's exclusive lock and yields its content, or raises `BlockingIOError`."""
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

    def locked_replacement(new: Path) -> contextlib.AbstractContextManager[bytes]:
        """Extends a lock to the file that will get the locked name, because `flock` belongs to a file."""
        return locked(new)

    def _copy_access(old: Path, new: int) -> None:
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
                os.removexattr(new, _ACL)
            acl = None
            with contextlib.suppress(OSError):
                acl = os.getxattr(old, _ACL)
            if acl:
                os.setxattr(new, _ACL, acl)

        os.fchmod(new, stat.S_IMODE(found.st_mode))

else:
    import ctypes
    import msvcrt
    from ctypes import byref, wintypes

    _GENERIC_READ = 0x8000_0000
    _GENERIC_WRITE = 0x4000_0000
    _SHARE_NOTHING = 0
    _SHARE_ALL = 7
    _CREATE_NEW = 1
    _OPEN_EXISTING = 3
    _OPEN_ALWAYS = 4
    _OPEN_REPARSE_POINT = 0x0020_0000
    _BACKUP_SEMANTICS = 0x0200_0000
    _SHARING_VIOLATION = 32
    _OWNER = 1
    _DACL = 4
    _FILE_OBJECT = 1
    _SDDL_REVISION = 1
    _TOKEN_QUERY = 8
    _TOKEN_USER = 1
    # Room for a `TOKEN_USER` and the longest SID.
    _TOKEN_USER_POINTERS = 32

    _kernel = ctypes.WinDLL("kernel32", use_last_error=True)
    _kernel.CreateFileW.restype = _kernel.GetCurrentProcess.restype = wintypes.HANDLE
    _security = ctypes.WinDLL("advapi32", use_last_error=True)

    class _SecurityAttributes(ctypes.Structure):
        _fields_ = (("length", wintypes.DWORD), ("descriptor", ctypes.c_void_p), ("is_inherited", wintypes.BOOL))

    def create_private(path: Path) -> BinaryIO:
        user = _current_user()
        parse = _security.ConvertStringSecurityDescriptorToSecurityDescriptorW
        with _local_memory() as descriptor:
            _check(parse(f"O:{user}D:P(A;;FA;;;{user})", _SDDL_REVISION, byref(descriptor), None))
            return _create(path, descriptor)

    @contextlib.contextmanager
    def create_like(path: Path, model: Path) -> Iterator[BinaryIO]:
        with _security_of(model) as (descriptor, _), _create(path, descriptor) as file:
            yield file

    def is_file_of_same_owner(path: Path, other: Path) -> bool:
        with _security_of(path) as (_, owner), _security_of(other) as (_, other_owner):
            return stat.S_ISREG(path.lstat().st_mode) and owner == other_owner

    def sync(descriptor: int) -> None:
        os.fsync(descriptor)

    def sync_directory(path: Path) -> None:
        # Not every file system can flush a directory.
        with contextlib.suppress(OSError):
            directory = _open(path, _GENERIC_WRITE, _SHARE_ALL, _OPEN_EXISTING, _BACKUP_SEMANTICS)
            _kernel.FlushFileBuffers(wintypes.HANDLE(directory))
            _kernel.CloseHandle(wintypes.HANDLE(directory))

    @contextlib.contextmanager
    def locked(path: Path) -> Iterator[bytes]:
        """Opens a lock file without sharing. A lock of the file itself would make readers and renames fail."""
        lock_path = path.with_name(f".{path.name}.lock")
        with contextlib.ExitStack() as stack:
            try:
                lock = _open(lock_path, _GENERIC_READ, _SHARE_NOTHING, _OPEN_ALWAYS, 0)
                stack.callback(_kernel.CloseHandle, wintypes.HANDLE(lock))
            except PermissionError as error:
                if error.winerror == _SHARING_VIOLATION:
                    raise BlockingIOError("another process holds its lock") from None
                # A process that cannot create a file here cannot replace one either.
                if lock_path.exists():
                    raise

            yield path.read_bytes()

    def locked_replacement(new: Path) -> contextlib.AbstractContextManager[bytes]:
        return contextlib.nullcontext(new.read_bytes())

    def _create(path: Path, descriptor: ctypes.c_void_p) -> BinaryIO:
        """Setting the descriptor later would not affect a handle that another user has opened in between."""
        attributes = _SecurityAttributes(ctypes.sizeof(_SecurityAttributes), descriptor, 0)
        rights = _GENERIC_READ | _GENERIC_WRITE
        handle = _kernel.CreateFileW(
            str(path), wintypes.DWORD(rights), _SHARE_ALL, byref(attributes), _CREATE_NEW, _OPEN_REPARSE_POINT, None
        )
        return open(msvcrt.open_osfhandle(_valid(handle), os.O_NOINHERIT), "wb")

    def _open(path: Path, rights: int, sharing: int, disposition: int, flags: int) -> int:
        return _valid(_kernel.CreateFileW(str(path), wintypes.DWORD(rights), sharing, None, disposition, flags, None))

    @contextlib.contextmanager
    def _security_of(path: Path) -> Iterator[tuple[ctypes.c_void_p, str | None]]:
        """Yields a file's security descriptor and its owner's SID."""
        owner = ctypes.c_void_p()
        with _local_memory() as descriptor:
            if status := _security.GetNamedSecurityInfoW(
                str(path), _FILE_OBJECT, _OWNER | _DACL, byref(owner), None, None, None, byref(descriptor)
            ):
                raise ctypes.WinError(status)
            yield descriptor, _sid_text(owner) if owner else None

    def _current_user() -> str:
        token = wintypes.HANDLE()
        _check(_security.OpenProcessToken(wintypes.HANDLE(_kernel.GetCurrentProcess()), _TOKEN_QUERY, byref(token)))

        user = (ctypes.c_void_p * _TOKEN_USER_POINTERS)()
        length = wintypes.DWORD()
        try:
            _check(_security.GetTokenInformation(token, _TOKEN_USER, user, ctypes.sizeof(user), byref(length)))
        finally:
            _kernel.CloseHandle(token)
        return _sid_text(ctypes.c_void_p(user[0]))

    def _sid_text(sid: ctypes.c_void_p) -> str:
        with _local_memory() as text:
            _check(_security.ConvertSidToStringSidW(sid, byref(text)))
            return ctypes.wstring_at(text)

    @contextlib.contextmanager
    def _local_memory() -> Iterator[ctypes.c_void_p]:
        """Yields a pointer for memory that a call allocates, and frees that memory."""
        pointer = ctypes.c_void_p()
        try:
            yield pointer
        finally:
            _kernel.LocalFree(pointer)

    def _valid(handle: int) -> int:
        _check(handle != wintypes.HANDLE(-1).value)
        return handle

    def _check(succeeded: int) -> None:
        if not succeeded:
            raise ctypes.WinError(ctypes.get_last_error())
