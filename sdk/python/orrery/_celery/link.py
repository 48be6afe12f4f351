"""A worker's connection to its agent's process."""

from __future__ import annotations

import contextlib
import pickle
import socket
import subprocess
import sys
import threading
from typing import Any

from .._agent import channel
from .messages import Config

# The agent must import the same copy of this package, wherever the worker found it.
_PROGRAM = "import sys; sys.path[:] = sys.argv[2:]; from orrery._celery.agent import main; main(int(sys.argv[1]))"

_STOP_TIMEOUT = 10.0  # seconds
_READ_BYTES = 256 << 10


class Link:
    """Starts an agent, and exchanges messages with it. Only one thread may receive."""

    def __init__(self, config: Config) -> None:
        self.socket, peer = socket.socketpair()
        self.accepts_tasks = True
        self._decoder = channel.Decoder()
        self._send_lock = threading.RLock()  # Celery cancels tasks from a signal handler

        with peer:
            command = [sys.executable, "-c", _PROGRAM, str(peer.fileno()), *sys.path]
            # In its own session, the agent survives a kill of the worker's process group.
            self._process = subprocess.Popen(
                command, stdin=subprocess.PIPE, pass_fds=[peer.fileno()], start_new_session=True
            )
        assert self._process.stdin is not None
        with self._process.stdin as stdin:
            stdin.write(pickle.dumps(config))

    def wait_for_start(self) -> None:
        """Waits until the agent has connected, or has logged why it cannot."""
        with contextlib.suppress(ConnectionError):  # receive() detects that the agent has gone
            self.socket.recv(1, socket.MSG_PEEK)

    def send(self, *message: Any) -> None:
        with self._send_lock, contextlib.suppress(OSError):  # receive() detects that the agent has gone
            self.socket.sendall(channel.encode(message))

    def receive(self) -> list[channel.Message] | None:
        """Blocks until there is data, and returns the complete messages. Returns None once the agent has gone."""
        try:
            data = self.socket.recv(_READ_BYTES)
        except ConnectionError:
            return None
        return self._decoder.feed(data) if data else None

    def close(self) -> None:
        """Stops the agent, and waits for it to return its jobs. In an outage, it keeps trying after the worker exits."""
        with contextlib.suppress(OSError):
            self.socket.shutdown(socket.SHUT_RDWR)  # unlike close(), it also covers the pool's copies
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(_STOP_TIMEOUT)
