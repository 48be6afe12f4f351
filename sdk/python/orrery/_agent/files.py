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
from typing import Any

from . import sockets

if sys.platform != "win32":
    import fcntl

# See https://sqlite.org/fileformat.html#the_database_header.
_SQLITE_MAGIC = b"SQLite format 3\0"
_HEADER_BYTES = 20
_WAL_VERSIONS = b"\2\2"

# The magic numbers of GNU dbm, without their last byte, and of Berkeley DB hash files. See file(1)'s Magdir/database.
_GDBM_MAGIC = 0x13579A
_BERKELEY_MAGIC = 0x061561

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

    @property
    def is_dbm(self) -> bool:
        """Whether this is a database of dbm.gnu or dbm.ndbm, which shelve may use."""
        first, fourth = (int.from_bytes(self.header[at : at + 4], sys.byteorder) for at in (0, 12))
        return first >> 8 == _GDBM_MAGIC or _BERKELEY_MAGIC in (int.from_bytes(self.header[:4], "big"), fourth)


def readable() -> list[OpenFile]:
    """Omits write-only files, whose shared position keeps workers from overwriting each other's output."""
    return [file for fd in map(int, os.listdir("/dev/fd")) if fd > 2 and (file := _inspect(fd))]


def unshare_positions(inherited: Iterable[OpenFile]) -> None:
    """Gives this process its own position in each file that it can only read or append to."""
    for file in inherited:
        with contextlib.suppress(OSError):  # a library's fork hook may have closed it
            if not file.writable or _appends(file.fd):
                _reopen(file)


def close(streams: Iterable[io.FileIO]) -> None:
    """Makes the streams raise an error when they are used. Their descriptors stay open, so that no file reuses them."""
    for stream in streams:
        if not stream.closed:  # a library's fork hook may have closed it
            fd = stream.fileno()
            copy = os.dup(fd)
            stream.close()
            os.dup2(copy, fd, inheritable=False)
            os.close(copy)


def flush() -> None:
    """Writes buffered data, which a fork would duplicate and os._exit would discard."""
    for stream in _writers():
        with contextlib.suppress(OSError, ValueError):
            stream.flush()


def overwritten() -> list[str]:
    """Returns the paths that a second import would overwrite. It would create its own temporary files."""
    temporary = {file.name for file in _instances("tempfile._TemporaryFileWrapper")}
    named = [file for file in _positioned_writers() if file.name != file.fileno() and os.fstat(file.fileno()).st_nlink]
    return [str(file.name) for file in named if file.fileno() > 2 and file.name not in temporary]


def random_access() -> list[io.FileIO]:
    """Returns the streams in mode "r+" or "w+", except logs. Reads would need separate positions, and writes one."""
    outputs = sockets.output_descriptors()
    return [file for file in _positioned_writers() if file.readable() and file.fileno() not in outputs]


def single_writer() -> str | None:
    """Describes an open archive or shelf. Its state is partly in memory, so a second process would corrupt it."""
    for stream in _instances("gzip.GzipFile", "bz2.BZ2File", "lzma.LZMAFile", "compression.zstd.ZstdFile"):
        if _writes_to_file(stream):
            return _path(stream.fileno())
    for archive in _instances("zipfile.ZipFile"):
        if archive.fp and archive.mode != "r":
            return archive.filename or "a zip archive"
    for archive in _instances("tarfile.TarFile"):
        if not getattr(archive, "closed", True) and archive.mode != "r":  # it has no such attribute if opening failed
            return archive.name or "a tar archive"
    for database in _instances("dbm.dumb._Database"):
        if database._index is not None and not database._readonly:
            return os.fsdecode(database._datfile)
    return next((file.path for file in readable() if file.writable and file.is_dbm), None)


def _instances(*classes: str) -> list[Any]:
    """Finds the objects of the named classes, without importing their modules."""
    names = [name.rpartition(".") for name in classes]
    kinds = tuple(kind for module, _, name in names if (kind := getattr(sys.modules.get(module), name, None)))
    return [value for value in gc.get_objects() if issubclass(type(value), kinds)]


def _positioned_writers() -> list[io.FileIO]:
    return [file for file in _writers() if isinstance(file, io.FileIO) and not _appends(file.fileno())]


def _appends(fd: int) -> bool:
    return bool(fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND)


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
    path = f"/dev/fd/{file.fd}" if sys.platform == "linux" else file.path
    with open(os.open(path, os.O_RDWR | os.O_APPEND if file.writable else os.O_RDONLY), "rb", buffering=0) as copy:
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
