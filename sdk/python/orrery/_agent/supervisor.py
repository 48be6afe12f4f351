"""The supervisor process, which forks workers and kills them.

Agent.run forks the supervisor before it starts a thread or opens a connection, so workers inherit
the application's handlers but no agent state. The supervisor has its own session and runs
no handlers. It therefore enforces leases even if the agent is killed or stopped while a worker is
stuck in native code.

Each worker leads a process group. On Linux, the workers and the supervisor are also subreapers. A
process that leaves the group remains a descendant of its worker, and becomes a child of the
supervisor when that worker dies.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import gc
import math
import mmap
import os
import selectors
import signal
import socket
import struct
import tempfile
from collections.abc import Callable
from typing import NamedTuple

from . import channel, clock, processes, signals

# The fields of a worker's status, which the agent, the supervisor and the worker share in memory.
STOP_AT = 0  # when the earliest lease of the worker's jobs expires, according to clock.now()
KILL_AT = 1  # when the supervisor kills the worker
JOB_LEASE = 2  # STOP_AT applies to the jobs whose own lease is at most this many seconds
ACTIVE_RUN = 3  # the run whose code occupies the worker's event loop, or 0
_FIELDS = 4
_MAX_WORKERS = 1 << 16
_TABLE_BYTES = _MAX_WORKERS * _FIELDS * 8

# Seconds between checks of the deadlines, and between checks for processes that are being killed.
_POLL_INTERVAL, _KILL_POLL_INTERVAL = 0.1, 0.005
# Seconds that handlers get for cleanup after the agent has died. The time is short, because the
# leader reassigns the jobs as soon as a restarted agent connects.
_ORPHAN_GRACE = 0.1

_COMMAND = struct.Struct("ii")  # a Command and a worker's index

WorkerMain = Callable[["WorkerLink", dict[str, str]], None]  # also receives the variables that list its units


class Command(enum.IntEnum):
    SPAWN = 1
    INTERRUPT = 2
    KILL = 3


class WorkerLink(NamedTuple):
    """A worker's socket and status, in a form that survives exec."""

    socket_fd: int
    status_fd: int
    worker_index: int

    def set_inheritable(self, inheritable: bool) -> None:
        os.set_inheritable(self.socket_fd, inheritable)
        os.set_inheritable(self.status_fd, inheritable)

    def open(self) -> tuple[socket.socket, memoryview[float]]:
        return socket.socket(fileno=self.socket_fd), _StatusTable(self.status_fd)[self.worker_index]


def _anonymous_file() -> int:
    if hasattr(os, "memfd_create"):  # needs no writable directory
        return os.memfd_create("orrery-status")
    with tempfile.TemporaryFile() as file:
        return os.dup(file.fileno())


class _StatusTable:
    def __init__(self, fd: int) -> None:
        self.fd = fd
        self._values = memoryview(mmap.mmap(fd, _TABLE_BYTES)).cast("d")

    def __getitem__(self, index: int) -> memoryview[float]:
        return self._values[index * _FIELDS : (index + 1) * _FIELDS]


class Supervisor:
    """The agent's handle to the supervisor process. Creating it forks the process."""

    def __init__(self, worker_main: WorkerMain) -> None:
        status_fd = _anonymous_file()
        os.ftruncate(status_fd, _TABLE_BYTES)
        self.status = _StatusTable(status_fd)
        self._commands, commands = socket.socketpair()
        self._exits, exits = socket.socketpair()
        processes.flush_logging()
        processes.flush_output()
        self._pid = signals.fork_ignoring_shutdown()
        if self._pid == 0:
            self._commands.close()
            self._exits.close()
            processes.run_and_exit(lambda: _SupervisorLoop(commands, exits, self.status, worker_main).run())
        commands.close()
        exits.close()
        os.close(status_fd)

    async def watch(self, on_exit: Callable[[int, str | None], None]) -> None:
        """Calls on_exit whenever a worker and its descendants are dead, until the supervisor dies.

        The arguments are the worker's index and the cause, which is None if its lease expired.
        """
        died = asyncio.Event()
        with contextlib.closing(channel.Channel(self._exits, lambda message: on_exit(*message), died.set)):
            await died.wait()

    def send(self, command: Command, index: int, sock: socket.socket | None = None) -> None:
        with contextlib.suppress(ConnectionError):  # watch() detects a dead supervisor
            if sock is None:
                self._commands.sendall(_COMMAND.pack(command, index))
            else:
                socket.send_fds(self._commands, [_COMMAND.pack(command, index)], [sock.fileno()])

    def close(self) -> None:
        """Ends the supervisor and its workers, and waits until they are dead."""
        with contextlib.suppress(OSError):
            self._commands.shutdown(socket.SHUT_RDWR)
        self._commands.close()
        self._exits.close()
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self._pid, 0)


