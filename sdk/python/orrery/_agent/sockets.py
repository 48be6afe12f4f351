"""Finds the application's open sockets. Workers that shared a connection would read each other's responses."""

from __future__ import annotations

import contextlib
import os
import socket
import stat
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field

from . import processes


@dataclass(frozen=True)
class OpenSocket:
    """A stream socket. Duplicates of a file descriptor compare equal."""

    fd: int = field(compare=False)
    inode: int
    address: str  # empty if the socket is unnamed
    peer: str  # empty for a listener, and for a socket pair such as that of an event loop


def connections() -> list[OpenSocket]:
    """Returns the connections, except those of the standard streams and logging handlers, which get no responses."""
    outputs = {_inspect(fd) for fd in output_descriptors()}
    return [sock for sock in _open_sockets() if sock.peer and sock not in outputs]


def has_listener() -> bool:
    return any(sock.address and not sock.peer for sock in _open_sockets())


def disconnect(inherited: Iterable[OpenSocket]) -> None:
    """Makes connections appear closed by their peers, in this process only.

    The descriptors stay open. Otherwise, their owners would write to whichever file reused the number.
    """
    for sock in inherited:
        if _inspect(sock.fd) == sock:  # a library's fork hook may have replaced it
            replacement, peer = socket.socketpair()
            with replacement, peer:
                os.dup2(replacement.fileno(), sock.fd, inheritable=False)


def _open_sockets() -> list[OpenSocket]:
    return [sock for name in os.listdir("/dev/fd") if (sock := _inspect(int(name)))]


def output_descriptors() -> list[int]:
    """Returns the descriptors of the standard streams and logging handlers, which all workers share."""
    found = [0, 1, 2]
    for stream in sys.stdout, sys.stderr:
        with contextlib.suppress(AttributeError, OSError, ValueError):
            found.append(stream.fileno())
    for handler in processes.logging_handlers():
        for name in "socket", "sock", "stream":  # SysLogHandler, SocketHandler and StreamHandler
            with contextlib.suppress(AttributeError, OSError, ValueError):
                found.append(getattr(handler, name).fileno())
    return found


def _inspect(fd: int) -> OpenSocket | None:
    """Returns None unless the descriptor is a stream socket."""
    try:
        status = os.fstat(fd)
        if not stat.S_ISSOCK(status.st_mode):
            return None
        blocking = os.get_blocking(fd)
        with socket.socket(fileno=os.dup(fd)) as sock:
            os.set_blocking(fd, blocking)  # the constructor applies socket.setdefaulttimeout
            if sock.type != socket.SOCK_STREAM:
                return None
            peer = ""
            with contextlib.suppress(OSError):
                peer = _format(sock.getpeername())
            return OpenSocket(fd, status.st_ino, _format(sock.getsockname()), peer)
    except OSError:
        return None


def _format(address: tuple[str, int] | str | bytes) -> str:
    if isinstance(address, tuple):
        return f"{address[0]}:{address[1]}" if address[1] else ""
    return os.fsdecode(address)
