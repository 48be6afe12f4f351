"""Finds the application's open files. A forked process shares their positions, and does not inherit SQLite's locks."""

from __future__ import annotations

import contextlib
import gc
import io
import os
import stat
import sys
import weakref
from collections.abc import Iterable
from dataclasses import dataclass

if sys.platform != "win32":
    import fcntl

# See https://sqlite.org/fileformat.html#the_database_header.
_SQLITE_MAGIC = b"SQLite format 3\0"
_HEADER_BYTES = 20
_WAL_VERSIONS = b"\2\2"

# A worker inherits this set, because gc.get_objects omits the objects that were frozen before the fork.
_streams: weakref.WeakSet[io.IOBase] = weakref.WeakSet()


class OpenFileError(RuntimeError):
    """Starting workers could lose writes to an open file."""


@dataclass(frozen=True)
class OpenFile:
    """A regular file that is open for reading."""

    fd: int
    path: str
    status: os.stat_result
    position: int
    writable: bool
    header: bytes

    @property
    def is_wal_database(self) -> bool:
        """Whether this is an SQLite database in WAL mode, in which even an idle connection holds locks.

        After a fork, SQLite assumes that it still holds them, even for new connections. When the parent
        closes the database, it deletes the log to which the workers are committing.
        """
        return self.header.startswith(_SQLITE_MAGIC) and self.header.endswith(_WAL_VERSIONS)


def readable() -> list[OpenFile]:
    """Omits write-only files, whose shared position keeps workers from overwriting each other's output."""
    return [file for fd in map(int, os.listdir("/dev/fd")) if fd > 2 and (file := _inspect(fd))]


def unshare_positions(inherited: Iterable[OpenFile]) -> None:
    """Gives this process its own position in each read-only file."""
    for file in inherited:
        if not file.writable:
            with contextlib.suppress(OSError):  # a library's fork hook may have closed it
                _reopen(file)


def flush() -> None:
    """Writes buffered data, which a fork would duplicate and os._exit would discard."""
    for stream in _writers():
        with contextlib.suppress(OSError, ValueError):
            stream.flush()


def truncated() -> list[str]:
    """Returns the paths that are open in mode "w". Temporary files are omitted, because they are also readable."""
    raw = [stream for stream in _writers() if isinstance(stream, io.FileIO) and stream.mode == "wb"]
    return [str(file.name) for file in raw if file.fileno() > 2 and file.name != file.fileno() and _is_write_only(file)]


def _is_write_only(file: io.FileIO) -> bool:
    return fcntl.fcntl(file, fcntl.F_GETFL) & os.O_ACCMODE == os.O_WRONLY


def _writers() -> list[io.IOBase]:
    """Returns the streams that write to regular files. isinstance would evaluate the application's lazy objects."""
    kinds = io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom, io.FileIO
    _streams.update(value for value in gc.get_objects() if issubclass(type(value), kinds))
    return [stream for stream in _streams if _writes_to_file(stream)]


def _writes_to_file(stream: io.IOBase) -> bool:
    try:
        return stream.writable() and stat.S_ISREG(os.fstat(stream.fileno()).st_mode)
    except (OSError, ValueError, AttributeError):  # it is closed, or has no descriptor
        return False


def _reopen(file: OpenFile) -> None:
    # On Linux, /dev/fd also opens a file that has been replaced. On macOS, it only duplicates the descriptor.
    with open(f"/dev/fd/{file.fd}" if sys.platform == "linux" else file.path, "rb", buffering=0) as copy:
        if all(os.path.samestat(os.fstat(fd), file.status) for fd in (file.fd, copy.fileno())):
            copy.seek(file.position)
            os.dup2(copy.fileno(), file.fd, os.get_inheritable(file.fd))


def _inspect(fd: int) -> OpenFile | None:
    """Uses only the descriptor itself, because closing a duplicate would release the process's locks on the file."""
    try:
        status = os.fstat(fd)
        access = fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE
        if not stat.S_ISREG(status.st_mode) or access == os.O_WRONLY:
            return None
        header = os.pread(fd, _HEADER_BYTES, 0) if status.st_size else b""  # reading from /proc can block
        return OpenFile(fd, _path(fd), status, os.lseek(fd, 0, os.SEEK_CUR), access == os.O_RDWR, header)
    except OSError:
        return None


def _path(fd: int) -> str:
    if sys.platform == "darwin":
        return os.fsdecode(fcntl.fcntl(fd, fcntl.F_GETPATH, bytes(1024)).partition(b"\0")[0])
    return os.readlink(f"/dev/fd/{fd}")