class _SupervisorLoop:
    def __init__(self, commands: socket.socket, exits: socket.socket, status: _StatusTable, main: WorkerMain) -> None:
        self._commands, self._exits, self._status, self._worker_main = commands, exits, status, main
        self._agent_pid = os.getppid()
        self._agent_alive = True
        self._selector = selectors.PollSelector()
        self._pids: dict[int, int] = {}  # the live workers, by index
        self._killed: dict[int, bool] = {}  # for each killed worker, whether its lease had expired
        self._dead: list[tuple[int, int, str | None]] = []  # workers whose descendants may be alive
        self._unsent = bytearray()  # at most one exit message per worker

    def run(self) -> None:
        os.setsid()
        processes.adopt_orphans()
        gc.freeze()  # otherwise, garbage collection would copy the pages that workers share
        self._exits.setblocking(False)
        self._selector.register(self._commands, selectors.EVENT_READ)
        while self._agent_alive or self._pids or self._dead:
            timeout = self._enforce_deadlines()
            if self._selector.select(_KILL_POLL_INTERVAL if self._killed or self._dead else timeout):
                self._handle_command()
            elif self._agent_alive and os.getppid() != self._agent_pid:  # the agent's forks can prevent EOF
                self._handle_agent_exit()
            self._reap()
            self._report_exits()

    def _enforce_deadlines(self) -> float:
        """Interrupts or kills workers whose leases have expired. Returns the time to the next check."""
        now, timeout = clock.now(), _POLL_INTERVAL
        for index, pid in self._pids.items():
            status = self._status[index]
            if now >= status[KILL_AT]:
                self._kill(index, expired=True)
            elif now >= status[STOP_AT]:
                os.kill(pid, signal.SIGUSR1)
                timeout = min(timeout, status[KILL_AT] - now)
            else:
                timeout = min(timeout, status[STOP_AT] - now)
        return timeout

    def _handle_command(self) -> None:
        data, fds, _, _ = socket.recv_fds(self._commands, _COMMAND.size, 1)
        if not data:
            self._handle_agent_exit()
            return
        command, index = _COMMAND.unpack(data)
        if command == Command.SPAWN:
            with socket.socket(fileno=fds[0]) as sock:
                self._spawn(index, sock)
        elif command == Command.INTERRUPT and index in self._pids:
            os.kill(self._pids[index], signal.SIGUSR1)
        elif command == Command.KILL and index in self._pids:
            self._kill(index, expired=False)

    def _handle_agent_exit(self) -> None:
        self._agent_alive = False
        self._selector.unregister(self._commands)
        for index in self._pids:
            status = self._status[index]
            status[JOB_LEASE], status[STOP_AT] = math.inf, 0
            status[KILL_AT] = min(status[KILL_AT], clock.now() + _ORPHAN_GRACE)

    def _spawn(self, index: int, sock: socket.socket) -> None:
        try:
            pid = signals.fork_ignoring_shutdown()
        except OSError as exc:
            self._unsent += channel.encode((index, f"could not be started: {exc}"))
            return
        if pid == 0:
            processes.run_and_exit(lambda: self._become_worker(index, sock))
        self._pids[index] = pid

    def _become_worker(self, index: int, sock: socket.socket) -> None:
        os.setpgid(0, 0)
        processes.die_with_parent()
        processes.adopt_orphans()
        self._commands.close()
        self._exits.close()
        sock.set_inheritable(False)
        try:
            _, variables = channel.receive_one(sock)
        except (EOFError, ConnectionError):  # the agent has died
            return
        self._worker_main(WorkerLink(sock.detach(), self._status.fd, index), variables)

    def _kill(self, index: int, expired: bool) -> None:
        self._killed.setdefault(index, expired)
        processes.kill_group(self._pids[index])
        os.kill(self._pids[index], signal.SIGKILL)  # a new worker may not lead a group yet

    def _reap(self) -> None:
        with contextlib.suppress(ChildProcessError):
            while (child := os.waitpid(-1, os.WNOHANG))[0]:
                index = next((index for index, pid in self._pids.items() if pid == child[0]), None)
                if index is not None:
                    cause = processes.describe_exit(os.waitstatus_to_exitcode(child[1]))
                    self._dead.append((index, self._pids.pop(index), None if self._killed.pop(index, False) else cause))

    def _report_exits(self) -> None:
        if self._dead and not self._kill_descendants():
            self._unsent += b"".join(channel.encode((index, cause)) for index, _, cause in self._dead)
            self._dead.clear()
        if self._unsent:
            with contextlib.suppress(OSError):
                del self._unsent[: self._exits.send(self._unsent)]

    def _kill_descendants(self) -> bool:
        """Kills the processes that dead workers have left, and reports whether there were any."""
        groups = [pid for _, pid, _ in self._dead if processes.kill_group(pid)]
        orphans = processes.children() - set(self._pids.values())
        for pid in orphans:
            processes.kill_group(pid)
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGKILL)
        return bool(groups or orphans)
