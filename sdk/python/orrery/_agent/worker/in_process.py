"""The worker that runs handlers inside the agent's process."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import queue
import socket
import threading
from collections.abc import AsyncIterator

from ...outcomes import StopReason
from .. import channel
from ..log import log
from . import callbacks, tracking
from .base import Worker, WorkerConfig
from .invocation import Invocation
from .log_capture import capture_logging


class InProcessWorker(Worker):
    """Runs async handlers on the current event loop, and synchronous handlers in threads.

    The threads are reused, so values in threading.local, such as database connections, are
    available to later handlers. The pool's limits bound their number.
    """

    def __init__(self, config: WorkerConfig) -> None:
        sock, self.peer = socket.socketpair()
        sock.setblocking(True)
        super().__init__(sock, config)
        self._loop = asyncio.get_running_loop()
        self._queue: queue.SimpleQueue[Invocation | None] = queue.SimpleQueue()
        self._idle_threads = threading.Semaphore(0)

    @contextlib.asynccontextmanager
    async def serving(self) -> AsyncIterator[None]:
        """Runs the start hooks, serves the pool until it closes `peer`, and then runs the exit hooks."""
        threading.Thread(target=self._read, name="orrery-worker", daemon=True).start()
        with contextlib.ExitStack() as on_error:
            on_error.callback(self.peer.close)
            for hook in self._config.start_hooks:
                if inspect.isawaitable(started := hook()):
                    await started
            on_error.pop_all()
        self._context = contextvars.copy_context()
        tracking.track_branches(self._loop)
        callbacks.watch(self._loop)
        with capture_logging(self._config.capture_logging):
            self.send("ready", self._pid)
            try:
                yield
            finally:
                for pending in self._run_exit_hooks():
                    await pending

    def must_linger(self, invocation: Invocation) -> bool:
        return False  # this worker cannot be replaced, so waiting would never make a cancellation safe

    def _state_after(self, invocation: Invocation, completed: bool) -> int:
        if invocation.cancelled_task:
            log.warning(
                "cancelled the task %s, which the %s handler left running; "
                "if other jobs depend on that task, start it in on_worker_start",
                invocation.cancelled_task,
                invocation.message["type"],
            )
        return channel.REUSABLE

    def _read(self) -> None:
        with self._socket:
            while self._receive():
                pass
        self._queue.put(None)
        for invocation in list(self._invocations.values()):
            invocation.stop(StopReason.SHUTDOWN)

    def _start(self, invocation: Invocation) -> None:
        if invocation.handler.is_async:
            self._start_task(self._loop, invocation)
            return
        self._queue.put(invocation)
        if not self._idle_threads.acquire(blocking=False):
            threading.Thread(target=self._run_handlers, name="orrery-handler", daemon=True).start()

    def _run_handlers(self) -> None:
        while invocation := self._queue.get():
            invocation.new_context(self._context).run(invocation.run)
            del invocation
            self._idle_threads.release()
        self._queue.put(None)  # ends the next thread
