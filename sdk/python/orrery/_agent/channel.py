"""The messages between the pool and a worker.

A message is a pickled tuple that starts with its kind. It must contain only built-in and SDK
types, because unpickling any other type would run application code in the agent's process.

To a worker:
    ("environment", variables): always the first message
    ("start", run, dispatch or call, start deadline)
    ("stop", run, StopReason, detail)
    ("drained", run): the worker has no running handlers and will get no more
    ("reply", run, request, value, exception)
    ("step_ack", run, acknowledgment)

From a worker:
    ("ready", process ID)
    ("notify", run, method, arguments)
    ("request", run, request, method, arguments)
    ("cancel", run, request)
    ("done", run, outcome fields or None, encoded result, worker state)

`method` names a method of the run's Sink. A simple job needs only "start" and "done".
"""

from __future__ import annotations

import asyncio
import contextlib
import pickle
import socket
from collections.abc import Callable
from typing import Any

from .result import Outcome

Message = tuple[Any, ...]

# The states of a worker after a run.
REUSABLE = 0
EXHAUSTED = 1  # the worker must get no more runs
TAINTED = 2  # the run may have left code running, so it ends only when the worker is dead
LINGERING = 3  # the run is waiting for code that its async handler left running; a second "done" follows

# Reads are small, so that a worker that floods its log cannot delay heartbeats.
READ_BYTES = 32 << 10
_HEADER_BYTES = 4


def encode(message: Message) -> bytes:
    data = pickle.dumps(message)
    return len(data).to_bytes(_HEADER_BYTES, "big") + data


def split_outcome(outcome: Outcome | None) -> tuple[dict[str, Any] | None, bytes]:
    """Returns the outcome fields and the encoded result for a "done" message."""
    return (outcome.fields, outcome.result) if outcome else (None, b"")


def receive_one(sock: socket.socket) -> Message:
    """Blocks until a message arrives, and reads nothing beyond it. Raises EOFError if the socket is closed first."""
    sock.setblocking(True)

    def read(size: int) -> bytes:
        data = b""
        while len(data) < size:
            if not (part := sock.recv(size - len(data))):
                raise EOFError
            data += part
        return data

    message: Message = pickle.loads(read(int.from_bytes(read(_HEADER_BYTES), "big")))
    return message


class Decoder:
    """Splits a byte stream into messages."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[Message]:
        buffer, messages = self._buffer, []
        buffer += data
        while buffer and len(buffer) >= (end := _HEADER_BYTES + int.from_bytes(buffer[:_HEADER_BYTES], "big")):
            messages.append(pickle.loads(buffer[_HEADER_BYTES:end]))
            del buffer[:end]
        return messages


class Channel:
    """The pool's end of a worker's socket. It never blocks.

    Unlike an asyncio transport, it can still read a dead worker's last messages after a write has
    failed. The write buffer holds at most the messages of the worker's current runs.
    """

    def __init__(self, sock: socket.socket, on_message: Callable[[Message], None], on_eof: Callable[[], None]) -> None:
        self._socket, self._on_message, self._on_eof = sock, on_message, on_eof
        self._loop = asyncio.get_running_loop()
        self._decoder = Decoder()
        self._unsent = bytearray()
        sock.setblocking(False)
        self._loop.add_reader(sock, self.read)

    def send(self, *message: Any) -> None:
        backlog = bool(self._unsent)
        self._unsent += encode(message)
        if not backlog and not self._write():
            self._loop.add_writer(self._socket, self._write_backlog)

    def _write_backlog(self) -> None:
        if self._write():
            self._loop.remove_writer(self._socket)

    def _write(self) -> bool:
        """Writes as much buffered data as the socket accepts. Returns True if the buffer is now empty."""
        try:
            del self._unsent[: self._socket.send(self._unsent)]
        except BlockingIOError:
            pass
        except OSError:  # the worker is gone, which read() detects
            self._unsent.clear()
        return not self._unsent

    def read(self) -> bool:
        """Delivers the messages of one read, and reports whether there was any data."""
        try:
            data = self._socket.recv(READ_BYTES)
            messages = self._decoder.feed(data)
        except BlockingIOError:
            return False
        except Exception:  # the connection was reset, or a handler wrote to the socket
            data, messages = b"", []
        for message in messages:
            self._on_message(message)
        if not data:
            self.close()
            self._on_eof()
        return bool(data)

    def send_eof(self) -> None:
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_WR)

    def close(self) -> None:
        if self._socket.fileno() >= 0:
            self._loop.remove_reader(self._socket)
            self._loop.remove_writer(self._socket)
            self._socket.close()
